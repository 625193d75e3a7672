#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A cluster of real processes in the simulated kernel. `make check` runs the same sources as
# world_hosts and world_moves.
tests=${DFW_BUILD:-$(dirname "$0")/../../build}/selftests/unit
"$tests/dfwd_hosts" && "$tests/dfwd_moves"
