#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests that the kernel blocks a vport's new device while dfwd is stopped, without `bridge guard`.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v nft >/dev/null || skip_all "needs nftables"
host_up
for n in 1 2 3; do vm_up "$n"; done

speaks() { until_true 20 pings "$WIRE" "${VM_IP[$1]}" && pings "${VM[$1]}" "$WIRE_IP"; }
silent_vm() { no_ping "$WIRE" "${VM_IP[$1]}" && no_ping "${VM[$1]}" "$WIRE_IP"; }
replug() { ip -n "${VM[$1]}" link del eth0 && vm_plug "$1"; }
rename() { ip -n "$HOST" link set "$1" down && ip -n "$HOST" link set "$1" name "$2" up; }
guards() { in_host nft list table bridge "dfw-$ID" 2>/dev/null | grep -qF "\"$1\""; }

begin() { dfwd_start && apply_open 7000 && vport_add 1 && vport_add 2 && speaks 1 && speaks 3; }
must "two vports, and a VM without one" begin
stopped() {
    dfwd_end TERM && replug 2 && replug 3 && silent_vm 2 && speaks 1 && speaks 3 &&
        dfwd_start && speaks 2
}
must "a VM that restarts without dfwd is blocked until it is filtered; the others are not" stopped
boots() {
    dfwd_end KILL && replug 2 && in_host nft flush ruleset && speaks 2 &&
        in_host nft -f "$STATE/guard.nft" && silent_vm 2 && speaks 3 && dfwd_start && speaks 2
}
must "the script for the boot blocks it, too" boots
route_vm2() {
    replug 2 && ip -n "$HOST" link set tap2 nomaster &&
        ip -n "$HOST" addr add 10.77.0.222 peer "${VM_IP[2]}" dev tap2
}
routed() {
    dfwd_end KILL && route_vm2 && no_ping "${VM[2]}" 10.77.0.222 && dfwd_start &&
        until_true 20 pings "${VM[2]}" 10.77.0.222 && replug 2
}
must "so is a device that the host routes" routed
own_group() {
    ip -n "$HOST" link set tap2 group 7 && speaks 2 && dfwd_end TERM && speaks 2 && dfwd_start
}
must "a filtered device in a group of the operator's passes" own_group
deleted() {
    ctl vport del vm2 >/dev/null && speaks 2 && until_true 20 not guards tap2 && dfwd_end KILL &&
        replug 2 && speaks 2 && dfwd_start
}
must "the guard ends with the vport" deleted
by_mac() {
    ctl vport add vm2 --mac "${VM_MAC[2]}" >/dev/null && dfwd_end KILL &&
        rename tap2 vnet7 && silent_vm 2 && speaks 3 && dfwd_start
}
must "a vport that has only a MAC guards the names of libvirt" by_mac
it "...and dfwd opens such a device if it needs no vport" speaks 2
has_no_table() { [[ -z $(in_host nft list tables) ]]; }
last() {
    ctl vport del vm1 >/dev/null && ctl vport del vm2 >/dev/null &&
        until_true 20 has_no_table && [[ ! -e $STATE/guard.nft ]] &&
        speaks 1
}
it "without vports, no table is left" last
by_pattern() {
    echo '[vports "guest*"]' >"$TMP/pattern.conf" && dfwd_end TERM &&
        dfwd_start -c "$TMP/pattern.conf" &&
        dfwd_end KILL && rename tap3 guest3 && silent_vm 3 && speaks 1
}
it "a pattern of the configuration guards its devices" by_pattern
