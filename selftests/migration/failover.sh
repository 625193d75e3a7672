#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# keepalived on VMs of two hosts: the virtual address goes over from one host's vport to the other's
# and back, whether both were given it to share, learn it, or have it with the virtual router's MAC.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"
command -v keepalived >/dev/null || skip_all "needs package keepalived"
VIRTUAL=10.77.0.200
VIRTUAL_MAC=00:00:5e:00:01:33

begin() {
    cluster_up a b && vm_on a 1 --tag app=routers --shared-ip $VIRTUAL &&
        vm_on b 2 --tag app=routers --shared-ip $VIRTUAL && vm_on b 3 || return 1
    apply_on a --wait 60 <<EOP
profile learns { learn-addresses on }
group routers { tag app=routers }
default in drop
default out allow
tier test {
    vrrp: allow in from routers to 224.0.0.18 service vrrp
    ping: allow in to routers service icmp-echo
}
EOP
}
must "two hosts with a VM each that may have one address" begin

is_master() { [[ -n $(ip -n "${VM[$1]}" -4 -o addr show to $VIRTUAL) ]]; }
reached() { ip netns exec "$WIRE" ping -n -q -c 1 -W 1 $VIRTUAL; }
# serves N: it alone has the address, and the network reaches it there
serves() {
    local other=$((3 - $1))
    until_true 30 is_master "$1" ||
        because "vm$1 is not master: $(tail -n 3 "$TMP/keepalived$1")" || return 1
    until_true 30 not is_master $other ||
        because "vm$other is master, too: $(tail -n 3 "$TMP/keepalived$other")" || return 1
    until_true 30 reached && from_virtual "$1" ||
        because "$VIRTUAL is not reached on vm$1: $(told a 1) $(told b 2)"
}
from_virtual() { until_true 30 in_vm "$1" ping -n -q -c 1 -W 1 -I $VIRTUAL "$WIRE_IP"; }
told() {
    ctl_on "$1" stats "vm$2" | tail -n +2
    ctl_on "$1" -j vport show "vm$2" | jq -c '[.ips, .shared_ips, .learned_ips]'
}

there() {
    keepalived_on 1 150 && serves 1 && keepalived_on 2 100 &&
        until_true 30 grep -q "Entering BACKUP" "$TMP/keepalived2" && serves 1
}
over() { keepalived_end 1 && serves 2; }
back() { keepalived_on 1 150 && serves 1; }
all_end() { keepalived_end 1 && keepalived_end 2; }

it "shared: the master has the address" there
it "...the other host's VM when the master has ended" over
it "...and the first one again when it is back" back
stranger() {
    ip -n "${VM[3]}" addr add $VIRTUAL/24 dev eth0
    no_ping "${VM[3]}" "$WIRE_IP" -c 2 -i 0.3 -I $VIRTUAL || return 1
    ip -n "${VM[3]}" addr del $VIRTUAL/24 dev eth0
    serves 1
}
it "...but no third one" stranger

learning() {
    all_end && ctl_on a vport set vm1 --shared-ip "" --profile learns >"$TMP/out" 2>&1 &&
        ctl_on b vport set vm2 --shared-ip "" --profile learns >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    there && [[ $(ctl_on a -j vport show vm1 | jq -c .learned_ips) == *$VIRTUAL* ]] ||
        because "$FAIL_REASON; $(told a 1)"
}
it "learning: the master has the address" learning
it "...the other host's VM when the master has ended" over
it "...and the first one again when it is back" back

virtual_mac() {
    all_end || return 1
    ctl_on a vport set vm1 --mac "${VM_MAC[1]}" --mac $VIRTUAL_MAC >"$TMP/out" 2>&1 &&
        ctl_on b vport set vm2 --mac "${VM_MAC[2]}" --mac $VIRTUAL_MAC >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    OPTION=use_vmac there
}
it "with the virtual router's MAC: the master has the address" virtual_mac
it "...the other host's VM when the master has ended" over
OPTION=use_vmac it "...and the first one again when it is back" back

# ---- A given address outweighs one that another host has learned ---------------------------------

uses() { ip -n "${VM[3]}" addr add "$1/24" dev eth0 && ip -n "${VM[3]}" neigh flush dev eth0; }
speaks() { in_vm 3 ping -n -q -c 1 -W 1 -I "$1" "$WIRE_IP"; }
give() {
    ctl_on a vport set vm1 --ip "${VM_IP[1]}" --ip "$1" >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")"
}
known() {
    sqlite3 -readonly "${HOST_STATE[b]}/state.db" 'SELECT entry FROM vports WHERE remote' |
        jq -se --arg ip "$1" 'any(.name == "vm1" and (.ips | index($ip)))'
}
given_elsewhere() {
    ctl_on b vport set vm3 --profile learns >/dev/null && give 10.77.0.201 &&
        until_true 30 known 10.77.0.201 || because "host b does not know of it" || return 1
    # No VM has the address now, so none answers for it.
    uses 10.77.0.201 && not until_true 3 speaks 10.77.0.201 &&
        grep -q "10.77.0.201 is not learned: it belongs to vport vm1" "${HOST_LOG[b]}" ||
        because "vm3 has it: $(tail -n 3 "${HOST_LOG[b]}")"
}
it "a learning VM does not get an address that was given to another host's vport" given_elsewhere
given_later() {
    uses 10.77.0.202 && until_true 30 speaks 10.77.0.202 && give 10.77.0.202 &&
        until_true 30 not speaks 10.77.0.202 || because "$(told b 3)"
}
it "...and loses it when it is given to one" given_later
