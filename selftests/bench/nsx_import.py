# SPDX-License-Identifier: GPL-2.0
"""Rows of `import nsx` for 10,000 VMs with 3,000 groups, in turns with the release."""
import argparse
import json
import os
import sys
import tempfile
from typing import Any

import place
from changes import release_build
from questions import cost_of, median_cost
from report import release_row

sys.path.append(os.path.join(place.ROOT, "selftests/support"))
from nsx_manager import answers  # noqa: E402

VMS = 10000
APPLICATIONS = 1000  # each has three groups
SLOW_RELEASE = "0.8.0"  # the aims are shares of its cost
TIME_SHARE = 1 / 20
MEMORY_SHARE = 1 / 4


def nsx_import_rows(options: argparse.Namespace) -> list[dict[str, Any]]:
    estate = answers(VMS // options.shrink, APPLICATIONS // options.shrink)
    words = ["import", "nsx", *estate, "-o", "site.dfw"]
    with tempfile.TemporaryDirectory(prefix="dfw-bench-") as folder:
        for name, answer in estate.items():
            with open(f"{folder}/{name}", "w", encoding="ascii") as file:
                json.dump(answer, file)
        released = release_build(options, version=SLOW_RELEASE) + "/dfwctl"
        release = cost_of([released, *words], folder)
        own = median_cost([cost_of([place.BUILD + "/dfwctl", *words, "--inventory", "vms"], folder)
                           for _ in range(options.rounds)])
    return [release_row("import nsx", own.ms, release.ms, "ms", TIME_SHARE, SLOW_RELEASE),
            release_row("import nsx, memory", own.megabytes, release.megabytes, "MB", MEMORY_SHARE,
                        SLOW_RELEASE)]
