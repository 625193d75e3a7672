#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The packages on a machine that systemd boots, dfw on Linux 6.1, and a VM of qemu on a tap.
HERE=$(dirname "$0")/..
status=0
for name in boot kernel61 vm; do
    bash "$HERE/netns/$name.sh" || status=1
done
exit $status
