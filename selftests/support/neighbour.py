#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Sends the ARP and neighbour discovery frames of a host that takes an address.

neighbour.py probe DEVICE ADDRESS
    asks three times, from the unspecified address, whether ADDRESS is free (RFC 5227 2.1.1,
    RFC 4862 5.4.2); prints the MAC of each host that answers, or "free"
neighbour.py announce DEVICE ADDRESS
    says that the address is the device's own (RFC 5227 2.3, RFC 4861 7.2.6)
neighbour.py live DEVICE ADDRESS VLAN
    announces the IPv4 address with that tag, then answers each request for it on that VLAN and
    prints a line"""
import ipaddress, socket, struct, sys, time

ETH_ARP, ETH_IP6 = 0x0806, 0x86dd

def own_mac(device):
    with open(f"/sys/class/net/{device}/address") as f:
        return bytes.fromhex(f.read().strip().replace(":", ""))


def frame(to, sender, ethertype, payload):
    return to + sender + struct.pack("!H", ethertype) + payload


def arp(operation, mac, sender, target):
    return struct.pack("!HHBBH6s4s6s4s", 1, 0x800, 6, 4, operation, mac, sender, bytes(6), target)


def icmp6(source, destination, body):
    """An IPv6 packet with hop limit 255; the body's checksum field is zero."""
    pseudo = (
        source + destination + struct.pack("!II", len(body), 58) + body + b"\0" * (len(body) % 2)
    )
    total = sum(struct.unpack(f"!{len(pseudo) // 2}H", pseudo))
    while total >> 16: total = (total & 0xffff) + (total >> 16)
    body = body[:2] + struct.pack("!H", ~total & 0xffff) + body[4:]
    return struct.pack("!IHBB", 6 << 28, len(body), 58, 255) + source + destination + body

def question(mac, address):
    if address.version == 4:
        return frame(b"\xff" * 6, mac, ETH_ARP, arp(1, mac, bytes(4), address.packed))
    group = bytes.fromhex("ff0200000000000000000001ff") + address.packed[13:]
    return frame(
        b"\x33\x33" + group[12:],
        mac,
        ETH_IP6,
        icmp6(bytes(16), group, struct.pack("!BBHI", 135, 0, 0, 0) + address.packed),
    )


def announcement(mac, address):
    if address.version == 4:
        return frame(b"\xff" * 6, mac, ETH_ARP, arp(1, mac, address.packed, address.packed))
    group = bytes.fromhex("ff02") + bytes(13) + b"\1"
    body = struct.pack("!BBHI", 136, 0, 0, 0x20000000) + address.packed + b"\2\1" + mac
    return frame(b"\x33\x33" + group[12:], mac, ETH_IP6, icmp6(address.packed, group, body))
def answers(data, address):
    """Returns the MAC that claims the address in this frame, or None."""
    ethertype = int.from_bytes(data[12:14], "big")
    if address.version == 4:
        return data[22:28] if ethertype == ETH_ARP and data[28:32] == address.packed else None
    return (
        data[6:12]
        if ethertype == ETH_IP6
        and data[20] == 58
        and data[54] == 136
        and data[62:78] == address.packed
        else None
    )


def probe(device, address):
    mac, found = own_mac(device), set()
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)) as s:
        s.bind((device, 3))
        for _ in range(3):
            s.send(question(mac, address))
            end = time.monotonic() + .3
            while (left := end - time.monotonic()) > 0:
                s.settimeout(left)
                try: data, where = s.recvfrom(2048)
                except TimeoutError: break
                who = answers(data, address) if where[2] != socket.PACKET_OUTGOING else None
                if who and who != mac: found.add(who.hex(":"))
    print("\n".join(sorted(found)) or "free")
def announce(device, address):
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as s:
        s.bind((device, 0)); s.send(announcement(own_mac(device), address))


def live(device, address, vlan):
    sol_packet, packet_auxdata = 263, 8  # the kernel hands over the tag beside the frame
    plain = announcement(own_mac(device), address)
    tagged = plain[:12] + struct.pack("!HH", 0x8100, int(vlan)) + plain[12:]
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as s:
        s.setsockopt(sol_packet, packet_auxdata, 1)
        # SO_RCVBUFFORCE: a search over a trunk's VLANs comes in bursts of hundreds of frames.
        s.setsockopt(socket.SOL_SOCKET, 33, 16 << 20)
        s.bind((device, 3))
        s.send(tagged)
        while True:
            data, extras, _, _ = s.recvmsg(2048, 64)
            tag = struct.unpack_from("H", extras[0][2], 16)[0]
            if data[12:14] == plain[12:14] and data[38:42] == address.packed and tag == int(vlan):
                s.send(tagged)
                print("asked", flush=True)


COMMANDS = {("probe", 4): probe, ("announce", 4): announce, ("live", 5): live}
if len(sys.argv) < 2 or (sys.argv[1], len(sys.argv)) not in COMMANDS: sys.exit(__doc__)
COMMANDS[sys.argv[1], len(sys.argv)](sys.argv[2], ipaddress.ip_address(sys.argv[3]), *sys.argv[4:])
