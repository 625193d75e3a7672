#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Sends and receives the packets of capture.sh.

capture.py send FILE PORT[/VLAN]..   sends a datagram of random bytes from the wire to each port of
                                     VM 1, and writes the frames to FILE as pcap
capture.py flood PORT NR             sends so many datagrams of 1,400 bytes to VM 1
capture.py count PORT                sends numbered datagrams to VM 1, until it is killed
capture.py hear PORT                 prints each datagram that arrives
"""
import os
import socket
import struct
import sys
import time

WIRE, VM = "10.77.0.254", "10.77.0.1"
MACS = bytes.fromhex("020000007701" "0200000077fe")


def frame(port, payload, vlan=0):
    header = struct.pack("!BBHHHBBH", 0x45, 0, 28 + len(payload), 1, 0, 64, socket.IPPROTO_UDP, 0)
    header += socket.inet_aton(WIRE) + socket.inet_aton(VM)
    checksum = 0xFFFF - sum(struct.unpack("!10H", header)) % 0xFFFF
    header = header[:10] + struct.pack("!H", checksum) + header[12:]
    tag = struct.pack("!HH", 0x8100, 0x6000 | vlan) if vlan else b""
    datagram = struct.pack("!HHHH", 4000, port, 8 + len(payload), 0) + payload
    return MACS + tag + b"\x08\x00" + header + datagram


def wire():
    raw = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    raw.bind(("w0", 0))
    return raw


def send(path, *targets):
    with open(path, "wb") as file, wire() as raw:
        file.write(struct.pack("IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 65535, 1))
        for number, target in enumerate(targets):
            port, _, vlan = target.partition("/")
            sent = frame(int(port), os.urandom(1401 - 333 * number), int(vlan or 0))
            raw.send(sent)
            file.write(struct.pack("IIII", 0, 0, len(sent), len(sent)) + sent)


def flood(port, number):
    sent = frame(int(port), bytes(1400))
    with wire() as raw:
        for _ in range(int(number)):
            raw.send(sent)


def count(port):
    with wire() as raw:
        for number in range(10**6):
            raw.send(frame(int(port), b"number-%06d" % number))
            time.sleep(0.002)


def hear(port):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as receiver:
        receiver.bind(("", int(port)))
        print("ready", flush=True)
        while True:
            print(receiver.recv(100).decode(), flush=True)


globals()[sys.argv[1]](*sys.argv[2:])
