# SPDX-License-Identifier: GPL-2.0
"""Rows for policies that are costly to compile."""
import ipaddress
import json
import statistics
import subprocess
import time
from lists import megabytes
from place import Dfw, Host, rules_of

QUARANTINE_LIMIT = 2  # times its usual time
RANGES_LIMIT = 113    # MiB


def write_policy(daemon, lines):
    with open(daemon.work + "/hostile.dfw", "w", encoding="ascii") as file:
        file.writelines(lines)
    return file.name


def overlapping_ranges(nr):
    first = ipaddress.IPv4Address("1.0.0.0")
    return (f"r{i}: drop in from {first + 2 * i}-{first + 2 * (i + nr)}\n" for i in range(nr))


def multiplied_ports():
    """Each rule copies and sorts 30,000 ports, until the sandbox reaches one of its limits."""
    yield "service many { tcp " + ", ".join(str(2 * i) for i in range(1, 30000)) + " }\n"
    yield from (f"r{i}: drop in service many, tcp 1\n" for i in range(1200))


def quarantine_ms(daemon):
    time.sleep(0.1)  # dfwd frees the tables of the step before
    begin = time.monotonic()
    daemon.ctl("quarantine", "a")
    took = time.monotonic() - begin
    daemon.ctl("unquarantine", "a")
    return 1000 * took


def is_compiling(daemon):
    return json.loads(daemon.ctl("-j", "status"))["policies_queued"] > 0


def quarantines_during_apply(daemon, path):
    """The times of those quarantines before and after which the policy was in the sandbox."""
    times = []
    with subprocess.Popen([daemon.build + "/dfwctl", "-i", daemon.instance, "policy", "apply",
                           path], stderr=subprocess.DEVNULL) as apply:
        while apply.poll() is None:
            if is_compiling(daemon):
                took = quarantine_ms(daemon)
                times += [took] if is_compiling(daemon) else []
    return times


def hostile(options):
    daemon = Dfw(Host("ho", ["a"]), {"a": rules_of(200)})
    path = write_policy(daemon, multiplied_ports())
    usual, during = [], []
    for _ in range(options.rounds):
        usual += [quarantine_ms(daemon) for _ in range(3)]
        during += quarantines_during_apply(daemon, path)
    usual, during = statistics.median(usual), statistics.median(during)
    daemon.ctl("policy", "apply", write_policy(daemon, overlapping_ranges(6000)))
    return [{"name": name, "figure": figure, "unit": unit, "limit": limit}
            for name, figure, unit, limit in (
                ("quarantine", usual, "ms", None),
                ("quarantine while a hostile policy compiles", during / usual, "times",
                 QUARANTINE_LIMIT),
                ("6,000 overlapping ranges, dfwd and sandbox", megabytes(daemon, "VmHWM"), "MB",
                 RANGES_LIMIT))]
