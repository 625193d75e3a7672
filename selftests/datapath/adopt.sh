#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests adding a vport for a running VM: connections that the policy allows go on.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2

# answered WORD command...: runs the command at a terminal, and answers WORD
answered() {
    /usr/bin/python3 -c 'import os, pty, sys
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' "${@:2}" <<<"$1" >"$TMP/out" 2>&1
}
lacks_policy() { not ctl status >"$TMP/status" && grep -q "no-policy.*vm1" "$TMP/status"; }
asked() {
    local add=(nsenter "--net=/run/netns/$HOST" "$DFWCTL" -i "$ID" vport add vm1 --dev tap1
        --mac "${VM_MAC[1]}" --ip "${VM_IP[1]}")
    dfwd_start && pings "${VM[1]}" "$WIRE_IP" || return 1
    not answered n "${add[@]}" && grep -q "will be cut off" "$TMP/out" &&
        pings "${VM[1]}" "$WIRE_IP" && answered y "${add[@]}" && no_ping "${VM[1]}" "$WIRE_IP" &&
        grep -q "once there is one" "$TMP/out" &&
        lacks_policy &&
        ctl vport del vm1 >/dev/null && dfwd_end TERM ||
        because "${FAIL_REASON:-$(cat "$TMP/out")}"
}
it "at a terminal, dfwctl asks first if the lack of a policy would cut the VM off" asked

# Keep the VM from sending anything by itself: no neighbour discovery, no timers.
talks_already() {
    dfwd_start && apply <<EOP || return 1
profile learns { learn-addresses on }
default in drop
default out drop
tier test {
    ssh-in: allow in service tcp 2222
    nfs-in: allow in service tcp 2049
    web-out: allow out service tcp 8080, tcp 443
    wide-out: allow out service tcp 10000-65535
}
EOP
    listen "${VM[1]}" 2222 && listen "${VM[1]}" 2223 && listen "$WIRE" 8080 &&
        talk in "$WIRE" "${VM_IP[1]}" 2222 &&
        talk out "${VM[1]}" "$WIRE_IP" 8080 && talk closed "$WIRE" "${VM_IP[1]}" 2223 &&
        listen "$WIRE" 50051 && talk high "${VM[1]}" "$WIRE_IP" 50051 &&
        talk high6 "${VM[1]}" "$WIRE_IP6" 50051 &&
        listen "${VM[1]}" 45001 && talk back_door "$WIRE" "${VM_IP[1]}" 45001 &&
        listen "${VM[1]}" 45002 && FROM_PORT=443 talk disguised "$WIRE" "${VM_IP6[1]}" 45002
}
must "connections of a VM that has no vport yet" talks_already
goes_on() {
    vport_add 1 && grep -Eq "(432000|431[0-9]{3}) s" "$TMP/out" && talks in && talks out ||
        because "${FAIL_REASON:-$(cat "$TMP/out")} $(ctl stats vm1)" || return 1
    [[ $(ctl -j vport show vm1 | jq .adopts) == true ]] &&
        grep -q "vm1: device tap1 is in use" "$LOG"
}
it "the connections go on when the vport is added, and dfwctl says so" goes_on
by_policy() {
    silent closed &&
        [[ $(ctl -j flow list --vport vm1 --port 2222 | jq -r '.[0].initiator') == in ]] &&
        [[ $(ctl -j flow list --vport vm1 --port 8080 | jq -r '.[0].initiator') == out ]] ||
        because "${FAIL_REASON:-$(ctl flow list)}"
}
it "...under the rules for their initiator: forbidden ones stop" by_policy
asks_vm() { talks high && talks high6 && silent back_door; }
it "...also between two high ports, where the VM is asked whether it listens" asks_vm
it "an intruder's session from a service's port does not pass for the VM's own" silent disguised
killed() { ctl flow kill --vport vm1 --port 2222 >/dev/null && silent in && talks out; }
it "a killed connection is not picked up again" killed
# The connections stand still until dfwd is gone.
without_dfwd() {
    in_wire nft 'table ip pause { chain out { type filter hook output priority 0;
        ip protocol tcp drop; }; }' && in_vm 1 nft 'table ip pause { chain out {
        type filter hook output priority 0; ip protocol tcp drop; }; }' &&
        ctl vport del vm1 >/dev/null && vport_add 1 && dfwd_end KILL &&
        in_wire nft delete table ip pause && in_vm 1 nft delete table ip pause &&
        talks high && silent back_door && dfwd_start
}
it "the kernel asks the VM without dfwd" without_dfwd
cut() {
    ctl vport del vm1 >/dev/null && vport_add 1 --adopt 0 && silent out &&
        (($(dropped vm1 tcp-no-flow) > 0)) || because "${FAIL_REASON:-$(ctl stats vm1)}"
}
it "with --adopt 0 each connection begins with a SYN" cut

# The stream is several times as long as the window that a flow gets when it is picked up.
# streams FUNCTION: the function adds the vport, and starts the stream
streams() {
    local peer=(/usr/bin/python3 "$HERE/support/peer.py")
    has_arrived() { (($(wc -l <"$TMP/sink") == 2)) && cmp "$TMP/sink" "$TMP/pour"; }
    rm -f "$TMP"/{start,sink,pour}
    ctl vport del vm1 >/dev/null && background sink in_vm 1 "${peer[@]}" sink 2049 &&
        until_true 30 grep -q ready "$TMP/sink" &&
        background pour in_wire "${peer[@]}" pour "${VM_IP[1]}" 2049 64 "$TMP/start" &&
        until_true 30 grep -q ready "$TMP/pour" && "$1" || return 1
    until_true 30 has_arrived && (($(dropped vm1 tcp-window) == 0)) || because "$(ctl stats vm1)"
}
while_idle() { vport_add 1 && touch "$TMP/start"; }
it "an adopted connection carries 64 MiB, and none of it is dropped as beyond the window" \
    streams while_idle
# The VM has more data than the first segment shows, since its acknowledgements were lost.
after_a_loss() {
    retransmits() { in_wire ss -tin dport = 2049 | grep backoff; }
    in_wire nft 'table ip loss { chain in { type filter hook input priority 0;
        tcp sport 2049 drop; }; }' && touch "$TMP/start" && until_true 30 retransmits &&
        vport_add 1 && in_wire nft delete table ip loss
}
it "...also if it is adopted by a retransmission" streams after_a_loss

# ---- A silent VM that learns ---------------------------------------------------------------------

learned() { ctl -j vport show vm2 | jq -r '.learned_ips | join(" ")'; }
has() { [[ " $(learned) " == *" $1 "* ]] || because "learned: $(learned)"; }
refuses_to() {
    ! "${@:2}" >"$TMP/out" 2>&1 && grep -q "$1" "$TMP/out" || because "$(cat "$TMP/out")"
}
survey() {
    # The host knows the address, and nobody sends anything to it.
    ip -n "$HOST" neigh replace "${VM_IP[2]}" lladdr "${VM_MAC[2]}" dev br0 nud permanent
    ctl vport add vm2 --dev tap2 --mac "${VM_MAC[2]}" --profile learns >/dev/null &&
        until_true 20 has "${VM_IP[2]}"
}
it "the VM is probed for the addresses in the host's tables, and need not speak first" survey
called() {
    ctl vport del vm2 >/dev/null && ip -n "$HOST" neigh flush dev br0 nud permanent &&
        ip -n "$WIRE" neigh replace "${VM_IP6[2]}" lladdr "${VM_MAC[2]}" dev w0 nud permanent &&
        ctl vport add vm2 --dev tap2 --mac "${VM_MAC[2]}" --profile learns >/dev/null || return 1
    in_wire ping -n -q -c 3 -i 0.3 -W 1 "${VM_IP6[2]}" >/dev/null
    until_true 10 has "${VM_IP6[2]}"
}
it "...and for the address that others send to" called
forgets() {
    # The VM's next neighbour solicitation would teach an address again.
    ip -n "${VM[2]}" addr flush dev eth0 && has "${VM_IP6[2]}" || return 1
    ctl vport set vm2 --forget "${VM_IP6[2]}" >/dev/null && not has "${VM_IP6[2]}" &&
        refuses_to "not learned" ctl vport set vm2 --forget 10.77.0.99 &&
        ctl vport set vm2 --forget all >/dev/null && [[ -z $(learned) ]] ||
        because "${FAIL_REASON:-$(cat "$TMP/out")}"
}
it "vport set can forget learned addresses" forgets
