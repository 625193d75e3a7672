#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# 1,500 random policies. `make check` runs the first 100.
exec "${DFW_BUILD:-$(dirname "$0")/../../build}/selftests/unit/policy_random" 1 1500
