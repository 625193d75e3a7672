#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Wraps incusd and QEMU, by the name that it is called with, so that Incus needs no KVM or vsock.

Incus itself is unchanged, and so are the taps, events and migrations of its VMs."""

import errno
import os
import resource
import socket
import sys
from pathlib import Path

import seccomp

VHOST_VSOCK_SET_GUEST_CID = 0x4008AF60
LISTENER = 900  # a descriptor that incusd has no other use for
SUCCEED = seccomp.ERRNO(0)


def argument(index, value):
    return seccomp.Arg(index, seccomp.EQ, value)


def run_incusd(arguments):
    """vsock has no namespaces, so incusd must neither listen there nor call anybody."""
    with socket.socket(socket.AF_VSOCK) as idle:
        os.dup2(idle.fileno(), LISTENER)
    calls = seccomp.SyscallFilter(seccomp.ALLOW)
    calls.set_attr(seccomp.Attr.CTL_NNP, 0)
    calls.add_rule(seccomp.NOTIFY, "socket", argument(0, socket.AF_VSOCK))
    calls.add_rule(SUCCEED, "bind", argument(0, LISTENER))
    calls.add_rule(SUCCEED, "listen", argument(0, LISTENER))
    calls.add_rule(seccomp.ERRNO(errno.EAGAIN), "accept4", argument(0, LISTENER))
    calls.add_rule(seccomp.ERRNO(errno.EPERM), "connect", argument(0, LISTENER))
    calls.add_rule(SUCCEED, "ioctl", argument(1, VHOST_VSOCK_SET_GUEST_CID))
    sets_limit = seccomp.Arg(2, seccomp.NE, 0)
    calls.add_rule(SUCCEED, "prlimit64", argument(1, resource.RLIMIT_MEMLOCK), sets_limit)
    calls.load()
    if os.fork():
        os.execv("/usr/libexec/incus/incusd", ["incusd", *arguments])
    # Only the first socket() is answered. Later ones fail, since nobody listens for them.
    request = calls.receive_notify()
    calls.respond_notify(seccomp.NotificationResponse(request, LISTENER, 0, 0))


def emulate(config):
    """Rewrites QEMU's configuration for TCG, and without vsock, UEFI and USB redirection."""
    unwanted = ("vhost-vsock", "pflash", "usb-redir")
    sections = config.read_text().split("\n\n")
    kept = [section for section in sections if not any(word in section for word in unwanted)]
    config.write_text("\n\n".join(kept).replace('"kvm"', '"tcg"') + "\n")


def run_qemu(arguments):
    replaced = {"kvm": "tcg"}
    options = dict(zip(arguments, arguments[1:]))
    if "-readconfig" in options:
        emulate(Path(options["-readconfig"]))
        replaced[options["-cpu"]] = "qemu64"
        arguments += ["-kernel", "/shared/vmlinuz", "-initrd", "/shared/initrd"]
        arguments += ["-append", os.environ["KERNEL_OPTIONS"]]
        arguments += ["-serial", f"unix:/run/{options['-name']}.serial,server=on,wait=off"]
        arguments += ["-global", "virtio-net-pci.romfile="]
        # Under its own name, the kernel's loader would take the disk's boot index.
        arguments += ["-option-rom", "linuxboot_dma.rom,bootindex=9"]
    qemu = "/usr/bin/qemu-system-x86_64"
    os.execv(qemu, [qemu, *(replaced.get(word, word) for word in arguments)])


if Path(sys.argv[0]).name == "incusd":
    run_incusd(sys.argv[1:])
else:
    run_qemu(sys.argv[1:])
