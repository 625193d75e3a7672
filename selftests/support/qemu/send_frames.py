#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""send_frames.py SENDER N PORT COUNT: sends UDP from 10.77.0.N, and a MAC that ends in N. It
prints how many frames arrive at the device `wire`.

SENDER is a device, or the process id of a QEMU. The frames are then written to its tap, as
its guest would send them."""

import contextlib
import ctypes
import fcntl
import os
import pathlib
import socket
import struct
import sys

ETH_P_ALL, SO_RCVBUFFORCE, PIDFD_GETFD = 3, 33, 438
TUNGETIFF, TUNGETVNETHDRSZ, IFF_VNET_HDR = 0x800454D2, 0x800454D7, 0x4000


def make_frame(number, port):
    payload = bytes(1200)
    header = struct.pack("!BBHIBBH4B4B", 0x45, 0, 28 + len(payload), 0, 64, 17, 0,
                         10, 77, 0, number, 10, 77, 0, 254)
    checksum = 0xffff - sum(struct.unpack("!10H", header)) % 0xffff
    return (bytes.fromhex(f"0200000000fe 5254000000{number:02x} 0800") + header[:10] +
            struct.pack("!H", checksum) + header[12:] +
            struct.pack("!4H", 4000, port, 8 + len(payload), 0) + payload)


def take_tap(pid, number):
    """Returns the descriptor of the NIC's tap, and the header that each frame needs there."""
    process = os.pidfd_open(pid)
    for entry in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        if os.readlink(entry) != "/dev/net/tun":
            continue
        tap = ctypes.CDLL(None).syscall(PIDFD_GETFD, process, int(entry.name), 0)
        name, flags = struct.unpack_from("16sH", fcntl.ioctl(tap, TUNGETIFF, bytes(40)))
        device = pathlib.Path("/sys/class/net", name.rstrip(b"\0").decode())
        if (device / "address").read_text("ascii").strip() != f"fe:54:00:00:00:{number:02x}":
            continue
        size, = struct.unpack("i", fcntl.ioctl(tap, TUNGETVNETHDRSZ, bytes(4)))
        return tap, bytes(size if flags & IFF_VNET_HDR else 0)
    sys.exit(f"process {pid} has no tap for NIC {number}")


def packet_socket(device):
    made = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    made.bind((device, ETH_P_ALL))
    return made


def main():
    sender, (number, port, count) = sys.argv[1], map(int, sys.argv[2:])
    frame, arrived = make_frame(number, port), 0
    wire = packet_socket("wire")
    wire.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 << 20)
    wire.settimeout(3)
    if sender.isdigit():
        out, header = take_tap(int(sender), number)
    else:
        out, header = packet_socket(sender).detach(), b""
    for _ in range(count):
        os.write(out, header + frame)
    with contextlib.suppress(TimeoutError):
        while arrived < count:
            arrived += wire.recv(2000) == frame
    print(arrived)


main()
