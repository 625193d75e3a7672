# SPDX-License-Identifier: GPL-2.0
"""Writes the figures of the part `rivals` into the manual. A table is known by its first line."""
import os
import re
from place import ROOT
from rivals import DFW, NFT, NODE, NWFILTER

PAGE = os.path.join(ROOT, "docs/performance.md")
TABLES = {
    "| time added to a | libvirt's nwfilter | nftables | dfw |": (NWFILTER, NFT, DFW),
    "| time added to a | with these bridges | without |": (NODE, DFW),
}


def table(heading, hosts, results):
    lines = [heading, "|---" * (len(hosts) + 1) + "|"]
    for one in reversed(results):
        if set(hosts) <= set(one["added_us"]):
            cells = "".join(f" {one['added_us'][host]:.1f} \N{MICRO SIGN}s |" for host in hosts)
            lines.append(f"| {one['load']}, {one['vms']} VMs |{cells}")
    return "\n".join(lines) + "\n"


def update(results):
    with open(PAGE, encoding="utf-8") as file:
        text = file.read()
    for heading, hosts in TABLES.items():
        text = re.sub(re.escape(heading) + r"\n(\|.*\n)*", table(heading, hosts, results), text)
    with open(PAGE, "w", encoding="utf-8") as file:
        file.write(text)
