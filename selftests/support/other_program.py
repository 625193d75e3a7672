#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Another tool's tc program, which only returns a verdict.

  other_program.py pin PATH VERDICT       pins it, for `tc filter add .. bpf pinned PATH`
  other_program.py first DEVICE VERDICT   attaches it first to both tcx hooks, until it is killed
  other_program.py insist DEVICE VERDICT  attaches it first again and again
"""

import ctypes
import os
import platform
import signal
import socket
import struct
import sys
import time

SYS_BPF = {"x86_64": 321, "aarch64": 280}[platform.machine()]
PROG_LOAD, OBJ_PIN, LINK_CREATE = 5, 6, 28
SCHED_CLS, TCX_SIDES, BEFORE = 3, (46, 47), 8
LIBC = ctypes.CDLL(None, use_errno=True)


def bpf(command, attributes):
    result = LIBC.syscall(SYS_BPF, command, attributes, len(attributes))
    if result < 0:
        sys.exit(os.strerror(ctypes.get_errno()))
    return result


def load(verdict):
    text = ctypes.create_string_buffer(struct.pack("BxxxiB7x", 0xB7, verdict, 0x95) + b"GPL")
    start = ctypes.addressof(text)
    return bpf(PROG_LOAD, struct.pack("IIQQ", SCHED_CLS, 2, start, start + 16))


def attach(device, verdict):
    program, index = load(verdict), socket.if_nametoindex(device)
    requests = [struct.pack("4I", program, index, side, BEFORE) for side in TCX_SIDES]
    return [program, *(bpf(LINK_CREATE, request) for request in requests)]


def main(how, where, verdict):
    if how == "pin":
        path = ctypes.create_string_buffer(where.encode())
        bpf(OBJ_PIN, struct.pack("QII", ctypes.addressof(path), load(verdict), 0))
        return
    held = attach(where, verdict)
    print("ready", flush=True)
    while how == "insist":
        time.sleep(0.05)
        former, held = held, attach(where, verdict)
        for descriptor in former:
            os.close(descriptor)
    signal.pause()


main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
