# SPDX-License-Identifier: GPL-2.0
"""Rows with real ends: TCP connections a second, a TCP stream, request and response."""
import json
import statistics
import subprocess
from frames import progress
from place import Dfw, RealHost, nft_set, rules_of, sh, inside, STREAM, TALK, TOOLS

RULES = rules_of(999, "tcp", TALK) + [(None, "tcp", STREAM)]
STREAM_ROUNDS, STREAM_BYTES = 30, "500M"
CONNECT_ROUNDS, CONNECT_SECONDS = 60, 0.1


def in_turns(what, hosts, rounds, measure):
    """Returns {name: figures} of measure(host), as a share of no firewall, too.

    A rate depends on where the scheduler places the ends, and all rates drift within a minute. So
    rounds are many and short, and only ratios within a round are compared. Two hosts have no
    firewall: their difference shows the noise."""
    names = list(hosts)
    got = {name: [] for name in names}
    for i in range(rounds):
        progress(f"{what}, round {i + 1}")
        # Rotate the order, because the first host of a round finds a colder machine.
        for name in names[i % len(names):] + names[:i % len(names)]:
            got[name].append(measure(hosts[name]))
    bridges = [(one + other) / 2 for one, other in zip(got["bridge"], got["bridge, once more"])]
    return {
        name: {
            "median": round(statistics.median(runs), 2),
            "runs": runs,
            "ratio_bridge": round(statistics.median(a / b for a, b in zip(runs, bridges)), 3),
        }
        for name, runs in got.items()
    }


class Real:
    """The same ends behind no firewall, nftables and dfw."""

    def __init__(self, options):
        self.options, self.hosts = options, {}
        self.hosts["bridge"], self.hosts["bridge, once more"] = RealHost("sb"), RealHost("sa")
        host = self.hosts["tc, only counting"] = RealHost("st")
        inside(host.space, TOOLS + "/inject", TOOLS + "/inject.bpf.o", "tally", "--dev", "taps")
        host = self.hosts["nft, 1000 rules"] = RealHost("sn")
        nft_set(host, RULES)
        host = self.hosts["dfw, 1000 rules"] = RealHost("sd")
        Dfw(host, {"s": RULES}).guard()
        for host in self.hosts.values():
            host.serve(TOOLS + "/talk", "serve", str(TALK))

    @staticmethod
    def stream(host, size=STREAM_BYTES):
        """Returns the Gbit/s of a new connection with cubic, which does not pace."""
        server = subprocess.Popen(
            ["nsenter", "--net=/run/netns/" + host.vm, "iperf3", "-s", "-1", "-p", str(STREAM)],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        try:
            sh(
                f"ip netns exec {host.vm} timeout 5 sh -c "
                f"'until ss -tln | grep -q :{STREAM}; do sleep .02; done'"
            )
            out = json.loads(
                inside(
                    host.wire,
                    "iperf3",
                    "-c",
                    host.ip("s"),
                    "-p",
                    str(STREAM),
                    "-n",
                    size,
                    "-C",
                    "cubic",
                    "-J",
                )
            )
            return out["end"]["sum_received"]["bits_per_second"] / 1e9
        finally:
            server.kill()
            server.wait()

    @staticmethod
    def talk(host, what, seconds):
        said = inside(host.wire, TOOLS + "/talk", what, host.ip("s"), str(TALK), str(seconds))
        return [float(number) for number in said.split()]

    def connections(self):
        # Closed connections stay in a firewall's table, so it is filled first.
        for host in self.hosts.values():
            self.talk(host, "connect", 2)
        return in_turns("connections", self.hosts, CONNECT_ROUNDS,
                        lambda host: self.talk(host, "connect", CONNECT_SECONDS)[0])

    def latency(self):
        got = {name: [] for name in self.hosts}
        for i in range(min(5, self.options.rounds)):
            progress(f"requests, round {i + 1}")
            for name, host in self.hosts.items():
                got[name].append(self.talk(host, "ask", 1 if self.options.quick else 2))
        return {
            name: {"p50_us": statistics.median(run[0] for run in runs),
                   "p99_us": statistics.median(run[1] for run in runs)}
            for name, runs in got.items()
        }

    def run(self):
        # Connections come last, so that the other rows find empty tables.
        return {
            "stream": in_turns("streams", self.hosts, STREAM_ROUNDS, self.stream),
            "latency": self.latency(),
            "connections": self.connections(),
        }
