# SPDX-License-Identifier: GPL-2.0
"""Rows of a host with 100 VMs under a policy of 50,000 rules, in turns with the release.

The policy has ten rules for each of 5,000 applications, and the host's VMs belong to 34 of these.
The times are the processor time of dfwctl, of both daemons and of dfwd's sandboxes."""
import resource
import statistics
import time
import place
from changes import release_build
from fleet import Fleet, work_ms
from report import release_row

APPLICATIONS = 5000
VMS = 100
ROLES = ("web", "app", "db")
PAUSE = 0.5  # seconds in which the daemons finish their work after a command


def rules_of(number, applications, port):
    own, subnet = f"a{number}", f"{number // 250}.{number % 250}"
    callees = [(number * 7 + step * 1009) % applications for step in range(1, 4)]
    clients = ", ".join(f"{first}.{subnet}.0/24" for first in (11, 12, 13))
    return [f"{own}-users: allow in from {clients} to {own}-web service https",
            f"{own}-app: allow from {own}-web to {own}-app service tcp {port}",
            f"{own}-db: allow from {own}-app to {own}-db service tcp 5432",
            f"{own}-peers: allow from {own}-db to {own}-db service tcp {4000 + number}",
            f"{own}-admins: allow in from 14.{subnet}.1 to {own} service ssh",
            f"{own}-out: allow out from {own}-app to 15.{subnet}.1 service https",
            *(f"{own}-calls{i}: allow from {own}-app to a{callee}-app service tcp {9000 + callee}"
              for i, callee in enumerate(callees)),
            f"{own}-no-ssh: drop from {own} to {own} service ssh"]


def policy_text(applications, port):
    """The port is that of one rule of the host's first application."""
    groups, rules = [], []
    for number in range(applications):
        groups.append(f"group a{number} {{ tag app=a{number} }}")
        groups += [f"group a{number}-{role} {{ tag app=a{number} and tier={role} }}"
                   for role in ROLES]
        rules += rules_of(number, applications, 8080 if number else port)
    return "\n".join([*groups, "tier estate {", *rules, "}", "default in drop",
                      "default out drop", ""])


class Estate:
    def __init__(self, name, build, applications):
        self.host = Fleet(name, build, 1, VMS).hosts[0]
        self.applications = applications
        for vport in self.host.vports:
            tags = ["--tag", f"app=a{vport.number // 3 * applications // 34}",
                    "--tag", "tier=" + ROLES[vport.number % 3]]
            vport.tags = tags.copy
        lines = "".join(" ".join(vport.words()) + "\n" for vport in self.host.vports)
        self.host.ctl("vport", "apply", self.host.file("vports", lines))
        self.apply(1000)

    def work_ms(self):
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        daemons = sum(work_ms(daemon.pid) for daemon in self.host.daemons.values())
        return 1000 * (commands.ru_utime + commands.ru_stime) + daemons

    def cost(self, *words):
        before = self.work_ms()
        self.host.ctl(*words)
        time.sleep(PAUSE)
        return self.work_ms() - before

    def apply(self, port):
        return self.cost("policy", "apply",
                         self.host.file("estate.dfw", policy_text(self.applications, port)))

    def megabytes(self):
        with open(f"/proc/{self.host.daemons['dfwd'].pid}/status", encoding="ascii") as file:
            return next(int(line.split()[1]) for line in file if line.startswith("VmRSS")) / 1024

    def one_round(self, turn):
        return self.apply(2000 + turn), self.cost("status"), self.megabytes()


def estate_rows(options):
    applications = max(APPLICATIONS // options.shrink, 34)
    estates = (Estate("en", place.BUILD, applications),
               Estate("eo", release_build(options), applications))
    rounds = [[estate.one_round(turn) for estate in estates] for turn in range(options.rounds)]
    own, release = ([statistics.median(values) for values in zip(*of_estate)]
                    for of_estate in zip(*rounds))
    aims = (("an apply of one rule", "ms", 0.4), ("status", "ms", 0.15),
            ("memory of dfwd", "MB", 0.5))
    return [release_row(f"{10 * applications:,} rules, {name}", own[i], release[i], unit, limit)
            for i, (name, unit, limit) in enumerate(aims)]
