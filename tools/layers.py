#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""Checks the order of the layers: which folder may use which, by the calls that the linker sees, by
includes, and by the structs that a file names. The table of folders in docs/dev/ARCHITECTURE.md
gives the order. Also checks that no files call each other in a circle, and that no two export the
same name.

Needs the objects of `make all`. Prints a line for each use that breaks a rule, and exits with 1 if
there is any.
"""
import os
import re
import subprocess
import sys

OBJECTS = "build/obj"
TABLE = "docs/dev/ARCHITECTURE.md"
PROGRAMS = ["common", "ctl", "export", "follow", "import", "libdfw", "loader", "ops", "policy",
            "server", "sync"]
PRODUCT = PROGRAMS + ["bpf", "include"]
# Every layer may use these: they know no firewall.
BASICS = ["include/dfw/types.h"]
# Stands in for the kernel when the tests compile the datapath for this machine.
HOST_CONTEXT = "selftests/support/native_bpf/host_context.h"
# The interface of the layers above it names their structs, but cannot look into them.
INTERFACES = ["policy/policy.h", "libdfw/control/context.h"]


def sources(*folders):
    for folder in folders:
        for path, _, names in os.walk(folder):
            for name in sorted(names):
                if name.endswith((".c", ".h", ".y", ".l")):
                    yield os.path.join(path, name)


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def read_order():
    """For each folder, all that it may use: those of its layer, those in its row, and theirs."""
    rows = re.findall(r"^\| ((?:`[\w/]+/` +)+)\|.*\|(.*)\|$", read(TABLE), re.MULTILINE)
    below, peers = {}, {}
    for row in rows:
        folders, uses = (re.findall(r"`([\w/]+)/`", cell) for cell in row)
        for folder in folders:
            below[folder], peers[folder] = uses, set(folders)

    def reach(layer, way):
        if layer in way or layer not in below:
            sys.exit(f"{TABLE}: {' > '.join(way + [layer])} is a circle, or ends in no row")
        return peers[layer].union(*(reach(other, way + [layer]) for other in below[layer]))

    return {layer: reach(layer, []) for layer in below}


def calls():
    """(caller, callee, function) of all files."""
    objects = {f"{OBJECTS}/{source[:-2]}.o": source
               for source in sources(*PROGRAMS) if source.endswith(".c")}
    defined, wanted = {}, []
    if not all(map(os.path.exists, objects)):
        sys.exit("layers.py: needs the objects of `make all`")
    output = subprocess.run(["nm", "-A", "-g", *objects],
                            check=True, capture_output=True, text=True).stdout
    for line in output.splitlines():
        path, rest = line.split(":", 1)
        kind, name = rest.split()[-2:]
        if kind == "U":
            wanted.append((objects[path], name))
        elif name in defined:
            sys.exit(f"{defined[name]} and {objects[path]} both define {name}: "
                     "begin each name with its module")
        elif name != "main":
            defined[name] = objects[path]
    for source, name in wanted:
        if name in defined:
            yield source, defined[name], name


def includes():
    for source in sources(*PRODUCT):
        for name in re.findall(r'^#include ["<]([^">]+)', read(source), re.MULTILINE):
            path = next(filter(os.path.exists, (name, f"include/{name}")), None)
            if path and path != HOST_CONTEXT:
                yield source, path


def relative_includes():
    for source in sources(*PRODUCT, "selftests"):
        for name in re.findall(r'^#include "([^"]+)', read(source), re.MULTILINE):
            path = os.path.normpath(os.path.join(os.path.dirname(source), name))
            if os.path.exists(path) and not os.path.exists(name):
                yield f'{source} includes "{name}": write "{path}"'


def named_structs():
    """(user, homes, name) for each struct of ours that a file names. A pointer to a struct
    needs no include, so includes() would miss it."""
    homes, named = {}, set()
    for source in sources(*PROGRAMS, "include"):
        text = re.sub(r"(?s)/\*.*?\*/", "", read(source))
        own = set(re.findall(r"\bstruct (\w+) \{", text))
        own |= set(re.findall(r"(?m)^RECORD_DECLARE\((\w+)", text))
        for name in own:
            homes.setdefault(name, []).append(source)
        used = set(re.findall(r"\bstruct (\w+)\b(?!##)", text))
        named |= {(source, name) for name in used - own}
    # A macro defines the messages of sync/, so a struct of that name elsewhere is another one.
    return [(user, homes[name], name) for user, name in sorted(named) if name in homes and
            (not user.startswith("sync/") or homes[name][-1].startswith("sync/"))]


def find_circle(uses, start):
    """The shortest way from a file back to itself, [] if there is none."""
    ways = [[start]]
    seen = set()
    for way in ways:
        for other in sorted(uses.get(way[-1], {})):
            if other == start:
                return way + [start]
            if other not in seen:
                seen.add(other)
                ways.append(way + [other])
    return []


def main():
    order, uses = read_order(), {}
    layers = {os.path.dirname(source) for source in sources(*PRODUCT)}
    if layers != set(order):
        sys.exit(f"{TABLE}: a row or a folder is missing: {', '.join(sorted(layers ^ set(order)))}")

    def goes_up(user, used):
        return used not in BASICS and os.path.dirname(used) not in order[os.path.dirname(user)]

    errors = []
    for caller, callee, name in sorted(set(calls())):
        if goes_up(caller, callee):
            errors.append(f"{caller} calls {name}() of {callee}")
        if caller != callee:
            uses.setdefault(caller, {}).setdefault(callee, name)
    errors += [f"{user} includes {used}" for user, used in includes() if goes_up(user, used)]
    errors += [f"{user} names struct {name} of {homes[0]}"
               for user, homes, name in named_structs()
               if user not in INTERFACES and all(goes_up(user, home) for home in homes)]
    if errors:
        errors.append(f"a layer uses only those below it: see the table of folders in {TABLE}")
    errors += relative_includes()
    circles = [circle for circle in (find_circle(uses, file) for file in sorted(uses)) if circle]
    if circles:
        circle = min(circles, key=len)
        errors.append("files must not call each other in a circle, which these do:")
        errors += [
            f"    {file} calls {uses[file][other]}() of {other}"
            for file, other in zip(circle, circle[1:])
        ]
    print("\n".join(errors), end="\n" if errors else "")
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
