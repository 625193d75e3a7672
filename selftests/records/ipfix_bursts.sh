#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfwd makes the records of a large flow table at once. An exporter that reads none of them
# meanwhile must still send each packet's count once.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v ipfixDump >/dev/null || skip_all "needs ipfixDump (package libfixbuf-tools)"
host_up
vm_up 1
PEER=(/usr/bin/python3 "$HERE/support/peer.py")
FLOWS=20000
SENT=0

# daemon_with SECONDS: the flow-interval
daemon_with() {
    printf '[daemon]\nflow-interval = %d\n' "$1" >"$TMP/dfwd.conf"
    dfwd_start -c "$TMP/dfwd.conf"
}
# exported PORT: prints the sum of the packets to this port
exported() {
    ipfixDump -d --in="$TMP/records" 2>/dev/null | awk -F ' : ' -v port="$1" '
        /packetDeltaCount/ { packets = $2 }
        /destinationTransportPort/ && $2 == port { sum += packets } END { print sum + 0 }'
}
exports_a_drop() { knocks_at "$WIRE" "${VM_IP[1]}" 9 && (($(exported 9) > 0)); }
begin() {
    daemon_with 1 && vport_add 1 && apply_open && listen "$WIRE" 7000 || return 1
    background records in_host nc -dl 127.0.0.1 4739
    until_true 30 tcp_listens "$HOST" 4739 || return 1
    background exporter in_host "$BUILD/dfw-export" -i "$ID" ipfix tcp:127.0.0.1:4739
    EXPORTER=$LAST
    until_true 30 exports_a_drop || because "$(cat "$TMP/exporter")"
}
must "an exporter sends to a collector" begin

exchange() {
    saying in_vm 1 "${PEER[@]}" spread "$WIRE_IP" 7000 $FLOWS && ((SENT += 2 * FLOWS))
}
has_all() { (($(exported 7000) >= SENT)) || grep -q missed "$TMP/exporter" || not nap 0.5; }
# while_stopped COMMAND..: a stopped exporter is the slowest one. dfwd keeps its events for 30 s, so
# it goes on after half of that, even if a busy machine needs longer for the command.
while_stopped() {
    local status=0 waker
    kill -STOP "$EXPORTER"
    (sleep 15 && kill -CONT "$EXPORTER") >/dev/null 2>&1 &
    waker=$!
    "$@" || status=1
    kill "$waker" 2>/dev/null
    kill -CONT "$EXPORTER" && ((status == 0))
}
adds_up() {
    until_true 60 has_all && nap 1 && (($(exported 7000) == SENT)) &&
        not grep missed "$TMP/exporter" ||
        because "$(exported 7000) of $SENT packets; $(cat "$TMP/exporter")"
}
exchange_for_rounds() { exchange && nap 3; }
in_rounds() { while_stopped exchange_for_rounds && adds_up; }
it "the records of rounds over $FLOWS flows all arrive" in_rounds

# The event of the drop shows the exporter a gap, while it cannot ask for the missing events.
# Each of its attempts takes 2 s.
CONTROL=/run/dfw/$ID/control.sock
hide_dfwd() { exchange_for_rounds && mv "$CONTROL" "$CONTROL.hidden"; }
unanswered() {
    while_stopped hide_dfwd && nap 0.5 && knocks_at "$WIRE" "${VM_IP[1]}" 11 && nap 4 &&
        mv "$CONTROL.hidden" "$CONTROL" && adds_up
}
it "...also if dfwd does not answer the exporter at first" unanswered

# After the first round of this dfwd, none reports the flows.
without_rounds() { dfwd_end TERM && daemon_with 3600 && until_true 30 exports_a_later_drop; }
exports_a_later_drop() { knocks_at "$WIRE" "${VM_IP[1]}" 10 && (($(exported 10) > 0)); }
must "the exporter goes on with a new dfwd" without_rounds
killed() { exchange && while_stopped saying ctl flow kill --vport vm1 && adds_up; }
it "the records of flows that are killed together all arrive" killed
# `flow list` hides a flow before the sweep removes it, and a longer timeout would bring it back.
is_swept() { (($(ctl -j vport show vm1 | jq .flows) == 0)); }
expire() {
    apply <<<'profile default { timeout udp-new 1s, timeout udp-replied 1s }
default allow' && until_true 60 is_swept && apply_open
}
expired() { exchange && while_stopped expire && adds_up && says_no records-lost ctl doctor; }
it "so do those of flows that expire together" expired
leave_and_crash() { saying ctl vport del vm1 && dfwd_end KILL && daemon_with 3600; }
leaves() { exchange && while_stopped leave_and_crash && adds_up; }
it "the records of a vport that leaves all arrive, also if dfwd crashes then" leaves
