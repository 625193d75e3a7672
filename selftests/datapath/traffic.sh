#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Valid traffic that a stateful firewall may break: connections in a row, tunnels beside handshakes,
# resets that are lost.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1

PEER=("/usr/bin/python3" "$HERE/support/traffic.py")
NOBODY=10.77.0.200 # no system answers for this address
policy() {
    apply <<EOP
profile small { max-flows 200; max-half-open 280 }
default in drop
default out drop
tier test {
    out: allow out
    in:  allow in service tcp 7000, udp 7000, tcp 7001
}
EOP
}
begin() { dfwd_start && policy && vport_add 1 --profile small; }
must "a vport that may have 200 flows at once" begin

# serve SPACE: starts a server; one that already runs is left alone
serve() {
    background "serve-$1" exec ip netns exec "$1" "${PEER[@]}" serve 7000
    until_true 30 grep -q ready "$TMP/serve-$1" || because "no server in $1"
}
# passed SPACE command...: it says that nothing has failed
passed() {
    local said
    said=$(ip netns exec "$1" timeout 300 "${PEER[@]}" "${@:2}" 2>&1)
    [[ $said == "done "*" failed 0" ]] || because "${*:2}: $said; $(ctl stats vm1)"
}
none_refused() { (($(dropped vm1 flow-limit) == 0)) || because "$(ctl stats vm1)"; }

in_a_row() {
    serve "$WIRE" && serve "${VM[1]}" && passed "${VM[1]}" row "$WIRE_IP" 7000 600 &&
        passed "$WIRE" row "${VM_IP[1]}" 7000 600 &&
        none_refused
}
it "600 connections in a row pass, each way" in_a_row
questions() {
    passed "${VM[1]}" ask "$WIRE_IP" 7000 600 && passed "$WIRE" ask "${VM_IP[1]}" 7000 600 &&
        none_refused
}
it "...and 600 questions over UDP with their answers" questions

beside() {
    ip -n "${VM[1]}" neigh replace "$NOBODY" lladdr "$WIRE_MAC" dev eth0
    background late exec ip netns exec "$WIRE" "${PEER[@]}" late w0 "$NOBODY"
    until_true 30 grep -q ready "$TMP/late" || return 1
    [[ $(in_vm 1 "${PEER[@]}" crowd "$NOBODY" 80 5000 2>&1 | tee "$TMP/crowd") == connected* ]] ||
        because "$(cat "$TMP/crowd"); $(ctl stats vm1)"
}
it "a handshake outlives 5000 unanswered datagrams, each a new flow" beside

# lose SPACE MATCH: drops matching packets that arrive in SPACE, behind the firewall
lose() {
    ip netns exec "$1" nft \
        "table ip lossy { chain arrive {
             type filter hook input priority 0; $2 drop; }; }" 2>"$TMP/nft"
}
find_all() { ip netns exec "$1" nft delete table ip lossy; }
lossy() { lose "$WIRE" "$1" && lose "${VM[1]}" "$1"; }
all_said() { until_true 90 grep -q "$1" "$TMP/hold" && until_true 90 grep -q "$1" "$TMP/held"; }
resets() {
    local server client
    background hold in_vm 1 "${PEER[@]}" hold 7001 40
    server=$LAST
    until_true 30 grep -q ready "$TMP/hold" || return 1
    background held in_wire "${PEER[@]}" held "${VM_IP[1]}" 7001 40
    client=$LAST
    all_said '^held' || because "no connections" || return 1
    kill -USR1 "$server" "$client"
    all_said '^aborted' && find_all "$WIRE" && find_all "${VM[1]}" &&
        kill -USR2 "$server" "$client" || return 1
    all_said '^ended' && grep -q '^ended 20$' "$TMP/hold" && grep -q '^ended 20$' "$TMP/held" ||
        because "VM: $(tail -n 2 "$TMP/hold" | tr '\n' ' '), other end: $(tail -n 2 "$TMP/held" |
            tr '\n' ' '); $(ctl stats vm1)"
}
if lossy "tcp flags & rst == rst"; then
    it "a reset that was lost behind the firewall is sent again, when the other end asks" resets
else
    skip "a lost reset" "no nftables here: $(head -n 1 "$TMP/nft")"
fi
two_percent() {
    passed "${VM[1]}" row "$WIRE_IP" 7000 150 && passed "$WIRE" row "${VM_IP[1]}" 7000 150
}
if lossy "numgen random mod 50 == 0"; then
    it "connections pass though 2 % of the packets are lost, both ways" two_percent
else
    skip "lossy connections" "no random numbers in nftables here"
fi
