#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Many untidy rule sets of iptables and nft: each imported policy against the kernel.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root

untidy() {
    "$HERE/untidy.py" "$BUILD/dfwctl" "$TMP" "$((${DFW_SEED:-1} * 480))" 480 >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")"
}
it "the policies of 480 untidy rule sets pass no more than the kernel does" untidy
kinds() {
    VERIFY=1 bash "$HERE/netns/import_kinds.sh" >"$TMP/out" 2>&1 ||
        because "$(grep -v '^ok' "$TMP/out")"
}
it "nor do those of a small rule set of each kind" kinds
