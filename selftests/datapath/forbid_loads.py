# SPDX-License-Identifier: GPL-2.0
"""forbid_loads.py ERRNO PROGRAM ARGUMENT..: runs the program with every BPF_PROG_LOAD failing."""
import ctypes
import errno
import os
import struct
import sys

LOAD_WORD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
SYS_BPF = {"x86_64": 321, "aarch64": 280}[os.uname().machine]
BPF_PROG_LOAD = 5
PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 22, 2
SECCOMP_RET_ERRNO, SECCOMP_RET_ALLOW = 0x50000, 0x7FFF0000

FILTER = [
    (LOAD_WORD, 0, 0, 0),  # the call's number
    (JUMP_IF_EQUAL, 0, 3, SYS_BPF),
    (LOAD_WORD, 0, 0, 16),  # its first argument
    (JUMP_IF_EQUAL, 0, 1, BPF_PROG_LOAD),
    (RETURN, 0, 0, SECCOMP_RET_ERRNO | getattr(errno, sys.argv[1])),
    (RETURN, 0, 0, SECCOMP_RET_ALLOW),
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in FILTER))
program = struct.pack("HP", len(FILTER), ctypes.addressof(code))
if ctypes.CDLL(None).prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0) != 0:
    sys.exit("no seccomp filter")
os.execv(sys.argv[2], sys.argv[2:])
