#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A host with 10,000 vports. The first and the last one have a VM, and 500 others have a tap.
# DFW_TAPS=9998 gives a tap to all: the kernel then needs some minutes to remove them. The times are
# only printed, not checked.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"
need_root
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 6000000)) || skip_all "needs 6 GB of memory"
# dfwd needs one descriptor for each vport, and must raise the usual soft limit by itself.
ulimit -Sn 1024 && ulimit -Hn 12000 || skip_all "needs a limit of 12,000 open files"
host_up
vm_up 1
vm_up 2
TAPS=${DFW_TAPS:-500}

# timed TEXT command...
timed() {
    local begin=${EPOCHREALTIME/./}
    "${@:2}" >"$TMP/timed" 2>&1 || because "$1: $FAIL_REASON $(tail -n 2 "$TMP/timed")" || return 1
    echo "# $1: $(((${EPOCHREALTIME/./} - begin) / 1000)) ms"
}
allow() { apply < <(many_rules "test: allow in service tcp 7000, tcp $1"); }
# decides OPEN CLOSED: all devices are enforced, and both VMs get only the first TCP port.
decides() {
    local n
    ctl -j vport list |
        jq -e "length == 10000 and (map(select(.attached)) | length) == $TAPS + 2" >/dev/null ||
        because "$(ctl status)" || return 1
    for n in 1 2; do
        opens "$WIRE" "${VM_IP[n]}" "$1" && closed "$WIRE" "${VM_IP[n]}" "$2" || return 1
    done
}

fills() {
    local port
    for port in 7000 7001 7002; do
        listen "${VM[1]}" "$port" && listen "${VM[2]}" "$port" || return 1
    done
    many_taps "$HOST" 1 "$TAPS" && many_vports 1 9998 >"$TMP/vports" && dfwd_start &&
        allow 7001 && vport_add 1 &&
        timed "9,998 vports from a file" ctl vport apply "$TMP/vports" &&
        timed "the last vport" vport_add 2 && decides 7001 7002 &&
        talk lives "$WIRE" "${VM_IP[2]}" 7000
}
must "a host enforces 10,000 vports" fills
too_many() {
    many_vports 20001 20002 >"$TMP/more"
    refuses 1 "at most 10000 vports" ctl vport add more --mac "${VM_MAC[3]}" &&
        refuses 1 "at most 10000 vports" ctl vport apply "$TMP/more" && decides 7001 7002
}
it "one more is refused, and the message names the limit" too_many
replaces() {
    timed "vport del" ctl vport del vm1 && timed "vport add" vport_add 1 && decides 7001 7002
}
it "a deleted vport makes space for another" replaces
applies() { timed "policy apply" allow 7002 && decides 7002 7001 && talks lives; }
it "a new policy becomes active" applies
restarts() { dfwd_end KILL && timed "restart" dfwd_start && decides 7002 7001 && talks lives; }
it "a new dfwd takes all vports over, and a connection goes on" restarts
# After a boot the kernel has no pins, and most VMs start later than dfwd.
boots() {
    dfwd_end TERM && many_taps_end "$HOST" && timed "detach" detach &&
        timed "start after a boot" dfwd_start && many_taps "$HOST" 1 "$TAPS" &&
        until_true 300 decides 7002 7001
}
detach() { nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --detach; }
it "all vports come back after a boot" boots
dfwd_end TERM && many_taps_end "$HOST"
