# SPDX-License-Identifier: GPL-2.0
"""Holds this build against the release, where the part vm-to-vm does not: nothing may get more than
a twentieth slower."""
import time
import changes
import flows
import migration
import vm_to_vm
from frames import progress
from place import clear_away
from vm_to_vm import Setup

# Each takes the options, and returns rows. --only selects by these names.
SECTIONS = {
    "memory": flows.idle_rows,  # first, while the kernel has nothing of other sections to free
    "ipv6": lambda options: vm_to_vm.release_rows("IPv6", Setup(ipv6=True), options),
    "vms": lambda options: vm_to_vm.release_rows("24 VMs", Setup(pairs=12), options),
    "threads": lambda options: vm_to_vm.release_rows("2 processors", Setup(threads=2), options),
    "million": flows.table_rows,
    "floods": changes.frame_rows,
    "cluster": migration.cluster_rows,
}


def release_rows(options):
    wanted = set(options.only.split(",")) & set(SECTIONS) or set(SECTIONS)
    rows = []
    for name, section in SECTIONS.items():
        if name not in wanted:
            continue
        begin = time.monotonic()
        rows += section(options)
        clear_away()
        progress(f"the section {name} took {time.monotonic() - begin:.0f} s")
    return rows
