#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Builds the tree for arm64 in build/arm64. Runs datapath/kernel61.sh and a cluster of two hosts on
# Debian's Linux 6.1 for arm64, in qemu. The guest keeps this machine's order of memory accesses.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
GUEST=$HERE/support/qemu/guest.sh
export DFW_BUILD=$BUILD/arm64 DFW_GUEST_KERNEL=arm64
mkdir -p "$DFW_BUILD" "$BUILD/debian" && ln -s -f -n ../debian "$DFW_BUILD/debian" || exit 1
reason=$("$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
ARM=$("$HERE/support/qemu/debian.sh" arm64)

builds() {
    PKG_CONFIG_SYSROOT_DIR=$ARM/root \
        PKG_CONFIG_LIBDIR=$ARM/root/usr/lib/aarch64-linux-gnu/pkgconfig \
        env -u MAKEFLAGS make -s -j2 -C "$ROOT" WERROR=1 CC="$ARM/cc" \
        B="$(realpath --relative-to="$ROOT" "$DFW_BUILD")" >"$TMP/make" 2>&1 &&
        mkdir -p "$DFW_BUILD/selftests" &&
        "$ARM/cc" -o "$DFW_BUILD/selftests/frame" "$HERE/support/qemu/frame.c" >"$TMP/make" 2>&1 &&
        "$ARM/cc" -D_GNU_SOURCE -I"$ROOT" -I"$ROOT/include" \
            -o "$TMP/syncd_seccomp" "$HERE/cluster/syncd_seccomp.c" \
            "$DFW_BUILD"/{obj/sync.a,libdfw.a} -lgnutls -lsodium -ljansson -lseccomp \
            >"$TMP/make" 2>&1 ||
        because "$(tail "$TMP/make")"
}
must "the tree builds for arm64, without a warning" builds

PROGRAMS=(bash ip jq mountpoint nsenter ping sysctl "$DFW_BUILD"/dfw{d,ctl,syncd}
    "$TMP/syncd_seccomp")
MODULES=(bridge cls_bpf sch_ingress veth)
"$GUEST" image "$TMP/image" "$HERE/support/qemu/arm64.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" \
    -f "$HERE/support/cluster_lib.sh:/dfw/selftests/support/cluster_lib.sh" || exit 1
"$HERE/datapath/kernel61.sh" || status=1
run_guest "$TMP/image" -m 1024
FAILED=$((FAILED + ${status:-0}))
