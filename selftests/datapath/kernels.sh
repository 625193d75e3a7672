#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# kernels.sh [SERIES [-r]]: this series of Linux takes the datapath, by default the oldest. -r also
# sends packets through it. The unit tests bpf_* cover the running kernel, and `make kernels` tests
# all kernels with each compiler.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
SERIES=${1:-6.1}

DFW_BUILD=$BUILD "$HERE/support/qemu/verifiers" -c 19 -k "$SERIES" "${@:2}" >"$TMP/out" 2>&1
status=$?
sed 's/^/# /' "$TMP/out"
((status != 77)) || skip_all "$(tail -n 1 "$TMP/out")"
taken() { ((status == 0)) || because "exit status $status"; }
it "Linux $SERIES takes every program within the budget${2:+, and decides packets rightly}" taken
