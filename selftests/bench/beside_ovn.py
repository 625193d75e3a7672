# SPDX-License-Identifier: GPL-2.0
"""Rows of a host with 100 VMs in a cluster of 10,000, under the 33,000 rules of estate.py, beside
OVN's central daemons.

The VMs of each application are scattered over the hosts. A second host has 1,000 VMs, and two more
have the rest. The times are the processor time of dfwctl, and of the first host's daemons and
sandboxes."""
import argparse
import json
import random
import resource
import statistics
import time
from typing import Any

import place
from classifier import bpftool
from estate import PAUSE, ROLES, VMS, policy_text
from fleet import Fleet, Member, until, work_ms
from ovn import megabytes_of, ovn_costs
from report import given_up

APPLICATIONS = 3333
REFERENCES_MB = 8.3  # a tenth of what one reference for each class and rule set would take


def generation_of(host: Member) -> int:
    status = host.begin("-j", "status", "--local").communicate()[0]
    return json.loads(status)["generation"] if status else 0


class ScatteredEstate(Fleet):
    # With flow tables of the default size, 10,000 vports would take 24 GB.
    profiles = "profile default { max-flows 1024; max-half-open 64 }\n"

    def __init__(self, applications: int) -> None:
        super().__init__("bo", place.BUILD, 4, applications * len(ROLES))
        self.applications, self.host = applications, self.hosts[0]
        self.apply(1000)
        self.settle()

    def fill(self) -> None:
        vports = [vport for host in self.hosts for vport in host.vports]
        random.Random(1).shuffle(vports)
        # The rule that changes is one of the first host's.
        vports.sort(key=lambda vport: vport is not self.hosts[0].vports[0])
        for n, vport in enumerate(vports):
            vport.tags = ["--tag", f"app=a{n // 3}", "--tag", "tier=" + ROLES[n % 3]].copy
            vport.host.plug(vport)
        for host in self.hosts:
            lines = "".join(" ".join(vport.words()) + "\n" for vport in host.vports)
            host.ctl("vport", "apply", host.file("vports", lines))

    @staticmethod
    def divide(vports: int, hosts: int) -> list[int]:
        rest = vports - VMS - vports // 10
        return [VMS, vports // 10, rest // 2, rest - rest // 2]

    def work_ms(self) -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        daemons = sum(work_ms(daemon.pid) for daemon in self.host.daemons.values())
        return 1000 * (commands.ru_utime + commands.ru_stime) + daemons

    def cost(self, *words: str) -> float:
        before = self.work_ms()
        self.host.ctl(*words)
        time.sleep(PAUSE)
        return self.work_ms() - before

    def policy_file(self, port: int) -> str:
        return self.host.file("estate.dfw", self.profiles + policy_text(self.applications, port))

    def apply(self, port: int) -> float:
        """The other hosts take longer than the first, whose waiting does not count."""
        cost = self.cost("policy", "apply", self.policy_file(port))
        until("all hosts enforce the policy",
              lambda: len({generation_of(host) for host in self.hosts}) == 1)
        return cost

    def retag(self, turn: int) -> float:
        """Gives a VM an application and a role that are probably new to its host."""
        return self.cost("vport", "set", self.host.vports[1 + turn].name,
                         "--tag", f"app=a{4 + turn}", "--tag", "tier=db")


def references_mb(host: Member) -> float:
    """The size of the host's references to rows, and of the partitions that they use."""
    maps = {one["id"]: one for one in bpftool("show")}
    size = 0
    for name in ("row_refs", "class_parts"):
        for entry in bpftool("dump", "pinned", f"/sys/fs/bpf/dfw/{host.instance}/{name}"):
            if isinstance(entry["value"], list):
                inner = maps[int.from_bytes(bytes(int(b, 16) for b in entry["value"]), "little")]
                size += inner["max_entries"] * inner["bytes_value"]
    return size / 1e6


def row(name: str, figure: float, unit: str, limit: float | None = None) -> dict[str, Any]:
    return {"name": "beside OVN, " + name, "figure": figure, "unit": unit, "limit": limit}


def beside_ovn_rows(options: argparse.Namespace) -> list[dict[str, Any]]:
    applications = max(APPLICATIONS // options.shrink, VMS)
    estate = ScatteredEstate(applications)
    rounds = range(min(options.rounds, 3))
    one_rule = statistics.median(estate.apply(2000 + turn) for turn in rounds)
    tag = statistics.median(estate.retag(turn) for turn in rounds)
    peak = sum(megabytes_of(daemon.pid, "VmHWM") for daemon in estate.host.daemons.values())
    rows = [row(f"references of {len(estate.hosts[1].vports):,} VMs",
                references_mb(estate.hosts[1]), "MB", REFERENCES_MB)]
    place.clear_away()
    ovn = ovn_costs(applications)
    for name, own, other, unit, aim in (
            ("an apply of one rule", one_rule, ovn.one_rule_ms, "ms", given_up(0.25, 0.41, 0.8)),
            ("a changed tag", tag, ovn.tag_ms, "ms", given_up(0.1, 0.106, 0.13)),
            ("the daemons' peak memory", peak, ovn.megabytes, "MB", given_up(0.05, 0.1, 0.13))):
        rows += [row(name + ", dfw", own, unit), row(name + ", OVN", other, unit),
                 row(name + ", dfw / OVN", own / other, "times") | aim]
    return rows
