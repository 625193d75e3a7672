# SPDX-License-Identifier: GPL-2.0
"""Rows of the inventory: what a command costs among 10,000 records and among fewer, and what VMs
that come and go leave behind.

A cost is the processor time of dfwctl and of all hosts' daemons, less their work at rest. Clusters
of different sizes take turns, and a row compares their medians."""
import argparse
import resource
import statistics
import time
from collections.abc import Callable, Sequence

import place
from fleet import AT_REST, GROUPS, LIVE, Fleet, work_ms
from frames import progress

HOSTS = 4
AFTERMATH = 2  # seconds in which the daemons finish their work after a command
REST = 10  # seconds in which the work at rest is measured
SETS = 10  # quick commands are measured so many at a time
SET_LIMIT = 2
IMPORT_LIMIT = 15
AGEING_LIMIT = 1.5  # of a cost or of memory, in a cluster with a long past
RETURNS = 10000
SHORT_LIVED = 36000
AT_ONCE = 500  # short-lived VMs
ROAMER = ("--dev", "roamer", "--mac", "02:00:02:00:00:01", "--ip", "172.22.0.1")

Row = dict[str, object]
Command = Callable[["LeanFleet"], list[str]]  # returns the words of a fleet's next command


class LeanFleet(Fleet):
    profiles = "profile default { max-flows 1024; max-half-open 64 }\n"
    records = 0  # the VMs or the machines outside that an import changes


def spent_ms(fleet: LeanFleet) -> float:
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    daemons = sum(work_ms(daemon.pid) for host in fleet.hosts for daemon in host.daemons.values())
    return float(1000 * (commands.ru_utime + commands.ru_stime) + daemons)


def rest_rates(fleets: Sequence[LeanFleet]) -> list[float]:
    """Returns each fleet's ms a second while nothing changes."""
    begin, before = time.monotonic(), [spent_ms(fleet) for fleet in fleets]
    time.sleep(REST)
    return [(spent_ms(fleet) - then) / (time.monotonic() - begin)
            for fleet, then in zip(fleets, before, strict=True)]


def cost_ms(fleet: LeanFleet, command: Command, nr: int, at_rest: float) -> float:
    """Runs the command so often, and returns its mean cost."""
    begin, before = time.monotonic(), spent_ms(fleet)
    for _ in range(nr):
        fleet.hosts[0].ctl(*command(fleet))
    time.sleep(AFTERMATH)
    return (spent_ms(fleet) - before - at_rest * (time.monotonic() - begin)) / nr


def ratio_rows(name: str, unit: str, figures: dict[str, float], limit: float) -> list[Row]:
    """Returns a row for each of two figures, and one for their ratio."""
    first, second = figures.values()
    rows: list[Row] = [{"name": f"{name}, {which}", "figure": figure, "unit": unit}
                       for which, figure in figures.items()]
    return [*rows, {"name": f"{name}, {' / '.join(figures)}", "figure": first / second,
                    "unit": "times", "limit": limit}]


# ---- Commands ------------------------------------------------------------------------------------

def median_costs(fleets: Sequence[LeanFleet], command: Command, nr: int,
                 rounds: int) -> dict[str, float]:
    """Returns the command's cost by the number of records."""
    progress(command.__name__)
    rates = dict(zip(fleets, rest_rates(fleets), strict=True))
    runs = [{fleet: cost_ms(fleet, command, nr, rates[fleet]) for fleet in fleets}
            for _ in range(rounds)]
    return {f"{fleet.records:,}": statistics.median(run[fleet] for run in runs) for fleet in fleets}


def next_application(fleet: LeanFleet) -> int:
    """Each command moves what it names into another group of the policy."""
    return int(next(fleet.turns) + 2)


def set_vm(fleet: LeanFleet) -> list[str]:
    name = fleet.hosts[1].vports[1].name
    return ["vm", "set", name, "--tag", f"app=a{next_application(fleet) % GROUPS},role=red"]


def set_machine(fleet: LeanFleet) -> list[str]:
    return ["machine", "set", "m1", "--tag", f"app=a{next_application(fleet) % GROUPS}"]


def import_vms(fleet: LeanFleet) -> list[str]:
    shift = next_application(fleet)
    rows = [f"{vport.name},a{(vport.number + shift) % GROUPS}\n"
            for host in fleet.hosts for vport in host.vports]
    return ["vm", "import", fleet.hosts[0].file("vms.csv", "name,app\n" + "".join(rows))]


def import_machines(fleet: LeanFleet) -> list[str]:
    shift = next_application(fleet)
    rows = [f"m{i},172.20.{i // 250}.{i % 250 + 1},a{(i + shift) % GROUPS}\n"
            for i in range(fleet.records)]
    return ["vm", "import", fleet.hosts[0].file("machines.csv", "name,ip,app\n" + "".join(rows)),
            "--outside"]


def compared(what: str, fleets: Sequence[LeanFleet], change: Command, import_all: Command,
             rounds: int) -> list[Row]:
    large, middle, small = fleets
    large.settle()
    time.sleep(AT_REST)
    sets = median_costs((large, small), change, SETS, rounds)
    imports = median_costs((large, middle), import_all, 1, rounds)
    for fleet in fleets:
        fleet.end()
    return (ratio_rows(f"{what} set", "ms", sets, SET_LIMIT) +
            ratio_rows(f"{what} import", "ms", imports, IMPORT_LIMIT))


def sizes(options: argparse.Namespace) -> dict[str, int]:
    """The number of records, by the name of the fleet."""
    return {name: max(size // options.shrink, HOSTS * LIVE)
            for name, size in (("l", 10000), ("m", 1000), ("s", 100))}


def vm_rows(options: argparse.Namespace) -> list[Row]:
    """Ten VMs of each host run. The others have vports, but are stopped."""
    fleets = [LeanFleet(name, place.BUILD, HOSTS, size, stopped=size // HOSTS - LIVE)
              for name, size in sizes(options).items()]
    for fleet in fleets:
        fleet.records = fleet.size
    return compared("vm", fleets, set_vm, import_vms, options.rounds)


def machine_rows(options: argparse.Namespace) -> list[Row]:
    fleets = []
    for name, size in sizes(options).items():
        fleet = LeanFleet("o" + name, place.BUILD, HOSTS, HOSTS * LIVE)
        fleet.records = size
        fleet.hosts[0].ctl(*import_machines(fleet))
        fleets.append(fleet)
    return compared("machine", fleets, set_machine, import_machines, options.rounds)


# ---- VMs that come and go ------------------------------------------------------------------------

def returning_ms(fleet: LeanFleet, nr: int) -> float:
    """Lets a VM with tags return so often. Returns the cost of a return."""
    host, before = fleet.hosts[0], spent_ms(fleet)
    for _ in range(nr):
        host.ctl("vport", "add", "roamer", *ROAMER)
        host.ctl("vport", "del", "roamer")
    return (spent_ms(fleet) - before) / nr


def return_rows(options: argparse.Namespace) -> list[Row]:
    fleet, nr = LeanFleet("r", place.BUILD, 2, 2 * LIVE), RETURNS // options.shrink
    host = fleet.hosts[0]
    host.ctl("vport", "add", "roamer", *ROAMER, "--tag", "role=blue")
    host.ctl("vport", "del", "roamer")
    first = returning_ms(fleet, nr // 50)
    returning_ms(fleet, nr)
    last = returning_ms(fleet, nr // 50)
    if "role=blue" not in host.ctl("vm", "list", "--gone"):
        raise RuntimeError("the VM has lost its tag")
    fleet.end()
    return ratio_rows("a VM's return", "ms", {f"after {nr:,}": last, "at first": first},
                      AGEING_LIMIT)


def syncd_mib(fleet: LeanFleet) -> float:
    """The resident memory of the largest dfwsyncd."""
    def pages(pid: int) -> int:
        with open(f"/proc/{pid}/statm", encoding="ascii") as file:
            return int(file.read().split()[1])

    most = max(pages(host.daemons["dfwsyncd"].pid) for host in fleet.hosts)
    return most * resource.getpagesize() / 2**20


def live_and_die(fleet: LeanFleet, numbers: range) -> None:
    """Gives the second host VMs that no operator has described, and deletes them."""
    host = fleet.hosts[1]
    lasting = "".join(" ".join(vport.words()) + "\n" for vport in host.vports)
    for first in numbers[::AT_ONCE]:
        lines = [f"job{n} --dev job{n} --mac 02:00:01:{n.to_bytes(3, 'big').hex(':')} "
                 f"--ip 172.21.{n // 250}.{n % 250 + 1}\n"
                 for n in range(first, min(first + AT_ONCE, numbers.stop))]
        host.ctl("vport", "apply", host.file("vports", lasting + "".join(lines)))
        host.ctl("vport", "apply", host.file("vports", lasting), "--prune")


def churn_rows(options: argparse.Namespace) -> list[Row]:
    fleet, nr = LeanFleet("c", place.BUILD, 2, 2 * LIVE), SHORT_LIVED // options.shrink
    memory, status = {}, {}
    for numbers in (range(nr // 3), range(nr // 3, nr)):
        live_and_die(fleet, numbers)
        fleet.settle()
        when = f"after {numbers.stop:,} VMs"
        memory[when] = syncd_mib(fleet)
        status[when] = cost_ms(fleet, lambda _: ["status"], 5 * SETS, *rest_rates([fleet]))
    fleet.end()
    return (ratio_rows("dfwsyncd", "MiB", dict(reversed(memory.items())), AGEING_LIMIT) +
            ratio_rows("status", "ms", dict(reversed(status.items())), AGEING_LIMIT))


SECTIONS = {"vms": vm_rows, "machines": machine_rows, "returns": return_rows, "churn": churn_rows}


def inventory_rows(options: argparse.Namespace) -> list[Row]:
    wanted = [name for name in SECTIONS if name in options.only.split(",")] or list(SECTIONS)
    return [row for name in wanted for row in SECTIONS[name](options)]
