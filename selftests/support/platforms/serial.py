#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""serial.py SOCKET SECONDS COMMAND: runs a command in qemu/ordinary.guest, through a serial line.

It passes on the output and the exit status. That is 127 if the guest does not answer in time."""

import os
import socket
import sys


def run(path, seconds, command):
    token = f"call{os.getpid()}"
    serial = socket.socket(socket.AF_UNIX)
    serial.settimeout(int(seconds))
    serial.connect(path)
    serial.sendall(f"{token} {' '.join(command.split())}\n".encode())
    has_begun = False
    for line in serial.makefile(errors="replace"):
        if line.startswith(f"{token} end "):
            return int(line.split()[2])
        if has_begun:
            print(line, end="")
        has_begun |= line == f"{token} begin\n"
    raise OSError("the guest has ended")


try:
    sys.exit(run(*sys.argv[1:]))
except OSError as error:
    print(f"{sys.argv[1]}: {error}", file=sys.stderr)
    sys.exit(127)
