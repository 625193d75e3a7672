# SPDX-License-Identifier: GPL-2.0
"""Rows of a busy host, beside the release: dfwd's processor time with many active vports, and the
slowest packet at a full vport."""
import os
import statistics
import sys
import time
from changes import cpu_seconds, release_build
from frames import progress
from place import BUILD, HERE, Dfw, Host, clear_away
from report import release_row

sys.path.append(os.path.join(HERE, "../support"))
from guest_load import Guest, ip_of, mac_of, plug  # pylint: disable=wrong-import-position

TIME_AIM, PACKET_AIM = 0.2, 0.05
MAX_FLOWS = 65536


def busy_host(name, build, nr_vports, max_flows=MAX_FLOWS):
    """Returns a dfwd and its guests."""
    host, numbers = Host(name, []), range(1, nr_vports + 1)
    daemon = Dfw(host, {}, build=build)
    plug(host.space, numbers)
    policy = f"profile default {{ max-flows {max_flows} }}\nallow in service tcp 443\nallow out\n"
    vports = "".join(f"vm{n} --dev tap{n} --mac {mac_of(n)} --ip {ip_of(n)}\n" for n in numbers)
    for command, text in (("policy", policy), ("vport", vports)):
        with open(f"{daemon.work}/{command}.txt", "w", encoding="ascii") as file:
            file.write(text)
        daemon.ctl(command, "apply", file.name)
    guests = [Guest(host.space, number) for number in numbers]
    return daemon, [guest.await_bridge() for guest in guests]


def connect_each_second(guests, flows):
    begin = time.monotonic()
    for second, flow in enumerate(flows, 1):
        if not all(guest.connect(flow) for guest in guests):
            raise RuntimeError("a connection was refused")
        time.sleep(max(begin + second - time.monotonic(), 0))


def daemon_rows(options):
    """Both daemons run at the same time. The time spans about three scans for the flow log."""
    nr_vports, warm_up, seconds = (10, 1, 3) if options.quick else (250, 6, 36)
    progress(f"{nr_vports} vports with a connection a second at each")
    daemons, guests = zip(busy_host("br", release_build(options), nr_vports),
                          busy_host("bt", BUILD, nr_vports))
    guests = sum(guests, [])
    connect_each_second(guests, range(warm_up))
    before, begin = [cpu_seconds(daemon) for daemon in daemons], time.monotonic()
    connect_each_second(guests, range(warm_up, warm_up + seconds))
    release, own = (100 * (cpu_seconds(daemon) - then) / (time.monotonic() - begin)
                    for daemon, then in zip(daemons, before))
    return [release_row(f"dfwd with {nr_vports} busy vports", own, release, "%", TIME_AIM)]


def slowest_us(guest, flows):
    guest.slowest_ns = 0
    if any(guest.connect(flow) for flow in flows):
        raise RuntimeError("the vport is not full")
    return guest.slowest_ns / 1000


def packet_rows(options):
    """No flow can be given up, so each search for room goes to its end. The release searches once a
    second. The figure is the median of the rounds' slowest packets."""
    max_flows = 2000 if options.quick else MAX_FLOWS
    progress(f"a vport that is full with {max_flows:,} connections")
    guests = [busy_host(name, build, 1, max_flows)[1][0]
              for name, build in (("fr", release_build(options)), ("ft", BUILD))]
    if not all(guest.connect(flow) for guest in guests for flow in range(max_flows)):
        raise RuntimeError("a connection was refused")
    rounds = []
    for first in range(max_flows, max_flows + 50 * options.rounds, 50):
        time.sleep(1.1)
        rounds.append([slowest_us(guest, range(first, first + 50)) for guest in guests])
    release, own = map(statistics.median, zip(*rounds))
    return [release_row("the slowest packet at a full vport", own, release, "us", PACKET_AIM)]


def busy_rows(options):
    sections = {"daemon": daemon_rows, "packet": packet_rows}
    rows = []
    for name, section in sections.items():
        if options.only == name or options.only not in sections:
            rows += section(options)
            clear_away()
    return rows
