#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The kernels on which the datapath is most likely to be refused: the oldest, the one whose verifier
# counts highest, and the newest. The unit test bpf_verifier_stats covers the running kernel. `make
# kernels` tests all kernels with each compiler.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
[[ -x $BUILD/selftests/verifier && -x $BUILD/selftests/unit/bpf_prog_run ]] ||
    skip_all "needs make unit-tests"

export DFW_BUILD=$BUILD
taken() { ((status == 0)) || because "exit status $status"; }
# ask NAME [option of kernels]..
ask() {
    local name=$1 status
    shift
    "$HERE/kernels" -c 19 "$@" >"$TMP/out" 2>&1
    status=$?
    sed 's/^/# /' "$TMP/out"
    if ((status == 77)); then skip "$name" "$(tail -n 1 "$TMP/out")"; else it "$name" taken; fi
}
ask "Linux 6.1 takes every program within the budget, and decides packets as it should" -k 6.1 -r
# Only long/kernels.sh runs dfwd there, because the modules must be built first.
ask "Linux 7.0 does both, too" -k 7.0 -r
ask "Linux 7.3 takes every program within the budget" -k 7.3
