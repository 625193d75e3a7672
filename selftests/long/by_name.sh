#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The packages on a machine that systemd boots, dfw on Linux 6.1, the readers of files under
# valgrind, a stalled member, the real libvirtd, a VM of qemu on a tap, and the verdicts on each way
# through the uplink.
HERE=$(dirname "$0")/..
status=0
for name in boot kernel61 libvirt readers stall vm; do
    bash "$HERE/netns/$name.sh" || status=1
done
DFW_LONG=1 /usr/bin/python3 "$HERE/netns/test_uplink_verdicts.py" || status=1
exit $status
