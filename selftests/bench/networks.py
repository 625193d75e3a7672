# SPDX-License-Identifier: GPL-2.0
"""The cost of networks: a frame's time beside 1,000 networks with the same addresses. Hosts with
the same vports in one network, and in none, take turns with it."""
import itertools
import json
import statistics
from frames import DENIED, FLOWS, TURNS, Row, progress
from place import UDP, Dfw, Host

NETWORKS, MANY = 1000, FLOWS["1k"]
KINDS = ("many", "one", "none")
LIMIT = 105  # per cent; this much is noise
RULES = f"""default in drop
default out allow
clients: allow in from tag app=client service udp {UDP}
"""


def vport_lines(host, kind):
    """Each network has a client with the injector's address and a prefix. In a single space only
    the first client has those. It needs a device, or its addresses would be ambiguous."""
    def network(i):
        return {"many": f"--network t{i}", "one": "--network t0", "none": "--network ''"}[kind]

    for vport in "end":
        yield (f"{vport} --dev tap{vport} --mac {host.mac(vport)} --ip {host.ip(vport)} "
               f"--profile {f'deep-{MANY}' if vport == 'e' else 'default'} {network(0)}\n")
    for i in range(NETWORKS):
        high, low = divmod(0 if kind == "many" else i, 250)
        yield (f"c{i} --dev tapc{i} --mac 02:00:00:01:{i >> 8:02x}:{i & 255:02x} --tag app=client "
               f"--ip 10.90.{high}.{low + 1} --ip 172.{16 + high}.{low}.0/28 {network(i)}\n")


def host_of(kind):
    """Returns the daemon of a new host, and its rows."""
    host = Host("nw" + kind, ["e", "n", "d", "c0"])
    daemon = Dfw(host, {}, {"e": MANY})
    with open(daemon.policy_file({}), encoding="ascii") as file:
        profiles = file.read().partition("default in")[0]
    for what, lines in (("vport", vport_lines(host, kind)), ("policy", [profiles, RULES])):
        with open(f"{daemon.work}/{what}", "w", encoding="ascii") as file:
            file.writelines(lines)
        daemon.ctl(what, "apply", file.name)
    host.inject("establish", "e", flows=MANY)
    return daemon, [Row("established", host, "e", "", "in", flows=MANY),
                    Row("new flows", host, "n", "", "new", frames=0.5, flows=0,
                        after=lambda: daemon.ctl("flow", "kill", "--vport", "n")),
                    Row("denied flood", host, "d", "", "denied", syns=True, udp=DENIED)]


def networks(options):
    hosts = {kind: host_of(kind) for kind in KINDS}
    rows = hosts["many"][1]
    ns = {(row.name, kind): [] for row in rows for kind in KINDS}
    # A turn pays for work that the turn before has left. So each kind follows each equally often.
    orders = list(itertools.permutations(KINDS))
    for i, row in enumerate(rows):
        progress(f"networks, {row.name}")
        for turn in range(options.rounds * TURNS):
            for kind in orders[turn % len(orders)]:
                ns[row.name, kind].append(hosts[kind][1][i].measure(options.frames // TURNS, 0))
    for daemon, _ in hosts.values():
        for vport in json.loads(daemon.ctl("-j", "stats", "n")):
            if vport["in"]["dropped"]["packets"]:
                raise RuntimeError(f"new flows were dropped: {vport['in']}")
    # With any network a decision has more lookups.
    return [one for row in rows for one in (
        {"name": f"1,000 networks, {row.name}", "unit": "ns", "limit": None,
         "figure": statistics.median(ns[row.name, "many"])},
        *({"name": f"1,000 networks / {kind}, {row.name}", "unit": "%",
           "limit": LIMIT if kind == "one" or row is rows[0] else None,
           "figure": 100 * statistics.median(
               many / other for many, other in zip(ns[row.name, "many"], ns[row.name, kind]))}
          for kind in KINDS[1:]))]
