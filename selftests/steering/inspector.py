#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""The far ends of mirrors and inspectors. steering/bed_suricata.sh has the real Suricata.

inspector.py listen DEVICE        a line "TAGS SOURCE_PORT DESTINATION_PORT BYTES" for each frame
inspector.py pass A B [HABIT]     passes frames between two devices, unless they contain "banana".
                                  "strict" drops TCP whose SYN it has not seen under the same tags,
                                  as Suricata does by default; "slow" pauses after each frame
inspector.py says ADDRESS PORT T  sends the text by UDP, and prints the answer or "silence"
inspector.py calls DEVICE NUMBER  sends SYNs from VM 1 to so many addresses that do not exist
inspector.py visits ADDRESS PORT NUMBER  makes so many connections, each with one request of 1 kB
inspector.py uploads ADDRESS PORT NUMBER BYTES  uploads so much over each of so many connections,
                                  prints how many have succeeded, and keeps them open
inspector.py stores PORT          the server for that
"""
import contextlib
import resource
import select
import signal
import socket
import struct
import sys
import time

SOL_PACKET, PACKET_AUXDATA, PACKET_IGNORE_OUTGOING, SO_RCVBUFFORCE = 263, 8, 23, 33
TP_STATUS_VLAN_VALID = 0x10


def open_device(name):
    device = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    device.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
    device.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
    device.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 4 << 20)
    device.bind((name, 3))
    return device


def receive(device):
    """Returns a frame with the tag that the kernel has stripped."""
    frame, extra, _, _ = device.recvmsg(70000, 64)
    status, tci = struct.unpack("I12xH2x", extra[0][2])
    if status & TP_STATUS_VLAN_VALID:
        return frame[:12] + struct.pack("!HH", 0x8100, tci) + frame[12:]
    return frame


def parse(frame):
    """Returns the tags, the IP protocol, and the rest from the transport header on."""
    tags, offset = [], 12
    while frame[offset:offset + 2] == b"\x81\x00":
        tags.append(struct.unpack_from("!H", frame, offset + 2)[0] & 0xfff)
        offset += 4
    ethertype, packet = frame[offset:offset + 2], frame[offset + 2:]
    if ethertype == b"\x08\x00":
        return tags, packet[9], packet[20:]
    if ethertype == b"\x86\xdd":
        return tags, packet[6], packet[40:]
    return tags, None, b""


def listen(name):
    device = open_device(name)
    print("ready", flush=True)
    while True:
        frame = receive(device)
        tags, protocol, rest = parse(frame)
        if protocol in (socket.IPPROTO_TCP, socket.IPPROTO_UDP):
            print(",".join(map(str, tags)), *struct.unpack_from("!HH", rest), len(frame),
                  flush=True)


def is_known(frame, connections):
    tags, protocol, rest = parse(frame)
    if protocol != socket.IPPROTO_TCP:
        return True
    key = (*tags, *sorted(struct.unpack_from("!HH", rest)))
    if rest[13] & 0x02:
        connections.add(key)
    return key in connections


def pass_frames(first, second, habit=""):
    devices, connections = [open_device(first), open_device(second)], set()
    print("ready", flush=True)
    while True:
        for device in select.select(devices, [], [])[0]:
            frame = receive(device)
            if habit == "slow":
                time.sleep(0.0001)
            if b"banana" not in frame and (habit != "strict" or is_known(frame, connections)):
                devices[device is devices[0]].send(frame)


def says(address, port, text):
    client = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    client.settimeout(1 if "banana" in text else 10)
    client.sendto(text.encode(), (address, int(port)))
    try:
        print(client.recv(65536).decode())
    except TimeoutError:
        print("silence")


def calls(name, number):
    def checksum(data):
        return struct.pack("!H", 0xFFFF - int.from_bytes(data, "big") % 0xFFFF)

    device = open_device(name)
    ethernet = bytes.fromhex("0200000077fe" "020000007701" "0800")
    ip = struct.pack("!BBHIBB", 0x45, 0, 40, 0, 64, socket.IPPROTO_TCP)
    tcp = struct.pack("!HHIIBBH", 40000, 443, 1, 0, 0x50, 0x02, 512)
    for count in range(int(number)):
        ends = socket.inet_aton("10.77.0.1") + struct.pack("!I", 0x0A800000 + count)
        pseudo = ends + struct.pack("!HH", socket.IPPROTO_TCP, 20)
        device.send(ethernet + ip + checksum(ip + ends) + ends + tcp + checksum(pseudo + tcp) +
                    bytes(2))
        if count % 100 == 0:
            time.sleep(0.002)


def visits(address, port, number):
    for _ in range(int(number)):
        with socket.create_connection((address, int(port)), 3) as client:
            client.sendall(b"." * 1000)
            client.recv(1000)


def allow_all_files():
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)


def uploads(address, port, number, size):
    allow_all_files()
    clients = []
    with contextlib.suppress(TimeoutError):
        while len(clients) < int(number):
            client = socket.create_connection((address, int(port)), 10)
            client.sendall(b"." * int(size) + b"!")
            client.recv(1)
            clients.append(client)
    print("uploaded", len(clients), flush=True)
    signal.pause()


def stores(port):
    allow_all_files()
    server, poll, clients = socket.create_server(("", int(port))), select.epoll(), {}
    poll.register(server, select.EPOLLIN)
    print("ready", flush=True)
    while True:
        for ready, _ in poll.poll():
            if ready == server.fileno():
                client = server.accept()[0]
                clients[client.fileno()] = client
                poll.register(client, select.EPOLLIN)
            elif not (data := clients[ready].recv(65536)):
                clients.pop(ready).close()
            elif data.endswith(b"!"):
                clients[ready].send(b"!")


{"listen": listen, "pass": pass_frames, "says": says, "calls": calls, "visits": visits,
 "uploads": uploads, "stores": stores}[sys.argv[1]](*sys.argv[2:])
