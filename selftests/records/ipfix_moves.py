#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""The traffic and the judge of ipfix_moves.sh.

ipfix_moves.py serve                   echoes on TCP and UDP port 7000
ipfix_moves.py talk ADDRESS SEED STOP  talks to such a server at random, until the file STOP exists;
                                       it opens no connections while STOP-opening exists
ipfix_moves.py judge RECORDS PCAP..    compares nfdump's records with the packets that have arrived
ipfix_moves.py history JSON PCAP..     compares the flow history with them
"""
import collections
import itertools
import json
import os
import random
import socket
import struct
import sys
import threading
import time

ECHO, CLOSED, SINK = 7000, 7001, 7002
SLACK_S = 0.5  # the datapath's clock is coarse, and stands still on a busy machine
ENDED = 3


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def echo_stream(connection):
    with connection:
        while data := connection.recv(999):
            connection.sendall(data)


def echo_datagrams():
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("", ECHO))
    while True:
        server.sendto(*server.recvfrom(999))


def serve():
    sink = socket.socket(type=socket.SOCK_DGRAM)
    sink.bind(("", SINK))
    in_background(echo_datagrams)
    server = socket.create_server(("", ECHO))
    while True:
        in_background(echo_stream, server.accept()[0])


def talk(address, seed, stop):
    dice = random.Random(seed)
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    # The judges tell connections apart by their ports, which the kernel might use again.
    sources = (("", port) for port in itertools.count(dice.randrange(20000, 30000)))
    streams = [socket.create_connection((address, ECHO), None, next(sources)) for _ in range(3)]
    while not os.path.exists(stop):
        data = bytes(dice.randrange(1, 900))
        datagrams.sendto(data, (address, dice.choice((ECHO, SINK))))
        stream = dice.choice(streams)
        stream.sendall(data)
        stream.recv(len(data), socket.MSG_WAITALL)
        choice = dice.randrange(60)
        if choice == 0:
            with socket.socket() as attempt:
                attempt.bind(next(sources))
                attempt.connect_ex((address, CLOSED))
        elif choice <= 2 and not os.path.exists(stop + "-opening"):
            # After a failover, only data tells the tracker which reset to trust.
            streams[-1].sendall(data)
            streams[-1].recv(len(data), socket.MSG_WAITALL)
            if choice == 2:  # by a reset
                streams[-1].setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            streams.pop().close()
            streams.append(socket.create_connection((address, ECHO), None, next(sources)))
        time.sleep(0.02)
    for stream in streams:
        stream.close()


def read_capture(path, packets):
    """Adds (time, IP bytes) to the list of each packet's direction of its flow."""
    with open(path, "rb") as file:
        file.read(24)
        while len(head := file.read(16)) == 16:
            seconds, microseconds, captured, _ = struct.unpack("=4I", head)
            ip = file.read(captured)[14:]
            ports = struct.unpack("!HH", ip[20:24])
            key = (ip[9], socket.inet_ntoa(ip[12:16]), *ports)
            packets[key].append((seconds + microseconds / 1e6, int.from_bytes(ip[2:4], "big")))


def faults_of(key, packets, records):
    def carried(start, end):
        return sum(size for when, size in packets if start <= when <= end)

    sums = sum(record[2] for record in records), sum(record[3] for record in records)
    wanted = len(packets), sum(size for _, size in packets)
    if sums != wanted:
        yield f"{key} has {wanted} packets and bytes, and its records {sums}"
    for start, end, _, size, _ in records:
        least = carried(start + SLACK_S, end - SLACK_S)
        most = carried(start - SLACK_S, end + SLACK_S)
        if not least <= size <= most:
            yield f"{key} has {least} to {most} bytes from {start} to {end}, and its record {size}"


def judge(path, *captures):
    packets, records = collections.defaultdict(list), collections.defaultdict(list)
    for capture in captures:
        read_capture(capture, packets)
    with open(path, encoding="ascii") as file:
        for line in file:
            protocol, source, source_port, port, start, duration, *counts = line.split()
            key = (int(protocol), source, int(source_port), int(port))
            end = float(start) + float(duration)
            records[key].append((float(start), end, *map(int, counts)))
    faults = [fault for key in {*packets, *records}
              for fault in faults_of(key, packets[key], records[key])]
    ended = {frozenset(key[2:]) for key in records for one in records[key] if one[4] == ENDED}
    faults += [f"{key} is not reported as ended" for key in packets
               if key[0] == socket.IPPROTO_TCP and frozenset(key[2:]) not in ended]
    print(*faults[:8], f"{len(packets)} directions, {sum(map(len, records.values()))} records",
          sep="\n")
    sys.exit(bool(faults) or len(packets) < 10)


def history(path, *captures):
    """A failover begins a flow of UDP anew, so only TCP's flows are counted."""
    packets = collections.defaultdict(list)
    wanted, logged = collections.Counter(), collections.Counter()
    for capture in captures:
        read_capture(capture, packets)
    for (protocol, _, source_port, port), sent in packets.items():
        name = "tcp" if protocol == socket.IPPROTO_TCP else "udp"
        wanted[name, min(source_port, port), "bytes"] += sum(size for _, size in sent)
        if name == "tcp" and port < source_port:
            wanted[name, port, "flows"] += 1
    with open(path, encoding="utf-8") as file:
        rows = [row for row in json.load(file)["rows"] if row["proto"] in ("tcp", "udp")]
    for row in rows:
        logged[row["proto"], row["dport"], "bytes"] += row["bytes"]
        if row["proto"] == "tcp":
            logged["tcp", row["dport"], "flows"] += row["flows"]
    for key in sorted({*wanted, *logged}):
        print(*key, "carried", wanted[key], "logged", logged[key])
    sys.exit(wanted != logged or not wanted)


{"serve": serve, "talk": talk, "judge": judge, "history": history}[sys.argv[1]](*sys.argv[2:])
