#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The dry run, the stage report, trace, diff and lint against the real apply, with many seeds.
# `make check` runs three of them. The last run has real processes and real time.
tests=${DFW_BUILD:-$(dirname "$0")/../../build}/selftests/unit
for first in 4 24; do "$tests/world_judge" "$first" 20 || exit; done
"$tests/dfwd_judge" 3 1
