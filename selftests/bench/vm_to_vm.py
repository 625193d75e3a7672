# SPDX-License-Identifier: GPL-2.0
"""What a firewall adds to the loads that guests make, on bridged and on routed hosts.

dfw has its guard and the default settings. nftables has the same 1,000 rules in one set, and on a
routed host it needs no br_netfilter. One pinned thread plays both ends (both_ends.c). A figure is
the median, over many short rounds, of the processor time that a firewall adds to a bare host's."""
import collections
import statistics
import subprocess
import time
from changes import release_build
from frames import progress
from place import (BUILD, CHILDREN, ID, TALK, TOOLS, Dfw, Host, clear_away, inside, nft_set,
                   rules_of, sh, space_make)
from report import RELEASE, SLOWER_LIMIT, LAST_RELEASE, NO_BYPASS, release_row

BARE, NFT, DFW = "no firewall", "nftables", "dfw"
RULES = rules_of(999, "tcp", TALK) + [(None, "udp", TALK)]
LOADS = {"rising": "connection, rising ports", "scattered": "connection, scattered ports",
         "query": "UDP query", "request": "request among 1,024"}
WARM_UP = 20000  # runs that fill the tables with finished flows
TIMES = 300      # runs in a turn

# `remote`: the clients are behind an uplink, and have no vport. `pairs`: of a client and a server.
# `misses`: further rules make nearly each new flow from a random port miss the cache of decisions.
# `taps`: a program on the same processor copies each VM's frames from and to a tap, as QEMU does.
Setup = collections.namedtuple("Setup", "routed remote pairs ipv6 threads misses taps",
                               defaults=(False, False, 1, False, 1, False, False))


def aims_of(*shares):
    return dict(zip(LOADS, (None, *shares)))


# For each set-up, the aims of the loads, as shares of what nftables adds.
UNAIMED = dict.fromkeys(("scattered", "query", "request"))
SETUPS = {
    "bridged, one VM here": (Setup(remote=True), aims_of(0.25, 0.45, 0.1)),
    "bridged, both VMs here": (Setup(), aims_of(0.45, 0.8, 0.3)),
    "bridged, no cached decision": (Setup(remote=True, misses=True), {"scattered": None}),
    "bridged, 48 VMs": (Setup(pairs=24), UNAIMED),
    "bridged, taps": (Setup(remote=True, taps=True), UNAIMED),
    "bridged, IPv6": (Setup(remote=True, ipv6=True), UNAIMED),
    "bridged, two processors": (Setup(remote=True, threads=2), UNAIMED),
    "routed, one VM here": (Setup(routed=True, remote=True), aims_of(0.3, 0.5, 0.1)),
    "routed, both VMs here": (Setup(routed=True), aims_of(0.5, 1.0, 0.3)),
    "routed, no cached decision": (Setup(routed=True, remote=True, misses=True),
                                   {"scattered": None}),
}
# The shares that were measured instead.
FLOORS = {
    "bridged, one VM here": aims_of(0.31, 0.64, 0.12),
    "bridged, both VMs here": aims_of(0.62, 1.17, 0.5),
    "routed, one VM here": aims_of(0.72, 1.16, 0.36),
    "routed, both VMs here": aims_of(1.15, 2.08, 0.65),
}


def splitting_rules():
    """Rules that no packet matches. They tell 80,000 kinds of clients apart, which is ten times
    what the cache holds."""
    ports = [f"from-port {port}-{port + 2}" for port in range(4000, 64000, 3)]
    return [*(f"port{i}: drop in service tcp 1 {words}" for i, words in enumerate(ports)),
            *(f"client{i}: drop in from 10.97.0.{i} service tcp 2" for i in range(1, 5))]


class VmHost(Host):
    """A host with pairs of VMs, whose addresses are those that both_ends.c expects."""

    def __init__(self, name, setup):
        self.name, self.space, self.setup = name, ID + name, setup
        self.vports = {}  # with_dfw() adds the guests itself, since they have several addresses
        self.guests, self.vm_spaces, self.daemon = {}, [], None
        space_make(self.space)
        self.bridge()
        inside(self.space, "sysctl", "-qw", f"net.ipv4.ip_forward={setup.routed:d}")
        for pair in range(setup.pairs):
            self.add_vm(f"c{pair}", 97, pair, 4)
            self.add_vm(f"s{pair}", 98, pair, setup.threads)
        if setup.remote:
            self.guests = {vm: guest for vm, guest in self.guests.items() if vm.startswith("s")}

    def tap(self, near, space, far, mac):
        relay = subprocess.Popen(["chrt", "-f", "1", "taskset", "-c", "0", TOOLS + "/probe",
                                  "cable", self.space, near, space, far], stdout=subprocess.PIPE)
        CHILDREN.append(relay)
        assert relay.stdout.readline() == b"ready\n"
        sh(f"ip -n {space} link set {far} address {mac} && "
           f"ip -n {self.space} link set {near} master br0 up")

    def add_vm(self, vm, net, pair, nr_addresses):
        space, mac = self.space + vm, f"02:00:00:00:{net}:{pair:02x}"
        prefix = f"fd00:{net}:{pair}::" if self.setup.ipv6 else f"10.{net}.{pair}."
        addresses = [f"{prefix}{i + 1}" for i in range(nr_addresses)]
        self.guests[vm] = mac, addresses
        self.vm_spaces.append(space)
        space_make(space)
        (self.tap if self.setup.taps else self.veth)("tap" + vm, space, "eth0", mac)
        # Connections in TIME_WAIT would use up the ports.
        inside(space, "sysctl", "-qw", "net.ipv4.tcp_max_tw_buckets=0",
               f"net.ipv6.conf.eth0.disable_ipv6={not self.setup.ipv6:d}")
        if self.setup.ipv6:
            size, route = "64 nodad", "fd00::/16 dev eth0"
        elif self.setup.routed:
            size, route = "24", f"10.96.0.0/14 via {prefix}254"
            sh(f"ip -n {self.space} -batch -",
               f"link set tap{vm} nomaster\naddr add {prefix}254/24 dev tap{vm}\n")
        else:
            size, route = "24", "10.96.0.0/14 dev eth0"
        lines = [f"addr add {address}/{size} dev eth0" for address in addresses]
        sh(f"ip -n {space} -batch -", "\n".join([*lines, "link set eth0 up", f"route add {route}"]))

    def of_family(self, rules):
        return [(f"fd00:1:{i:x}::/48" if source and self.setup.ipv6 else source, protocol, port)
                for i, (source, protocol, port) in enumerate(rules)]

    def with_nftables(self):
        nft_set(self, self.of_family(RULES), self.setup.ipv6)
        return self

    def with_dfw(self, build, rules=RULES):
        daemon = self.daemon = Dfw(self, {}, build=build)
        with open(daemon.work + "/loads.dfw", "w", encoding="ascii") as file:
            file.write("default in drop\ndefault out allow\n")
            if self.setup.misses:
                file.writelines(rule + "\n" for rule in splitting_rules())
            for i, (source, protocol, port) in enumerate(self.of_family(rules)):
                file.write(f"r{i}: allow in from {source or 'any'} service {protocol} {port}\n")
        daemon.ctl("policy", "apply", file.name)
        for vm, (mac, addresses) in self.guests.items():
            daemon.ctl("vport", "add", vm, "--dev", "tap" + vm, "--mac", mac,
                       *(word for address in addresses for word in ("--ip", address)))
        guard = ["bridge", "guard", *(["--routed", "tap*"] if self.setup.routed else ["br0"])]
        daemon.ctl(*guard, *(["--trust", "tapc*"] if self.setup.remote else []))
        return self

    def without_bypass(self):
        with open(self.daemon.work + "/conf", "w", encoding="ascii") as file:
            file.write("[daemon]\nbypass = off\n")
        self.daemon.daemon.terminate()
        self.daemon.daemon.wait()
        self.daemon.start("-c", file.name)
        return self

    def await_bypass(self):
        for _ in range(100):
            if self.daemon.ctl("doctor").endswith("the bypass is on\n"):
                return
            time.sleep(0.2)
        raise RuntimeError(self.daemon.ctl("doctor"))


def new_hosts(setup, options, release=RELEASE):
    return {BARE: VmHost("vb", setup),
            release: VmHost("vr", setup).with_dfw(release_build(options, version=release)),
            DFW: VmHost("vd", setup).with_dfw(BUILD)}


def play(load, hosts, rounds, times):
    """Returns {name of a host: ns} for each round."""
    setup = hosts[BARE].setup
    spaces = " ".join(",".join(host.vm_spaces) for host in hosts.values())
    said = sh(f"chrt -f 1 {TOOLS}/both_ends {'-6' if setup.ipv6 else ''} -t {setup.threads} "
              f"{'-w' if setup.taps else ''} {load} {rounds} {times} {spaces}")
    return [dict(zip(hosts, map(float, line.split()))) for line in said.splitlines()]


def measure(load, hosts, options):
    """Returns the us of a run on the bare host, and {firewall: the us that it adds}."""
    warm_up = TIMES if options.quick or load == "request" else WARM_UP
    play(load, hosts, 10, warm_up // 10 // hosts[BARE].setup.threads)
    rounds = play(load, hosts, options.rounds * (2 if options.quick else 9), TIMES)
    added = {name: statistics.median(ns[name] - ns[BARE] for ns in rounds) / 1000
             for name in hosts if name != BARE}
    return statistics.median(ns[BARE] for ns in rounds) / 1000, added


def vm_to_vm(options):
    """Each load gets new hosts, whose tables have only its own flows."""
    results = []
    for name, (setup, aims) in SETUPS.items():
        for load, aim in aims.items():
            if options.only not in f"{name}, {LOADS[load]}":
                continue
            progress(f"{name}, {LOADS[load]}")
            hosts = new_hosts(setup, options, LAST_RELEASE)
            hosts[NFT] = VmHost("vn", setup).with_nftables()
            hosts[NO_BYPASS] = VmHost("vo", setup).with_dfw(BUILD).without_bypass()
            hosts[DFW].await_bypass()
            bare, added = measure(load, hosts, options)
            clear_away()
            results.append({
                "setup": name, "load": LOADS[load], "aim": aim, "bare_us": bare, "added_us": added,
                "floor": FLOORS.get(name, {}).get(load),
                "share": {one: added[one] / added[NFT] for one in (LAST_RELEASE, NO_BYPASS, DFW)},
                "per_second": {one: 1e6 / (bare + us) for one, us in ({BARE: 0} | added).items()}})
    return {"vm_to_vm": results}


def release_rows(name, setup, options):
    """Rows of the time that dfw adds in a further set-up, against the release."""
    hosts, rows = new_hosts(setup, options), []
    for load in ("request", "query", "scattered"):  # the later ones leave more flows behind
        progress(f"{name}, {LOADS[load]}")
        _, added = measure(load, hosts, options)
        rows.append(release_row(f"{name}, {LOADS[load]}", added[DFW], added[RELEASE], "us",
                                SLOWER_LIMIT))
    return rows
