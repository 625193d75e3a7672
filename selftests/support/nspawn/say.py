#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""
say.py tcp|udp ADDRESS PORT [SOURCE_PORT]: a client of an echo server, with one connection.

For each line "SECONDS BYTES TEXT" of its input, it sends so many bytes of filler and then the text.
It prints "echoed" if all of that returns, and "silent" if nothing returns for so many seconds.
It ends with a reset, so that its port is free at once.
"""

import socket
import struct
import sys

BLOCK = 32768


def echoes(connection, data):
    for start in range(0, len(data), BLOCK):
        block = data[start:start + BLOCK]
        connection.sendall(block)
        answer = b""
        while len(answer) < len(block):
            more = connection.recv(BLOCK)
            if not more:
                sys.exit("say.py: closed by the server")
            answer += more
        if answer != block:
            sys.exit("say.py: the echo differs")


def main(protocol, address, port, source_port=0):
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    kind = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}[protocol]
    with socket.socket(family, kind) as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.settimeout(30)
        connection.bind(("", int(source_port)))
        connection.connect((address, int(port)))
        for line in sys.stdin:
            seconds, filler, text = line.split()
            connection.settimeout(int(seconds))
            try:
                echoes(connection, b"." * int(filler) + text.encode())
                print("echoed", flush=True)
            except TimeoutError:
                print("silent", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
