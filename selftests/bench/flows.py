# SPDX-License-Identifier: GPL-2.0
"""Rows of large flow tables, in turns with release 0.3.0: a frame's time, a flow's memory."""
import json
import os
import time
from changes import MEMORY_LIMIT, in_pairs, release_build
from frames import FLOWS, progress
from place import BUILD, PINS, Dfw, Host, rules_of, sh
from real import memlock, of_flows

# A large table's place in memory changes its time by a tenth.
TIME_LIMIT = 1.15
V4_KEY, FLOW = 16, 104  # bytes: the smallest key, and struct dfw_flow
ROUNDS = 31           # many short rounds: a difference from the bridge has the noise of both
STREAM_SECONDS = 2.1  # a UDP flow becomes a stream with its first packet after this time
SWEPT_SECONDS = 20    # dfwd has freed the empty pages of half-open flows by then

# vport: (its row, its flows). The vports in SIZED have a `flow-table` that is made for their flows.
TABLES = {"k": ("100k flows", FLOWS["100k"]), "m": ("1M flows", FLOWS["1M"]),
          "d": ("50k flows, default profile", 50000)}
SIZED = ("k", "m")


class Tables:
    """A host of one build, with a vport for each table."""

    def __init__(self, name, build, vports):
        self.host = Host(name, vports)
        self.daemon = Dfw(self.host, {vport: rules_of(1) for vport in vports},
                          {vport: TABLES[vport][1] for vport in vports if vport in SIZED}, build)

    def fill(self, vport):
        progress(f"host {self.host.name}, {TABLES[vport][0]}")
        self.host.inject("establish", vport, flows=TABLES[vport][1])

    def send(self, vport, frames, turn=0):
        """Returns the ns of a frame. Each turn goes on with other flows."""
        return self.host.inject("measure", vport, flows=TABLES[vport][1], frames=frames,
                                begin=turn * frames)[0]

    def bytes_a_flow(self, vport):
        alive = json.loads(self.daemon.ctl("-j", "vport", "show", vport))["flows"]
        return of_flows(f"/sys/fs/bpf/dfw/{self.daemon.instance}/vports/{vport}") / alive


def bare_hash(flows=130000):
    """The bytes of a flow in a full hash map of the kernel that holds IPv4 only."""
    sh(f"bpftool map create {PINS}/bare type hash key {V4_KEY} value {FLOW} entries {flows} "
       "name bare")
    size = memlock(PINS)["bare"]
    os.unlink(PINS + "/bare")
    return size / flows


def memory_row(when, then, now):
    return {"name": f"memory of a flow, of 100k, {when}", "unit": "B", "release": then,
            "figure": now, "ratio": now / then,
            "limit": MEMORY_LIMIT}


def against_release(options):
    vports = [vport for vport, (name, _) in TABLES.items() if options.only in name or vport == "k"]
    pair = [Tables("lr", options.against or release_build(), vports), Tables("lt", BUILD, vports)]
    bare, frames, filled = Host("lb", ["a"]), options.frames // 4, []
    for vport in sorted(vports, key=lambda vport: vport not in SIZED):
        for tables in pair:
            tables.fill(vport)
            if vport == "k":
                filled.append(tables.bytes_a_flow(vport))
                swept = time.monotonic() + SWEPT_SECONDS
    time.sleep(STREAM_SECONDS)
    for vport in vports:
        for tables in pair:
            # Flows whose number is no power of two are met by chance.
            tables.send(vport, TABLES[vport][1] * (1 if vport in SIZED else 6))

    def step(tables, vport):
        return lambda turn: {"": tables.send(vport, frames, turn) -
                             bare.inject("measure", "a", flows=FLOWS["1k"], frames=frames)[0]}

    steps = [{f"above the bridge, {TABLES[vport][0]}": step(tables, vport) for vport in vports}
             for tables in pair]
    rows = in_pairs([steps], ROUNDS, "ns", TIME_LIMIT)
    floor = bare_hash()
    time.sleep(max(0, swept - time.monotonic()))
    return rows + [{"name": "memory of a flow in a bare hash map, IPv4 only", "unit": "B",
                    "figure": floor, "limit": None},
                   memory_row("just filled", *filled),
                   memory_row("at rest", *(tables.bytes_a_flow("k") for tables in pair))]
