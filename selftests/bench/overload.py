# SPDX-License-Identifier: GPL-2.0
"""Prints, as JSON, the rows of an evacuation while the daemons and the follower of each host share
a twentieth of a processor. The guests do not wait for them. migration/evacuation.sh judges the
rows."""
import json
import os
import signal
import sys
import time
import place
from evacuation import DEFAULT_MAX_FLOWS, FLOWS, GUESTS, PEER_PORT, Guest, Proxmox, row
from frames import progress
from migration import ACK, PEER_MAC, segment

PERIOD_US, QUOTA_US = 100000, 5000
# With the first, the guests are there before their vports. With the second, they return.
COPY_SECONDS = (3, 30)
SETTLE_SECONDS = 600
STREAM, STREAM_PAUSE = 1, 0.2  # the number of the busy flow; seconds between its segments
STRIDE = 30000                 # it advances so far with each, and soon leaves an old window


class Limit:
    """A cgroup for a host's daemons, in either version of the hierarchy."""

    def __init__(self, host):
        unified = os.path.exists("/sys/fs/cgroup/cgroup.controllers")
        self.folder = f"/sys/fs/cgroup/{'' if unified else 'cpu/'}dfw-{host.instance}"
        os.mkdir(self.folder)
        place.DAEMONS.append(self)  # it ends after the hosts
        if unified:
            self.write("cpu.max", f"{QUOTA_US} {PERIOD_US}")
        else:
            self.write("cpu.cfs_period_us", PERIOD_US)
            self.write("cpu.cfs_quota_us", QUOTA_US)
        for daemon in host.daemons.values():
            self.write("cgroup.procs", daemon.pid)

    def write(self, name, value):
        with open(f"{self.folder}/{name}", "w", encoding="ascii") as file:
            file.write(str(value))

    def read(self, name):
        with open(f"{self.folder}/{name}", encoding="ascii") as file:
            return file.read().split()

    def throttled_seconds(self):
        words = self.read("cpu.stat")
        return int(words[words.index("nr_throttled") + 1]) * PERIOD_US / 1e6

    def end(self):
        while self.read("cgroup.procs"):  # the daemons' children end a little later
            time.sleep(0.1)
        os.rmdir(self.folder)


class BusyGuest(Guest):
    """Its probe is the next segment of a stream, which it acknowledges."""

    def __init__(self, number):
        super().__init__(number, FLOWS, True)
        self.seq, self.advanced = 1, 0
        self.probe = self.to_guest(STREAM, self.seq, ACK)

    def listen(self):
        before = self.heard
        super().listen()
        if self.heard == before or self.heard < self.advanced + STREAM_PAUSE:
            return
        peer, port = self.ends(STREAM)
        os.write(self.tap, segment(PEER_MAC + self.mac, self.ip + peer, (port, PEER_PORT), 1, ACK,
                                   ack=self.seq))
        self.seq, self.advanced = self.seq + STRIDE, self.heard
        self.probe = self.to_guest(STREAM, self.seq, ACK)

    def count_lost(self, wire):
        lost = 0
        for flow in set(range(self.flows)) - {STREAM}:
            lost += not self.gets(wire, self.to_guest(flow, 1, ACK), 0 if lost else 1)
        return lost


def count_vports(host):
    return len(os.listdir(f"/sys/fs/bpf/dfw/{host.instance}/vports"))


def evacuate(proxmox, guests, seconds):
    label, source = f"overloaded, {seconds} s: ", proxmox.hosts[guests[0]]
    progress(label + "the guests leave")
    resumed = proxmox.switch_over(guests, seconds)
    proxmox.probe(guests, resumed + SETTLE_SECONDS, lambda: count_vports(source) == 0)
    took = time.monotonic() - resumed
    proxmox.await_vports()
    for guest in guests:
        guest.heard += time.monotonic() - resumed - took  # nothing has probed meanwhile
    gap, cut_off, lost = proxmox.judge(guests)
    adopting = proxmox.hosts[guests[0]].begin("-j", "status", "--local").communicate()[0]
    return [row(label + "cut off", cut_off, "guests", 0),
            row(label + "lost", lost, "connections", 0),
            row(label + "without flows", adopting.count('"flows-lost"'), "guests"),
            row(label + "gap", gap, "ms"),
            row(label + "until the end", took, "s")]


def overload_rows():
    proxmox = Proxmox(DEFAULT_MAX_FLOWS)
    guests = [BusyGuest(number + 1) for number in range(GUESTS)]
    proxmox.start(guests)
    limits = [Limit(host) for host in proxmox.site.hosts]
    rows = [one for seconds in COPY_SECONDS for one in evacuate(proxmox, guests, seconds)]
    return rows + [row("overloaded: throttled",
                       min(limit.throttled_seconds() for limit in limits), "s")]


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        print(json.dumps(overload_rows()))
    finally:
        place.clean_up()
