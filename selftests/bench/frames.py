# SPDX-License-Identifier: GPL-2.0
"""Rows in nanoseconds a frame: injected frames on their way through a host."""
import statistics
import subprocess
import sys
from place import CLONES, Dfw, Host, nft_set, rules_of, sh

FLOWS = {"1": 1, "1k": 1 << 10, "100k": 1 << 17, "1M": 1 << 20}   # powers of two: see inject.bpf.c
RULES = {"1": 1, "10": 10, "100": 100, "1k": 1000, "10k": 10000}
NEW_SOURCE = "10.160.0.1"
DENIED = 9   # a port that no rule opens
DRAWS = 3    # hosts of each kind, see Row; dfw's hosts have vports with these flows
# A machine's speed drifts by a tenth within seconds. So a comparison with a tight limit divides
# each round into this many short turns, and takes the median of their ratios.
TURNS = 12
SEVERAL = ["1", "1k", "100k"]


class Row:
    """A measurement that is taken once a round. `frames` sets how many frames it sends; `engine`,
    `load` and `size` name it in JSON. The injector's own cost (engine injector) is subtracted. The
    placement of a host's devices, programs and tables in kernel memory changes the result by 20 ns,
    so several `hosts` may take turns."""

    def __init__(
        self, name, hosts, vport, engine, load, size=None, frames=1.0, after=None, **options
    ):
        self.name, self.vport = name, vport
        self.hosts = hosts if isinstance(hosts, list) else [hosts]
        self.engine, self.load, self.size = engine, load, size
        self.share, self.after, self.options = frames, after, options
        self.runs, self.bridges, self.turn = [], [], 0

    def measure(self, frames, round_number):
        count = max(200, int(frames * self.share))
        options = dict(self.options)
        if options.get("flows") == 0:
            options["begin"] = round_number * 400000
        host = self.hosts[self.turn % len(self.hosts)]
        self.turn += 1
        ns, *_ = host.inject("measure", self.vport, frames=count, **options)
        if self.after:
            self.after()
        return ns

    @property
    def kind(self):
        return "syns" if "syns" in self.options else "flows"

    def result(self, twins):
        median = statistics.median(self.runs)
        twin = twins.get((self.load, self.size))
        beside = list(zip(self.runs, self.bridges))
        return {
            "name": self.name,
            "engine": self.engine,
            "load": self.load,
            "size": self.size,
            "ns": round(median, 1),
            "min": min(self.runs),
            "max": max(self.runs),
            "runs": self.runs,
            "ratio_bridge": round(statistics.median(ns / bridge for ns, bridge in beside), 3)
            if beside
            else None,
            "above_bridge": round(statistics.median(ns - bridge for ns, bridge in beside), 1)
            if beside
            else None,
            "ratio_nft": round(median / twin, 3)
            if twin and self.engine.startswith("dfw")
            else None,
        }


def progress(text):
    print(f"bench: {text}", file=sys.stderr, flush=True)


class Frames:
    """All hosts and rows of this part."""

    def __init__(self, options):
        self.options, self.rows, self.skipped = options, [], []
        self.flows = {k: v for k, v in FLOWS.items() if k != "1M" or not options.quick}
        self.rules = {k: v for k, v in RULES.items() if k in ("1", "1k") or not options.quick}
        self.bridges()
        self.nftables()
        for name, mode in (("tc", None), ("xdp", "native")):
            try:
                self.dfw(name, mode)
            except RuntimeError as error:
                self.skipped.append((f"dfw {name}", str(error)))
        try:
            self.unguarded()
        except RuntimeError as error:
            self.skipped.append(("dfw, unguarded bridge", str(error)))
        self.rows = [
            row
            for row in self.rows
            if row.engine in ("injector", "bridge") or options.only in row.name
        ]

    def add(self, *words, **options):
        self.rows.append(Row(*words, **options))

    # ---- no firewall ----

    def bridges(self):
        host, *others = [Host("br" + draw, ["a", "b"]) for draw in ["", *map(str, range(1, DRAWS))]]
        many = FLOWS["1k"]
        self.add(
            "the injector itself, flows", host, "a", "injector", "flows", drop=True, flows=many
        )
        self.add("the injector itself, SYNs", host, "a", "injector", "syns", drop=True, syns=True)
        self.add("bridge alone, in", [host, *others], "a", "bridge", "in", flows=many)
        self.add(
            "bridge alone, out", host, "a", "bridge", "out", dev="tapa", from_vm=True, flows=many
        )
        self.add(
            "bridge alone, vport to vport",
            host,
            "a",
            "bridge",
            "p2p",
            dev="tapb",
            outside=host.mac("b"),
            from_=host.ip("b"),
            flows=many,
        )
        self.add(
            "bridge alone, flood of SYNs", host, "a", "bridge", "denied", syns=True, udp=DENIED
        )
        name = "XDP redirect, no checks"
        if not CLONES:
            self.add(name, host, "a", "redirect-xdp", "in", target="tapa", flows=many)
        elif self.options.only in name:
            self.skipped.append((name, "it needs live frames, which this kernel refuses"))
        straight = Host("rd", ["a"])
        straight.inject("forward", "a", target="tapa")
        self.add("tc redirect, no checks", straight, "a", "redirect-tc", "in", flows=many)
        empty = Host("no", ["a"])
        for way in ("ingress", "egress"):
            sh(f"ip netns exec {empty.space} tc qdisc replace dev tapa clsact")
            sh(
                f"ip netns exec {empty.space} tc filter add dev tapa {way} bpf direct-action "
                f"object-file {self.options.tools}/inject.bpf.o program nothing"
            )
        self.add("tc program that does nothing", empty, "a", "nothing", "in", flows=many)

    # ---- nftables ----

    def nftables(self):
        """Each rule set gets its own namespace, so that it does not slow the others."""
        # This limit applies to each namespace, but can be raised only for the whole machine.
        most = int(sh("sysctl -n net.netfilter.nf_conntrack_max")) or sys.maxsize
        for label, count in self.flows.items():
            if count >= most:
                self.skipped.append((f"nft, established, {label} flows",
                                     f"net.netfilter.nf_conntrack_max is only {most}"))
                continue
            host = Host("ne" + label, ["a"])
            nft_set(host, rules_of(1))
            progress(f"nft, {count} flows")
            host.inject("establish", "a", flows=count)
            self.add(f"nft, established, {label} flows", host, "a", "nft", "in", label, flows=count)
        for label, count in self.rules.items():
            host = Host("nn" + label, ["a"])
            nft_set(host, rules_of(count))
            self.add(
                f"nft, new flows, {label} rules",
                host,
                "a",
                "nft",
                "new",
                label,
                frames=min(1.0, most / self.options.frames) / 2,
                after=lambda host=host: sh(f"ip netns exec {host.space} conntrack -F", check=False),
                flows=0,
                from_=NEW_SOURCE,
            )
        host = Host("nd", ["a"])
        nft_set(host, rules_of(100))
        self.add("nft, denied flood", host, "a", "nft", "denied", frames=.2, syns=True, udp=DENIED,
                 after=lambda: sh(f"ip netns exec {host.space} conntrack -F", check=False))

    # ---- dfw ----

    def dfw(self, way, mode):
        """One host with all vports. way: tc (no uplink) or xdp (XDP on the uplink)."""
        deep = {"e" + label: count for label, count in self.flows.items()}
        new = ["n" + label for label in self.rules] if way == "tc" else []
        host = Host(way, [*deep, "b", "d"] + new)
        rules = {vport: rules_of(1) for vport in [*deep, "b", "d"]}
        rules |= (
            {"n" + label: rules_of(count) for label, count in self.rules.items()} if new else {}
        )
        daemon = Dfw(host, rules, deep | {"b": FLOWS["1k"]})
        daemon.guard()
        if mode:
            daemon.ctl("uplink", "add", "up0", "--hook", mode)
        others = [self.draw(f"{way}{i}") for i in range(1, DRAWS)] if way == "tc" else []
        engine = {"tc": "dfw", "xdp": "dfw-xdp"}[way]
        said = {"tc": "dfw", "xdp": "dfw XDP"}[way]
        hook = {"hook": True} if way == "xdp" else {}
        for label, count in self.flows.items():
            progress(f"{said}, {count} flows")
            host.inject("establish", "e" + label, flows=count)
            hosts = [host, *others] if label in SEVERAL else host
            self.add(
                f"{said}, established, {label} flows",
                hosts,
                "e" + label,
                engine,
                "in",
                label,
                flows=count,
                **hook,
            )
        many = FLOWS["1k"]
        if way != "xdp":
            self.add(
                f"{said}, out, 1k flows",
                host,
                "e1k",
                engine,
                "out",
                "1k",
                dev="tape1k",
                from_vm=True,
                flows=many,
            )
            host.inject(
                "establish",
                "e1k",
                dev="tapb",
                outside=host.mac("b"),
                from_=host.ip("b"),
                flows=many,
            )
            self.add(
                f"{said}, vport to vport, 1k flows",
                host,
                "e1k",
                engine,
                "p2p",
                "1k",
                dev="tapb",
                outside=host.mac("b"),
                from_=host.ip("b"),
                flows=many,
            )
        for label in [vport[1:] for vport in new]:
            self.add(
                f"{said}, new flows, {label} rules",
                host,
                "n" + label,
                engine,
                "new",
                label,
                frames=0.5,
                after=lambda label=label: daemon.ctl("flow", "kill", "--vport", "n" + label),
                flows=0,
                from_=NEW_SOURCE,
            )
        self.add(
            f"{said}, denied flood", host, "d", engine, "denied", syns=True, udp=DENIED, **hook
        )

    def draw(self, name):
        """One more host with dfw, in tc."""
        deep = {"e" + label: FLOWS[label] for label in SEVERAL}
        host = Host(name, [*deep, "b"])
        Dfw(host, {vport: rules_of(1) for vport in host.vports}, deep).guard()
        for vport, count in deep.items():
            host.inject("establish", vport, flows=count)
        return host

    def unguarded(self):
        """dfw in tc without its guard, which costs the difference from the row with it."""
        many = FLOWS["1k"]
        hosts = [Host(f"gd{i}", ["a"]) for i in range(DRAWS)]
        for host in hosts:
            Dfw(host, {"a": rules_of(1)}, {"a": many})
            host.inject("establish", "a", flows=many)
        name = "dfw, unguarded bridge, established, 1k flows"
        self.add(name, hosts, "a", "dfw-unguarded", "in", "1k", flows=many)

    # ---- all of them ----

    def run(self):
        bridges = {row.load: row for row in self.rows if row.engine == "bridge"}
        own = {}
        for i in range(self.options.rounds + 1):   # the first round warms up
            progress(f"round {i} of {self.options.rounds}")
            for row in list(self.rows):
                # A machine's speed drifts, so each firewall row is compared with the bridge
                # measured at the same moment.
                bridge = (
                    bridges.get("in" if row.load == "new" else row.load)
                    if row.engine not in ("injector", "bridge")
                    else None
                )
                try:
                    beside = (
                        bridge.measure(self.options.frames, i) - own[bridge.kind]
                        if bridge
                        else None
                    )
                    ns = row.measure(self.options.frames, i)
                except (RuntimeError, subprocess.SubprocessError) as error:
                    self.skipped.append((row.name, str(error)))
                    self.rows.remove(row)
                    continue
                if row.engine == "injector":
                    own[row.kind] = ns
                else:
                    ns -= own[row.kind]
                if i:
                    row.runs.append(round(ns, 1))
                    if bridge:
                        row.bridges.append(beside)

    def results(self):
        twins = {
            (r.load, r.size): statistics.median(r.runs) for r in self.rows if r.engine == "nft"
        }
        return [row.result(twins) for row in self.rows]
