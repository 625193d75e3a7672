#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A staged policy decides nothing, but reports where its verdicts would differ.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1

policy() { # PORT...
    printf '%s\n' "default in drop" "default out allow" "tier test {"
    for port; do echo "p$port: allow in service tcp $port"; done
    echo "}"
}
begin() {
    policy 7000 7001 >"$TMP/now.dfw" && policy 7001 7002 >"$TMP/then.dfw" &&
        sed -i 's/^}/u7003: allow in service udp 7003\n}/' "$TMP/then.dfw" &&
        sed -i 's/^}/scan: allow in service udp 20000-29999\n}/' "$TMP/then.dfw" && dfwd_start &&
        vport_add 1 && ctl policy apply "$TMP/now.dfw" >/dev/null &&
        for port in 7000 7001 7002; do listen "${VM[1]}" "$port" || return 1; done
}
must "a vport and a policy" begin
report() {
    ctl -j stage report >"$TMP/report" && jq -e "$1" "$TMP/report" >/dev/null ||
        because "$(jq -c . "$TMP/report")"
}

nothing() { refuses 2 "no policy is staged" ctl stage report; }
it "nothing is staged" nothing
same() {
    talk living "$WIRE" "${VM_IP[1]}" 7000 && ctl policy stage "$TMP/then.dfw" >/dev/null &&
        talks living && opens "$WIRE" "${VM_IP[1]}" 7000 &&
        opens "$WIRE" "${VM_IP[1]}" 7001 && closed "$WIRE" "${VM_IP[1]}" 7002
}
it "a staged policy decides nothing" same
told() {
    until_true 30 report \
        '.differences | any(.vport == "vm1" and .before.rule == "test/p7000" and
            .before.allowed and .after.rule == "default in"
            and .packets == 1 and .samples[0].dport == 7000)' &&
        until_true 30 report \
        '.differences | any(.before.rule == "default in" and (.before.allowed | not) and
            .after.rule == "test/p7002" and .samples[0].dport == 7002)' &&
        report '.differences | length == 2'
}
it "new flows and dropped packets that it would decide otherwise are counted, with samples" \
    told
sweep() {
    report '.flows | any(.state == "tcp-established" and .dport == 7000 and
        .after.rule == "default in")' &&
        report '.ends == 1 and
            (.differences | any(.before.rule == "test/p7000" and .flows == 1))' &&
        ctl stage report | grep -q "allowed by test/p7000"
}
it "and the active flow that would end" sweep
# Send more than the limit of events to dfwd: 250 a second, with a burst of 200.
flood() {
    in_wire /usr/bin/python3 -c '
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for i in range(3000): s.sendto(b"", ("'"${VM_IP[1]}"'", 7003))' &&
        until_true 30 report '.differences | any(.after.rule == "test/u7003" and .packets == 3000)'
}
it "in a flood each packet is counted" flood
scan() {
    in_wire /usr/bin/python3 -c '
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for port in range(20000, 20300): s.sendto(b"", ("'"${VM_IP[1]}"'", port))' &&
        until_true 30 report '[.differences[] | select(.after.rule == "test/scan")] |
            length == 257 and (map(.packets) | add) == 300 and .[0].peer == null and
            (.[1:] | all(.peer == "'"$WIRE_IP"'" and .proto == "udp" and .dport >= 20000))' &&
        ctl stage report | grep -Eq "^vm1 +in +others +others .* 44 +0$"
}
it "each peer and service has a row, and one row counts those beyond the limit" scan
again() {
    dfwd_end KILL && opens "$WIRE" "${VM_IP[1]}" 7000 && dfwd_start &&
        until_true 30 report '.differences | any(.before.rule == "test/p7000" and .packets == 2)'
}
it "the kernel evaluates the staged policy while dfwd is dead, and after its start" again
promote() {
    ctl stage promote --confirm 1h >/dev/null && closed "$WIRE" "${VM_IP[1]}" 7000 &&
        opens "$WIRE" "${VM_IP[1]}" 7002 && nothing &&
        ctl -j policy history |
            jq -e '.[0].cause == "promote" and .[0].confirm_left_s > 0' >/dev/null
}
it "promoted with commit-confirm: it is active, and nothing is staged" promote
discard() {
    ctl policy stage "$TMP/now.dfw" >/dev/null && [[ $(ctl stage discard) == discarded ]] &&
        nothing && [[ $(ctl stage discard) == "no policy was staged" ]]
}
it "discarded, it is gone, and may be discarded again" discard
