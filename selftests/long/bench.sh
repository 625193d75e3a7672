#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The bench can make its hosts and inject frames on this kernel. No time is judged.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root
command -v iperf3 >/dev/null || skip_all "needs iperf3"

runs() {
    "$HERE/bench/versus" --rounds 1 --frames 1000 --margin inf "$BUILD" >"$TMP/rows" 2>&1 &&
        grep -q '^tc, established' "$TMP/rows" && grep -q '^programs, a MiB' "$TMP/rows" ||
        because "$(tail -n 5 "$TMP/rows")"
}
it "the bench measures frames, connections and a stream" runs
figures() {
    "$HERE/bench/groups" --addresses 1000 --vports 3 --seconds 1 >"$TMP/rows" 2>&1
    grep -q '^pings of an allowed stream that were lost.* [0-9]\+  *yes$' "$TMP/rows" &&
        not grep -q 'no figure\|not ok' "$TMP/rows" || because "$(tail -n 8 "$TMP/rows")"
}
it "the bench of groups has a figure for each target" figures
