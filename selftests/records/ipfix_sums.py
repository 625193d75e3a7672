#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""ipfix_sums.py PCAP: packets and IP bytes of each direction of each connection, as collectors of
flows shall have them."""
import collections
import sys

from scapy.all import ICMP, IP, TCP, UDP, ICMPv6EchoReply, ICMPv6EchoRequest, IPv6, PcapReader

sums = collections.Counter()
sizes = collections.Counter()
for frame in PcapReader(sys.argv[1]):
    ip = frame.getlayer(IP) or frame.getlayer(IPv6)
    if ip is None:
        continue
    length = ip.len if ip.version == 4 else ip.plen + 40
    if TCP in frame or UDP in frame:
        layer = frame[TCP] if TCP in frame else frame[UDP]
        key = (6 if TCP in frame else 17, ip.src, layer.sport, ip.dst, layer.dport)
    elif ICMP in frame and frame[ICMP].type in (0, 8):
        key = (1, ip.src, 0, ip.dst, 0)
    elif ICMPv6EchoRequest in frame or ICMPv6EchoReply in frame:
        key = (58, ip.src, 0, ip.dst, 0)
    else:
        continue
    sums[key] += 1
    sizes[key] += length
for key, packets in sums.items():
    print(*key, packets, sizes[key])
