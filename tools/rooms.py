#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""Checks the order of the rooms: which folder may use which, by the calls that the linker sees, by
includes, and by the structs that a file names. Also checks that no two files define functions of
the same name.

Needs the objects of `make all`. Prints a line for each use that breaks a rule, and exits with 1 if
there is any.
"""
import os
import re
import subprocess
import sys

OBJECTS = "build/obj"

# From top to bottom; each uses only those below it. docs/ARCHITECTURE.md describes them.
ROOMS = [
    "loader",
    "loader/serve",
    "loader/change",
    "loader/realise",
    "loader/state",
    "loader/kernel",
]
# Files of these folders call each other in no circle, so that each can be read and tested after the
# ones that it uses.
WITHOUT_CIRCLES = ROOMS + [
    "api", "api/control", "api/model", "api/ops", "api/pins", "ctl/ca", "ctl/commands",
    "ctl/import", "export", "lib", "policy/analyse", "policy/compile", "policy/language",
    "sync", "sync/daemon", "sync/etcd", "sync/secure",
]
# A function's name stands for one function in all of these folders.
WITH_UNIQUE_NAMES = ["api", "ctl", "export", "lib", "loader", "policy", "sync"]
# A definition as clang-format writes it: the head and the opening brace each begin a line.
DEFINITION = re.compile(r"^(?=\w)[^\n(]*?(\w+)\((?:.*\n[ \t])*.*\)\n\{", re.MULTILINE)


def sources(folder):
    for path, _, names in os.walk(folder):
        for name in sorted(names):
            if name.endswith((".c", ".h")):
                yield os.path.join(path, name)


def symbols():
    """Returns the defined and the undefined symbols, by source file."""
    defined, wanted = {}, []
    output = subprocess.run(
        ["find", OBJECTS, "-name", "*.o", "-exec", "nm", "-A", "-g", "{}", "+"],
        check=True, capture_output=True, text=True).stdout
    for line in output.splitlines():
        path, rest = line.split(":", 1)
        source = os.path.relpath(path, OBJECTS)[:-2] + ".c"
        kind, name = rest.split()[-2:]
        if not os.path.exists(source):
            continue  # a stale object
        if kind == "U":
            wanted.append((source, name))
        else:
            defined.setdefault(name, []).append(source)
    return defined, wanted


def calls():
    """(caller, callee, function) of all files. Tests may have functions of the same name: the
    nearest counts."""
    defined, wanted = symbols()
    for source, name in wanted:
        if name in defined:
            nearest = max(defined[name], key=lambda file: len(os.path.commonprefix([file, source])))
            yield source, nearest, name


def includes():
    for source in sources("loader"):
        with open(source, encoding="utf-8") as file:
            for name in re.findall(r'^#include "([^"]+)"', file.read(), re.MULTILINE):
                beside = os.path.join(os.path.dirname(source), name)
                yield source, beside if os.path.exists(beside) else name


def named_structs():
    """(user, header, name) for each struct of dfwd's headers that a file names. A pointer to a
    struct needs no include, so includes() would miss it."""
    homes, named = {}, set()
    for source in sources("loader"):
        with open(source, encoding="utf-8") as file:
            text = file.read()
        own = set(re.findall(r"\bstruct (\w+) \{", text))
        if source.endswith(".h"):
            homes.update(dict.fromkeys(own, source))
        named |= {(source, name) for name in set(re.findall(r"\bstruct (\w+)", text)) - own}
    return [(user, homes[name], name) for user, name in sorted(named) if name in homes]


def repeated_names():
    """(function, files) for each name that several files define. Reads the sources, since the
    objects lack inlined functions."""
    files = {}
    for folder in WITH_UNIQUE_NAMES:
        for source in sources(folder):
            with open(source, encoding="utf-8") as file:
                text = re.sub(r"__attribute__\(\((?:[^()]|\([^()]*\))*\)\) ?", "", file.read())
            for name in DEFINITION.findall(text):
                files.setdefault(name, set()).add(source)
    for name in sorted(files):
        if len(files[name]) > 1 and name != "main":
            yield name, sorted(files[name])


def goes_up(user, used):
    rooms = [os.path.dirname(file) for file in (user, used)]
    return all(room in ROOMS for room in rooms) and ROOMS.index(rooms[1]) < ROOMS.index(rooms[0])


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
    errors, uses = [], {}
    rule = "a room uses only those below it: " + " > ".join(ROOMS)
    for caller, callee, name in sorted(set(calls())):
        if goes_up(caller, callee):
            errors.append(f"{caller} calls {name}() of {callee}: {rule}")
        if caller != callee and all(
            os.path.dirname(file) in WITHOUT_CIRCLES for file in (caller, callee)
        ):
            uses.setdefault(caller, {}).setdefault(callee, name)
    for user, used in includes():
        if goes_up(user, used):
            errors.append(f"{user} includes {used}: {rule}")
    for user, header, name in named_structs():
        if goes_up(user, header):
            errors.append(f"{user} names struct {name} of {header}: {rule}")
    for name, files in repeated_names():
        errors.append(f"{name}() is defined in {' and '.join(files)}: rename one, or share it")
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
