# SPDX-License-Identifier: GPL-2.0
"""without_bpf.py COMMAND..: runs the command under a seccomp filter that refuses bpf()."""
import ctypes
import errno
import os
import sys

ALLOW, ERRNO = 0x7FFF0000, 0x00050000

libseccomp = ctypes.CDLL("libseccomp.so.2")
libseccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(libseccomp.seccomp_init(ALLOW))
bpf = libseccomp.seccomp_syscall_resolve_name(b"bpf")
if libseccomp.seccomp_rule_add(rules, ERRNO | errno.EPERM, bpf, 0):
    sys.exit("cannot build the seccomp filter")
if libseccomp.seccomp_load(rules):
    sys.exit("cannot load the seccomp filter")
os.execvp(sys.argv[1], sys.argv[1:])
