# SPDX-License-Identifier: GPL-2.0
"""Plays a busy guest and its peers, behind two taps of a bridge. A frame crosses the bridge within
its write(), so no count depends on the machine's speed.

    guest_load.py SPACE NUMBER plug                  makes the bridge with tapNUMBER and wireNUMBER
    guest_load.py SPACE NUMBER STEP FIRST COUNT      prints how many of these flows lose a frame
    guest_load.py SPACE NUMBER churn FIRST FILE      likewise for new flows, until the file exists

A STEP is a method of Guest."""
import ctypes
import fcntl
import os
import struct
import subprocess
import sys
import time

FIN, SYN, RST, ACK = 1, 2, 4, 16
TCP, UDP = 6, 17
GUEST, PEER = 0, 1
TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454ca, 0x1002
PORTS = 60000


def mac_of(number, side=GUEST):
    return f"02:00:00:62:{side:02x}:{number:02x}"


def ip_of(number):
    return f"10.62.0.{number}"


def plug(space, numbers):
    lines = []
    for number in numbers:
        lines.append(f"link add sw{number} up type bridge mcast_snooping 0")
        for tap in (f"tap{number}", f"wire{number}"):
            lines += [f"tuntap add {tap} mode tap", f"link set {tap} master sw{number} up"]
    subprocess.run(["ip", "-n", space, "-batch", "-"], input="\n".join(lines), text=True,
                   check=True)


def open_tap(space, name):
    setns = ctypes.CDLL(None).setns
    with open("/proc/self/ns/net", "rb") as home, open("/run/netns/" + space, "rb") as there:
        assert setns(there.fileno(), 0) == 0
        tap = open("/dev/net/tun", "r+b", buffering=0)
        assert setns(home.fileno(), 0) == 0
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER))
    os.set_blocking(tap.fileno(), False)
    return tap


def checksum(data):
    return struct.pack("!H", -int.from_bytes(data, "big") % 0xffff)


class Guest:
    """A flow is a number, from which its client's port and the peer's address follow. The steps
    return whether all their frames have arrived."""

    def __init__(self, space, number):
        self.taps = [open_tap(space, f"{name}{number}") for name in ("tap", "wire")]
        self.macs = [bytes.fromhex(mac_of(number, side).replace(":", "")) for side in (GUEST, PEER)]
        self.address = bytes(map(int, ip_of(number).split(".")))
        self.slowest_ns = 0  # the processor time of the slowest frame

    def await_bridge(self):
        """A port forwards some time after its tap is opened."""
        request = (b"\xff" * 6 + self.macs[GUEST] + bytes.fromhex("0806 0001 0800 06 04 0001") +
                   self.macs[GUEST] + self.address + bytes(6) + bytes([10, 62, 1, 1]))
        for _ in range(3000):
            if self.passes(GUEST, request):
                return self
            time.sleep(0.02)
        raise RuntimeError("the bridge does not forward")

    def passes(self, side, frame):
        begin = time.thread_time_ns()
        self.taps[side].write(frame)
        self.slowest_ns = max(self.slowest_ns, time.thread_time_ns() - begin)
        while arrived := self.taps[1 - side].read(2048):
            if arrived == frame:
                return True
        return False

    def send(self, flow, side, protocol, payload):
        ends = [self.address, struct.pack("!I", 0x0a800001 + flow // PORTS)]
        addresses = ends[side] + ends[1 - side]
        if protocol == TCP:
            pseudo = addresses + struct.pack("!HH", TCP, len(payload))
            payload = payload[:16] + checksum(pseudo + payload) + payload[18:]
        header = struct.pack("!HHIBB", 0x4500, 20 + len(payload), 0, 64, protocol)
        return self.passes(side, self.macs[1 - side] + self.macs[side] + b"\x08\0" + header +
                           checksum(header + addresses) + addresses + payload)

    def segment(self, flow, side, flags, data=b"", acknowledged=0):
        """A segment between a peer and the guest's port 443, at the start of the stream."""
        ports = [443, 1024 + flow % PORTS]
        header = struct.pack("!HHIIBBH4x", ports[side], ports[1 - side], 0 if flags & SYN else 1,
                             1 + acknowledged if flags & ACK else 0, 0x50, flags, 60000)
        return self.send(flow, side, TCP, header + data)

    def connect(self, flow):
        return (self.segment(flow, PEER, SYN) and self.segment(flow, GUEST, SYN | ACK) and
                self.segment(flow, PEER, ACK))

    def talk(self, flow):
        return self.segment(flow, GUEST, ACK) and self.segment(flow, PEER, ACK)

    def reset(self, flow):
        return self.segment(flow, PEER, RST | ACK)

    def vanish(self, flow):
        """The client connects, and acknowledges nothing of the response."""
        return self.connect(flow) and self.segment(flow, GUEST, ACK, bytes(100))

    def half_close(self, flow):
        return (self.connect(flow) and self.segment(flow, GUEST, FIN | ACK) and
                self.segment(flow, PEER, ACK, acknowledged=1))

    def ask(self, flow, service=53, client=GUEST):
        """A datagram and its answer."""
        port = 1024 + flow % PORTS
        return (self.send(flow, client, UDP, struct.pack("!HHH2x", port, service, 8)) and
                self.send(flow, 1 - client, UDP, struct.pack("!HHH2x", service, port, 8)))

    def query(self, flow):
        return self.send(flow, GUEST, UDP, struct.pack("!HHH2x", 1024 + flow % PORTS, 53, 8))

    def answer(self, flow):
        return self.send(flow, PEER, UDP, struct.pack("!HHH2x", 53, 1024 + flow % PORTS, 8))

    def walk(self, flow):
        return all(self.ask(flow, 161) for _ in range(4))

    def churn(self, first, until):
        """Keeps 100 connections open, each for a short time. Returns the number of losses."""
        lost, flow = 0, first
        while not os.path.exists(until):
            lost += not (self.connect(flow) and self.ask(flow))
            if flow == first + 100:
                print("running", flush=True)
            if flow >= first + 100:
                lost += not (self.talk(flow - 100) and self.reset(flow - 100))
            flow += 1
            time.sleep(0.0002)
        return lost + sum(not self.reset(last) for last in range(flow - 100, flow))


def main(space, number, step, first=None, count=None):
    if step == "plug":
        plug(space, [int(number)])
        return
    guest, first = Guest(space, int(number)).await_bridge(), int(first)
    if step == "churn":
        print(guest.churn(first, count))
    else:
        print(sum(not getattr(guest, step)(flow) for flow in range(first, first + int(count))))


if __name__ == "__main__":
    main(*sys.argv[1:])
