#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""tagged.py DEVICE VLAN FROM TO: sends a UDP datagram from port 9 to port 9 with a VLAN tag. It
needs no VLAN device."""
import socket
import struct
import sys


def checksum(header):
    total = sum(struct.unpack(f"!{len(header) // 2}H", header))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


def main(device, vlan, sender, receiver):
    with open(f"/sys/class/net/{device}/address", encoding="ascii") as file:
        mac = bytes.fromhex(file.read().strip().replace(":", ""))
    payload = b"tagged" * 8
    header = struct.pack(
        "!BBHHHBBH4s4s",
        0x45,
        0,
        28 + len(payload),
        1,
        0,
        64,
        socket.IPPROTO_UDP,
        0,
        socket.inet_aton(sender),
        socket.inet_aton(receiver),
    )
    header = header[:10] + struct.pack("!H", checksum(header)) + header[12:]
    datagram = struct.pack("!HHHH", 9, 9, 8 + len(payload), 0) + payload  # no checksum (RFC 768)
    frame = b"\xff" * 6 + mac + struct.pack("!HHH", 0x8100, vlan, 0x0800) + header + datagram
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as raw:
        raw.bind((device, 0))
        raw.send(frame)


if len(sys.argv) != 5:
    sys.exit(__doc__)
main(sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4])
