#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfwd dies at every call in the simulated kernel. `make check` takes only some calls.
tests=${DFW_BUILD:-$(dirname "$0")/../../build}/selftests/unit
export DFW_KILL_STEP=1
"$tests/dfwd_dies" && "$tests/world_moves"
