# SPDX-License-Identifier: GPL-2.0
"""A slow, obvious twin of the firewalls of Proxmox VE and OpenStack, written from their manuals.
selftests/import/import.sh compares imported policies with it.

proxmox(FOLDER, local) and openstack(FILE, local) return a function that judges a Packet: to VM 100,
or to a port in the security group db; with `local` from them.
"""
import ipaddress
import json
import os
import re
from collections import namedtuple

Packet = namedtuple("Packet", "source destination kind source_port port")
MACROS = {
    "SSH": [("tcp", "22")],
    "DNS": [("udp", "53"), ("tcp", "53")],
    "Telnet": [("tcp", "23")],
    "Ping": [("icmp", "8"), ("icmp", "128")],
}


def is_in(address, text):
    address = ipaddress.ip_address(address)
    if "-" in text:
        first, last = map(ipaddress.ip_address, text.split("-"))
        return address.version == first.version and first <= address <= last
    return address in ipaddress.ip_network(text)


def has_port(ports, port):
    ranges = (part.split(":") for part in ports.split(","))
    return any(int(part[0]) <= port <= int(part[-1]) for part in ranges)


def sections(path):
    found, name = {}, ""
    with open(path, encoding="utf-8") as file:
        for line in file:
            line = line.split("#")[0].strip()
            if line.startswith("["):
                name = line.strip("[]").lower()
            elif line:
                found.setdefault(name, []).append(line)
    return found


def proxmox(folder, local):
    cluster = sections(os.path.join(folder, "firewall/cluster.fw"))
    machine = sections(os.path.join(folder, "firewall/100.fw"))
    aliases = dict(line.split() for line in cluster.get("aliases", []))

    def side(address, text):
        if not text.startswith("+"):
            return is_in(address, aliases.get(text, text))
        name = f"ipset {text[1:]}"
        members = machine.get(name) or cluster[name]
        return any(is_in(address, member) for member in members if member[0] != "!") and not any(
            is_in(address, member[1:]) for member in members if member[0] == "!"
        )

    def holds(words, kind, ports, packet):
        options = dict(zip(words[2::2], words[3::2]))
        return (
            ("-source" not in options or side(packet.source, options["-source"]))
            and ("-dest" not in options or side(packet.destination, options["-dest"]))
            and kind in (None, packet.kind)
            and (ports is None or has_port(ports, packet.port))
        )

    def verdict(rules, packet):
        for words in map(str.split, rules):
            if words[0] == "GROUP":
                inner = verdict(cluster[f"group {words[1]}"], packet)
                if inner:
                    return inner
            if words[0] != ("OUT" if local else "IN"):
                continue
            options = dict(zip(words[2::2], words[3::2]))
            macro = re.fullmatch(r"(\w+)\((\w+)\)", words[1])
            traffic = MACROS[macro[1]] if macro else [(options.get("-p"), options.get("-dport"))]
            if any(holds(words, kind, ports, packet) for kind, ports in traffic):
                return macro[2] if macro else words[1]
        return None

    def allows(packet):
        if not local and any(is_in(packet.source, one) for one in cluster["ipset blacklist"]):
            return False
        return (verdict(machine["rules"], packet) or ("ACCEPT" if local else "DROP")) == "ACCEPT"

    return allows


def openstack(path, local):
    with open(path, encoding="utf-8") as file:
        rules = json.load(file)
    members = {"web": ["10.6.0.9"]}  # as import.sh makes them

    def allows(packet):
        far = packet.destination if local else packet.source
        for rule in rules:
            ports = rule["Port Range"].replace("type=", "").split(":code=")[0]
            group = rule.get("Remote Security Group")
            if (
                rule["Security Group"] == "db"
                and rule["Direction"] == ("egress" if local else "ingress")
                and (rule["Ethertype"] == "IPv6") == (":" in far)
                and rule["IP Protocol"] in (None, packet.kind)
                and (not rule["IP Range"] or is_in(far, rule["IP Range"]))
                and (not group or far in members[group])
                and (not ports or has_port(ports, packet.port))
            ):
                return True
        return False

    return allows
