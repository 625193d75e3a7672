#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests uplinks in a guest, because many build machines lack two features: freplace programs, by
# which libxdp lets XDP programs share a device, and bridges that filter VLANs. See
# support/qemu/uplink61.guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
GUEST=$HERE/support/qemu/guest.sh
DISPATCHER=$(ldconfig -p | awk '/libxdp\.so\.1 / { print $NF; exit }')
LIBXDP=$(readlink -f "${DISPATCHER:-/}")
DISPATCHER=$(dirname "$LIBXDP")/bpf/xdp-dispatcher.o
# Since Linux 6.12 a program that changes packets may only stand in for one that does, too. The
# dispatcher of libxdp 1.3 has no such slot. The guest then tests dfw alone on the device.
: >"$TMP/alone"
[[ ${DFW_GUEST_KERNEL:-6.1} == 6.1 ]] || printf '%s\n' 1.5 "${LIBXDP##*.so.}" | sort -VC ||
    echo "this kernel lets dfw share no device by libxdp ${LIBXDP##*.so.}" >"$TMP/alone"
reason=$(DFW_BUILD=$BUILD "$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
[[ -x $DFWD && -x $DFWCTL ]] || skip_all "dfwd and dfwctl are not built in $BUILD"
command -v xdp-loader >/dev/null && [[ -f $DISPATCHER ]] ||
    skip_all "needs xdp-loader and libxdp's dispatcher (packages xdp-tools libxdp1)"

# A foreign XDP program: it counts, and lets everything pass.
cat >"$TMP/other.c" <<'END'
#include <linux/bpf.h>
#include <bpf/bpf_helpers.h>
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u64);
} other_seen SEC(".maps");
SEC("xdp") int other(struct xdp_md *ctx)
{
	__u32 zero = 0;
	__u64 *seen = bpf_map_lookup_elem(&other_seen, &zero);

	if (seen)
		__sync_fetch_and_add(seen, 1);
	return XDP_PASS;
}
char LICENSE[] SEC("license") = "GPL";
END
clang-19 -g -O2 -target bpf -I"/usr/include/$(gcc -print-multiarch)" -c "$TMP/other.c" \
        -o "$TMP/other.o" ||
    exit 1

export DFW_BUILD=$BUILD
PROGRAMS=(bash bpftool bridge ethtool gojq ip mountpoint nc nsenter ping sysctl tc xdp-loader)
MODULES=(8021q bridge cls_bpf nf_tables sch_ingress veth)
"$GUEST" image "$TMP/image" "$HERE/support/qemu/uplink61.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" \
    -f "$TMP/other.o:/dfw/other.o" -f "$TMP/alone:/dfw/alone" -f "$DISPATCHER:$DISPATCHER" \
    -p "$DFWD" -p "$DFWCTL" || exit 1

run_guest "$TMP/image"
