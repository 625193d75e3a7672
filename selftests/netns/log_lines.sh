#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Denied packets are logged to a syslog server and to systemd's journal, in familiar formats.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
up() { dfwd_start && vport_add 1 && apply_open 80; }
must "a VM behind a policy" up

# Both receivers print one line a datagram. In the journal's, a | replaces each line end.
receivers() {
    background syslog-lines exec ip netns exec "$HOST" /usr/bin/python3 -uc "
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(('127.0.0.1', 5514))
print('ready')
while True: print(s.recv(4096).decode())"
    background journal-lines exec /usr/bin/python3 -uc "
import os, socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind('$TMP/journal.sock')
os.chmod('$TMP/journal.sock', 0o666)
print('ready')
while True: print(s.recv(4096).decode().replace('\n', '|'))"
    until_true 30 grep -q ready "$TMP/syslog-lines" &&
        until_true 30 grep -q ready "$TMP/journal-lines" || because "no receivers"
}
must "a syslog server and a journal" receivers
exporter() {
    background "$1" exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" -i "$ID" "$@"
}
exporter syslog 127.0.0.1:5514
exporter journal "$TMP/journal.sock"
JOURNAL_EXPORTER=$LAST

# told_in FILE PATTERN: a denied packet causes a matching line in FILE
told_in() { closed "$WIRE" "${VM_IP[1]}" 81 && grep -Eq -- "$2" "$TMP/$1"; }
in_syslog() {
    local time="[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:]{8}\.[0-9]{6}Z" words
    words="IN= OUT=vm1 SRC=$WIRE_IP DST=${VM_IP[1]} LEN=60 PROTO=TCP SPT=[0-9]+ DPT=81"
    words+=" REASON=default RULE=\"default in\""
    until_true 60 told_in syslog-lines \
        "^<132>1 $time [^ ]+ dfw - drop \[origin software=\"dfw\" swVersion=\"[0-9.]+\"\] $words" ||
        because "$(cat "$TMP/syslog" "$TMP/syslog-lines")"
}
it "syslog has a line of RFC 5424, as netfilter writes it" in_syslog
in_journal() {
    local fields="PRIORITY=4\|MESSAGE=IN= OUT=vm1 .*\|DFW_VPORT=vm1\|DFW_DIRECTION=in"
    fields+="\|DFW_REASON=default\|DFW_RULE=default in\|DFW_PROTOCOL=tcp\|DFW_SOURCE=$WIRE_IP"
    until_true 60 told_in journal-lines "\|$fields\|.*\|DFW_DESTINATION_PORT=81\|" ||
        because "$(cat "$TMP/journal-lines")"
}
it "the journal has the drop, with fields" in_journal

lagging() {
    local status=0
    kill -STOP "$JOURNAL_EXPORTER" || return 1
    in_wire bash -c "for port in {5001..5020}; do echo >/dev/udp/${VM_IP[1]}/\$port; done"
    # The other exporter shows that dfwd has published these drops.
    until_true 30 grep -q "DPT=5005 " "$TMP/syslog-lines" && dfwd_end TERM && dfwd_start ||
        status=1
    kill -CONT "$JOURNAL_EXPORTER" && ((status == 0)) || return 1
    heard() { knocks_at "$WIRE" "${VM_IP[1]}" 83 && grep -q "PORT=83|" "$TMP/journal-lines"; }
    until_true 30 heard || because "the exporter hears nothing more: $(cat "$TMP/journal")"
}
it "an exporter that lags behind hears dfwd again after a restart" lagging

marked() {
    ctl vport set vm1 --network acme --mode monitor >/dev/null &&
        knocks_at "$WIRE" "${VM_IP[1]}" 82 &&
        until_true 30 grep -q "PORT=82|DFW_WOULD_DROP=1|DFW_NETWORK=acme|" "$TMP/journal-lines" ||
        because "$(tail -n 1 "$TMP/journal-lines")"
}
it "...also for the network and for monitor mode" marked

banned() {
    # As a syslog server writes it to its file.
    sed -n 's/^<132>1 \([^ ]*\) \([^ ]*\) dfw - drop \[[^]]*\] /\1 \2 dfw: /p' "$TMP/syslog-lines" \
        >"$TMP/file.log"
    fail2ban-regex -o ip "$TMP/file.log" portsentry >"$TMP/banned" 2>&1
    [[ $(sort -u "$TMP/banned") == "$WIRE_IP" ]] || because "$(cat "$TMP/banned")"
}
if command -v fail2ban-regex >/dev/null; then
    it "fail2ban finds the sender by a filter that it has" banned
else
    skip "fail2ban finds the sender by a filter that it has" "needs fail2ban"
fi
