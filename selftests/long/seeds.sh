#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# 10,000 seeds of the simulator. `make check` runs the first 2,000.
exec "${DFW_BUILD:-$(dirname "$0")/../../build}/sim" --seeds 1..10000
