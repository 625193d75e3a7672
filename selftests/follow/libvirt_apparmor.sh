#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# libvirt's hook under AppArmor. A QEMU guest runs Debian 13's kernel, and its libvirtd with the
# profile of the package. The steps are in support/qemu/apparmor.guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
export DFW_BUILD=$BUILD DFW_GUEST_KERNEL=6.12
QEMU=$HERE/support/qemu
command -v mke2fs >/dev/null || skip_all "needs mke2fs (package e2fsprogs)"
reason=$("$QEMU/guest.sh" need) || skip_all "$reason"
DEBIAN=$("$QEMU/debian.sh" root trixie apparmor coreutils dash libvirt-clients libvirt-daemon \
    libvirt-daemon-driver-qemu python3 qemu-system-x86) || skip_all "$DEBIAN"

makes_guest() {
    saying mke2fs -q -t ext4 -O ^has_journal -d "$DEBIAN" "$TMP/disk" 1G &&
        saying "$QEMU/guest.sh" image "$TMP/image" "$QEMU/apparmor.guest" \
            -m virtio_pci -m virtio_blk -m ext4 -m tun -p "$DFWCTL" -p "$BUILD/dfw-follow" \
            -f "$ROOT/contrib/hooks/libvirt:/hooks/libvirt" \
            -f "$ROOT/contrib/hooks/dfw_hooks.py:/hooks/dfw_hooks.py"
}
must "a guest with Debian 13, libvirt and dfw" makes_guest
run_guest "$TMP/image" -m 2G -drive "file=$TMP/disk,format=raw,if=virtio,cache=unsafe"
