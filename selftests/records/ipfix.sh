#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Third-party collectors store passed and denied flows. They must agree with a capture in the VM.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
for program in nfcapd nfacctd ipfixDump; do
    command -v $program >/dev/null ||
        skip_all "needs $program (packages nfdump, pmacct, libfixbuf-tools)"
done
host_up
vm_up 1

# Flows that live on are reported each second here.
up() {
    printf '[daemon]\nflow-interval = 1\n' >"$TMP/dfwd.conf"
    dfwd_start -c "$TMP/dfwd.conf" && vport_add 1 && apply_open 80 7000
}
must "a VM behind a policy" up

in_space() { exec ip netns exec "$HOST" "$@"; }
exporter() {
    background "$1" exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" -i "$ID" ipfix "$2"
}
# listening PORT: a collector listens on this UDP port
listening() { [[ $(in_host ss -Hlun "sport = :$1") ]]; }
nfcapd_up() {
    mkdir "$TMP/nfcapd.d"
    background nfcapd in_space nfcapd -b 127.0.0.1 -p 4739 -w "$TMP/nfcapd.d" -t 3600
    NFCAPD=$LAST
    until_true 30 listening 4739 || because "$(cat "$TMP/nfcapd")"
}
pmacct_up() {
    cat >"$TMP/pmacct.conf" <<EOC
daemonize: false
nfacctd_ip: 127.0.0.1
nfacctd_port: 4740
plugins: print[flows]
aggregate[flows]: src_host, dst_host, src_port, dst_port, proto
print_output[flows]: json
print_output_file[flows]: $TMP/pmacct.json
print_output_file_append[flows]: true
print_refresh_time[flows]: 1
EOC
    background pmacct in_space nfacctd -f "$TMP/pmacct.conf"
    PMACCT=$LAST
    until_true 30 listening 4740 || because "$(tail -n 5 "$TMP/pmacct")"
}
must "nfcapd listens" nfcapd_up
# The TCP stream is saved as a file for libfixbuf's tools.
file_up() {
    background file in_space nc -dl 127.0.0.1 4741
    until_true 30 tcp_listens "$HOST" 4741 || because "no nc"
}
must "a listener saves the stream to a file" file_up
must "nfacctd listens" pmacct_up
# A subscription is complete once the record of a denied packet has arrived.
begins() {
    exporter to-nfcapd 127.0.0.1:4739
    exporter to-pmacct 127.0.0.1:4740
    exporter to-file tcp:127.0.0.1:4741
    until_true 30 connected || because "$(cat "$TMP/to-nfcapd" "$TMP/to-pmacct")"
}
connected() {
    closed "$WIRE" "${VM_IP[1]}" 9 && pmacct_has '.port_dst == 9' &&
        [[ $(in_host ss -Hxp | grep -c exports.sock) -ge 3 && -s $TMP/file ]]
}
pmacct_has() { jq -es "any(.[]; $1)" "$TMP/pmacct.json" >/dev/null 2>&1; }
must "flows are exported to both" begins

background capture ip netns exec "${VM[1]}" tcpdump -Uni eth0 -w "$TMP/vm.pcap"
CAPTURE=$LAST
until_true 30 grep -q "listening on" "$TMP/capture"

traffic() {
    local talker
    listen "${VM[1]}" 7000 && talk long "$WIRE" "${VM_IP[1]}" 7000 || return 1
    talker=$LAST
    in_wire ping -c 3 -i 0.2 -s 100 "${VM_IP[1]}" >/dev/null &&
        in_wire ping -6 -c 2 -i 0.2 "${VM_IP6[1]}" >/dev/null || because "no ping" || return 1
    closed "$WIRE" "${VM_IP[1]}" 81
    closed "$WIRE" "${VM_IP6[1]}" 81
    until_true 30 pmacct_has '.port_dst == 7000 and .packets > 0' ||
        because "a live flow is not exported: $(tail -n 3 "$TMP/pmacct.json")" || return 1
    talks long
    kill "$talker"
    # Until both ends are silent.
    until_true 30 no_connection
}
no_connection() { [[ -z $(in_wire ss -Htn; in_vm 1 ss -Htn state connected) ]]; }
it "connections, pings, and a packet that no rule allows" traffic

# A flow ends with its last packet, not when its end is noticed.
rests() { ctl -j flow list | jq -e 'all(.[]; .idle_ms > 4000)' >/dev/null; }
ended() {
    until_true 30 rests || because "flows go on" || return 1
    ctl flow kill --force >"$TMP/out" 2>&1 && until_true 30 no_flows ||
        because "$(cat "$TMP/out")" || return 1
    kill "$CAPTURE" && until_true 30 not kill -0 "$CAPTURE"
    /usr/bin/python3 "$HERE/records/ipfix_sums.py" "$TMP/vm.pcap" | sort >"$TMP/passed"
    grep -q "^6 .* 7000 " "$TMP/passed" || because "the capture has nothing: $(cat "$TMP/passed")"
}
no_flows() { (($(flows) == 0)); }
it "all flows end" ended

# Prints the collector's passed flows: protocol, ends, packets, bytes. The MLD reports of
# the wire's start are denied, too.
pmacct_sums() {
    jq -rs 'map(select(.port_dst != 81 and .port_dst != 9 and .ip_dst != "ff02::16") |
            .key = [.ip_proto, .ip_src, .port_src, .ip_dst, .port_dst]) | group_by(.key)[] |
        .[0].key + [(map(.packets) | add), (map(.bytes) | add)] | join(" ")' "$TMP/pmacct.json" |
        sed 's/^tcp/6/; s/^udp/17/; s/^icmp /1 /; s/^ipv6-icmp/58/' | sort
}
pmacct_same() { diff "$TMP/passed" <(pmacct_sums) >"$TMP/diff"; }
stored_by_pmacct() { until_true 60 pmacct_same || because "$(cat "$TMP/diff")"; }
it "pmacct's sums match the VM's capture, to the byte" stored_by_pmacct

nfdump_sums() {
    nfdump -q -N -6 -R "$TMP/nfcapd.d" -o 'fmt:%pr %sa %sp %da %dp %pkt %byt' \
        'not (dst port 81 or dst port 9 or dst ip ff02::16)' |
        awk '{ if ($1 == 1 || $1 == 58) $5 = 0; flow = $1 " " $2 " " $3 " " $4 " " $5 }
            { packets[flow] += $6; bytes[flow] += $7 }
            END { for (flow in packets) print flow, packets[flow], bytes[flow] }' | sort
}
nfdump_same() { diff "$TMP/passed" <(nfdump_sums) >"$TMP/diff"; }
stored_by_nfdump() {
    # nfcapd writes its file when it exits.
    kill "$NFCAPD" && until_true 30 not kill -0 "$NFCAPD"
    nfdump_same || because "$(cat "$TMP/diff")"
}
it "nfdump has the same sums" stored_by_nfdump
# nfdump before 1.7.2 ignores forwardingStatus in IPFIX, and shows 0.
marks() { nfdump -q -N -R "$TMP/nfcapd.d" -o 'fmt:%fwd %end' "dst port $1" | tr -s ' ' | sort -u; }
drops_differ() {
    [[ $(marks 81) =~ ^\ ?(0|128)\ 4$ && $(marks 7000) ]] &&
        ! marks 7000 | grep -Evq '^ ?(0|64) [23]$' ||
        because "dropped: $(marks 81), passed: $(marks 7000)"
}
it "...tells drops from traffic" drops_differ
times() {
    local first last
    read -r first last < <(nfdump -q -N -R "$TMP/nfcapd.d" -o 'fmt:%tsr %ter' 'port 7000' |
        awk '!first || $1 < first { first = $1 } $2 > last { last = $2 } END { print first, last }')
    /usr/bin/python3 - "$TMP/vm.pcap" "$first" "$last" >"$TMP/times" <<'EOP' ||
import sys
from scapy.all import IP, TCP, PcapReader
times = [float(f.time) for f in PcapReader(sys.argv[1])
         if IP in f and TCP in f and 7000 in (f[TCP].dport, f[TCP].sport)]
# The datapath's clock is the kernel's coarse one, which stands still while a busy machine has no
# time for its ticks.
print(times[0], times[-1])
sys.exit(any(abs(a - float(b)) > 2 for a, b in ((times[0], sys.argv[2]), (times[-1], sys.argv[3]))))
EOP
        because "from $first to $last, and not $(cat "$TMP/times")"
}
it "...and the times of the first and the last packet" times

# Prints port, rule, reason and vport of each record.
names() {
    ipfixDump -d --in="$TMP/file" | sed 's/(len: [0-9]*) //' |
        awk -F ' : ' '/destinationTransportPort/ { port = $2 }
        /StationInterfaceName/ { vport = $2 } /selectorName/ { rule = $2 }
        /className/ { print port "|" rule "|" $2 "|" vport }'
}
named() {
    names >"$TMP/names"
    grep -qx "7000|test/tcp-7000|passed|vm1" "$TMP/names" &&
        grep -qx "81|default in|default|vm1" "$TMP/names" || because "$(sort -u "$TMP/names")"
}
it "libfixbuf reads rule, reason and vport, also for denied packets" named

# The collectors stop reading. That may affect only the exporter.
alone() {
    closed "$WIRE" "${VM_IP[1]}" 82
    kill -STOP "$PMACCT"
    pings "$WIRE" "${VM_IP[1]}" && [[ $(ctl -j status | jq .ready) == true ]] ||
        because "dfwd waits for a collector"
    kill -CONT "$PMACCT"
}
it "a collector that is gone or hangs changes nothing" alone
again() {
    dfwd_end KILL && dfwd_start -c "$TMP/dfwd.conf" && until_true 60 told_again ||
        because "$(cat "$TMP/to-pmacct")"
}
told_again() { closed "$WIRE" "${VM_IP[1]}" 83 && pmacct_has '.port_dst == 83'; }
it "the export goes on after a restart of dfwd" again
