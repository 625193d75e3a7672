# SPDX-License-Identifier: GPL-2.0
"""What the central daemons of Debian 13's OVN spend on the policy of estate.py.

Each group is a port group, and each rule an ACL for each of its ends, on one switch. A time is the
processor time of ovn-northd and both databases until the southbound database has the change. No
chassis is counted, which favours OVN."""
import functools
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from changes import process_seconds
from estate import ROLES, policy_text
from fleet import until
from frames import progress
from place import CHILDREN, HERE, sh

RULE = re.compile(r"^(\S+): (allow|drop) (?:in |out )?from (.*) to (\S+) service (.*)$", re.M)
NAMED_PORTS = {"https": "443", "ssh": "22"}
ACTIONS = {"allow": "allow-related", "drop": "drop"}
QUIET = 3  # seconds in which the daemons finish their work after a change

Row = dict[str, Any]


class OvnCosts(NamedTuple):
    first_apply_ms: float
    one_rule_ms: float
    tag_ms: float
    megabytes: float


def is_group(end: str) -> bool:
    return end.startswith("a")


def addresses_of(end: str) -> str:
    return f"${end.replace('-', '_')}_ip4" if is_group(end) else "{" + end + "}"


def acls_of(policy: str) -> Iterator[tuple[str, Row]]:
    """Yields the port group and the ACL of each end of a rule that is a group."""
    for name, action, source, target, service in RULE.findall(policy):
        port = NAMED_PORTS.get(service, service.removeprefix("tcp "))
        for end, direction, side, peer in (
                (source, "from-lport", "inport", "ip4.dst == " + addresses_of(target)),
                (target, "to-lport", "outport", "ip4.src == " + addresses_of(source))):
            if is_group(end):
                group = end.replace("-", "_")
                yield group, {"name": name, "priority": 1001, "direction": direction,
                              "action": ACTIONS[action],
                              "match": f"{side} == @{group} && {peer} && tcp.dst == {port}"}


def insert(table: str, name: str, row: Row) -> Row:
    return {"op": "insert", "table": table, "uuid-name": name, "row": row}


def references(names: list[str]) -> list[Any]:
    return ["set", [["named-uuid", name] for name in names]]


def estate_operations(applications: int) -> list[Row]:
    ports: dict[str, list[str]] = {}
    rules: dict[str, list[str]] = {}
    operations = []
    for n in range(applications * len(ROLES)):
        address = f"02:00:00:00:{n // 256:02x}:{n % 256:02x} 10.100.{n // 250}.{n % 250 + 1}"
        operations.append(insert("Logical_Switch_Port", f"vm{n}", {
            "name": f"vm{n}", "addresses": address, "port_security": address}))
        for group in ("everyone", f"a{n // 3}", f"a{n // 3}_{ROLES[n % 3]}"):
            ports.setdefault(group, []).append(f"vm{n}")
    defaults = [("everyone", {"priority": 1000, "direction": direction, "action": "drop",
                              "match": f"{side} == @everyone && ip"})
                for direction, side in (("from-lport", "inport"), ("to-lport", "outport"))]
    for n, (group, acl) in enumerate([*acls_of(policy_text(applications, 1000)), *defaults]):
        operations.append(insert("ACL", f"acl{n}", acl))
        rules.setdefault(group, []).append(f"acl{n}")
    operations.append(insert("Logical_Switch", "net",
                             {"name": "net", "ports": references(ports["everyone"])}))
    return operations + [
        insert("Port_Group", "group_" + name,
               {"name": name, "ports": references(members), "acls": references(rules[name])})
        for name, members in ports.items()]


class Central:
    """ovn-northd and its databases, with their files and sockets in `folder`."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.programs = sh(f"{HERE}/../support/qemu/debian.sh programs trixie "
                           "ovn-central ovn-common openvswitch-common").strip()
        self.daemons: list[subprocess.Popen[bytes]] = []
        for name in ("nb", "sb"):
            self.start("ovsdb-tool", "create", f"{folder}/{name}.db",
                       f"{self.programs}/../usr/share/ovn/ovn-{name}.ovsschema").wait()
            self.daemons.append(self.start("ovsdb-server", f"{folder}/{name}.db",
                                           f"--remote=punix:{folder}/{name}.sock"))
            until("OVN's database listens", functools.partial(os.path.exists,
                                                              f"{folder}/{name}.sock"))
        self.daemons.append(self.start("ovn-northd", f"--ovnnb-db=unix:{folder}/nb.sock",
                                       f"--ovnsb-db=unix:{folder}/sb.sock"))

    def start(self, program: str, *words: str) -> subprocess.Popen[bytes]:
        child = subprocess.Popen(
            [f"{self.programs}/{program}", "-vconsole:off", *words],
            env=os.environ | {"OVN_RUNDIR": self.folder, "OVS_RUNDIR": self.folder})
        CHILDREN.append(child)
        return child

    def nbctl(self, *words: str) -> None:
        if self.start("ovn-nbctl", f"--db=unix:{self.folder}/nb.sock", *words).wait():
            raise RuntimeError(f"ovn-nbctl {' '.join(words)} has failed")

    def transact(self, operations: list[Row]) -> None:
        """Sends a transaction of RFC 7047. A command line has no room for an estate."""
        request = {"id": 1, "method": "transact", "params": ["OVN_Northbound", *operations]}
        reply = b""
        with socket.socket(socket.AF_UNIX) as link:
            link.connect(self.folder + "/nb.sock")
            link.sendall(json.dumps(request).encode())
            while not reply or reply.count(b"{") != reply.count(b"}"):
                more = link.recv(1 << 20)
                if not more:
                    raise RuntimeError("OVN's database has hung up")
                reply += more
        for result in json.loads(reply)["result"]:
            if "error" in result or result.get("count") == 0:
                raise RuntimeError(f"OVN has not made a change: {result}")

    def cost_ms(self, change: Callable[[], None]) -> float:
        before = sum(process_seconds(daemon.pid) for daemon in self.daemons)
        change()
        self.nbctl("--wait=sb", "sync")
        time.sleep(QUIET)
        return 1000 * (sum(process_seconds(daemon.pid) for daemon in self.daemons) - before)

    def end(self) -> None:
        for daemon in self.daemons:
            daemon.terminate()
            daemon.wait()


def megabytes_of(pid: int, field: str) -> float:
    """Reads a field such as VmRSS of the process's status."""
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith(field)) / 1024


@functools.cache
def ovn_costs(applications: int) -> OvnCosts:
    progress(f"OVN with {applications * len(ROLES):,} ports")
    rule = {"op": "update", "table": "ACL",
            "where": [["name", "==", "a0-app"], ["direction", "==", "to-lport"]],
            "row": {"match": "outport == @a0_app && ip4.src == $a0_web_ip4 && tcp.dst == 2000"}}
    folder = tempfile.mkdtemp(prefix="dfw-bench-ovn-")
    central = Central(folder)
    try:
        first = central.cost_ms(lambda: central.transact(estate_operations(applications)))
        central.cost_ms(lambda: None)  # ovn-northd computes once more after its own writes
        return OvnCosts(
            first, central.cost_ms(lambda: central.transact([rule])),
            central.cost_ms(lambda: central.nbctl("pg-set-ports", "a4_db", "vm14", "vm1")),
            sum(megabytes_of(daemon.pid, "VmRSS") for daemon in central.daemons))
    finally:
        central.end()
        shutil.rmtree(folder)
