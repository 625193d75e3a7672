#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The objects load, and dfw works, on Linux 6.1, or on the series that DFW_GUEST_KERNEL names:
# support/qemu/kernel61.guest says how. The second half runs with lockdown=confidentiality.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
GUEST=$HERE/support/qemu/guest.sh
reason=$(DFW_BUILD=$BUILD "$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
[[ -x $DFWD && -x $DFWCTL ]] || skip_all "dfwd and dfwctl are not built in $BUILD"

export DFW_BUILD=$BUILD
PROGRAMS=(bash bpftool gojq ip mountpoint nc nsenter ping sysctl tc "$BUILD/selftests/frame")
MODULES=(8021q bridge cls_bpf sch_ingress veth)
"$GUEST" image "$TMP/image" "$HERE/support/qemu/kernel61.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" \
    -p "$DFWD" -p "$DFWCTL" || exit 1

run_guest "$TMP/image"
