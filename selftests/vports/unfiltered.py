#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""unfiltered.py NAMESPACE DEVICE NAMESPACE DEVICE

Sends the same random frames on each run, in both directions between two devices. Prints those that
arrive: the receiver's number, the EtherType and a hash."""
import ctypes
import hashlib
import random
import select
import socket
import struct
import sys

FRAMES = 6000
MARK = b"\x02\xdf\x3e"  # begins the source MAC, which sets the frames apart from the kernel's
ETHERTYPES = [0x0806, 0x0842, 0x8035, 0x8847, 0x8863, 0x8864, 0x88CC, 0x0040]
rng = random.Random(1)


def open_device(namespace, device):
    with open(f"/run/netns/{namespace}", "rb") as file:
        assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0
    end = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    end.bind((device, 3))
    return end


def checksum(data):
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    return struct.pack("!H", 0xFFFF - total % 0xFFFF)


def transport(protocol, addresses):
    """Few ports, so that packets meet the flows of earlier ones."""
    ports = struct.pack("!HH", *rng.choices([0, 53, 67, 68, 80, 40000], k=2))
    if protocol == 6:
        flags = rng.choice([2, 18, 16, 17, 4, rng.randrange(256)])
        data, field = ports + rng.randbytes(8) + bytes([0x50, flags, 9, 9]) + bytes(4), 16
    elif protocol == 17:
        data, field = ports + struct.pack("!HH", 40, 0) + rng.randbytes(32), 6
    else:
        kind = rng.choice([0, 1, 3, 5, 8, 11, 128, 129, 134, 135, 137])
        data, field = bytes([kind, 0, 0, 0]) + rng.randbytes(60), 2
    pseudo = b"" if protocol == 1 else addresses + struct.pack("!HH", protocol, len(data))
    return data[:field] + checksum(pseudo + data) + data[field + 2:]


def packet():
    """Returns an EtherType and what follows it."""
    kind = rng.choice(["ip4", "ip4", "ip6", "other"])
    protocol = rng.choice([6, 6, 17, 1, 58, 2, 132, 44, rng.randrange(256)])
    if kind == "other":
        return struct.pack("!H", rng.choice(ETHERTYPES)) + rng.randbytes(64)
    if kind == "ip6":
        texts = rng.choices(["fd01::1", "fd01::2", "::", "ff05::9"], [5, 5, 1, 1], k=2)
        addresses = b"".join(socket.inet_pton(socket.AF_INET6, text) for text in texts)
        data = transport(protocol, addresses)
        return struct.pack("!HIHBB", 0x86DD, 6 << 28, len(data), protocol, 64) + addresses + data
    texts = rng.choices(["10.1.0.1", "10.1.0.2", "0.0.0.0", "240.0.0.1"], [5, 5, 1, 1], k=2)
    addresses = b"".join(socket.inet_aton(text) for text in texts)
    data = transport(protocol, addresses)
    fragment = rng.choice([0, 0, 0, 0x2000, 9])
    head = struct.pack("!HHHHBB", 0x4500, 20 + len(data), 1, fragment, 64, protocol)
    return b"\x08\x00" + head + checksum(head + addresses) + addresses + data


def frame(sender):
    rest = bytearray(packet())
    if rng.random() < 0.2:
        rest[rng.randrange(2, len(rest))] = rng.randrange(256)
    if rng.random() < 0.1:
        del rest[rng.randrange(10, len(rest)):]
    for _ in range(rng.choice([0, 0, 0, 1, 2])):
        rest[:0] = struct.pack("!HH", rng.choice([0x8100, 0x88A8]), rng.choice([0, 7, 4095]))
    peer = MARK + bytes([0, 0, 1 - sender])
    return rng.choice([peer, peer, b"\xff" * 6]) + MARK + bytes([0, 0, sender]) + rest


def receive(ends, seconds):
    while ready := select.select(ends, [], [], seconds)[0]:
        data = ready[0].recv(2000)
        if data[6:9] == MARK:
            print(ends.index(ready[0]), data[12:14].hex(), hashlib.sha1(data).hexdigest())


def main():
    ends = [open_device(*sys.argv[1:3]), open_device(*sys.argv[3:5])]
    for _ in range(FRAMES):
        sender = rng.randrange(2)
        try:
            ends[sender].send(frame(sender))
        except OSError:
            pass  # the kernel refuses some frames
        receive(ends, 0)
    receive(ends, 1)


main()
