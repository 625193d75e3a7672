#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""coverage.py BUILD [PATH...]: reports which branches of the product the tests have taken.

BUILD holds objects that gcc has compiled with --coverage, and their counts; see `make coverage`.
Without a PATH, the report has a line for each folder, which includes its subfolders. With one, it
has a line for each file below that path, with the lines on which a branch was never taken.

A source can be compiled into several objects, and a branch counts if any of them took it. A daemon
that a test kills writes no counts, unless it runs in a world test.
"""
import json
import os
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

NOT_PRODUCT = ("/", "build/", "selftests/")


def read_branches(build):
    """Returns {source: {(line, function, index): taken}}."""
    branches = defaultdict(lambda: defaultdict(bool))
    notes = [path for folder in ("obj", "san") for path in Path(build, folder).rglob("*.gcno")]
    with subprocess.Popen(["gcov", "--json-format", "--stdout", "--branch-probabilities", *notes],
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as gcov:
        for report in map(json.loads, gcov.stdout):
            for file in report["files"]:
                source = os.path.normpath(file["file"])
                if source.startswith(NOT_PRODUCT) or not os.path.exists(source):
                    continue
                for line in file["lines"]:
                    for index, branch in enumerate(line["branches"]):
                        key = line["line_number"], line.get("function_name"), index
                        branches[source][key] |= branch["count"] > 0
    return branches


def print_share(name, taken):
    print(f"{name:<36} {100 * sum(taken) / len(taken):5.1f} % of {len(taken):6} branches")


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    paths = tuple(sys.argv[2:])
    folders = defaultdict(list)
    total = []
    for source, branches in sorted(read_branches(sys.argv[1]).items()):
        if paths and not source.startswith(paths):
            continue
        total += branches.values()
        for folder in list(Path(source).parents)[:-1]:
            folders[f"{folder}/"] += branches.values()
        if paths:
            print_share(source, branches.values())
            missed = sorted({line for (line, _, _), taken in branches.items() if not taken})
            if missed:
                print("    not taken:", *missed)
    if not folders:
        sys.exit(f"coverage.py: {sys.argv[1]} has no counts for these sources")
    for folder, taken in sorted(folders.items()):
        print_share(folder, taken)
    print_share("total", total)


if __name__ == "__main__":
    main()
