# SPDX-License-Identifier: GPL-2.0
"""Rows of the questions about a whole estate that need no daemon: test, lint, diff and the report.

They are asked of 1,000 and of 10,000 VMs, beside the first apply of OVN's central daemons. The
"mixed" estate has another shape, and is only compared with its own smaller size."""
import argparse
import os
import random
import statistics
import subprocess
import tempfile
from collections.abc import Callable
from typing import Any, NamedTuple

import place
from estate import ROLES, policy_text
from ovn import ovn_costs

APPLICATIONS = 3333
ENVIRONMENTS = ("prod", "test", "dev")
GROWTH = 15  # for ten times the VMs
MEMORY_SHARE = 0.15
# The words of each question, and its aim as a share of OVN's first apply.
QUESTIONS = {
    "test": ("policy test first.dfw", 0.05),
    "lint": ("policy lint first.dfw", 0.1),
    "diff": ("policy diff first.dfw second.dfw", 0.05),
    "report": ("report first.dfw -o report.html", 0.05),
}

Files = dict[str, str]


class Cost(NamedTuple):
    ms: float
    megabytes: float


def vport_line(number: int, tags: str, has_address: bool = True) -> str:
    address = f"--ip 10.100.{number // 250}.{number % 250 + 1}" if has_address else ""
    return (f"vm{number} --mac 02:00:00:00:{number // 256:02x}:{number % 256:02x} {address} "
            f"--tag {tags}\n")


def uniform_estate(applications: int) -> Files:
    """That of estate.py, with an assertion for each tenth application."""
    assertions = "".join(f"assert drop from a{n}-web to a{n}-db\n"
                         for n in range(0, applications, 10))
    return {"first.dfw": policy_text(applications, 1000) + assertions,
            "second.dfw": policy_text(applications, 1001) + assertions,
            "vports": "".join(vport_line(n, f"app=a{n // 3},tier={ROLES[n % 3]}")
                              for n in range(applications * len(ROLES)))}


def mixed_policy(applications: int, port: int) -> str:
    lines = ["group admins { 172.16.0.0/24, tag role=jump }",
             "group dfw-reserved { 172.16.0.0/12 }",
             "default in drop", "default out allow", "tier shared {",
             "dns: allow from any-vport to tag role=dns service dns",
             "ssh: allow in from admins to any-vport service ssh",
             f"scrape: allow from tag role=metrics to any-vport service tcp {port}",
             "apart: drop from tag env=dev to tag env=prod",
             "own: allow from any-vport to any-vport same app service tcp 8000-8100",
             "}", "tier apps {"]
    for n in range(applications):
        own = f"tag app=a{n}"
        clients = "any" if n % 4 == 0 else f"172.{17 + n // 256}.{n % 256}.0/24"
        lines += [f"a{n}-web: allow in from {clients} to {own} and tier=web service https",
                  f"a{n}-db: allow from {own} and tier=app to {own} and tier=db service postgres",
                  f"a{n}-api: allow from {own} to tag app=a{n * 7 % applications} "
                  f"service tcp {9000 + n}"]
        if n % 3 == 0:
            lines += [f"a{n}-saas: allow out from {own} to fqdn s{n}.example.org service smtp",
                      f"a{n}-mail: drop out from {own} service smtp"]
    lines += ["}", "assert drop from any-vport to any-vport different app service tcp 8000",
              "assert drop from any-vport to any-vport same app service telnet"]
    for n in range(0, applications, 10):
        lines += [f"assert drop from internet to tag app=a{n} and tier=app",
                  f"assert drop from not tag app=a{n} to tag app=a{n} service postgres"]
    return "\n".join(lines) + "\n"


def mixed_estate(applications: int) -> Files:
    """As many VMs, in applications of 2 to 100, with rules that all share. A VM in ten learns its
    address. The second policy changes a rule of every VM."""
    chance, nr_vms = random.Random(1), applications * len(ROLES)
    lines: list[str] = []
    app = 0
    while len(lines) < nr_vms:
        size = 100 if app % 100 == 50 else chance.choice((2, 3, 3, 4, 6, 12))
        for i in range(size):
            role = {0: ",role=dns", 1: ",role=metrics", 2: ",role=jump"}.get(app, "")
            tags = f"app=a{app},tier={ROLES[i % 3]},env={ENVIRONMENTS[app % 3]}{role}"
            lines.append(vport_line(len(lines), tags, chance.randrange(10) > 0))
        app += 1
    return {"first.dfw": mixed_policy(app, 9100), "second.dfw": mixed_policy(app, 9101),
            "vports": "".join(lines)}


def cost_of(command: list[str], folder: str) -> Cost:
    """GNU time gives the memory, since a child of this process would inherit its peak."""
    with tempfile.NamedTemporaryFile("r") as peak:
        child = subprocess.Popen(["time", "-f", "%M", "-o", peak.name, *command], cwd=folder,
                                 stdout=subprocess.DEVNULL)
        _, child.returncode, use = os.wait4(child.pid, 0)
        if child.returncode:
            raise RuntimeError(f"{' '.join(command)} has failed")
        return Cost(1000 * (use.ru_utime + use.ru_stime), int(peak.read()) / 1024)


def ask(words: str, folder: str) -> Cost:
    return cost_of([place.BUILD + "/dfwctl", *words.split(), "--vports", "vports"], folder)


def median_cost(costs: list[Cost]) -> Cost:
    return Cost(statistics.median(cost.ms for cost in costs),
                statistics.median(cost.megabytes for cost in costs))


def write_files(files: Files, folder: str) -> None:
    for name, text in files.items():
        with open(f"{folder}/{name}", "w", encoding="ascii") as file:
            file.write(text)


def costs_of(small: Files, large: Files, rounds: int) -> dict[str, tuple[Cost, Cost]]:
    """The two estates take turns, so that a change of the machine's speed affects both."""
    costs = {}
    with tempfile.TemporaryDirectory(prefix="dfw-bench-") as small_folder, \
            tempfile.TemporaryDirectory(prefix="dfw-bench-") as large_folder:
        write_files(small, small_folder)
        write_files(large, large_folder)
        for name, (words, _) in QUESTIONS.items():
            turns = [(ask(words, small_folder), ask(words, large_folder)) for _ in range(rounds)]
            costs[name] = (median_cost([turn[0] for turn in turns]),
                           median_cost([turn[1] for turn in turns]))
    return costs


def row(name: str, figure: float, unit: str, limit: float | None = None) -> dict[str, Any]:
    return {"name": name, "figure": figure, "unit": unit, "limit": limit}


def growth_rows(title: str, estate: Callable[[int], Files], applications: int,
                rounds: int) -> tuple[dict[str, Cost], list[dict[str, Any]]]:
    costs = costs_of(estate(applications // 10), estate(applications), rounds)
    rows = []
    for name, (small, cost) in costs.items():
        rows += [row(f"{title}, {name}", cost.ms, "ms"),
                 row(f"{title}, {name}, memory", cost.megabytes, "MB"),
                 row(f"{title}, {name}, beside a tenth of the VMs", cost.ms / small.ms,
                     "times", GROWTH),
                 row(f"{title}, {name}, memory beside a tenth of the VMs",
                     cost.megabytes / small.megabytes, "times", GROWTH)]
    return {name: large for name, (_, large) in costs.items()}, rows


def question_rows(options: argparse.Namespace) -> list[dict[str, Any]]:
    applications = max(APPLICATIONS // options.shrink, 100)
    rounds = min(options.rounds, 3)
    costs, rows = growth_rows("estate", uniform_estate, applications, rounds)
    ovn = ovn_costs(applications)
    for name, cost in costs.items():
        rows += [row(f"estate, {name} / OVN's first apply", cost.ms / ovn.first_apply_ms, "times",
                     QUESTIONS[name][1]),
                 row(f"estate, {name}, memory / OVN's", cost.megabytes / ovn.megabytes, "times",
                     MEMORY_SHARE)]
    return rows + growth_rows("mixed estate", mixed_estate, applications, rounds)[1]
