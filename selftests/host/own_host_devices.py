#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""The tools of own_host_devices.sh.

    tunnel NAME NAME        makes two tun devices, and carries the packets between them
    probe PORTS PATH..      prints how TCP and UDP fare; a path is DESTINATION[,SOURCE]
    policy SEED             prints a random policy for the host
"""
import concurrent.futures
import fcntl
import os
import random
import select
import socket
import struct
import sys

TUNSETIFF = 0x400454CA
IFF_TUN, IFF_NO_PI = 0x1, 0x1000


def tunnel(*names):
    ends = [os.open("/dev/net/tun", os.O_RDWR) for _ in names]
    for end, name in zip(ends, names):
        fcntl.ioctl(end, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    print("ready", flush=True)
    while True:
        for end in select.select(ends, [], [])[0]:
            packet = os.read(end, 65536)
            try:
                os.write(ends[1 - ends.index(end)], packet)
            except OSError:
                pass  # the other device is down


def outcome(case):
    path, kind, port = case
    destination, _, source = path.partition(",")
    family, _, _, _, address = socket.getaddrinfo(destination, port)[0]
    with socket.socket(family, kind) as client:
        client.settimeout(2.5)
        if source:
            client.bind((source, 0))
        try:
            client.connect(address)
            client.send(b"hello\n")
            client.recv(99)
        except TimeoutError:
            return "silent"
        except OSError:
            return "refused"
    return "open"


def probe(ports, *paths):
    cases = [(path, kind, int(port)) for path in paths for port in ports.split(",")
             for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)]
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        for (path, kind, port), result in zip(cases, pool.map(outcome, cases)):
            os.write(1, f"{path} {kind.name} {port} {result}\n".encode())  # others write, too


def policy(seed):
    pick = random.Random(int(seed)).choice
    plain = ["10.77.0.254", "10.77.0.200/31", "10.77.0.201-10.77.0.254", "fd77::/64", "::/0",
             "0.0.0.0/0", "vport vm1", "added"]
    sources = plain + ["some", "any"]
    services = ["any", "tcp", "udp", "tcp 22", "tcp 22-23, udp 81", "udp 23-81, icmp-echo",
                "tcp 81, sctp 5, protocol 47"]
    print(f"default in {pick(['drop', 'allow'])}\ndefault out allow\ngroup added {{ }}")
    print(f"group some {{ {pick(plain)}, {pick(plain)}, not {pick(plain)} }}")
    for tier in range(3):
        print(f"tier t{tier} {{")
        for rule in range(3):
            print(f"r{rule}:", pick(["allow", "allow", "drop", "reject", "pass"]), "in from",
                  pick([pick(sources), pick(sources), f"not {pick(plain)}"]), "to",
                  pick(["any", "vport me", "10.77.0.0/24", "vport vm2"]), "service", pick(services),
                  "applied-to", pick(["vport me", "vport me", "tag dfw-host", "vport vm2"]))
        print("}")


{"tunnel": tunnel, "probe": probe, "policy": policy}[sys.argv[1]](*sys.argv[2:])
