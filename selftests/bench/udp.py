# SPDX-License-Identifier: GPL-2.0
"""Rows of a cluster member with many UDP flows, against the release.

Each build has a cluster of three hosts. The VMs of one host keep streams in use, in one cluster
after the other, since one sender cannot serve both. Then those of both ask queries from new ports.
Times and memory are the sums of the three hosts, and the bytes are those that one host sends."""
import os
import resource
import statistics
import struct
import time
import fleet
import place
from changes import release_build
from frames import progress
from report import COMMAND_LIMIT, MEMORY_LIMIT, SLOWER_LIMIT, release_row

VMS = 100
FLOWS_OF_VM = 2000
STREAM_SECONDS = 10  # between two uses of a stream
STREAM_ROUNDS = 6    # as long as dfwsyncd takes to refresh all copies
QUERY_SECONDS = 40
IDLE_SECONDS = 20
PEER_MAC, PEER_IP = b"\2\0\0\0\0\1", bytes((192, 0, 2, 53))


def frame(macs, addresses, *ports):
    head = struct.pack("!BBHIBB", 0x45, 0, 60, 0, 64, 17)
    checksum = -int.from_bytes(head + addresses, "big") % 0xFFFF
    return macs + b"\x08\0" + head + struct.pack("!H8sHHHH32x", checksum, addresses, *ports, 40, 0)


def use_flows(clusters, port, seconds):
    """Sends a datagram of each flow, and its answer. Raises an error if that is dropped."""
    begin = time.monotonic()
    for number in range(FLOWS_OF_VM):
        own = 1024 + number
        for host in (cluster.hosts[0] for cluster in clusters):
            for vm in host.vports:
                tap = host.taps[vm.number]
                os.write(tap, frame(PEER_MAC + vm.mac, vm.ip + PEER_IP, own, port))
                host.wire.sendto(frame(vm.mac + PEER_MAC, PEER_IP + vm.ip, port, own),
                                 (vm.device, 0))
                os.read(tap, 2048)
        time.sleep(max(0, begin + seconds * (number + 1) / FLOWS_OF_VM - time.monotonic()))


def counters(cluster):
    return {"seconds": time.monotonic(), "bytes": cluster.hosts[0].bytes_sent()} | {
        name: sum(fleet.cpu_ms(cluster.hosts, name)) for name in ("dfwd", "dfwsyncd")}


def spent(clusters, work):
    """The growth of each cluster's counters during work()."""
    before = [counters(cluster) for cluster in clusters]
    work()
    return [{name: value - then[name] for name, value in counters(cluster).items()}
            for cluster, then in zip(clusters, before)]


def rates(costs, name):
    return [cost[name] / cost["seconds"] for cost in costs]


def resident(cluster):
    pages = 0
    for host in cluster.hosts:
        with open(f"/proc/{host.daemons['dfwsyncd'].pid}/statm", encoding="ascii") as file:
            pages += int(file.read().split()[1])
    return pages * resource.getpagesize()


def listing_ms(cluster, flows):
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    if cluster.hosts[0].ctl("flow", "list").count("udp-stream") != flows:
        raise RuntimeError("flow list: streams are missing")
    return 1000 * (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before)


def set_profile(clusters, settings):
    for host in (cluster.hosts[0] for cluster in clusters):
        text = f"profile default {{ {settings} }}\n" + fleet.policy_text()
        host.ctl("policy", "apply", host.file("policy.dfw", text), "--wait", "60")


def row(name, figures, unit, limit=None):
    old, new = figures
    return release_row("UDP, " + name, new, old, unit, limit)


def own_row(name, figures, unit, limit):
    """For a figure near 0, whose ratio to the release's means nothing."""
    return {"name": "UDP, " + name, "figure": figures[-1], "unit": unit, "limit": limit}


def listing_row(clusters, flows):
    turns = [[listing_ms(cluster, flows) for cluster in clusters] for _ in range(3)]
    return row("flow list, processor", map(statistics.median, zip(*turns)), "ms", COMMAND_LIMIT)


def stream_rows(clusters, flows):
    empty = [resident(cluster) for cluster in clusters]

    def memory():
        return [(resident(cluster) - before) / flows for cluster, before in zip(clusters, empty)]

    def use(cluster, rounds):
        for _ in range(rounds):
            use_flows([cluster], 443, STREAM_SECONDS)

    def cost(cluster):
        use(cluster, 2)
        return spent([cluster], lambda: use(cluster, STREAM_ROUNDS))[0]

    progress(f"{flows:,} UDP streams")
    costs = [cost(cluster) for cluster in clusters]
    rows = [row("a stream is used every", [one["seconds"] / STREAM_ROUNDS for one in costs], "s"),
            row(f"{flows:,} streams: dfwsyncd", rates(costs, "dfwsyncd"), "ms/s", SLOWER_LIMIT),
            row(f"{flows:,} streams: bytes", rates(costs, "bytes"), "B/s", SLOWER_LIMIT),
            row("dfwsyncd's memory for a stream", memory(), "B", MEMORY_LIMIT),
            listing_row(clusters, flows)]
    set_profile(clusters, "timeout udp-stream 1s")
    time.sleep(20)
    rows.append(own_row("memory for a stream that has expired", memory(), "B", 16))
    set_profile(clusters, "")
    return rows


def query_rows(clusters, flows):
    progress(f"{flows // QUERY_SECONDS:,} UDP queries a second")
    time.sleep(fleet.AT_REST)
    idle = spent(clusters, lambda: time.sleep(IDLE_SECONDS))
    busy = spent(clusters, lambda: use_flows(clusters, 53, QUERY_SECONDS))

    def each(factor, *names):
        return [sum(work[name] - rest[name] * work["seconds"] / rest["seconds"] for name in names)
                * factor / flows for rest, work in zip(idle, busy)]

    return [row("a query: both daemons", each(1000, "dfwd", "dfwsyncd"), "us", COMMAND_LIMIT),
            own_row("a query: dfwsyncd", each(1000, "dfwsyncd"), "us", 1.5),
            own_row("a query: bytes", each(1, "bytes"), "B", 5)]


def udp_rows(options):
    vms = max(VMS // options.shrink, fleet.LIVE)
    builds = {"o": release_build(options), "n": place.BUILD}
    clusters = [fleet.Fleet(name, build, 3, 3 * vms, hook="auto", live=vms)
                for name, build in builds.items()]
    time.sleep(35)  # the flows of the set-up expire
    sections = {"streams": stream_rows, "queries": query_rows}
    rows = []
    for name, section in sections.items():
        if options.only == name or options.only not in sections:
            rows += section(clusters, vms * FLOWS_OF_VM)
    for cluster in clusters:
        cluster.end()
    return rows
