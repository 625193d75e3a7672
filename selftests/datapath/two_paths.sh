#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# An SCTP association between ends of two addresses each comes up through a strict vport, and goes
# on when its first path dies. The second path is on the same NIC, or on another one of the VM.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v nft >/dev/null || skip_all "needs package nftables"
cc -O1 -o "$TMP/two_paths" "$HERE/support/two_paths.c" -lusrsctp 2>"$TMP/cc" ||
    skip_all "needs package libusrsctp-dev: $(head -n 1 "$TMP/cc")"
host_up
vm_up 1
VM_SECOND=10.77.0.101
WIRE_SECOND=10.77.0.201

begin() {
    ip -n "${VM[1]}" addr add "$VM_SECOND/24" dev eth0 &&
        ip -n "$WIRE" addr add "$WIRE_SECOND/24" dev w0 &&
        dfwd_start && apply <<<"tier test { sctp: allow $1 service sctp 7000 }
default in drop
default out drop" && vport_add 1 --vm vm1 --ip "$VM_SECOND"
}
must "a vport of two addresses that lets associations out" begin out
# serves SPACE ADDRESS ADDRESS
serves() {
    background server exec ip netns exec "$1" "$TMP/two_paths" serve "$2" "$3"
    ENDS=("$LAST")
    until_true 30 grep -q ready "$TMP/server" || because "$(cat "$TMP/server")"
}
# calls SPACE ADDRESS ADDRESS OF-THE-SERVER
calls() {
    background talk-sctp exec ip netns exec "$1" "$TMP/two_paths" talk "$2" "$3" "$4"
    ENDS+=("$LAST")
    talks sctp || because "$(cat "$TMP/talk-sctp" "$TMP/server"); $(ctl stats vm1)"
}
out() {
    serves "$WIRE" "$WIRE_IP" "$WIRE_SECOND" &&
        calls "${VM[1]}" "${VM_IP[1]}" "$VM_SECOND" "$WIRE_IP"
}
it "an association comes up" out
# cut_ SPACE ADDRESS: drops all packets to ADDRESS in SPACE
cut_() {
    ip netns exec "$1" nft \
        "table ip dead { chain arrive { type filter hook input priority 0; ip daddr $2 drop; }; }"
}
other() {
    cut_ "$WIRE" "$WIRE_IP" && talks sctp && talks sctp ||
        because "$FAIL_REASON; $(ctl flow list); $(ctl stats vm1)"
}
it "...and goes on by its second path" other

# usrsctp sends from either address on either NIC.
second_nic() {
    local mac=02:00:00:00:78:01 first=10.77.0.102 second=10.78.0.1
    kill "${ENDS[@]}" && wait "${ENDS[@]}"
    in_wire nft delete table ip dead &&
        ip link add eth1 netns "${VM[1]}" address $mac type veth peer tap1b netns "$HOST" &&
        ip -n "$HOST" link set tap1b master br0 up && ip -n "${VM[1]}" link set eth1 up &&
        in_vm 1 sysctl -qw net.ipv4.conf.all.arp_ignore=1 &&
        ip -n "${VM[1]}" addr add $first/24 dev eth0 &&
        ip -n "${VM[1]}" addr add $second/24 dev eth1 &&
        ip -n "$WIRE" addr add 10.78.0.254/24 dev w0 &&
        saying ctl vport set vm1 --shared-ip $first --shared-ip $second &&
        saying ctl vport add vm1b --vm vm1 --dev tap1b --mac $mac --shared-ip $first \
            --shared-ip $second &&
        serves "$WIRE" "$WIRE_IP" 10.78.0.254 && calls "${VM[1]}" $second $first "$WIRE_IP"
}
must "another association has a path on each of the VM's two NICs" second_nic
it "...and goes on by the second NIC" other
