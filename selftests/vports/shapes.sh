#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the host networks of shapes_lib.sh that this kernel can make. shapes?*.sh have the
# others. DFW_SHAPES="NAME.." chooses some.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/shapes_lib.sh
. "$HERE/support/shapes_lib.sh"
need_root
command -v nft >/dev/null || skip_all "needs nftables"
PROBE=$TMP/probe
cc -O1 -o "$PROBE" "$HERE/support/probe.c" || exit 1
OVS= # fetching it takes too long here

in_guide() {
    grep -Eq "^\| $5 +\| $3 +\| $4 +\| $6 +\|" "$ROOT/docs/reference/host-networks.md" ||
        MISSING+=("$5")
}
guide_is_true() {
    MISSING=()
    each_shape in_guide
    ((${#MISSING[@]} == 0)) || because "host-networks.md differs for: ${MISSING[*]}"
}
it "the manual has the same table" guide_is_true
must "dfwd starts" shapes_begin
each_shape run_shape
