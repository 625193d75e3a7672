# SPDX-License-Identifier: GPL-2.0
"""Rows of flow tables, against the release: a frame's time among a million flows, and the memory of
a flow and of an idle vport."""
import glob
import json
import subprocess
import time
from changes import in_pairs, release_build
from frames import FLOWS, progress
from place import BUILD, Dfw, Host, rules_of
from report import SLOWER_LIMIT, release_row

ROUNDS = 31           # many short rounds: a difference from the bridge has the noise of both
STREAM_SECONDS = 2.1  # a UDP flow becomes a stream with its first packet after this time
IDLE_VPORTS = 64
IDLE_LIMIT = 2560     # KiB


def locked_bytes(daemon, vport):
    """The memory that the kernel charges for the vport's maps."""
    total = 0
    for pin in glob.glob(f"/sys/fs/bpf/dfw/{daemon.instance}/vports/{vport}/*"):
        shown = subprocess.run(["bpftool", "-j", "map", "show", "pinned", pin],
                               capture_output=True, text=True, check=False)
        if shown.returncode == 0:  # else the pin is no map
            total += json.loads(shown.stdout)["bytes_memlock"]
    return total


def kernel_kib():
    """Unlike locked_bytes(), this includes the caches of the kernel's allocators."""
    time.sleep(1)  # replaced maps are freed after a grace period
    with open("/proc/meminfo", encoding="ascii") as file:
        return sum(int(line.split()[1]) for line in file
                   if line.startswith(("SUnreclaim:", "VmallocUsed:", "Percpu:")))


def idle_kib(name, build):
    """Returns the locked memory of an idle vport, and the kernel's growth for one."""
    daemon = Dfw(Host(name, ["a"]), {"a": rules_of(200)}, build=build)
    before = kernel_kib()
    for i in range(IDLE_VPORTS):
        daemon.ctl("vport", "add", f"p{i}", "--dev", f"none{i}", "--mac", f"02:00:00:01:00:{i:02x}")
    return locked_bytes(daemon, "a") / 1024, (kernel_kib() - before) / IDLE_VPORTS


def idle_rows(options):
    progress("idle vports")
    release, own = idle_kib("ir", release_build(options)), idle_kib("it", BUILD)
    rows = []
    for name, kib, release_kib in zip(("its maps", "the kernel's growth"), own, release):
        rows += [{"name": f"idle vport, {name}", "figure": kib, "unit": "KiB", "limit": IDLE_LIMIT},
                 release_row(f"idle vport, {name}", kib, release_kib, "KiB", None)]
    return rows


class Table:
    """A host with one vport, whose profile differs from the default in limits and timeouts."""

    def __init__(self, name, build, flows):
        progress(f"host {name}, {flows:,} flows")
        self.host, self.flows = Host(name, ["a"]), flows
        self.daemon = Dfw(self.host, {"a": rules_of(1)}, {"a": flows}, build)
        self.host.inject("establish", "a", flows=flows)

    def send(self, frames, turn=0):
        """Returns the ns of a frame. Each turn goes on with other flows."""
        return self.host.inject("measure", "a", flows=self.flows, frames=frames,
                                begin=turn * frames)[0]

    def bytes_a_flow(self):
        alive = json.loads(self.daemon.ctl("-j", "vport", "show", "a"))["flows"]
        if alive < 0.99 * self.flows:
            raise RuntimeError(f"host {self.host.name} has only {alive} of {self.flows} flows")
        return locked_bytes(self.daemon, "a") / alive


def table_rows(options):
    size = "100k" if options.quick else "1M"
    tables = [Table("lr", release_build(options), FLOWS[size]), Table("lt", BUILD, FLOWS[size])]
    bare, frames = Host("lb", ["a"]), options.frames // 4
    time.sleep(STREAM_SECONDS)
    for table in tables:
        table.send(table.flows)
    release_bytes, own_bytes = (table.bytes_a_flow() for table in tables)

    def step(table):
        return lambda turn: {"": table.send(frames, turn) -
                             bare.inject("measure", "a", flows=FLOWS["1k"], frames=frames)[0]}

    steps = [{f"added to a frame, {size} flows": step(table)} for table in tables]
    return [*in_pairs([steps], options.rounds if options.quick else ROUNDS, "ns", SLOWER_LIMIT),
            release_row(f"memory of a flow, of {size}", own_bytes, release_bytes, "B", None)]
