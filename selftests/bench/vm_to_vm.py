# SPDX-License-Identifier: GPL-2.0
"""Rows of traffic between two VMs of one host, as a follower sets it up: both have vports, the
bridge is guarded, and the host has a vport. The peer is nftables with its rules in one set.

One pinned thread plays both ends. A figure is the median, over many short rounds, of the processor
time that a firewall adds to that of a bare bridge."""
import statistics
from deployed import CLIENT_PORTS, RULES
from frames import progress
from place import BUILD, OUTSIDE, TALK, TOOLS, Dfw, RealHost, clear_away, nft_set, sh
from report import given_up

BRIDGE, NFT, DFW = "no firewall", "nftables", "dfw"
# For each load of both_ends.c: how often it runs in a round, its aim, and the bound that guards
# its present figure. The last two are percentages of what nftables adds.
LOADS = {"request": (300, 40, 85), "stream": (200, 40, 95), "connection": (300, 70, 100)}
UNGUARDED = "unguarded"
# A firewall's time depends by a tenth on where the kernel happens to put its code and tables. So
# the rounds come from several sets of new hosts.
SETUPS = 5


def host_with_dfw(name, build, guarded=True):
    host = RealHost(name)
    dfw = Dfw(host, {"s": RULES}, build=build)
    dfw.ctl("vport", "add", "c", "--dev", "up0", "--mac", OUTSIDE, "--ip", "10.98.0.254")
    sh(f"ip -n {host.space} addr add 10.98.0.200/24 dev br0")
    dfw.ctl("vport", "add", "hv", "--type", "host", "--confirm", "0")
    if guarded:
        dfw.ctl("bridge", "guard", "br0")
    return host


def play(load, hosts, rounds, times):
    """Returns {name of a host: ns} for each round."""
    spaces = " ".join(f"/run/netns/{host.wire} /run/netns/{host.vm}" for host in hosts.values())
    said = sh(f"taskset -c 0 {TOOLS}/both_ends {load} {hosts[BRIDGE].ip('s')} {TALK} "
              f"{rounds} {times} {spaces}")
    return [dict(zip(hosts, map(float, line.split()))) for line in said.splitlines()]


def load_rows(load, rounds):
    def row(name, figure, unit):
        return {"name": f"VM to VM, {load}, {name}", "figure": figure, "unit": unit, "limit": None}

    _, aim, bound = LOADS[load]
    hosts = list(rounds[0])
    added = {name: statistics.median(ns[name] - ns[BRIDGE] for ns in rounds) for name in hosts}
    shares = {name: row(f"{name} / nftables", 100 * added[name] / added[NFT], "%")
              for name in hosts if name not in (BRIDGE, NFT)}
    shares[DFW] |= given_up(aim, floor=round(shares[UNGUARDED]["figure"]), bound=bound)
    return [row(BRIDGE, statistics.median(ns[BRIDGE] for ns in rounds), "ns"),
            *(row(f"{name} adds", added[name], "ns") for name in (NFT, DFW)), *shares.values()]


def new_hosts(options):
    hosts = {BRIDGE: RealHost("vb"), NFT: RealHost("vn"), DFW: host_with_dfw("vd", BUILD),
             UNGUARDED: host_with_dfw("vu", BUILD, guarded=False)}
    if options.against:
        hosts["other build"] = host_with_dfw("vo", options.against)
    nft_set(hosts[NFT], RULES)
    play("connection", hosts, 1, CLIENT_PORTS)  # fills the tables with closed connections
    return hosts


def vm_to_vm_rows(options):
    rounds = {load: [] for load in LOADS}
    for setup in range(1 if options.quick else SETUPS):
        progress(f"VM to VM, set-up {setup + 1}")
        hosts = new_hosts(options)
        for load, (times, _, _) in LOADS.items():
            rounds[load] += play(load, hosts, 12 * options.rounds, times)
        clear_away()
    return [row for load in LOADS for row in load_rows(load, rounds[load])]
