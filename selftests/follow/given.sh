#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Prefixes that are a vport's, addresses and MACs that several may have, and 240.0.0.0/4.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2
vm_up 3

# speaks N FROM [TO]; mute likewise
speaks() {
    until_true 15 in_vm "$1" ping -n -q -c 1 -W 1 -I "$2" "${3:-$WIRE_IP}" ||
        because "${VM[$1]} cannot speak from $2: $(ctl stats "vm$1")"
}
mute() { no_ping "${VM[$1]}" "${3:-$WIRE_IP}" -c 2 -i 0.3 -I "$2"; }
has6() { ip -n "${VM[$1]}" addr add "$2/64" dev eth0 nodad; }
add() {
    local n=$1
    shift
    ctl vport add "vm$n" --dev "tap$n" --mac "${VM_MAC[n]}" "$@" >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")"
}
refuses_to() {
    ! "${@:2}" >"$TMP/out" 2>&1 && grep -q "$1" "$TMP/out" || because "$(cat "$TMP/out")"
}
begin() {
    dfwd_start && apply <<EOP
group nodes { vport vm1 }
default in drop
default out allow
tier test {
    from-nodes: allow in from nodes service icmp-echo, icmp6-echo
    to-nodes:   allow in to nodes service icmp-echo, icmp6-echo
    from-wire:  allow in from $WIRE_IP service icmp-echo
}
EOP
}
must "a policy for nodes" begin

# ---- Prefixes ------------------------------------------------------------------------------------

pods() {
    add 1 --ip "${VM_IP[1]}" --ip 10.244.1.0/24 --ip fd44:1::/64 &&
        add 2 --ip "${VM_IP[2]}" --ip "${VM_IP6[2]}" || return 1
    # Pods have addresses of their own, for which nobody answers but the node's router.
    ip -n "${VM[1]}" addr add 10.244.1.7/32 dev lo &&
        ip -n "${VM[1]}" addr add 10.244.2.7/32 dev lo &&
        ip -n "$WIRE" route add 10.244.0.0/16 via "${VM_IP[1]}" &&
        ip -n "${VM[2]}" route add 10.244.0.0/16 via "${VM_IP[1]}" && speaks 1 10.244.1.7 &&
        pings "$WIRE" 10.244.1.7 && mute 1 10.244.2.7 && (($(dropped vm1 source-address) > 0))
}
it "a node's pods speak from its prefix, and from no other" pods
member() { speaks 1 10.244.1.7 "${VM_IP[2]}"; }
it "...and are members of its groups" member
listed() {
    [[ $(ctl -j vport show vm1 |
            jq -c .ips) == "[\"${VM_IP[1]}\",\"10.244.1.0/24\",\"fd44:1::/64\"]" ]] ||
        because "$(ctl -j vport show vm1 | jq -c .ips)"
}
it "vport show lists them as given" listed
on_link() {
    # Each of two VMs takes addresses of the one prefix that their network has.
    ctl vport set vm1 --ip "${VM_IP[1]}" --ip fd77::/64 >/dev/null && has6 1 fd77::a1 &&
        speaks 1 fd77::a1 "$WIRE_IP6" || return 1
    ctl vport set vm2 --ip "${VM_IP[2]}" --ip fd77::/64 >/dev/null && has6 2 fd77::a2 &&
        speaks 2 fd77::a2 "$WIRE_IP6" && speaks 1 fd77::a1 "$WIRE_IP6" || return 1
    has6 2 fd77::a1 && mute 2 fd77::a1 "$WIRE_IP6" && speaks 1 fd77::a1 "$WIRE_IP6"
}
it "in a prefix that two vports have, each address belongs to the VM that uses it" on_link

# ---- Shared --------------------------------------------------------------------------------------

shared() {
    ctl vport set vm1 --shared-ip 10.77.0.200 >/dev/null &&
        refuses_to "shared" ctl vport set vm2 --ip "${VM_IP[2]}" --ip 10.77.0.200 &&
        ctl vport set vm2 --shared-ip 10.77.0.200 >/dev/null && add 3 --ip "${VM_IP[3]}" || return 1
    local n
    for n in 1 2 1; do
        ip -n "${VM[n]}" addr add 10.77.0.200/24 dev eth0
        # As keepalived tells the network that the address has moved.
        in_vm "$n" "$HERE/support/neighbour.py" announce eth0 10.77.0.200
        speaks "$n" 10.77.0.200 && pings "$WIRE" 10.77.0.200 || return 1
        ip -n "${VM[n]}" addr del 10.77.0.200/24 dev eth0
    done
    ip -n "${VM[3]}" addr add 10.77.0.200/24 dev eth0 && mute 3 10.77.0.200
}
it "both VMs may use a shared address at any time; a third may not" shared
macs() {
    # VRRP's virtual MAC: both have it, and the master's frames come from it.
    local n
    for n in 1 2; do ctl vport set "vm$n" --mac "${VM_MAC[n]}" --mac 00:00:5e:00:01:33 \
            --mac 03:bf:0a:4d:00:c8 >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    done
    refuses_to "beside" ctl vport set vm3 --mac 03:bf:0a:4d:00:c8 &&
        refuses_to multicast ctl vport set vm3 --mac "${VM_MAC[3]}" --mac 01:80:c2:00:00:01 ||
        return 1
    for n in 1 2; do
        ip -n "${VM[n]}" link set eth0 address 00:00:5e:00:01:33
        ip -n "$WIRE" neigh flush dev w0
        speaks "$n" "${VM_IP[n]}" || return 1
        ip -n "${VM[n]}" link set eth0 address "${VM_MAC[n]}"
    done
}
it "both VMs may use a virtual router's MAC and a cluster's, beside their own" macs

# ---- 240.0.0.0/4 ---------------------------------------------------------------------------------

reserved() {
    ip -n "${VM[3]}" addr add 240.7.0.3/24 dev eth0 &&
        ip -n "$WIRE" addr add 240.7.0.254/24 dev w0 && mute 3 240.7.0.3 240.7.0.254 &&
        ctl vport set vm3 --ip "${VM_IP[3]}" --ip 240.7.0.3 >/dev/null &&
        speaks 3 240.7.0.3 240.7.0.254
}
it "an address of 240.0.0.0/4 can be given" reserved
