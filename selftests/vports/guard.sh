#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests SpoofGuard, VLAN tags, and other limits on a VM's frames.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2

begin() {
    dfwd_start && vport_add 1 && vport_add 2 && apply <<<"default in allow
default out allow" && pings "${VM[1]}" "$WIRE_IP" && pings "${VM[1]}" "$WIRE_IP6" &&
        pings "${VM[1]}" "${VM_IP[2]}"
}
must "two vports, everything allowed" begin
foreign_ip() {
    ip -n "${VM[1]}" addr add 10.77.0.77/24 dev eth0
    ip -n "$WIRE" neigh replace 10.77.0.77 lladdr "${VM_MAC[1]}" dev w0
    no_ping "${VM[1]}" "$WIRE_IP" -c 2 -i 0.2 -I 10.77.0.77 &&
        (($(dropped vm1 source-address) > 0)) ||
        because "it gets through, or is not counted: $(ctl stats vm1)"
}
it "a foreign IPv4 address does not get out, counted as source-address" foreign_ip
foreign_ip6() {
    local before
    before=$(dropped vm1 source-address)
    ip -n "${VM[1]}" addr add fd77::77/64 dev eth0 nodad
    ip -n "$WIRE" neigh replace fd77::77 lladdr "${VM_MAC[1]}" dev w0
    no_ping "${VM[1]}" "$WIRE_IP6" -c 2 -i 0.2 -I fd77::77 &&
        (($(dropped vm1 source-address) > before)) || because "$(ctl stats vm1)"
}
it "a foreign IPv6 address likewise" foreign_ip6
arp() {
    ip -n "$WIRE" neigh del 10.77.0.77 dev w0 2>/dev/null
    in_wire ping -n -q -c 1 -W 1 10.77.0.77 >/dev/null 2>&1
    not grep -q "${VM_MAC[1]}" <(ip -n "$WIRE" neigh show 10.77.0.77) &&
        (($(dropped vm1 arp-spoof) > 0)) ||
        because "$(ip -n "$WIRE" neigh show 10.77.0.77; ctl stats vm1)"
}
it "ARP for a foreign address is not answered" arp
nd() {
    ip -n "$WIRE" neigh del fd77::77 dev w0 2>/dev/null
    in_wire ping -n -q -c 1 -W 1 fd77::77 >/dev/null 2>&1
    not grep -q "${VM_MAC[1]}" <(ip -n "$WIRE" neigh show fd77::77) &&
        (($(dropped vm1 nd-spoof) + $(dropped vm1 for-others) > 0)) ||
        because "$(ctl stats vm1)"
}
it "neither is neighbour solicitation" nd
added() {
    ctl vport set vm1 --ip "${VM_IP[1]}" --ip "${VM_IP6[1]}" --ip "${VM_LL[1]}" --ip 10.77.0.77 \
            >/dev/null &&
        in_vm 1 ping -n -q -c 4 -i 0.5 -W 10 -I 10.77.0.77 "$WIRE_IP" >/dev/null ||
        because "still dropped"
}
it "vport set --ip gives the address to the vport: it passes at once" added
foreign_mac() {
    ip -n "${VM[2]}" link set eth0 address 02:00:00:00:77:99
    local before
    before=$(dropped vm2 source-mac)
    no_ping "${VM[2]}" "$WIRE_IP" || return 1
    (($(dropped vm2 source-mac) > before)) || because "$(ctl stats vm2)"
}
it "a foreign MAC does not get out, counted as source-mac" foreign_mac
second_mac() {
    ctl vport set vm2 --mac "${VM_MAC[2]}" --mac 02:00:00:00:77:99 >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    [[ $(ctl -j vport show vm2 | jq -c .macs) == "[\"${VM_MAC[2]}\",\"02:00:00:00:77:99\"]" ]] ||
        because "$(ctl vport show vm2)" || return 1
    ip -n "$WIRE" neigh flush dev w0
    pings "${VM[2]}" "$WIRE_IP"
}
it "...but with a second --mac it is the vport's own, too" second_mac
ip -n "${VM[2]}" link set eth0 address "${VM_MAC[2]}"
# vlans LIST: vport show has these VLANs; LIST has no spaces
vlans() {
    [[ $(ctl -j vport show vm1 | jq -c .vlans) == "$1" ]] ||
        because "vlans: $(ctl -j vport show vm1 | jq -c .vlans), not $1"
}
# stopped VLAN, passes VLAN: a frame of the VM with that tag is counted as vlan, or makes a flow
stopped() {
    local before
    before=$(dropped vm1 vlan)
    in_vm 1 "$HERE/support/tagged.py" eth0 "$1" "${VM_IP[1]}" "$WIRE_IP" &&
        (($(dropped vm1 vlan) > before))
}
passes() {
    local before
    before=$(dropped vm1 vlan)
    in_vm 1 "$HERE/support/tagged.py" eth0 "$1" "${VM_IP[1]}" "$WIRE_IP"
    (($(dropped vm1 vlan) == before)) &&
        [[ $(ctl -j flow list --vport vm1 --port 9 |
            jq -s 'flatten | map(select(.vlan == '"$1"')) | length') == 1 ]]
}
trunk() {
    stopped 100 || because "an access port takes a tag" || return 1
    ctl vport set vm1 --vlan 100 --vlan 200 >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" ||
        return 1
    vlans "[100,200]" && passes 100 && passes 200 && stopped 300 && pings "${VM[1]}" "$WIRE_IP" ||
        because "$(ctl -j flow list --vport vm1 --port 9) $(ctl stats vm1)" || return 1
    ctl vport set vm1 --vlan 200 >/dev/null && vlans "[200]" && stopped 100 ||
        because "VLAN 100 is still the vport's" || return 1
    ctl vport set vm1 --vlan +2-4094 --vlan -300 >/dev/null && vlans '["2-299","301-4094"]' &&
        passes 2 && passes 4094 && stopped 1 && stopped 300 ||
        because "${FAIL_REASON:-a range is not enforced}" || return 1
    ctl vport set vm1 --vlan '' >/dev/null && vlans "[]" && stopped 200 ||
        because "there is still a trunk"
}
it "a trunk has the VLANs that --vlan names, no others" trunk
# denied VLAN: a frame of the VM with that tag is dropped by a rule
denied() {
    local before
    before=$(dropped vm1 rule)
    in_vm 1 "$HERE/support/tagged.py" eth0 "$1" "${VM_IP[1]}" "$WIRE_IP" &&
        (($(dropped vm1 rule) > before))
}
# traced VERDICT [options]
traced() {
    ctl -j trace --from vm1 --to "$WIRE_IP" "${@:2}" udp 9 >"$TMP/out" 2>&1
    [[ $(jq -r '.[0].frames[0].verdict' "$TMP/out") == "$1" ]] || because "$(cat "$TMP/out")"
}
by_vlan() {
    local rest=$'\ndefault allow'
    ctl vport set vm1 --vlan 10-30 >/dev/null && passes 21 || return 1
    echo "r: drop vlan 20-29$rest" >"$TMP/vlans"
    ctl policy diff active "$TMP/vlans" >"$TMP/out" 2>&1
    grep -q 'vlan 20-29$' "$TMP/out" || because "$(cat "$TMP/out")" || return 1
    ctl -j policy apply --dry-run "$TMP/vlans" >"$TMP/out" &&
        [[ $(jq -c '[.flows[].vlan]' "$TMP/out") == "[21]" ]] || because "$(cat "$TMP/out")" ||
        return 1
    apply <"$TMP/vlans" && denied 20 && denied 21 && denied 29 && passes 19 && passes 30 &&
        pings "${VM[1]}" "$WIRE_IP" || because "$(ctl stats vm1)" || return 1
    traced drop --vlan 20 && traced pass --vlan 30 && traced pass &&
        apply <<<"r: drop vlan 0$rest" && traced drop --vlan 0 && traced pass &&
        no_ping "${VM[1]}" "$WIRE_IP" && passes 22 && apply <<<"$rest" &&
        ctl vport set vm1 --vlan '' >/dev/null &&
        refuses 2 "neither end is a trunk" ctl trace --from vm1 --to "$WIRE_IP" --vlan 20 udp 9
}
it "a rule tells VLANs apart, and so do diff, the dry run and trace" by_vlan
if ! ip -n "${VM[1]}" link add link eth0 name eth0.100 type vlan id 100 2>/dev/null; then
    skip "tagged frames from and to an access port" \
        "this kernel has no VLAN devices (conformance sends tagged frames)"
    skip "an access port behind a VLAN-aware bridge" "this kernel has no VLAN devices"
    exit
fi
tagged() {
    local before
    before=$(dropped vm1 vlan)
    ip -n "${VM[1]}" addr add 10.78.0.1/24 dev eth0.100
    ip -n "${VM[1]}" link set eth0.100 up
    ip -n "$WIRE" link add link w0 name w0.100 type vlan id 100
    ip -n "$WIRE" addr add 10.78.0.254/24 dev w0.100
    ip -n "$WIRE" link set w0.100 up
    no_ping "${VM[1]}" 10.78.0.254 && no_ping "$WIRE" 10.78.0.1 &&
        (($(dropped vm1 vlan) > before)) || because "$(ctl stats vm1)"
}
it "tagged frames from and to an access port do not pass, counted as vlan" tagged
access() {
    # The VM is on an access port of VLAN 100, so its untagged frames leave tagged.
    ip -n "${VM[1]}" link del eth0.100
    ip -n "$HOST" link set br0 type bridge vlan_filtering 1
    bridge -n "$HOST" vlan add dev tap1 vid 100 pvid untagged
    bridge -n "$HOST" vlan del dev tap1 vid 1
    bridge -n "$HOST" vlan add dev up0 vid 100
    ip -n "$WIRE" addr add 10.77.1.254/24 dev w0.100
    ip -n "${VM[1]}" addr add 10.77.1.1/24 dev eth0
    ctl vport set vm1 --ip 10.77.1.1 --ip "${VM_LL[1]}" >/dev/null &&
        pings "${VM[1]}" 10.77.1.254 && pings "$WIRE" 10.77.1.1 &&
        listen "${VM[1]}" 7000 && opens "$WIRE" 10.77.1.1 7000 && apply <<<"default in drop
default out allow" && closed "$WIRE" 10.77.1.1 7000 && pings "${VM[1]}" 10.77.1.254
}
it "behind a VLAN-aware bridge an access port is decided as any other" access
