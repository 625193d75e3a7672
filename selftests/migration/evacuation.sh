#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# 50 guests of Proxmox VE, with 1,000 connections each, leave a node at once and come back, while
# each host's daemons get a twentieth of a processor. No time is judged.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -w /sys/fs/cgroup/cpu/cpu.cfs_quota_us ]] ||
    { [[ -w /sys/fs/cgroup ]] && grep -qsw cpu /sys/fs/cgroup/cgroup.subtree_control; } ||
    skip_all "no cgroup can limit processor time"

evacuates() {
    DFW_BUILD=$BUILD /usr/bin/python3 -B "$HERE/bench/overload.py" >"$TMP/json" 2>"$TMP/said" ||
        because "$(tail -n 20 "$TMP/said")" || return 1
    jq -r '.[] | "# \(.name): \(.figure | round) \(.unit)"' "$TMP/json"
}
# figures NAME TEST: the list of the figures in the rows of this name passes the test
figures() {
    jq -e --arg name ": $1" "[.[] | select(.name | endswith(\$name)).figure] | $2" \
        "$TMP/json" >/dev/null
}
must "the vports follow their guests there and back" evacuates
it "the limit has held both hosts' daemons back" figures throttled '.[0] > 0'
it "every guest's busy connection goes on" figures "cut off" '. == [0, 0]'
it "no idle connection is lost" figures lost '. == [0, 0]'
