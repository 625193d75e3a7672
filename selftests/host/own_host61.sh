#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests a host's vport on all devices in a guest with Debian's Linux 6.1, which has more kinds of
# devices. DFW_GUEST_KERNEL chooses another kernel.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
export DFW_BUILD=$BUILD
GUEST=$HERE/support/qemu/guest.sh
reason=$("$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
command -v nft >/dev/null || skip_all "needs nftables"
command -v wg >/dev/null || skip_all "needs wireguard-tools"

PROGRAMS=(bash gojq ip mountpoint nc nft nsenter sysctl wg "$DFWD" "$DFWCTL")
MODULES=(8021q bridge cls_bpf ip_gre ipip nft_chain_nat nft_ct nft_nat nft_reject_inet sch_ingress
    veth vrf wireguard)
# Later kernels have this in nf_tables.
[[ ${DFW_GUEST_KERNEL:-6.1} != 6.1 ]] || MODULES+=(nft_objref)
"$GUEST" image "$TMP/image" "$HERE/support/qemu/own_host.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" || exit 1

GUEST_SECONDS=3000 run_guest "$TMP/image" -m 1024
