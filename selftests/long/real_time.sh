#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# netns/real_time.sh for longer, with a second CPU on the same flows, and on each kind of real-time
# kernel: two that keep packets apart on a CPU, and two that let them nest.
status=0
for series in 6.1 6.12 6.18 7.2; do
    DFW_GUEST_KERNEL=$series bash "$(dirname "$0")/../netns/real_time.sh" 20000 2 || status=1
done
exit $status
