#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The record of a drop tells what was on the wire, and when. A receiver that restarts misses only
# the records of its absence.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v nfcapd >/dev/null || skip_all "needs nfcapd (package nfdump)"
host_up
vm_up 1
MAC=$(ip -n "${VM[1]}" -j link show eth0 | jq -r '.[0].address')

listening() { [[ $(in_host ss -Hlun "sport = :$1") ]]; }
receivers_up() {
    rm -rf "$TMP/flows" && mkdir "$TMP/flows"
    background nfcapd in_host nfcapd -b 127.0.0.1 -p 4739 -w "$TMP/flows" -t 3600
    RECEIVERS=("$LAST")
    background lines in_host /usr/bin/python3 -uc "
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(('127.0.0.1', 5514))
while True: print(server.recv(4096).decode())"
    RECEIVERS+=("$LAST")
    until_true 30 listening 4739 && until_true 30 listening 5514
}
receivers_down() { kill "${RECEIVERS[@]}" && { wait "${RECEIVERS[@]}" || :; }; }
exporter() {
    background "$1" exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" -i "$ID" "$@"
}
datagram() { in_wire bash -c "echo >/dev/udp/${VM_IP[1]}/$1"; }
nfcapd_is_idle() { [[ $(in_host ss -Hlun 'sport = :4739' | awk '{ print $2 }') == 0 ]]; }
# drained: both receivers have the records of all earlier drops
drained() {
    MARK=$((${MARK:-9000} + 1))
    until_true 30 has_mark && until_true 30 nfcapd_is_idle
}
has_mark() {
    datagram "$MARK" && grep -q "DPT=$MARK " "$TMP/lines" &&
        od -An -v -tx1 "$TMP/sent" | tr -d ' \n' | grep -q "$(printf '%04x00001104' "$MARK")"
}
up() {
    dfwd_start && apply_open 80 && vport_add 1 --adopt 0 && receivers_up || return 1
    background sent in_host tcpdump --immediate-mode -Uni lo -w - udp port 4739
    exporter syslog 127.0.0.1:5514
    exporter ipfix 127.0.0.1:4739
    drained && in_wire /usr/bin/python3 "$HERE/records/wire_records.py" w0 "$MAC" &&
        in_vm 1 /usr/bin/python3 "$HERE/records/wire_records.py" eth0 "$MAC" && drained &&
        receivers_down
}
must "a VM's drops are exported" up

logged() { grep -Eq -- "$1" "$TMP/lines" || because "$(cut -d ']' -f 2- "$TMP/lines")"; }
it "an ICMP error has its own header, and the quoted flow beside it" logged \
    'SRC=192.0.2.1 .*ICMP TYPE=3 CODE=1 .*QUOTED=tcp%2010.77.0.1:40000%20>%20198.51.100.77:443$'
it "...so has one of ICMPv6" logged 'SRC=2001:db8::1 .*TYPE=1 CODE=3 .*>%20\[2001:db8::77\]:443$'
it "...and long options do not hide its sender" logged 'SRC=2001:db8::2 .*PROTO=ICMP6 REASON'
it "nor do they hide ports" logged 'SRC=2001:db8::3 .*SPT=3 DPT=23 FLAGS=SYN '
it "an echo reply is no request" logged 'SRC=192.0.2.2 .*TYPE=0 '
it "a later fragment has no ports" logged 'SRC=192.0.2.3 .*FRAG=800 PROTO=UDP REASON'
it "a packet that is dropped early has its ports" logged 'SRC=192.0.2.4 .*SPT=4 DPT=80 '
it "...and its addresses" logged 'SRC=192.0.2.5 .*SPT=5 DPT=53 REASON=ip-option'
it "IPv6 cannot pose as IPv4" logged 'SRC=::ffff:192.0.2.8 '
it "a stray segment has no rule" logged 'SRC=192.0.2.6 .*REASON=tcp-no-flow RULE=$'
it "a frame for another station shows only its MACs" logged 'bb:bb MACPROTO=0800 REASON=dest'
it "ARP spoofing is logged" logged "MACSRC=$MAC .*arp-spoof .*ARPSENDER=10.77.0.99 "
it "ND spoofing names its target" logged 'TYPE=136 .*nd-spoof .*TARGET=fd77::99$'
it "a forbidden EtherType is logged" logged "MACSRC=$MAC .*MACPROTO=88b5 REASON=ethertype"

listed() {
    ctl drops --addr 192.0.2.1 | grep -q 'icmp  *192.0.2.1 .*(quotes tcp .*198.51.100.77:443)' &&
        [[ $(ctl -j drops --addr 198.51.100.77) == '[]' ]] || because "$(ctl drops)"
}
it "dfwctl drops finds the error by its sender" listed
# stored FILTER FORMAT EXPECTED
stored() {
    local found
    found=$(nfdump -q -N -R "$TMP/flows" -o "fmt:$2" "$1" | xargs)
    [[ $found == "$3" ]] || because "$found"
}
INDEX=$(ip -n "$HOST" -j link show tap1 | jq '.[0].ifindex')
it "nfdump has the error's type and code" stored 'src ip 192.0.2.1' '%pr %dp' '1 3.1'
it "...interfaces and TCP flags" stored 'src ip 192.0.2.4' '%in %out %flg' "0 $INDEX ......SF"
it "...and frames without IP" stored "in if $INDEX and proto 0" '%ismc %byt' "$MAC 28 $MAC 50"

both_say() { grep -q "$1" "$TMP/ipfix" && grep -q "$1" "$TMP/syslog"; }
unnoticed() {
    receivers_up && datagram 2001 && drained && receivers_down && stored 'dst port 2001' %pkt 1
}
it "a collector that has restarted unnoticed reads its first record" unnoticed
counted() {
    datagram 2002 && until_true 30 both_say 'takes nothing' && receivers_up && datagram 2003 &&
        until_true 30 both_say 'has missed [1-9]' || because "$(cat "$TMP/ipfix" "$TMP/syslog")" ||
        return 1
    drained && receivers_down && stored 'dst port 2003' %pkt 1 && logged 'DPT=2003 '
}
it "refused records are counted, and the next one arrives" counted

history_has() { ctl flow history >"$TMP/history" 2>&1 && grep -q "$1" "$TMP/history"; }
# An ICMP error is the first packet of a flow to meet the policy that denies the flow.
no_attempt() {
    in_vm 1 ip route add 198.51.100.9 via "$WIRE_IP" &&
        in_vm 1 nc -u -w 1 -p 4000 198.51.100.9 53 <<<query &&
        apply <<<$'default in drop\ndefault out drop' &&
        in_wire /usr/bin/python3 "$HERE/records/wire_records.py" w0 "$MAC" && datagram 2005 &&
        apply_open 80 && until_true 30 history_has "^$WIRE_IP .*udp 2005" &&
        not history_has '^198.51.100.9 ' || because "$(cat "$TMP/history")"
}
it "the flow history does not blame a quoted address" no_attempt

in_future() { unshare --time --monotonic 2592000 --fork "$@"; }
# A drop's time must be the present. The margin of an hour allows for any slow machine.
is_dated_now() {
    local time
    datagram 2004 && time=$(ctl -j drops --port 2004 | jq -er '.[0].time') &&
        (($(date -d "$time" +%s) > $(date +%s) - 3600))
}
dated() {
    dfwd_end TERM
    background future unshare --time --monotonic 2592000 --fork --kill-child \
        nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID"
    ctl status --wait 120 >/dev/null && until_true 30 is_dated_now || because "$(ctl drops)"
}
sees_flows() {
    pings "${VM[1]}" "$WIRE_IP" &&
        in_future nsenter --net="/run/netns/$HOST" "$DFWCTL" -i "$ID" flow list | grep -q icmp
}
if in_future true 2>/dev/null; then
    it "dfwctl in a time namespace does not take flows for expired" sees_flows
    it "dfwd in a time namespace dates its drops right" dated
    kill -KILL "$LAST"
else
    skip "dfw in a time namespace" "the kernel has none"
fi
