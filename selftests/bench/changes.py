# SPDX-License-Identifier: GPL-2.0
"""Rows in turns with the release, and rows of changes to a large group or host."""
import json
import os
import resource
import statistics
import subprocess
import sys
import time
from frames import DENIED, DRAWS, FLOWS, NEW_SOURCE, TURNS, Row, progress
from place import BUILD, DAEMONS, HERE, TOOLS, Dfw, Host, RealHost, inside, rules_of
from report import COMMAND_LIMIT, RELEASE, SLOWER_LIMIT

EDIT_LIMIT = 3  # `vport set` and `vport del` may take three times as long as `vport add`
MANY = FLOWS["1k"]


def release_build(options, *programs, version=RELEASE):
    """Returns the folder of the release's daemons and dfwctl, and of these other programs."""
    if options.against:
        return options.against
    script = f'. {HERE}/../support/lib.sh; echo "$(build_of "$(release {version})")"'
    said = subprocess.run(["bash", "-c", script], stdout=subprocess.PIPE, text=True, check=False)
    folder = said.stdout.partition("\n")[0]
    if not folder.endswith("/build"):
        raise RuntimeError(f"release {version} is not in the repository's history: give --against")
    if programs:
        subprocess.run(["make", "-s", "-C", os.path.dirname(folder), "WERROR=",
                        *("build/" + name for name in programs)],
                       env=os.environ | {"CFLAGS": "-O2"}, stdout=sys.stderr, check=True)
    return folder


def process_seconds(pid):
    """Processor time of a process, see clock_getcpuclockid(3)."""
    return time.clock_gettime(~pid << 3 | 2)


def cpu_seconds(daemon):
    """Processor time of a dfwd and its sandboxes. That of ended sandboxes is known only in clock
    ticks."""
    with open(f"/proc/{daemon.daemon.pid}/stat", encoding="ascii") as file:
        ended = sum(map(int, file.read().split()[15:17])) / os.sysconf("SC_CLK_TCK")
    return ended + sum(map(process_seconds, daemon.pids()))


def timed(daemon, work, starts=False):
    """The ms that work() takes: on the clock, and of processor time in dfwctl and dfwd."""
    def used():
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    time.sleep(0.3)  # dfwd finishes the work of the step before
    before = used() + (0 if starts else cpu_seconds(daemon))
    begin = time.monotonic()
    work()
    clock = time.monotonic() - begin
    time.sleep(0.2)  # work after the answer counts, too
    return {"": 1000 * clock, ", processor": 1000 * (used() + cpu_seconds(daemon) - before)}


def command_steps(name, build):
    """{row: a function of the round's number}, on a host with 200 rules."""
    daemon = Dfw(Host(name, ["a", "b"]), {}, build=build)

    def apply(nr, turn):
        path = daemon.policy_file({"a": rules_of(nr + turn)})
        return timed(daemon, lambda: daemon.ctl("policy", "apply", path))

    def add(_):
        daemon.ctl("vport", "del", "b")
        return timed(daemon, lambda: daemon.add("b"))

    def start(first):
        if first:
            daemon.ctl("shutdown", "--detach")
        else:
            daemon.daemon.terminate()
        daemon.daemon.wait()
        return timed(daemon, daemon.start, starts=True)

    return {
        "policy apply, 10,000 rules": lambda turn: apply(10000, turn),
        "policy apply, 200 rules": lambda turn: apply(200, turn),
        "vport add": add,
        "a restart": lambda _: start(False),
        "a start after a boot": lambda _: start(True),
    }


def frame_steps(name, build, own, options):
    """As command_steps(). `own` has the injector's own ns a frame."""
    vports = {"e": rules_of(1), "n": rules_of(1000), "d": rules_of(1),
              "s": rules_of(1, "tcp")}
    host = Host(name, vports)
    Dfw(host, vports, {"e": MANY}, build)
    host.inject("establish", "e", flows=MANY)
    rows = [
        Row("established, in", host, "e", "", "in", flows=MANY),
        Row("established, out", host, "e", "", "out", dev="tape", from_vm=True, flows=MANY),
        Row("flood of new UDP flows, 1k rules", host, "n", "", "new", frames=0.5, flows=0,
            from_=NEW_SOURCE),
        Row("denied flood", host, "d", "", "denied", syns=True, udp=DENIED),
        Row("flood of SYNs to an open port", host, "s", "", "new", syns=True, flows=0),
    ]

    def step(row):
        return lambda turn: {"": row.measure(options.frames // TURNS, turn) - own[row.kind]}

    return {row.name: step(row) for row in rows}


def in_pairs(draws, rounds, unit, limit):
    """Rows from pairs of steps: (the release's, this build's). The first round warms up."""
    runs = {}
    for turn in range(rounds + 1):
        if turn % max(1, rounds // 7) == 0:
            progress(f"against the release, round {turn} of {rounds}")
        pair = draws[turn % len(draws)]
        for name in pair[0]:
            got = {which: pair[which][name](turn) for which in (turn % 2, 1 - turn % 2)}
            for kind in got[0] if turn else ():
                runs.setdefault(name + kind, []).append((got[0][kind], got[1][kind]))
    return [{"name": name, "unit": unit, "limit": limit,
             "release": statistics.median(then for then, _ in pairs),
             "figure": statistics.median(now for _, now in pairs),
             "ratio": statistics.median(now / then for then, now in pairs)}
            for name, pairs in runs.items()]


def injector_costs(options):
    """The injector's own ns a frame, for each kind of row."""
    bare = Host("rb", ["a"])
    return {row.kind: statistics.median(row.measure(options.frames, 0) for _ in range(5))
            for row in (Row("", bare, "a", "", "", drop=True, flows=MANY),
                        Row("", bare, "a", "", "", drop=True, syns=True))}


def command_rows(options):
    steps = [command_steps("cr", release_build(options)), command_steps("ct", BUILD)]
    return in_pairs([steps], options.rounds, "ms", COMMAND_LIMIT)


def frame_rows(options):
    builds = {"r": release_build(options), "t": BUILD}
    own = injector_costs(options)
    # A host's placement in kernel memory changes its figures, so several hosts take turns.
    draws = [[frame_steps(f"f{name}{draw}", build, own, options) for name, build in builds.items()]
             for draw in range(1 if options.quick else DRAWS)]
    return in_pairs(draws, options.rounds * (1 if options.quick else 6), "ns", SLOWER_LIMIT)


def groups(options):
    """1,000 changes a second to a group that 200 vports use, each with rules of its own."""
    addresses, vports, seconds = (1000, 3, 1) if options.quick else (100000, 200, 5)
    host = RealHost("gr")
    daemon = Dfw(host, {})
    rules = ""
    for i in range(1, vports):
        daemon.ctl("vport", "add", f"p{i}", "--dev", f"none{i}", "--mac", f"02:00:00:01:00:{i:02x}")
        rules += f"r{i}: allow in from big service tcp {1000 + i} applied-to vport p{i}\n"
    files = {"policy.dfw": "group big { }\nping: allow in service icmp\n" + rules,
             "members": "".join(f"100.{64 + (i >> 16)}.{i >> 8 & 255}.{i & 255}\n"
                                for i in range(addresses))}
    for name, text in files.items():
        with open(f"{daemon.work}/{name}", "w", encoding="ascii") as file:
            file.write(text)
    daemon.ctl("policy", "apply", daemon.work + "/policy.dfw")
    fill = timed(daemon, lambda: daemon.ctl("group", "add", "big", "--file",
                                            daemon.work + "/members"))[""]
    before = cpu_seconds(daemon)
    with subprocess.Popen([TOOLS + "/churn", "--instance", daemon.instance, "--seconds",
                           str(seconds), "--clear", "big"], stdout=subprocess.PIPE) as churn:
        words = inside(host.wire, "ping", "-qn", "-i", "0.001", "-c", str(1000 * seconds),
                       host.ip("s")).split()
        told = json.load(churn.stdout)
    work = 1e6 * (cpu_seconds(daemon) - before) / told["changes"]
    lost = 1000 * seconds - int(words[words.index("received,") - 1])
    return [{"name": "group, " + name, "figure": figure, "unit": unit, "limit": limit}
            for name, figure, unit, limit in (
                (f"{addresses:,} addresses join", fill, "ms", None),
                ("changes a second", told["per_second"], "/s", None),
                ("round trip of a change, 99 %", told["p99_us"], "us", None),
                ("work of dfwd for a change", work, "us", 1000),
                ("pings lost meanwhile", lost, "pings", 0))]


def full_host(options):
    """A running VM's vport goes, comes, and changes its tag and its rules: beside 20 vports, which
    shows the kernel's share, and on a full host."""
    nr = 1000 if options.quick else 10000
    host = Host("fh", ["a"])
    daemon = Dfw(host, {})
    steps = {"del": ["del", "a"],
             "add": ["add", "a", "--dev", "tapa", "--mac", host.mac("a"), "--ip", host.ip("a"),
                     "--tag", "app=a1"],
             "set": ["set", "a", "--tag", "app=a2"]}

    def apply(kind, lines):
        with open(f"{daemon.work}/{kind}", "w", encoding="ascii") as file:
            file.writelines(lines)
        daemon.ctl(kind, "apply", file.name)

    def beside(others):
        apply("vport", (f"p{i} --dev none{i} --mac 02:00:00:01:{i >> 8:02x}:{i & 255:02x} "
                        f"--ip 10.100.{i // 250}.{i % 250 + 1} --tag app=a{i % 20}\n"
                        for i in range(others)))
        time.sleep(3)  # the vports without a device become vm_stopped
        # The first round warms up.
        rounds = [{name: timed(daemon, lambda words=words: daemon.ctl("vport", *words))[""]
                   for name, words in steps.items()} for _ in range(options.rounds + 1)][1:]
        return {name: statistics.median(one[name] for one in rounds) for name in steps}

    apply("policy", (f"r{i}: allow in from tag app=a{i % 20} to tag app=a{i // 10} "
                     f"service tcp {1000 + i}\n" for i in range(200)))
    ms = {20: beside(20), nr: beside(nr - 1)}
    # Later parts shall not run beside so many vports.
    daemon.end()
    DAEMONS.remove(daemon)
    return [{"name": f"vport {name} beside {size:,} vports", "figure": ms[size][name], "unit": "ms",
             "limit": None} for name in steps for size in ms] + [
        {"name": f"vport {name} / vport add, beside {nr:,}", "figure": ms[nr][name] / ms[nr]["add"],
         "unit": "times", "limit": EDIT_LIMIT} for name in ("set", "del")]
