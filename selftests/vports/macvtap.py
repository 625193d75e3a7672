#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""macvtap.py NODE: plays QEMU. It makes the card eth0 in its own namespace, and copies frames
between that card and a macvtap's character device, with virtio headers and offloads."""
import fcntl, os, select, struct, sys

TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x2, 0x1000, 0x4000
CHECKSUM_AND_TSO = 0x7

host, card = os.open(sys.argv[1], os.O_RDWR), os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(card, TUNSETIFF, struct.pack("16sH22x", b"eth0", IFF_TAP | IFF_NO_PI | IFF_VNET_HDR))
for end in host, card:
    fcntl.ioctl(end, TUNSETOFFLOAD, CHECKSUM_AND_TSO)
print("ready", flush=True)
while True:
    for end in select.select([host, card], [], [])[0]:
        frame = os.read(end, 70000)
        try:
            os.write(card if end == host else host, frame)
        except OSError:
            pass  # the other end is down, or the frame was dropped
