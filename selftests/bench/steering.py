# SPDX-License-Identifier: GPL-2.0
"""The cost of `mirror` and `inspect`: for flows without these clauses, in turns with the release,
and for streams that go to Debian 13's Suricata with the shipped settings.

A stream is a download of 128 MiB. One thread plays both ends, and shares a processor with Suricata.
A figure is the processor time of these two, of dfwd and of the kernel's deferred work. Suricata has
only the two test signatures, so this is the cost of the path, and not that of a rule set."""
import os
import re
import statistics
import subprocess
import time
from changes import MANY, cpu_seconds, in_pairs, injector_costs, process_seconds, release_build
from frames import DRAWS, NEW_SOURCE, TURNS, Row, progress
from place import (BUILD, CHILDREN, HERE, ROOT, TALK, TOOLS, UDP, Dfw, Host, RealHost, clear_away,
                   inside, sh)
from report import SLOWER_LIMIT

MIRROR_LIMIT, FIRST_LIMIT = 2, 0.1
MIB = 1 << 20
STREAM_BYTES = 128 * MIB
SHIPPED = ROOT + "/contrib/suricata"


def make_devices(host):
    """Runs the commands of the two shipped units."""
    for unit, name in ("mirror", "ids"), ("inspector", "ips"):
        with open(f"{ROOT}/loader/dfw-{unit}@.service.in", encoding="ascii") as file:
            for optional, command in re.findall(r"(?m)^ExecStart=(-?)(.*)", file.read()):
                inside(host.space, *command.replace("%i", name).split(), check=not optional)


def apply(daemon, rules):
    with open(daemon.policy_file({}), encoding="ascii") as file:
        profiles = file.read().partition("default in")[0]
    with open(daemon.work + "/steering.dfw", "w", encoding="ascii") as file:
        file.write(profiles + "default in drop\ndefault out allow\n" + rules)
    daemon.ctl("policy", "apply", file.name)


# ---- flows that are not steered ------------------------------------------------------------------

# The vports for established and for new flows. Only the last two have the rule `other`.
KINDS = {"no rule steers": ("e", "n"), "another steers": ("se", "sn")}
FRAME_RULES = """other: allow in service tcp 80 applied-to vport "s*" mirror ids inspect ips
measured: allow in service udp {port}
"""


def frame_steps(name, build, own, options):
    """Returns {row: a function of the round's number}, for a new host."""
    host = Host(name, [vport for vports in KINDS.values() for vport in vports])
    make_devices(host)
    daemon = Dfw(host, {}, {established: MANY for established, _ in KINDS.values()}, build)
    apply(daemon, FRAME_RULES.format(port=UDP))
    rows = []
    for kind, (established, new) in KINDS.items():
        host.inject("establish", established, flows=MANY)
        rows += [
            Row(f"{kind}, established, in", host, established, "", "in", flows=MANY),
            Row(f"{kind}, established, out", host, established, "", "out", dev="tap" + established,
                from_vm=True, flows=MANY),
            Row(f"{kind}, new flows", host, new, "", "new", frames=0.5, flows=0, from_=NEW_SOURCE,
                after=lambda new=new: daemon.ctl("flow", "kill", "--vport", new)),
        ]

    def step(row):
        return lambda turn: {"": row.measure(options.frames // TURNS, turn % TURNS) - own[row.kind]}

    return {row.name: step(row) for row in rows}


def frame_rows(options):
    release = release_build(options)
    own = injector_costs(options)
    draws = [(frame_steps(f"sr{draw}", release, own, options),
              frame_steps(f"st{draw}", BUILD, own, options))
             for draw in range(1 if options.quick else DRAWS)]
    return in_pairs(draws, options.rounds * TURNS, "ns", SLOWER_LIMIT)


# ---- streams -------------------------------------------------------------------------------------

class Suricata:
    """Runs in a host's namespace with Debian's suricata.yaml, and these further options."""

    def __init__(self, host, folder, *options):
        programs = sh(f"{HERE}/../support/qemu/debian.sh programs trixie suricata").strip()
        etc = programs + "/../etc/suricata"
        settings = (f"classification-file={etc}/classification.config",
                    f"reference-config-file={etc}/reference.config",
                    f"threshold-file={etc}/threshold.config", "unix-command.enabled=no")
        self.folder = folder
        os.mkdir(folder)
        with open(folder + "/output", "w", encoding="ascii") as output:
            self.process = subprocess.Popen(
                ["taskset", "-c", "0", "nsenter", "--net=/run/netns/" + host.space,
                 programs + "/suricata", "-c", etc + "/suricata.yaml", "-l", folder,
                 "-S", SHIPPED + "/test.rules", *options,
                 *(word for setting in settings for word in ("--set", setting))],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        CHILDREN.append(self.process)
        for _ in range(600):
            if "Engine started" in self.read("output"):
                return
            if self.process.poll() is not None:
                break
            time.sleep(0.1)
        raise RuntimeError(f"Suricata does not start: {self.read('output')}")

    def read(self, name):
        with open(f"{self.folder}/{name}", encoding="utf-8") as file:
            return file.read()

    def stop(self):
        """Returns the bytes that it has decoded."""
        self.process.terminate()
        self.process.wait()
        return int(re.findall(r"(?m)^decoder\.bytes .*\| (\d+)$", self.read("stats.log"))[-1])


class Way:
    """A host whose streams all take one way. Suricata must get `inspected` bytes of each."""

    def __init__(self, host, per_turn, daemon=None, suricata=None, inspected=0):
        self.host, self.per_turn, self.daemon = host, per_turn, daemon
        self.suricata, self.inspected = suricata, inspected
        self.streams = 0
        self.pids = [int(pid) for pid in sh("pgrep -x ksoftirqd/0", check=False).split()]
        if suricata:
            self.pids.append(suricata.process.pid)

    def seconds_beside(self):
        seconds = sum(map(process_seconds, self.pids))
        return seconds + (cpu_seconds(self.daemon) if self.daemon else 0)

    def measure(self):
        """Returns the ms of processor time for a stream."""
        before = self.seconds_beside()
        ns = float(sh(f"{TOOLS}/both_ends download 1 {self.per_turn} "
                      f"{self.host.wire},{self.host.vm}"))
        time.sleep(0.1)  # Suricata reads the rest of its ring
        self.streams += self.per_turn
        return ns / 1e6 + 1000 * (self.seconds_beside() - before) / self.per_turn

    def check(self, name):
        """A Suricata that has missed packets would seem cheap."""
        if not self.suricata:
            return
        decoded, wanted = self.suricata.stop(), self.streams * self.inspected
        progress(f"{name}: Suricata has decoded {decoded / self.streams / MIB:.2f} MiB a stream")
        if decoded < wanted:
            raise RuntimeError(f"{name}: Suricata has decoded only {decoded} of {wanted} bytes")


def through_dfw(name, clauses, settings=None, inspected=0):
    host = RealHost(name)
    make_devices(host)
    daemon = Dfw(host, {})
    suricata = None
    if settings:
        suricata = Suricata(host, daemon.work + "/suricata", "--af-packet", "--include",
                            f"{SHIPPED}/{settings}")
    apply(daemon, f"measured: allow in service tcp {TALK} {clauses}\n")
    return Way(host, 4, daemon, suricata, inspected)


def sniffed():
    """The floor of any mirror: Suricata reads the VM's own device, and dfw copies nothing."""
    plain = through_dfw("sf", "")
    suricata = Suricata(plain.host, plain.daemon.work + "/suricata", "--af-packet", "--include",
                        SHIPPED + "/mirror.yaml", "--set", "af-packet.0.interface=taps")
    return Way(plain.host, plain.per_turn, plain.daemon, suricata, STREAM_BYTES)


def through_nfqueue(folder):
    host = RealHost("sq")
    suricata = Suricata(host, folder, "-q", "0", "--runmode", "workers")
    inside(host.space, "sysctl", "-qw", "net.bridge.bridge-nf-call-iptables=1")
    inside(host.space, "iptables", "-A", "FORWARD", "-j", "NFQUEUE")
    return Way(host, 1, None, suricata, STREAM_BYTES)


def stream_rows(options):
    ways = {"plain": through_dfw("sp", ""), "sniffed": sniffed(),
            "mirrored": through_dfw("sm", "mirror ids", "mirror.yaml", STREAM_BYTES),
            "first 1M": through_dfw("si", "inspect ips first 1M", "inline.yaml", MIB)}
    ways["NFQUEUE"] = through_nfqueue(ways["plain"].daemon.work + "/suricata")
    rounds = []
    for turn in range(2 * options.rounds + 1):
        progress(f"streams, round {turn}")
        rounds.append({name: ways[name].measure() for name in sorted(ways, reverse=turn % 2)})
    del rounds[0]  # it has warmed up
    for name, way in ways.items():
        way.check(name)

    def ratio(one, other, limit):
        return {"name": f"a stream, {one} / {other}", "unit": "%", "limit": 100 * limit,
                "figure": 100 * statistics.median(ms[one] / ms[other] for ms in rounds)}

    return [*({"name": f"a stream of 128 MiB, {name}", "unit": "ms", "limit": None,
               "figure": statistics.median(ms[name] for ms in rounds)} for name in ways),
            ratio("sniffed", "plain", MIRROR_LIMIT) | {"limit": None},
            ratio("mirrored", "plain", MIRROR_LIMIT), ratio("first 1M", "NFQUEUE", FIRST_LIMIT)]


def steering_rows(options):
    rows = []
    if options.only != "streams":
        rows += frame_rows(options)
        clear_away()
    if options.only != "frames":
        rows += stream_rows(options)
    return rows
