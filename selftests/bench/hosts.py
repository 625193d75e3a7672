# SPDX-License-Identifier: GPL-2.0
"""Rows of a host's processor time among 100 hosts and among 10, and of a restart.

Each host has ten vports. The time is that of both daemons and dfwd's sandboxes, and for a change it
excludes the work at rest. Both clusters run at once, so they share the machine's caches alike."""
import json
import statistics
import time
import place
from changes import release_build
from fleet import AT_REST, LIVE, Fleet, enforced, policy_text, row, until, work_ms
from frames import progress
from report import COMMAND_LIMIT

FEW, MANY = 10, 100
GROWTH_LIMIT = 2
AFTERMATH = 3  # seconds after a change until its gossip and comparisons have ended


def used_ms(fleet):
    return [sum(work_ms(daemon.pid) for daemon in host.daemons.values()) for host in fleet.hosts]


def work_during(fleets, action):
    """Returns the seconds that the action takes, and for each fleet the ms of each host."""
    begin, before = time.monotonic(), [used_ms(fleet) for fleet in fleets]
    action()
    return time.monotonic() - begin, [[now - then for now, then in zip(used_ms(fleet), old)]
                                      for fleet, old in zip(fleets, before)]


def change_vport(fleet, turn):
    """Deletes a vport, and adds it again in the next turn."""
    vport = fleet.hosts[1 + turn // 2 % (len(fleet.hosts) - 1)].vports[0]
    vport.role = "red" if turn % 2 else None
    vport.host.ctl("vport", *(["add", *vport.words()] if vport.role else ["del", vport.name]))
    enforced([(host, vport) for host in fleet.hosts])


def change_policy(fleet, turn):
    writer = fleet.hosts[0]
    text = policy_text().replace("tcp 1000", f"tcp {999 - turn}")
    writer.ctl("policy", "apply", writer.file("next.dfw", text), "--wait", "100")


def cost_of(change, rounds, fleets, idle):
    """Returns for each fleet the ms that each host spends on one change."""
    def action():
        for turn in range(rounds):
            for fleet in fleets:
                change(fleet, turn)
            time.sleep(AFTERMATH)

    seconds, used = work_during(fleets, action)
    return [[(ms - rate * seconds) / rounds for ms in hosts] for hosts, rate in zip(used, idle)]


def wait_for_connections(fleet):
    """A host connects to another when it first has a message for it, at the latest a probe."""
    def peers(host):
        counters = json.loads(host.ctl("-j", "sync", "status", "--counters", "--local"))
        return counters["network"]["hellos_taken"]

    for host in fleet.hosts:
        until(f"host {host.name} has connected to all others",
              lambda host=host: peers(host) >= len(fleet.hosts) - 1)


def growth_rows(options):
    sizes = (max(MANY // options.shrink, 3), max(FEW // options.shrink, 2))
    fleets = [Fleet(name, place.BUILD, size, size * LIVE) for name, size in zip("mf", sizes)]
    for fleet in fleets:
        wait_for_connections(fleet)
    fleets[0].settle()
    time.sleep(AT_REST)
    progress("the hosts are at rest")
    seconds, used = work_during(fleets, lambda: time.sleep(5 * options.rounds))
    idle = [statistics.mean(hosts) / seconds for hosts in used]
    progress(f"a host takes {idle[0]:.1f} and {idle[1]:.1f} ms/s; vports and policies change")
    vport = cost_of(change_vport, 2 * options.rounds, fleets, idle)
    policy = cost_of(change_policy, options.rounds, fleets, idle)
    rows = []
    for name, unit, figures, limit in (
            ("at rest", "ms/s", idle, GROWTH_LIMIT),
            ("a vport", "ms", [statistics.mean(hosts) for hosts in vport], GROWTH_LIMIT),
            ("a policy", "ms", [statistics.mean(hosts) for hosts in policy], GROWTH_LIMIT),
            ("a policy, its writer", "ms", [hosts[0] for hosts in policy], None)):
        rows += [row(f"{size} hosts: {name}", figure, unit) for size, figure in zip(sizes, figures)]
        rows.append(row(f"{sizes[0]} / {sizes[1]} hosts: {name}", figures[0] / figures[1], "times",
                        limit))
    for fleet in fleets:
        fleet.end()
    return rows


def restart_rows(options):
    builds = (place.BUILD, release_build(options))
    times = {Fleet(name, build, 3, 3 * LIVE): [] for name, build in zip("no", builds)}
    time.sleep(AT_REST)
    for _ in range(options.rounds):
        for fleet, took in times.items():
            time.sleep(AFTERMATH / 2)
            took.append(fleet.restart())
            progress(f"a restart of {fleet.build} took {took[-1]:.0f} ms, "
                     f"{fleet.hosts[-1].start_ms:.0f} of them until the daemons were ready")
    for fleet in times:
        fleet.end()
    now, then = map(statistics.median, times.values())
    return [row("a restart, until in step", now, "ms", COMMAND_LIMIT, then)]
