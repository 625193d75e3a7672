#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs the scenarios of selftests/state/dfwd_dies.c on the real kernel: dfwd dies at every seventh
# call that changes the kernel or the disk, and starts again. Meanwhile a forbidden stream and an
# allowed connection go to VM 1. KILL_STEP=1 kills dfwd at every call, which takes much longer.
# SCENARIO=NAME runs only the scenarios whose names contain NAME.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
DIES=$BUILD/selftests/unit/dfwd_dies
[[ -x $DIES ]] || skip_all "no $DIES: make unit-tests"

host_up
vm_up 1
vm_up 2
vm_up 3

begin() {
    dfwd_start && vport_add 1 && vport_add 2 || return 1
    apply <<<'default in drop
default out allow
all: allow in service tcp 7000, udp 7010, icmp-echo' || return 1
    listen "${VM[1]}" 7000 && talk long "$WIRE" "${VM_IP[1]}" 7000 &&
        leak_watch "$WIRE" "${VM[1]}" "${VM_IP[1]}" 7010 7011 trickle && dfwd_end TERM
}
dies() {
    local -x DFW_VM1=${VM[1]} DFW_VM2=${VM[2]} DFW_VM3=${VM[3]} DFW_WIRE=$WIRE_IP
    DFW_INSTANCE=$ID DFW_KILL_STEP=${KILL_STEP:-7} nsenter --net="/run/netns/$HOST" "$DIES" \
        ${SCENARIO:+"$SCENARIO"} >"$TMP/dies" 2>&1 && not grep '^not ok' "$TMP/dies"
    local status=$?
    sed 's/^/# /' "$TMP/dies"
    return $status
}

must "two vports, a policy, a connection, and a stream that no rule allows" begin
it "dfwd dies during each operation, and nothing is open, lost or mixed" dies
it "the connection has gone on" talks long
it "nothing forbidden has come through at any time" no_leak
dfwd_start
