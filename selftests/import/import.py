#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Random packets for selftests/import/import.sh. The same seed gives the same packets.

import.py send RULES SEED N DEVICE MAC ADDRESS4 ADDRESS6   frames to a machine, onto its wire
import.py local RULES SEED N ADDRESS4 ADDRESS6             packets that the machine itself sends
import.py answer RULES SEED N ADDRESS4 ADDRESS6            its answers to those on stdin
import.py list RULES SEED N ADDRESS4 ADDRESS6              the packets of `send`, a line each
import.py list-local ...                                   the packets of `local`
import.py judge RULES SEED N FORMAT FILE ADDRESS4 ADDRESS6 which of `send` import_twin.py lets in
import.py judge-local ...                                  which of `local` it lets out

Addresses and ports are those of the file RULES, and their neighbours. A packet's number is in its
identification field (IPv4) or its flow label (IPv6).
"""
import ipaddress
import random
import re
import socket
import struct
import sys

import import_twin

WIRE4, WIRE6 = "10.77.0.254", "fd77::fe"


def numbers(text):
    """Ports and addresses that the rules name, and their neighbours."""
    named = re.findall(r"(?<![\w.:/])\d{2,5}(?![\w.])", text)
    ports = {int(port) + beside for port in named for beside in (-1, 0, 1)}
    ports = sorted(p for p in ports if 0 < p < 65536 and p not in (67, 68, 546, 547))
    v4, v6 = {WIRE4}, {WIRE6}
    for found in re.findall(r"\d+\.\d+\.\d+\.\d+|[0-9a-f]*:[0-9a-f:]*:[0-9a-f]*", text):
        try:
            address = ipaddress.ip_address(found)
        except ValueError:
            continue
        for number in (int(address) + d for d in (-1, 1, 2, 257)):
            near = type(address)(max(number, 1))
            special = near.is_multicast or near.is_loopback or near.is_link_local
            if not (special or near.is_reserved):
                (v4 if near.version == 4 else v6).add(str(near))
    return ports or [80], sorted(v4), sorted(v6)


def checksum(data):
    data += b"\0" * (len(data) % 2)
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


def transport(chance, ports, pseudo, v6):
    """Returns protocol, bytes and a description."""
    kind = chance.choice(["tcp", "tcp", "tcp", "udp", "udp", "icmp", "gre"])
    source = chance.choice([*(chance.randrange(1024, 65536) for _ in "ab"), chance.choice(ports)])
    destination = chance.choice(ports)
    if kind == "tcp":
        number = chance.randrange(1 << 32)
        data = struct.pack("!HHIIBBHHH", source, destination, number, 0, 0x50, 2, 64240, 0, 0)
        protocol, at = 6, 16
    elif kind == "udp":
        data = struct.pack("!HHHH", source, destination, 12, 0) + b"data"
        protocol, at = 17, 6
    elif kind == "icmp":
        kind_nr = chance.choice([128, 128, 139] if v6 else [8, 8, 17])
        data = struct.pack("!BBHHH", kind_nr, 0, 0, source, 1) + b"\0" * 12
        protocol, at = (58 if v6 else 1), 2
        destination = kind_nr
    else:
        return 47, b"\0\0\x65\x58" + b"\0" * 14, "gre 0 > 0"
    sums = data if protocol == 1 else pseudo(protocol, len(data)) + data
    data = data[:at] + struct.pack("!H", checksum(sums) or 0xFFFF) + data[at + 2 :]
    return protocol, data, f"{kind} {source} > {destination}"


def packets(args, local):
    """Yields number, family, bytes, words."""
    rules, seed, count, own4, own6 = args
    with open(rules, encoding="utf-8") as file:
        ports, v4, v6 = numbers(file.read())
    v4, v6 = [far for far in v4 if far != own4], [far for far in v6 if far != own6]
    chance = random.Random(int(seed))
    begun = set()
    for number in range(1, int(count) + 1):
        six = chance.random() < 0.4
        other = chance.choice(v6 if six else v4)
        ends = [own6 if six else own4, other] if local else [other, own6 if six else own4]
        family = socket.AF_INET6 if six else socket.AF_INET
        source, destination = (socket.inet_pton(family, end) for end in ends)

        def pseudo(protocol, length, ends=source + destination, six=six):
            if six:
                return ends + struct.pack("!IHBB", length, 0, 0, protocol)
            return ends + struct.pack("!BBH", 0, protocol, length)

        protocol, data, words = transport(chance, ports, pseudo, six)
        # A second SYN of one connection has another number, and dfw then refuses the first's
        # answer.
        while protocol == 6 and (other, words) in begun:
            protocol, data, words = transport(chance, ports, pseudo, six)
        begun.add((other, words))
        if six:
            head = struct.pack("!IHBB", 6 << 28 | number, len(data), protocol, 64)
        else:
            head = struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(data), number, 0, 64, protocol, 0)
            head = head[:10] + struct.pack("!H", checksum(head + source + destination))
        yield number, family, head + source + destination + data, f"{ends[0]} > {ends[1]} {words}"


def answer(family, data):
    """The same packet on its way back: SYN and ACK, an echo's reply."""
    six = family == socket.AF_INET6
    start, size, protocol = (40, 16, data[6]) if six else (20, 4, data[9])
    ends = data[start - size : start] + data[start - 2 * size : start - size]
    body = bytearray(data[start:])
    if protocol in (6, 17):
        body[0:4] = body[2:4] + body[0:2]
        at = 16 if protocol == 6 else 6
    else:
        at = 2
        body[0] = {8: 0, 17: 18, 128: 129, 139: 140}.get(body[0], body[0])
    if protocol == 6:
        body[8:12] = struct.pack("!I", (struct.unpack("!I", body[4:8])[0] + 1) % 2**32)
        body[13] = 0x12
    if protocol != 47:
        body[at : at + 2] = b"\0\0"
        length = struct.pack("!IHBB", len(body), 0, 0, protocol)
        pseudo = ends + (length if six else struct.pack("!BBH", 0, protocol, len(body)))
        sums = checksum((b"" if protocol == 1 else pseudo) + bytes(body))
        body[at : at + 2] = struct.pack("!H", sums or 0xFFFF)
    return data[: start - 2 * size] + ends + bytes(body)


def send_local(found):
    four = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
    six = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_RAW)
    for family, data in found:
        try:
            if family == socket.AF_INET6:
                six.sendto(data, (socket.inet_ntop(family, data[24:40]), 0))
            else:
                four.sendto(data, (socket.inet_ntop(family, data[16:20]), 0))
        except PermissionError:  # the local firewall has dropped it
            pass


def main():
    what, *args = sys.argv[1:]
    if what.startswith("list"):
        for number, family, _, words in packets(args, what == "list-local"):
            print(6 if family == socket.AF_INET6 else 4, number, words)
    elif what.startswith("judge"):
        local = what == "judge-local"
        allows = getattr(import_twin, args[3])(args[4], local)
        for number, family, _, words in packets(args[:3] + args[5:], local):
            source, _, destination, kind, source_port, _, port = words.split()
            if allows(import_twin.Packet(source, destination, kind, int(source_port), int(port))):
                print(6 if family == socket.AF_INET6 else 4, number)
    elif what == "send":
        device, mac = args[3:5]
        out = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
        out.bind((device, 0))
        for _, family, data, _ in packets(args[:3] + args[5:], False):
            kind = b"\x86\xdd" if family == socket.AF_INET6 else b"\x08\x00"
            out.send(bytes.fromhex(mac.replace(":", "")) + b"\x02\0\0\0\x77\xfe" + kind + data)
    elif what == "local":
        send_local((family, data) for _, family, data, _ in packets(args, True))
    elif what == "answer":
        numbers_seen = {int(line.split()[1]) for line in sys.stdin}
        send_local(
            (family, answer(family, data))
            for number, family, data, _ in packets(args, False)
            if number in numbers_seen
        )


main()
