# SPDX-License-Identifier: GPL-2.0
"""wire_records.py DEVICE VM_MAC: sends packets whose flow key differs from their headers."""
import sys

from scapy.layers.inet import ICMP, IP, TCP, UDP, IPOption_RR
from scapy.layers.inet6 import (ICMPv6DestUnreach, ICMPv6ND_NA, IPv6, IPv6ExtHdrDestOpt, PadN)
from scapy.layers.l2 import ARP, Ether
from scapy.sendrecv import sendp

device, vm_mac = sys.argv[1:]
OTHER_MAC = "02:00:00:00:aa:aa"
inward, outward = Ether(src=OTHER_MAC, dst=vm_mac), Ether(src=vm_mac, dst=OTHER_MAC)
long_options = IPv6ExtHdrDestOpt(options=[PadN(optdata=bytes(100))])
connection = TCP(sport=40000, dport=443)
error6 = ICMPv6DestUnreach(code=3) / IPv6(src="fd77::1", dst="2001:db8::77") / connection


def ip4(host, **fields):
    return IP(src=f"192.0.2.{host}", dst="10.77.0.1", **fields)


def ip6(source):
    return IPv6(src=source, dst="fd77::1")


TO_VM = [
    inward / ip4(1) / ICMP(type=3, code=1) / IP(src="10.77.0.1", dst="198.51.100.77") / connection,
    inward / ip4(9) / ICMP(type=3) / IP(src="10.77.0.1", dst="198.51.100.9") / UDP(sport=4000),
    inward / ip4(2) / ICMP(type=0, id=7),
    inward / ip4(3, frag=100, proto=17) / bytes(range(1, 17)),
    inward / ip4(4) / TCP(sport=4, dport=80, flags="SF"),
    inward / ip4(5, options=IPOption_RR()) / UDP(sport=5, dport=53),
    inward / ip4(6) / TCP(sport=6, dport=80, flags="A"),
    Ether(src=OTHER_MAC, dst="02:00:00:00:bb:bb") / ip4(7) / UDP(),
    inward / ip6("2001:db8::1") / error6,
    inward / ip6("2001:db8::2") / long_options / error6,
    inward / ip6("2001:db8::3") / long_options / TCP(sport=3, dport=23),
    inward / ip6("::ffff:192.0.2.8") / UDP(sport=8, dport=53),
]
FROM_VM = [
    outward / ARP(hwsrc=vm_mac, psrc="10.77.0.99", pdst="10.77.0.200"),
    outward / IPv6(src="fd77::1", dst="fd77::fe") / ICMPv6ND_NA(R=0, tgt="fd77::99"),
    Ether(src=vm_mac, dst=OTHER_MAC, type=0x88b5) / bytes(50),
]
sendp(FROM_VM if device == "eth0" else TO_VM, iface=device, verbose=False)
