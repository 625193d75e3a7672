# SPDX-License-Identifier: GPL-2.0
"""Rows of two hosts with a VM that has many TCP connections, against the release: the daemons at
rest, and the VM's migration there and back.

Each build has its own cluster, which keeps no replicas, so each migration copies all flows. The
bench writes the segments of both ends itself."""
import os
import signal
import statistics
import struct
import time
import place
from changes import release_build
from fleet import AT_REST, Fleet, Vport
from frames import progress
from hosts import work_during
from report import SLOWER_LIMIT, release_row

VMS = 24  # idle ones, on each host
CONNECTIONS = 50000
CHANGED = 10  # every tenth connection carries data between `prepare` and `start`
PEER_MAC, PEER_IP, PEER_PORT = b"\2\0\0\0\0\1", bytes((192, 0, 2, 80)), 443
SYN, ACK = 0x02, 0x10
PAYLOAD = b"0123456789"


def checksum(data):
    return -int.from_bytes(data, "big") % 0xFFFF


def segment(macs, addresses, ports, seq, flags, payload=b"", ack=1):
    """Both ends begin with sequence number 0, and only the peer sends data."""
    tcp = struct.pack("!HHIIBBH", *ports, seq, ack if flags & ACK else 0, 0x50, flags, 65535)
    size = len(tcp) + 4 + len(payload)
    tcp += struct.pack("!H2x", checksum(addresses + struct.pack("!HH", 6, size) + tcp + payload))
    head = struct.pack("!BBHIBB", 0x45, 0, 20 + size, 0, 64, 6)
    head += struct.pack("!H", checksum(head + addresses))
    return macs + b"\x08\0" + head + addresses + tcp + payload


class Cluster(Fleet):
    """The VM has a tap on both hosts, and runs on `source`."""

    def __init__(self, name, build, connections):
        super().__init__(name, build, 2, 2 * VMS, hook="auto", live=VMS + 1, replicas=0)
        self.source, self.destination = self.hosts
        self.vm, self.ports = Vport(self.source, VMS), range(1024, 1024 + connections)
        self.peer_seq = 1
        for host in self.hosts:
            host.plug(self.vm)
        self.source.ctl("vport", "add", *self.vm.words())

    def send(self, port, seq, flags):
        frame = segment(PEER_MAC + self.vm.mac, self.vm.ip + PEER_IP, (port, PEER_PORT), seq, flags)
        os.write(self.source.taps[self.vm.number], frame)

    def receive(self, port, seq, flags, payload=b""):
        frame = segment(self.vm.mac + PEER_MAC, PEER_IP + self.vm.ip, (PEER_PORT, port), seq, flags,
                        payload)
        if not self.source.delivers(self.vm, frame):
            raise RuntimeError(f"host {self.source.name} drops a segment to port {port}")

    def connect(self):
        for port in self.ports:
            self.send(port, 0, SYN)
            self.receive(port, 0, SYN | ACK)
            self.send(port, 1, ACK)

    def change_flows(self):
        """dfwsyncd is stopped meanwhile, so that `migrate start` has to copy all these changes.
        The segments also prove that the flows have survived the previous migration."""
        syncd = self.source.daemons["dfwsyncd"]
        syncd.send_signal(signal.SIGSTOP)
        try:
            for port in self.ports[::CHANGED]:
                self.receive(port, self.peer_seq, ACK, PAYLOAD)
        finally:
            syncd.send_signal(signal.SIGCONT)
        self.peer_seq += len(PAYLOAD)

    def migrate(self):
        """Returns the ms of the preparation, and those for which the VM would be paused."""
        begin = time.monotonic()
        self.source.ctl("migrate", "prepare", self.vm.name, "--to", self.destination.name,
                        "--strict", "--wait", "60")
        prepared = time.monotonic()
        self.change_flows()
        paused = time.monotonic()
        self.source.ctl("migrate", "start", self.vm.name)
        self.destination.ctl("migrate", "activate", self.vm.name)
        resumed = time.monotonic()
        self.source, self.destination = self.destination, self.source
        return 1000 * (prepared - begin), 1000 * (resumed - paused)


def rest_row(name, clusters, options):
    """The time is that of the VM's host: of both daemons, and of dfwd's sandboxes."""
    progress(name)
    time.sleep(1 if options.quick else AT_REST)
    seconds, used = work_during(clusters, lambda: time.sleep(2 if options.quick else 20))
    release, own = (hosts[0] / seconds for hosts in used)
    return release_row(name, own, release, "ms/s", SLOWER_LIMIT)


def round_trip(cluster):
    """Returns the mean times of a migration there and back. The two directions differ by a fifth,
    so a median of single migrations would fall anywhere between them."""
    times = []
    for _ in range(2):
        times.append(cluster.migrate())
        time.sleep(0.5)  # the next one shall not pay for this one
    return tuple(map(statistics.mean, zip(*times)))


def migration_rows(clusters, options):
    runs = {cluster: [] for cluster in clusters}
    # Few migrations in a fixed order can differ by a tenth between two copies of one build.
    for turn in range(3 * options.rounds + 1):
        progress(f"round trip {turn + 1}")
        for cluster in clusters if turn % 2 else reversed(clusters):
            runs[cluster].append(round_trip(cluster))
    # The first one warms up.
    release, own = (map(statistics.median, zip(*times[1:])) for times in runs.values())
    return [release_row("a migration, " + name, ms, release_ms, "ms", SLOWER_LIMIT)
            for name, ms, release_ms in zip(("prepare", "start and activate"), own, release)]


def cluster_rows(options):
    connections = CONNECTIONS // (10 if options.quick else 1)
    clusters = [Cluster("o", release_build(options), connections),
                Cluster("n", place.BUILD, connections)]
    rows = [rest_row(f"daemons at rest, {VMS} idle VMs", clusters, options)]
    for cluster in clusters:
        cluster.connect()
    rows.append(rest_row(f"daemons at rest, {connections:,} idle flows", clusters, options))
    rows += migration_rows(clusters, options)
    for cluster in clusters:
        cluster.end()
    return rows
