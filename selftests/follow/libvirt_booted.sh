#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# libvirt on the kernel's Open vSwitch, and under SELinux. A QEMU guest boots Debian 13 with
# systemd, its policy and dfw's packages. The steps are in support/qemu/debian13.guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
. "$HERE/support/nspawn/tests.sh"
need_root
export DFW_BUILD=$BUILD DFW_GUEST_KERNEL=6.12
export DFW_GUEST_APPEND="rdinit=/script security=selinux log_buf_len=8M systemd.show_status=no"
QEMU=$HERE/support/qemu
KERNEL=$BUILD/debian/kernel/$DFW_GUEST_KERNEL
DEBS=("$BUILD"/deb/dfw{,-sync}_*.deb)
[[ -f ${DEBS[0]} ]] || skip_all "needs the packages of \`make deb\`"
PACKAGES=$(for deb in "${DEBS[@]}"; do dpkg-deb -f "$deb" Depends; done | tr ',' '\n' |
    grep -v '^ *dfw' | paste -sd ,)
PACKAGES+=", udev, dbus, nftables, python3, openvswitch-switch"
PACKAGES+=", libvirt-daemon, libvirt-daemon-log, libvirt-daemon-driver-qemu, libvirt-clients"
PACKAGES+=", qemu-system-x86, selinux-policy-default, policycoreutils"
command -v mke2fs >/dev/null || skip_all "needs mke2fs (package e2fsprogs)"
reason=$("$QEMU/guest.sh" need) || skip_all "$reason"
reason=$("$MACHINE" need trixie "$PACKAGES") || skip_all "$reason"

in_debian() { saying "$MACHINE" run "$M" "$@"; }
write_units() {
    local units=$M/root/etc/systemd/system
    # Emulation is slow, so nothing may time out.
    mkdir -p "$units/service.d" &&
        printf '[Service]\nTimeoutStartSec=20min\nWatchdogSec=0\n' >"$units/service.d/slow.conf" &&
        cat >"$units/steps.service" <<'END'
[Unit]
After=multi-user.target
[Service]
SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0-s0:c0.c1023
ExecStart=/bin/sh -c 'exec >/dev/console 2>&1; debian13.guest; echo "guest: exit $$?"; reboot -ff'
[Install]
WantedBy=multi-user.target
END
}
installs() {
    saying "$MACHINE" new "$M" trixie "$PACKAGES" && cp "${DEBS[@]}" "$M/root/root/" &&
        in_debian sh -c 'dpkg -i /root/*.deb && semodule -l | grep -qx dfw'
}
makes_disk() {
    local labels=/etc/selinux/default/contexts/files/file_contexts
    mkdir -p "$M/root/usr/lib/modules" &&
        cp -a "$KERNEL"/lib/modules/* "$M/root/usr/lib/modules/" &&
        install -t "$M/root/usr/local/bin" "$QEMU"/{debian13.guest,send_frames.py} && write_units &&
        in_debian systemctl enable steps &&
        in_debian systemctl mask getty.target serial-getty@ttyS0 ldconfig timers.target &&
        saying chroot "$M/root" setfiles -m -F $labels / &&
        saying mke2fs -q -t ext4 -O ^has_journal -d "$M/root" "$TMP/disk" 2G
}
makes_initramfs() {
    cat >"$TMP/init" <<'END'
#!/bin/sh
mount -t devtmpfs dev /dev
while read -r module; do insmod "$module"; done </modules/order
mkdir /debian && mount -t ext4 /dev/vda /debian && exec switch_root /debian /sbin/init
END
    saying "$QEMU/guest.sh" image "$TMP/image" "$TMP/init" -m virtio_pci -m virtio_blk -m ext4
}
must "the package installs, and adds its module to the policy" installs
must "a disk with Debian 13, and the labels of its files" makes_disk
must "an initramfs that boots it" makes_initramfs
GUEST_SECONDS=3600 run_guest "$TMP/image" -m 2G -device virtio-rng-pci \
    -drive "file=$TMP/disk,format=raw,if=virtio,cache=unsafe"
