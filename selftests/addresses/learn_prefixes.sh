#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Which addresses a VM learns within a prefix that a rule names, by what else its link has.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up

has() { ctl -j vport show "vm$1" | jq -e --arg a "$2" '.learned_ips | index($a)' >/dev/null; }
is_decided() { has "$1" "$2" || grep -q "vport vm$1: address $2 is not learned" "$LOG"; }
# claims N ADDRESS: the VM sends from it until dfwd has decided
claims() {
    ip -n "${VM[$1]}" addr add "$2/8" dev eth0 || return 1
    until_true 30 asks "$1" "$2" || because "$2 is not decided: $(tail -n 3 "$LOG")"
}
asks() {
    in_vm "$1" ping -nq -c 1 -W 0.3 -I "$2" "${2%.*}.253" >/dev/null 2>&1
    is_decided "$1" "$2"
}
learns() { claims "$@" && has "$@" || because "vm$1 lacks $2: $(tail -n 3 "$LOG")"; }
is_refused() {
    claims "$@" && ip -n "${VM[$1]}" addr del "$2/8" dev eth0 || return 1
    not has "$@" || because "vm$1 has got $2"
}
forgets() { ip -n "${VM[$1]}" addr flush dev eth0 && ctl vport set "vm$1" --forget all >/dev/null; }

begin() {
    dfwd_start && apply <<EOP || return 1
group admins { 10.1.1.0/28 }
allow in from admins service ssh
allow in from 10.1.1.0/24 service http
allow in from 10.1.2.0/24 service https
allow in from 10.1.3.0/24 service smtp
allow in from 172.20.0.0/24 service snmp
default in drop
default out allow
EOP
    for n in 1 2 3; do
        ctl vport add "vm$n" --dev "tap$n" --mac "${VM_MAC[n]}" >/dev/null 2>&1 &&
            vm_space $n && vm_plug $n addr flush dev eth0 || return 1
    done
}
must "three vports without addresses" begin

ordinary() { learns 1 10.1.1.101 && learns 2 10.1.1.102; }
must "VMs learn static addresses in a subnet that a rule names as a whole" ordinary
it "a VM gets none in a part of that subnet with more rights" is_refused 3 10.1.1.5
it "nor one of a prefix that is foreign to the link" is_refused 3 172.20.0.5
it "nor a second one in another named subnet" is_refused 2 10.1.2.5
it "a link may have a further subnet of its site" learns 3 10.1.2.6

other_vlan() {
    forgets 3 && in_host bridge vlan add dev tap3 vid 20 pvid untagged && learns 3 172.20.0.6
}
if in_host ip link set br0 type bridge vlan_filtering 1 2>/dev/null; then
    it "another VLAN of the bridge is another link" other_vlan
    in_host bridge vlan add dev tap3 vid 1 pvid untagged
fi
other_bridge() {
    forgets 3 && in_host ip link add br1 up type bridge && in_host ip link set tap3 master br1 &&
        learns 3 172.20.0.7
}
it "so is another bridge" other_bridge
hosts_subnet() {
    forgets 3 && in_host ip addr add 10.1.0.1/16 dev br1 && is_refused 3 10.1.3.5 &&
        in_host ip addr add 172.20.0.1/24 dev br1 && learns 3 172.20.0.8
}
it "the host's address on the bridge tells how large the subnet is" hosts_subnet
