#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# While SYNs come faster than half-open flows may turn over, their senders must show that they
# exist.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2
ip -n "${VM[1]}" route add default via "$WIRE_IP"

# A client behind a NAT that tracks connections, on the wire.
HIDDEN=${ID}n
hidden_up() {
    space_add "$HIDDEN"
    ip -n "$HIDDEN" link add eth0 type veth peer name nat0 netns "$WIRE" &&
        ip -n "$WIRE" addr add 192.168.77.1/24 dev nat0 && ip -n "$WIRE" link set nat0 up &&
        ip -n "$HIDDEN" addr add 192.168.77.2/24 dev eth0 && ip -n "$HIDDEN" link set eth0 up &&
        ip -n "$HIDDEN" route add default via 192.168.77.1 &&
        in_wire sysctl -qw net.ipv4.ip_forward=1 &&
        in_wire nft -f - <<<"table ip nat {
 chain post { type nat hook postrouting priority srcnat; ip saddr 192.168.77.0/24 masquerade; }
 chain forward { type filter hook forward priority 0; ct state invalid drop; }
}" || because "no NAT"
}
begin() {
    dfwd_start && vport_add 1 && vport_add 2 && policy on && listen "${VM[1]}" 7000 &&
        talk live "$WIRE" "${VM_IP[1]}" 7000
}
# With space for 16 half-open flows, 8 may begin at once and 4 a second.
policy() {
    apply <<EOP
profile default { max-half-open 16; syn-challenge $1 }
default in drop
default out drop
tier test {
    all-out: allow out
    open:    allow in service tcp 7000
}
EOP
}
# flood N: that many SYNs to an open port, by IPv4 and IPv6 in turn, each from another address; 0:
# until it is killed. Scapy would need seconds of processor time before the first one.
flood() {
    exec ip netns exec "$WIRE" /usr/bin/python3 - "$1" "${VM_MAC[1]}" "$WIRE_MAC" "${VM_IP[1]}" \
        "${VM_IP6[1]}" < <(cat <<'PY'
import socket, struct, sys, time
n, mac, own, ip, ip6 = int(sys.argv[1]), *sys.argv[2:]
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
s.bind(("w0", 0))
def with_checksum(header, offset, pseudo_header=b""):
    checksum = -int.from_bytes(pseudo_header + header, "big") % 0xffff
    return header[:offset] + struct.pack("!H", checksum) + header[offset + 2:]
def syn(i):
    tcp = struct.pack("!HHIIBBHHH", 1024 + i, 7000, i * 7919, 0, 6 << 4, 2, 8192, 0, 0)
    tcp += struct.pack("!BBH", 2, 4, 1460)  # the MSS option
    if i & 1:
        ends = b"".join(socket.inet_pton(socket.AF_INET6, a) for a in (f"2001:db8::{i:x}", ip6))
        net = b"\x86\xdd" + struct.pack("!IHBB", 6 << 28, len(tcp), 6, 64) + ends
    else:
        ends = bytes([11, 0, i >> 8, i & 255]) + socket.inet_aton(ip)
        header = struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(tcp), 1, 0, 64, 6, 0) + ends
        net = b"\x08\x00" + with_checksum(header, 10)
    tcp = with_checksum(tcp, 16, ends + struct.pack("!HH", 6, len(tcp)))
    return bytes.fromhex((mac + own).replace(":", "")) + net + tcp
frames = [syn(i) for i in range(n or 2000)]
while True:
    for frame in frames:
        s.send(frame)
        time.sleep(.001)
    if n: break
PY
    )
}
challenged() {
    (($(dropped vm1 syn-challenge) >= $1)) ||
        because "$(dropped vm1 syn-challenge) SYNs were challenged, not $1"
}
begins() {
    must "a vport with space for 16 half-open flows" begin && must "a client behind a NAT" hidden_up
}
begins
few() {
    (flood 6) && opens "$WIRE" "${VM_IP[1]}" 7000 || return 1
    (($(dropped vm1 syn-challenge) == 0)) || because "challenged: $(dropped vm1 syn-challenge)"
}
it "no sender is challenged while SYNs are few" few
many() {
    background flood flood 0
    FLOOD=$LAST
    until_true 30 challenged 1000 || challenged 1000
}
it "a flood is challenged" many
# The flood must keep running, or a client could get in only because the bucket has refilled.
under_flood() {
    kill -0 "$FLOOD" 2>/dev/null && "$@" ||
        because "${FAIL_REASON:-the flood has ended: $(tail -n 1 "$TMP/flood")}"
}
# proves OPTION.. DESTINATION: a client that has not been challenged yet connects by nc. The bucket
# refills, so its SYN may be one of the four a second that pass as they are. It then connects again.
proves() {
    local before
    before=$(dropped vm1 syn-proven)
    for _ in {1..100}; do
        in_wire nc -z -w 10 "$@" 7000 || because "does not open" || return 1
        (($(dropped vm1 syn-proven) == before)) || return 0
    done
    because "it opened, but not by proving itself"
}
it "a real client resets the challenge, is proven, and its next SYN opens" \
    under_flood proves "${VM_IP[1]}"
it "a proven client is not challenged again" under_flood opens "$WIRE" "${VM_IP[1]}" 7000
it "a client behind a NAT gets in, too" under_flood opens "$HIDDEN" "${VM_IP[1]}" 7000
it "and one behind a vport of this firewall" under_flood opens "${VM[2]}" "${VM_IP[1]}" 7000
it "IPv6 alike" under_flood proves -6 "${VM_IP6[1]}"
it "open connections are unaffected" under_flood talks live
forged() {
    local before
    before=$(dropped vm1 syn-proven)
    in_wire /usr/bin/python3 - "${VM_MAC[1]}" "$WIRE_MAC" "${VM_IP[1]}" <<'PY'
import sys
from scapy.all import Ether, IP, TCP, conf
mac, own, ip = sys.argv[1:]
s = conf.L2socket(iface="w0")
for i in range(200):
    tcp = TCP(sport=1033, dport=7000, seq=i * 21474837, flags="R")
    s.send(bytes(Ether(src=own, dst=mac) / IP(src="11.0.0.9", dst=ip) / tcp))
PY
    (($(dropped vm1 syn-proven) == before)) || because "a forged RST proved an address"
}
it "a RST with another number proves nothing" under_flood forged
refusal() {
    local before
    before=$(dropped vm1 default)
    in_wire nc -z -w 1 "${VM_IP[1]}" 7001 >/dev/null 2>&1 && because "7001 is open" && return 1
    (($(dropped vm1 default) > before)) || because "a denied SYN was challenged"
}
it "a SYN that the rules drop is not challenged" under_flood refusal
off() {
    local before
    policy off || return 1
    sleep 0.1
    before=$(dropped vm1 syn-challenge)
    sleep 0.5
    (($(dropped vm1 syn-challenge) == before)) || because "challenged all the same"
}
it "syn-challenge off: no SYN is challenged" under_flood off

# ---- at the driver of the uplink -----------------------------------------------------------------

# A veth device takes frames from XDP when its other end has GRO on; XDP sees whole sums when the
# sender makes them.
driver() {
    in_wire ethtool -K w0 gro on tx off >/dev/null
    in_vm 1 ethtool -K eth0 gro on
    ip -n "$WIRE" addr add 10.77.0.99/24 dev w0
    ip -n "$WIRE" addr add fd77::99/64 dev w0 nodad
    policy on && ctl uplink add up0 --hook native >/dev/null && until_true 30 hooked up0 native &&
        talks live
}
it "XDP on the uplink" under_flood driver
is_asked() { until_true 30 grows up0 xdp asked sleep 0.2; }
it "a flood is challenged at the driver" under_flood is_asked
it "a real client proves itself all the same" under_flood proves -s 10.77.0.99 "${VM_IP[1]}"
it "IPv6 alike" under_flood proves -6 -s fd77::99 "${VM_IP6[1]}"
it "a SYN that the rules drop is not challenged at the driver either" \
    under_flood soon_grows up0 xdp dropped refusal
deaf() {
    in_wire ethtool -K w0 gro off
    quiet() { stays up0 xdp asked sleep 0.5; }
    until_true 30 quiet && in_wire ethtool -K w0 gro on && is_asked
}
it "an uplink that takes no frames from XDP leaves the challenge to tc, until it does" under_flood \
    deaf
