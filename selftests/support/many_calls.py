#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""many_calls.py LAST [- | stay]: plays the VMs behind the taps p1 to pLAST of many_lib.sh.

VM n calls the VMs 2n and 2n + 1 by TCP, 16 times each, and each accepts. The last connection to
VM 99 has the most packets. With "-", each line of the input is one call: CLIENT SERVER PORT.
It prints a line for each. Numbers above LAST are external. The taps have a carrier while it runs;
with "stay", it prints a line after its calls, and runs on.
"""
import errno
import fcntl
import os
import signal
import socket
import struct
import subprocess
import sys

TUNSETIFF, TAP = 0x400454CA, 0x1002
PORTS = (443, 5432, 6379, 8080, 3306)
SYN, ACK = 2, 16


def checksum(data):
    return struct.pack("!H", -int.from_bytes(data, "big") % 0xFFFF)


def send(source, target, ports, flags, numbers):
    """Sends a segment out of one VM and into the other, as a bridge would."""
    ips = b"".join(bytes((10, 100, n // 250, n % 250 + 1)) for n in (source, target))
    ip = struct.pack("!BBHIBB", 0x45, 0, 40, 0, 64, socket.IPPROTO_TCP)
    tcp = struct.pack("!HHIIBBH", *ports, *numbers, 0x50, flags, 65535)
    frame = b"".join((*(struct.pack("!IH", 0x02000001, n) for n in (target, source)), b"\x08\0",
                      ip, checksum(ip + ips), ips,
                      tcp, checksum(ips + b"\0\6\0\x14" + tcp), b"\0\0"))
    if source in taps:
        os.write(taps[source], frame)
    if target not in taps:
        return
    try:
        wire.sendto(frame, (f"p{target}", 0))
    except OSError as error:
        if error.errno != errno.ENOBUFS:  # the target's vport has dropped it
            raise


def call(client, server, port, source):
    send(client, server, (source, port), SYN, (1, 0))
    send(server, client, (port, source), SYN | ACK, (1, 2))
    send(client, server, (source, port), ACK, (2, 2))


last, taps = int(sys.argv[1]), {}
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
for number in range(1, last + 1):
    taps[number] = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(taps[number], TUNSETIFF, struct.pack("16sH22x", b"p%d" % number, TAP))
subprocess.run(["ip", "-batch", "-"], check=True, text=True,
               input="".join(f"link set p{n} up\n" for n in taps))
if sys.argv[2:] == ["-"]:
    for line in sys.stdin:
        call(*map(int, line.split()), 40000)
        print("called", flush=True)
    sys.exit()
for server in range(2, last + 1):
    client, port = server // 2, PORTS[server % len(PORTS)]
    for source in range(1024 + 16 * last, 1024 + 16 * (last + 1)):
        call(client, server, port, source)
    for _ in range(2000 if server == 99 else 0):
        send(client, server, (source, port), ACK, (2, 2))
if sys.argv[2:] == ["stay"]:
    print("called", flush=True)
    signal.pause()
