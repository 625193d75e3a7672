#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests three hosts on a network that loses, delays and reorders. It runs in a guest, because many
# build machines lack netem. See support/qemu/netem61.guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
GUEST=$HERE/support/qemu/guest.sh
DFWSYNCD=$BUILD/dfwsyncd
reason=$(DFW_BUILD=$BUILD "$GUEST" need) || skip_all "$reason"
[[ -x $DFWD && -x $DFWCTL && -x $DFWSYNCD ]] ||
    skip_all "dfwd, dfwsyncd and dfwctl are not built in $BUILD"

export DFW_BUILD=$BUILD
PROGRAMS=(bash bpftool gojq ip mountpoint nc nsenter ping sysctl tc)
MODULES=(bridge cls_bpf sch_ingress sch_netem veth)
"$GUEST" image "$TMP/image" "$HERE/support/qemu/netem61.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" -f /etc/passwd:/etc/passwd -f /etc/group:/etc/group \
    -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" \
    -f "$HERE/support/cluster_lib.sh:/dfw/selftests/support/cluster_lib.sh" \
    -p "$DFWD" -p "$DFWCTL" -p "$DFWSYNCD" ||
    exit 1

run_guest "$TMP/image" -m 1024 -smp 2
