#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the host networks of shapes_lib.sh that need packages: EVPN by FRR, and the user-space
# datapath of Open vSwitch. The packages are unpacked, not installed.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/shapes_lib.sh
. "$HERE/support/shapes_lib.sh"
need_root
command -v nft >/dev/null || skip_all "needs nftables"
PROBE=$TMP/probe
cc -O1 -o "$PROBE" "$HERE/support/probe.c" || exit 1
FRR=$(DFW_BUILD=$BUILD "$HERE/support/qemu/debian.sh" programs bookworm frr) && FRR=${FRR%/*} &&
    ovs_fetch || skip_all "cannot fetch FRR and Open vSwitch"

must "dfwd starts" shapes_begin
DFW_SHAPES=${DFW_SHAPES:-evpn ovs_user} each_shape run_shape
