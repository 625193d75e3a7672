# SPDX-License-Identifier: GPL-2.0
"""Rows of dfw as it is deployed: on a member of a cluster of three hosts, with the flow log on.

The peer is nftables with its 1,000 rules in one set. It has no flowtable, since that serves routed
traffic and these hosts bridge. The costs of replication are compared with those of a second
cluster, which runs the release. The daemons' idle work and traffic are included."""
import statistics
import subprocess
import time
import place
from changes import release_build
from fleet import LIVE, Fleet, cpu_ms
from frames import progress
from place import TALK, TOOLS, Dfw, RealHost, inside, nft_set
from real import CONNECT_SECONDS, RULES, Real, in_turns
from report import COMMAND_LIMIT, SLOWER_LIMIT, release_row

LONG_CONNECTIONS = 10000
NFT, LONE, MEMBER = "nftables, a set", "dfw, lone host", "dfw, cluster"
FLOOR = "tc, only counting"


class ClusterHost(RealHost):
    """The first of a cluster's three hosts, with real ends."""

    def __init__(self, name, build):
        self.fleet = Fleet(name, build, 3, 3 * LIVE, hook="auto")
        self.member = self.fleet.hosts[0]
        super().__init__(self.member.name)
        lines = ["default in drop", "default out allow"]
        lines += [f"rule{i}: allow in from {source or 'any'} service {proto} {port}"
                  for i, (source, proto, port) in enumerate(RULES)]
        policy = self.member.file("deployed.dfw", "\n".join(lines) + "\n")
        self.member.ctl("policy", "apply", policy, "--wait", "60")
        self.member.ctl("vport", "add", "s", "--dev", "taps", "--mac", self.mac("s"),
                        "--ip", self.ip("s"))


def connect(host, seconds):
    return Real.talk(host, "connect", seconds)[0]


def row(name, figure, unit, limit=None):
    return {"name": "deployed, " + name, "figure": figure, "unit": unit, "limit": limit}


def rate_rows(what, rates):
    return [row(f"{what}, {name}", 100 * rate["ratio_bridge"], "%")
            for name, rate in rates.items() if name != "bridge"]


def stream_rows(hosts, rounds):
    hosts = {name: host for name, host in hosts.items() if name != FLOOR}
    return rate_rows("stream", in_turns("streams", hosts, rounds, Real.stream))


def connection_rows(hosts, rounds):
    for host in hosts.values():  # fills the tables with closed connections
        connect(host, 2)
    rates = in_turns("connections", hosts, rounds, lambda host: connect(host, CONNECT_SECONDS))
    added = {name: 1 / rate["ratio_bridge"] - 1 for name, rate in rates.items()}
    if added[NFT] <= 0:
        progress("the machine is too busy for a comparison: nftables seems to cost nothing")
        return rate_rows("connections", rates)
    return rate_rows("connections", rates) + [
        row(f"added / nftables, {name}", 100 * added[name] / added[NFT], "%")
        for name in (FLOOR, LONE, MEMBER)]


def short_connection_row(clusters, turns):
    """The time of all three dfwsyncd, during their cluster's own turns."""
    def spent_ns(host):
        before = cpu_ms(host.fleet.hosts, "dfwsyncd")
        connections = 4 * connect(host, 4)
        return 1e6 * sum(cpu_ms(host.fleet.hosts, "dfwsyncd", before)) / connections

    progress("dfwsyncd's time for short connections")
    runs = [[spent_ns(host) for host in clusters] for _ in range(turns)]
    return release_row("deployed, dfwsyncd for a short connection",
                       *map(statistics.mean, zip(*runs)), "ns", COMMAND_LIMIT)


def long_connection_row(clusters, connections, seconds):
    """Both clusters have their connections at the same time."""
    progress("bytes for long connections")
    clients = [subprocess.Popen(["nsenter", "--net=/run/netns/" + host.wire, TOOLS + "/talk",
                                 "steady", host.ip("s"), str(TALK), str(connections)],
                                stdout=subprocess.PIPE) for host in clusters]
    place.CHILDREN.extend(clients)
    for client in clients:
        client.stdout.readline()
    time.sleep(6)  # each flow gets its first copy
    before, begin = [host.member.bytes_sent() for host in clusters], time.monotonic()
    time.sleep(seconds)
    rates = [(host.member.bytes_sent() - sent) / (time.monotonic() - begin) / 1000
             for host, sent in zip(clusters, before)]
    if any(client.poll() is not None for client in clients):
        raise RuntimeError("a long connection broke")
    for client in clients:
        client.kill()
    return release_row(f"deployed, sent for {connections:,} long connections", *rates, "kB/s",
                       SLOWER_LIMIT)


def deployed_rows(options):
    clusters = [ClusterHost("dc", place.BUILD),
                ClusterHost("dr", release_build(options))]
    names = ("bridge", "bridge, once more", FLOOR, NFT, LONE)
    hosts = {name: RealHost(f"dh{i}") for i, name in enumerate(names)} | {MEMBER: clusters[0]}
    inside(hosts[FLOOR].space, TOOLS + "/inject", TOOLS + "/inject.bpf.o", "tally", "--dev", "taps")
    nft_set(hosts[NFT], RULES)
    Dfw(hosts[LONE], {"s": RULES})
    for host in (*hosts.values(), clusters[1]):
        host.serve(TOOLS + "/talk", "serve", str(TALK))
    return [*stream_rows(hosts, 3 * options.rounds),
            *connection_rows(hosts, 8 * options.rounds),
            short_connection_row(clusters, 1 if options.quick else 2),
            long_connection_row(clusters, LONG_CONNECTIONS // options.shrink, 12)]
