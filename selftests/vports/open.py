#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""open.py DEVICE [OTHER]: a packet socket for all frames of a device, as a capture has it. With
OTHER it is a switch in user space between the two devices."""
import select, socket, sys

ends = [socket.socket(socket.AF_PACKET, socket.SOCK_RAW) for _ in sys.argv[1:]]
for end, name in zip(ends, sys.argv[1:]):
    end.bind((name, 3))
print("ready", flush=True)
while True:
    for end in select.select(ends, [], [])[0]:
        frame, address = end.recvfrom(70000)
        if len(ends) == 2 and address[2] != socket.PACKET_OUTGOING:
            try:
                ends[end is ends[0]].send(frame)
            except OSError:
                pass  # the firewall has dropped it
