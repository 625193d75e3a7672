#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Tests rules with `server-name` with curl and OpenSSL, offloads off and on. names/server_names.sh
# has more clients, and a move.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=selftests/support/server_name_lib.sh
. "$HERE/support/server_name_lib.sh"

begin() { host_up && vm_up 1 && dfwd_start && vport_add 1 && apply <<<"$CDN_POLICY" && cdn_up; }
must "a VM whose rule has server-name, and an address with many names" begin

CURL=(curl -sS --cacert "$TMP/cdn.crt")
# The list of protocols makes a hello of three segments.
LONG=(sh -c 'printf "GET / HTTP/1.0\r\n\r\n" | openssl s_client -quiet "$@"' - -connect "$CDN:443"
    -alpn "$(printf 'protocol-%0200d,' {1..15})http/1.1")

for how in off on; do
    must "offloads are $how" offloads "$how"
    it "a name of the rule is reached by TLS" welcomed "${CURL[@]}" https://api.pay.test/
    it "...also with a long hello" welcomed "${LONG[@]}" -servername api.pay.test
    it "...and by HTTP" welcomed "${CURL[@]}" -H "A: $(printf %03000d 0)" http://api.pay.test/
    it "another name at its address is refused" \
        stopped other-server-name "${CURL[@]}" https://evil.test/
    it "...also in a long hello" stopped other-server-name "${LONG[@]}" -servername evil.test
    it "...and as the Host" stopped other-server-name "${CURL[@]}" http://evil.test/
    it "a hello without a name is refused" stopped no-server-name "${LONG[@]}" -noservername
done

quic() {
    refuses 1 "No route to host" ip netns exec "${VM[1]}" /usr/bin/python3 -c 'import socket
s = socket.socket(type=socket.SOCK_DGRAM)
s.settimeout(20)
s.connect(("api.pay.test", 443))
s.send(bytes(1200))
s.recv(1)'
}
it "QUIC is rejected" quic

named_flows() { ctl -j flow list --vport vm1 | jq -c '[.[].name // empty] | unique'; }
shows_names() {
    [[ $(named_flows) == '["api.pay.test"]' ]] || because "$(ctl flow list)" || return 1
    ctl drops --reason other-server-name | grep -q "https (evil.test)" || because "$(ctl drops)"
}
it "flows and drops show the name" shows_names

# The exporters' messages go into the files syslog, journal and ipfix.
exports_begin() {
    local exporter
    background receivers exec ip netns exec "$HOST" /usr/bin/python3 -uc "
import os, select, socket
files = {}
for name, address in ('syslog', 5514), ('ipfix', 4739), ('journal', '$TMP/journal.sock'):
    s = socket.socket(socket.AF_UNIX if name == 'journal' else socket.AF_INET, socket.SOCK_DGRAM)
    s.bind(address if name == 'journal' else ('127.0.0.1', address))
    files[s] = open('$TMP/' + name, 'wb', 0)
os.chmod('$TMP/journal.sock', 0o666)
print('ready')
while True:
    for s in select.select(files, [], [])[0]:
        files[s].write(s.recv(65536))"
    until_true 30 grep -q ready "$TMP/receivers" || because "$(cat "$TMP/receivers")" || return 1
    for exporter in "syslog 127.0.0.1:5514" "ipfix 127.0.0.1:4739" "journal $TMP/journal.sock"; do
        background "to-${exporter% *}" exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" \
            -i "$ID" "${exporter% *}" "${exporter#* }"
    done
}
# exported FILE PATTERN NAME: an exporter misses the events before its subscription, so the VM asks
# for the name until the file has the pattern.
exported() { until_true 60 asked_for "$@" || because "$(cat "$TMP/to-$1"; decoded "$1" | tail)"; }
asked_for() {
    in_vm 1 "${CURL[@]}" -m 20 "https://$3/" >/dev/null 2>&1
    ctl flow kill --vport vm1 >/dev/null 2>&1
    decoded "$1" | grep -- "$2" >/dev/null
}
decoded() { if [[ $1 == ipfix ]]; then ipfixDump --in "$TMP/$1" 2>&1; else cat "$TMP/$1"; fi; }
logs_name() {
    exported syslog "REASON=$1 [^<]* NAME=$2" "$2" && exported journal "^DFW_NAME=$2$" "$2"
}
must "dfw-export sends to syslog, the journal and a collector" exports_begin
it "syslog and the journal have the name of a drop" logs_name other-server-name evil.test
if command -v ipfixDump >/dev/null; then
    it "IPFIX has it, as libfixbuf reads it" exported ipfix "httpRequestHost.* evil.test" evil.test
    it "...and that of a flow" exported ipfix "httpRequestHost.* c.pay.test" c.pay.test
else
    skip "IPFIX has the name" "no ipfixDump"
fi
must "guard-dns on" apply <<<"profile default { guard-dns on }"$'\n'"$CDN_POLICY"
it "the logs have the name of a refused query" logs_name dns-name asked.test
must "guard-dns off" apply <<<"$CDN_POLICY"

# ends POLICY: prints why flows would end under it.
ends() {
    ctl -j policy apply --dry-run - <<<"$1" | jq -c '[.flows[].after.cause] | unique'
}
dry_run() {
    background held exec ip netns exec "${VM[1]}" openssl s_client -ign_eof \
        -servername api.pay.test -connect "$CDN:443"
    until_true 60 grep -q "^New, TLS" "$TMP/held" && welcomed "${CURL[@]}" https://b.pay.test/ &&
        [[ $(ends "${CDN_POLICY/\*/api}") == '[]' ]] &&
        [[ $(ends "${CDN_POLICY/\*/b}") == '["other-server-name"]' ]] ||
        because "$(ctl policy apply --dry-run - <<<"${CDN_POLICY/\*/b}" 2>&1)"
}
it "a dry run judges a live flow by its name" dry_run

judges() {
    ctl policy diff active - <<<"${CDN_POLICY/ server-name/}" >"$TMP/out" 2>&1
    ctl policy lint - <<<"${CDN_POLICY/https,/tcp 5432,}" >>"$TMP/out" 2>&1
    grep -q "with another server name or none" "$TMP/out" && grep -q "t/pay.quic" "$TMP/out" &&
        grep -q "nameless.*PostgreSQL" "$TMP/out" || because "$(cat "$TMP/out")"
}
it "diff and lint know the word" judges
