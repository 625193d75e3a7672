#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the host networks of shapes_lib.sh in a guest with Debian's Linux 6.1, which has VLANs,
# bonds and Open vSwitch. DFW_SHAPES="NAME.." chooses some, DFW_GUEST_KERNEL another kernel.
# The argument may name another script for that guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/shapes_lib.sh
. "$HERE/support/shapes_lib.sh"
export DFW_BUILD=$BUILD
GUEST=$HERE/support/qemu/guest.sh
reason=$("$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
[[ -x $DFWD && -x $DFWCTL ]] || skip_all "dfwd and dfwctl are not built in $BUILD"
command -v nft >/dev/null || skip_all "needs nftables"
ovs_fetch || skip_all "cannot fetch Open vSwitch"
cc -O1 -o "$TMP/probe" "$HERE/support/probe.c" || exit 1
echo "${DFW_SHAPES:-}" >"$TMP/chosen"

PROGRAMS=(bash bpftool bridge ethtool gojq ip mountpoint nft nsenter setpriv sysctl tc "$DFWD"
    "$DFWCTL" "$TMP/probe" "$BUILD/dfw-follow" "$OVS"/ovs*)
MODULES=(8021q act_mirred act_police bonding br_netfilter cls_bpf cls_u32 ifb macvtap nft_chain_nat
    nft_ct nft_fwd_netdev nft_masq nft_meta_bridge nft_nat nft_reject_inet openvswitch sch_htb
    cls_basic sch_ingress sch_tbf tun veth vrf vxlan)
# Later kernels have this in nf_tables.
[[ ${DFW_GUEST_KERNEL:-6.1} != 6.1 ]] || MODULES+=(nft_objref)
FILES=("$HERE/support/lib.sh:/dfw/selftests/support/lib.sh"
    "$HERE/support/shapes_lib.sh:/dfw/selftests/support/shapes_lib.sh"
    "$ROOT/loader/dfw-guard-ovs.service.in:/dfw/loader/dfw-guard-ovs.service.in"
    "$TMP/chosen:/dfw/chosen" "$OVS/vswitch.ovsschema:/bin/vswitch.ovsschema")
# The uplink's XDP program needs libxdp's dispatcher.
for file in /usr/lib/*/bpf/xdp-dispatcher.o; do
    FILES+=("$file:$file")
done
for library in $(ldd "$OVS"/ovs* | grep -o "$OVS/lib[^ ]*" | sort -u); do
    FILES+=("$library:/lib/x86_64-linux-gnu/${library##*/}")
done
"$GUEST" image "$TMP/image" "$HERE/support/qemu/${1:-shapes.guest}" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" "${FILES[@]/#/-f}" || exit 1

GUEST_SECONDS=3000 run_guest "$TMP/image" -m 1024
