#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Debian's newest clang builds the datapath, and this kernel runs it. A new compiler may remove a
# check that the verifier needs, or call a function that BPF lacks, and warns of neither.
#
# newest_clang.sh [VERSION]: another version of clang
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -x $BUILD/selftests/verifier && -x $BUILD/selftests/unit/bpf_prog_run ]] ||
    skip_all "needs make unit-tests"

debian() { DFW_BUILD=$BUILD "$HERE/support/qemu/debian.sh" "$@"; }
VERSION=${1:-$(debian clangs | tail -n 1)} || skip_all "$VERSION"
COMPILER=$(debian clang "$VERSION") || skip_all "$COMPILER"
echo "# $("$COMPILER" --version | head -n 1)"

builds() {
    local source skeletons=()
    for source in "$ROOT"/bpf/*.bpf.c; do
        skeletons+=("$TMP/bpf/$(basename "$source" .bpf.c).skel.h")
    done
    saying make -s -C "$ROOT" WERROR= "B=$TMP" "CLANG=$COMPILER" "${skeletons[@]}"
}
must "the newest clang builds the datapath and its skeletons" builds

loads() {
    "$BUILD/selftests/verifier" --table "$TMP"/bpf/*.bpf.o >"$TMP/table" 2>&1 &&
        says_no ' refused ' cat "$TMP/table" || because "$(tr '\n' ';' <"$TMP/table")"
}
must "this kernel takes every program within the budget" loads
it "the programs decide packets as they should" \
    saying "$BUILD/selftests/unit/bpf_prog_run" "$TMP/bpf/dfw_tc.bpf.o"
