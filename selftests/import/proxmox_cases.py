#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""proxmox_cases.py PREFIX FILE: sends a packet for each case in a file `tests` of pve-firewall, and
prints the cases with another verdict. The namespaces are those of proxmox_cases.sh.

Proxmox VE's simulator has no kernel, so three kinds of its cases name no real packet:
- An address such as 239.1.1.1 with `dsttype => 'UNICAST'`. The kernel takes the type from the
  address. The packet goes to a unicast address.
- An ICMP error without a cause. Conntrack calls it invalid, and Proxmox VE drops that before the
  guest's rules. The packet that it quotes is sent first.
- A packet from 127.0.0.1. None leaves the host, so the host connects to itself.

Beyond that simulator, `proto => 'arp'` is a request of ARP."""

import ctypes
import ipaddress
import os
import re
import select
import socket
import struct
import subprocess
import sys
import time

PREFIX = sys.argv[1]
HOST = "172.16.1.2"
ZONES = ("host", "outside", "nfvm", "vm100", "ct200")  # a case without an end is for all of these
ICMP_TYPES = {"host-unreachable": (3, 1), "echo-request": (8, 0), "echo-reply": (0, 0)}
PROTOCOLS = {"tcp": 6, "udp": 17, "icmp": 1, "icmpv6": 58, "gre": 47, "arp": None}
WAIT_S = 0.15  # the kernel forwards a packet before send() returns


def opened(space, *kind):
    with open(f"/run/netns/{PREFIX}{space}", "rb") as file:
        if ctypes.CDLL(None).setns(file.fileno(), 0):
            raise OSError(f"cannot enter {space}")
    return socket.socket(*kind)


def checksum(data):
    total = sum(struct.unpack(f"!{len(data) // 2}H", data)) % 0xffff
    return struct.pack("!H", 0xffff - total if total else 0xffff)


def packet(source, dest, protocol, ports):
    """Returns the IP packet. ports[0] tells it from those of other cases."""
    kind, code = ICMP_TYPES.get(ports[1], (ports[1], 0))
    if protocol == 6:
        body, at = struct.pack("!HHIIBBHI", ports[0], int(ports[1]), 1, 0, 0x50, 2, 1000, 0), 16
    elif protocol == 17:
        body, at = struct.pack("!HHHH", ports[0], int(ports[1]), 8, 0), 6
    elif protocol == 1 and int(kind) == 3:
        body = struct.pack("!BBHI", 3, code, 0, 0) + packet(dest, source, 17, (ports[0], 9))
        at = 2
    else:
        body, at = struct.pack("!BBHHH", int(kind), code, 0, ports[0], 1), 2
    pseudo = source.packed + dest.packed + struct.pack("!HH", protocol, len(body))
    body = body[:at] + checksum((b"" if protocol == 1 else pseudo) + body) + body[at + 2:]
    if source.version == 6:
        return struct.pack("!IHBB", 6 << 28, len(body), protocol, 64) + pseudo[:32] + body
    head = struct.pack("!BBHHHBB", 0x45, 0, 20 + len(body), 1, 0, 64, protocol)
    return head + checksum(head + pseudo[:8]) + pseudo[:8] + body


class End:
    """A place that sends and receives. The host's socket is behind its vport."""

    def __init__(self, name, protocol):
        self.name = "outside" if "/" in name else re.sub("i0$", "", name)
        self.host = self.name == "host"
        if self.host:
            self.socket = opened("h", socket.AF_INET, socket.SOCK_RAW, protocol)
            self.socket.setsockopt(socket.IPPROTO_IP, socket.IP_HDRINCL, 1)
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"vmbr0")
            self.mac = bytes.fromhex("020000000001")
        else:
            self.socket = opened("g", socket.AF_PACKET, socket.SOCK_DGRAM, 0)
            self.socket.bind((self.name, 3))
            self.mac = self.socket.getsockname()[4]

    def send(self, data, dest, to, ethertype=0):
        if self.host:
            ip("neigh", "replace", str(dest), "lladdr", to.mac.hex(":"), "dev", "vmbr0")
            try:
                self.socket.sendto(data, (str(dest), 0))
            except OSError:
                pass  # dropped
            return
        group = b"\1\0\x5e" + (int(dest) & 0x7fffff).to_bytes(3, "big")
        mac = group if dest.is_multicast else to.mac
        ethertype = ethertype or (0x86dd if dest.version == 6 else 0x800)
        self.socket.sendto(data, (self.name, ethertype, 0, 0, mac))


def ip(*words):
    subprocess.run(["ip", "-n", PREFIX + "h", *words], check=False, stderr=subprocess.DEVNULL)


def loopback_verdict(port):
    with opened("h") as server, opened("h") as client:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind(("127.0.0.1", port))
        server.listen()
        client.settimeout(5)
        return "DROP" if client.connect_ex(("127.0.0.1", port)) else "ACCEPT"


def verdict(case, port):
    protocol = PROTOCOLS[case.get("proto", "tcp")]
    ends = [End(case[key], protocol) for key in ("from", "to")]
    six = protocol == 58 or ":" in case.get("source", "")
    usual = ("fd00::1", "fd00::2") if six else ("100.100.1.2", "100.200.3.4")
    source, dest = (ipaddress.ip_address(case.get(key, HOST if end.host else other))
                    for key, end, other in zip(("source", "dest"), ends, usual))
    if dest.is_multicast and case.get("dsttype") == "UNICAST":
        dest = ipaddress.ip_address("192.0.2.1")
    own = dest if ends[1].host else source if ends[0].host else None
    if own and own.is_multicast:
        ends[1].socket.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP,
                                  own.packed + socket.inet_aton(HOST))
    elif own:
        ip("route", "add", "local", str(own), "dev", "lo", "proto", "99")
    if source.is_loopback:
        return loopback_verdict(int(case["dport"]))
    if ends[1].host:  # a host that forwards rejects by nftables, whose answer needs a neighbour
        ip("neigh", "replace", str(source), "lladdr", ends[0].mac.hex(":"), "dev", "vmbr0")
    if case.get("dport") == "host-unreachable":
        ends[1].send(packet(dest, source, 17, (port, 9)), source, ends[0])
        time.sleep(WAIT_S)
        ends[0] = End(case["from"], protocol)
    if protocol:
        data = packet(source, dest, protocol,
                      (int(case.get("sport", port)), case.get("dport", "4321")))
    else:
        data = (struct.pack("!HHBBH", 1, 0x800, 6, 4, 1) + ends[0].mac + source.packed + bytes(6) +
                dest.packed)
    ends[0].send(data, dest, ends[1], 0 if protocol else 0x806)
    found, end = "DROP", time.monotonic() + WAIT_S
    while found != "ACCEPT" and (ready := select.select(
            [one.socket for one in ends], [], [], max(0, end - time.monotonic()))[0]):
        got = ready[-1].recv(2000)
        if ready[-1] is ends[1].socket and got[12:len(data)] == data[12:]:
            found = "ACCEPT"
        elif ready[-1] is ends[0].socket and got[8 if six else 12:].startswith(
                dest.packed + source.packed):
            found = "REJECT"
    ip("route", "flush", "table", "local", "proto", "99")
    return found


def main():
    count = port = 0
    with open(sys.argv[2], encoding="utf-8") as file:
        for line in file:
            case = dict(re.findall(r"(\w+) *=> *'?([^',} ]+)", line.partition("#")[0]))
            count += bool(case)
            key = "to" if "from" in case else "from"
            others = [zone for zone in ZONES if zone not in case.values()]
            for zone in [] if not case else [case[key]] if key in case else others:
                port += 1
                found = verdict({**case, key: zone}, 20000 + os.getpid() % 200 * 200 + port)
                if found != case["action"]:
                    print(f"{found}, {key} {zone}: {line.strip()}")
    print(f"{count} cases")


main()
