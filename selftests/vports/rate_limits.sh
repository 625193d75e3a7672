#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Real policers beside dfw on Linux 6.1, and modules that are missing there:
# support/qemu/rate_limits.guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
GUEST=$HERE/support/qemu/guest.sh
export DFW_BUILD=$BUILD DFW_GUEST_KERNEL=6.1
reason=$("$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
[[ -x $DFWD && -x $DFWCTL ]] || skip_all "dfwd and dfwctl are not built in $BUILD"

PROGRAMS=(bash gojq ip mountpoint nsenter sysctl tc "$DFWD" "$DFWCTL")
MODULES=(act_police bridge cls_basic cls_u32 crc32c_generic nft_fwd_netdev sch_htb veth)
FILES=("$HERE/support/lib.sh:/dfw/selftests/support/lib.sh")
for module in "$BUILD"/debian/kernel/6.1/lib/modules/*/kernel/net/sched/{sch_ingress,cls_bpf}.ko; do
    FILES+=("$module:/later/${module##*/}")
done
"$GUEST" image "$TMP/image" "$HERE/support/qemu/rate_limits.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" "${FILES[@]/#/-f}" || exit 1

run_guest "$TMP/image"
