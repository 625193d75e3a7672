# SPDX-License-Identifier: GPL-2.0
"""Rows of long lists in a cluster of two hosts, as shares of what nftables takes for each.

The lists are a million addresses, one country, and all countries but three. The countries come from
Debian's package tor-geoipdb, or from its files in the folder DFW_GEOIP. Memory is what a list adds
to the kernel, dfwd and dfwsyncd of the host that receives it. The kernel's part is that of the
whole machine, which must be idle.

Further rows have the longest block and quarantine while such a list loads, and a new connection
beside it against the release. --only selects costs or connections."""
import ipaddress
import os
import random
import socket
import statistics
import time
import fleet
import place
import vm_to_vm
from frames import progress
from report import RELEASE, release_row

ADDRESSES = 1000000
GEOIP = os.environ.get("DFW_GEOIP", "/usr/share/tor")
DAEMONS = ("dfwd", "dfwsyncd")
CHANGES = 5   # of each kind, with the list and without it
CONNECTION_LIMIT = 1.1
SETTLE_S = 4  # the kernel and the daemons free memory late


def addresses(number):
    return [socket.inet_ntoa(one.to_bytes(4, "big"))
            for one in random.Random(1).sample(range(11 << 24, 100 << 24), number)]


def prefixes(is_wanted):
    """The prefixes of the countries whose code is wanted."""
    for name, read in (("geoip", lambda word: ipaddress.IPv4Address(int(word))),
                       ("geoip6", ipaddress.IPv6Address)):
        with open(f"{GEOIP}/{name}", encoding="ascii") as file:
            rows = [line.strip().split(",") for line in file if line[0] != "#"]
        for first, last, country in rows:
            if country != "??" and is_wanted(country):
                yield from map(str, ipaddress.summarize_address_range(read(first), read(last)))


def kernel_mb():
    time.sleep(SETTLE_S)
    with open("/proc/meminfo", encoding="ascii") as file:
        return sum(int(line.split()[1]) for line in file
                   if line.startswith(("Slab", "VmallocUsed", "Percpu"))) / 1024


def daemons_mb(host):
    kilobytes = 0
    for name in DAEMONS:
        with open(f"/proc/{host.daemons[name].pid}/status", encoding="ascii") as file:
            kilobytes += sum(int(line.split()[1]) for line in file if line.startswith("VmRSS"))
    return kilobytes / 1024


def seconds(work, host=None):
    """The wall time, and the processor time of the work's commands and of the host's daemons."""
    def used():
        pids = [host.daemons[name].pid for name in DAEMONS] if host else []
        return sum(os.times()[2:4]) + sum(map(fleet.work_ms, pids)) / 1000

    before, begin = used(), time.monotonic()
    work()
    return time.monotonic() - begin, used() - before


def applies(host, port):
    host.ctl("policy", "apply", host.file(
        "policy", "group listed { }\nweb: allow in from listed service https\n"
        f"ssh: allow in from 192.168.0.0/16 service tcp {port}\ndefault out allow\n"))


def change_costs(host, first_port):
    """The daemons' processor time in ms for an apply, and for a quarantine."""
    def cost(work):
        before = sum(fleet.work_ms(host.daemons[name].pid) for name in DAEMONS)
        work()
        time.sleep(fleet.PACE)
        return sum(fleet.work_ms(host.daemons[name].pid) for name in DAEMONS) - before

    costs = []
    for turn in range(CHANGES):
        costs.append((cost(lambda port=first_port + turn: applies(host, port)),
                      cost(lambda: host.ctl("quarantine", host.vports[2].name))))
        host.ctl("unquarantine", host.vports[2].name)
    return [statistics.median(kind) for kind in zip(*costs)]


def longest_waits(host, path):
    """The ms of the slowest block and of the slowest quarantine, while the list is loaded again."""
    host.ctl("group", "del", "listed", "--file", path)
    time.sleep(SETTLE_S)
    loading, blocks, quarantines = host.begin("group", "add", "listed", "--file", path), [], []
    while not blocks or loading.poll() is None:
        address = socket.inet_ntoa((0xC6120000 + len(blocks)).to_bytes(4, "big"))  # 198.18.0.0/15
        blocks.append(seconds(lambda one=address: host.ctl("block", one))[0])
        quarantines.append(seconds(lambda: host.ctl("quarantine", host.vports[2].name))[0])
        quarantines.append(seconds(lambda: host.ctl("unquarantine", host.vports[2].name))[0])
    fleet.finish(loading)
    return 1000 * max(blocks), 1000 * max(quarantines)


def nft_costs(host, entries):
    """The MB of sets with the entries, and the times to load them."""
    flags = "flags interval; auto-merge; " if any("/" in entry for entry in entries) else ""
    sets = ""
    for version in (4, 6):
        elements = ",".join(entry for entry in entries if (":" in entry) == (version == 6))
        if elements:
            sets += (f"set s{version} {{ type ipv{version}_addr; {flags}"
                     f"elements = {{ {elements} }}\n}}\n")
    path = host.file("nft", f"table inet bench {{\n{sets}}}\n")
    before = kernel_mb()
    took = seconds(lambda: place.inside(host.space, "nft", "-f", path))
    return kernel_mb() - before, took


def list_rows(number, title, entries, memory_limit, load_limit):
    progress(f"{title}: {len(entries):,} entries")
    first, second = fleet.Fleet(f"c{number}", place.BUILD, 2, 20).hosts
    path = first.file("list", "\n".join(entries) + "\n")
    applies(first, 22)
    without = change_costs(first, 100)
    kernel, daemons = kernel_mb(), daemons_mb(second)
    took = seconds(lambda: first.ctl("group", "add", "listed", "--file", path), first)
    beside = change_costs(first, 200)
    kernel, daemons = (kernel_mb() - kernel) / 2, daemons_mb(second) - daemons
    nft_memory, nft_took = nft_costs(first, entries)
    block, quarantine = longest_waits(first, path)
    place.clear_away()
    return [{"name": f"{title}, {name}", "figure": figure, "unit": unit, "limit": limit}
            for name, figure, unit, limit in (
                ("kernel", kernel, "MB", None),
                ("daemons", daemons, "MB", None),
                ("nft's sets", nft_memory, "MB", None),
                ("memory / nft", 100 * (kernel + daemons) / nft_memory, "%", memory_limit),
                ("load", 1000 * took[0], "ms", None),
                ("load / nft", 100 * took[0] / nft_took[0], "%", load_limit),
                ("load, processor time", 1000 * took[1], "ms", None),
                ("the same / nft", 100 * took[1] / nft_took[1], "%", None),
                ("apply / without", 100 * beside[0] / without[0], "%", 200),
                ("quarantine / without", 100 * beside[1] / without[1], "%", 200),
                ("slowest block while it loads", block, "ms", None),
                ("slowest quarantine while it loads", quarantine, "ms", None))]


def connection_row(title, entries, options):
    """The time that dfw adds to a connection between two VMs, while the list is blocked."""
    progress(f"{title}: connections")
    hosts = vm_to_vm.new_hosts(vm_to_vm.Setup(), options)
    for name in (RELEASE, vm_to_vm.DFW):
        daemon = hosts[name].daemon
        with open(daemon.work + "/list", "w", encoding="ascii") as file:
            file.write("\n".join(entries) + "\n")
        daemon.ctl("block", "--force", "--file", file.name)
    time.sleep(SETTLE_S)
    _, added = vm_to_vm.measure("scattered", hosts, options)
    place.clear_away()
    return release_row(f"{title}, new connection", added[vm_to_vm.DFW], added[RELEASE], "us",
                       CONNECTION_LIMIT)


def each_list(options):
    """Yields the title and the entries of each list, and the aim for its memory."""
    yield "a million addresses", addresses(ADDRESSES // options.shrink), 50
    if not os.path.exists(GEOIP + "/geoip"):
        return
    countries = {"one country": lambda code: code == "US",
                 "all countries but three": lambda code: code not in ("DE", "AT", "CH")}
    for title, is_wanted in countries.items():
        yield title, list(prefixes(is_wanted))[::options.shrink], 300


def list_costs(options):
    rows, skipped = [], []
    for number, (title, entries, memory_limit) in enumerate(each_list(options)):
        if options.only != "connections":
            rows += list_rows(number, title, entries, memory_limit, 50)
        if options.only != "costs":
            rows.append(connection_row(title, entries, options))
    if not os.path.exists(GEOIP + "/geoip"):
        skipped.append(("lists of countries", "tor-geoipdb is not installed"))
    return {"rows": rows, "skipped": skipped}
