#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs the tests in full of which `make check` runs a part, and dfw on Linux 6.1.
HERE=$(dirname "$0")/..
export DFW_LONG=1
status=0
"${DFW_BUILD:-$HERE/../build}/selftests/unit/bpf_classify" || status=1
"${DFW_BUILD:-$HERE/../build}/selftests/unit/world_history" || status=1
"${DFW_BUILD:-$HERE/../build}/selftests/unit/history_entries" || status=1
/usr/bin/python3 "$HERE/netns/test_uplink_verdicts.py" || status=1
bash "$HERE/netns/kernel61.sh" || status=1
exit $status
