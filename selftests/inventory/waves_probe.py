# SPDX-License-Identifier: GPL-2.0
"""Tries each connection of stdin's lines "FROM TO PORT open|closed", all at once. The namespace of
an address is named by the prefix in the first argument and that address.

Prints the connections that differ. Exits with 2 if a closed one has opened, and with 1 if only
open ones have not."""
import ctypes
import socket
import struct
import sys
import time

CLONE_NEWNET = 0x40000000
ESTABLISHED = b"\1"
libc = ctypes.CDLL(None, use_errno=True)


def socket_at(address):
    with open(f"/run/netns/{sys.argv[1]}{address}", "rb") as space:
        if libc.setns(space.fileno(), CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "setns")
    made = socket.socket()
    made.setblocking(False)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    return made


def main():
    lines = [line.split() for line in sys.stdin]
    servers = {(to, int(port)): socket_at(to) for _, to, port, _ in lines}
    for address, server in servers.items():
        server.bind(address)
        server.listen(64)
    clients = [socket_at(line[0]) for line in lines]
    for client, (_, to, port, _) in zip(clients, lines, strict=True):
        client.connect_ex((to, int(port)))
    time.sleep(0.5)
    status = 0
    for client, line in zip(clients, lines, strict=True):
        is_open = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == ESTABLISHED
        if is_open != (line[3] == "open"):
            print("from {} to {} port {} should be {}".format(*line))
            status = max(status, 1 + is_open)
    return status


sys.exit(main())
