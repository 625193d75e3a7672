#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# An edit on the platform never disturbs its guest. The followers run as their unit starts them, in
# a cluster. The audit log shows the states between the steps.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

PVE=$TMP/pve
put() { printf '%s\n' "${@:2}" >"$TMP/new" && mv "$TMP/new" "$1"; }
# Each of these gives its guest, which is named as the platform, the tag step=$1.
tag_proxmox() {
    put "$PVE/nodes/a/qemu-server/101.conf" "name: proxmox" "tags: step-$1" \
        "net0: virtio=${VM_MAC[1]},bridge=br0,firewall=1" "ipconfig0: ip=${VM_IP[1]}/24"
}
tag_libvirt() {
    put "$TMP/etc/qemu/libvirt.xml" "<domain><name>libvirt</name><uuid>2</uuid><metadata>" \
        "<d:vport xmlns:d='urn:dfw' ip='${VM_IP[2]}' tag='step=$1'/></metadata><devices>" \
        "<interface type='bridge'><mac address='${VM_MAC[2]}'/><target dev='tap2'/></interface>" \
        "</devices></domain>"
}
follow() { on a "$BUILD/dfw-follow" -i "${HOST_INSTANCE[a]}" --confined "$@"; }
has() { ctl_on a -j vport show "$1" | jq -e ".tags.step == \"$2\" and .state == \"$3\""; }
# edit PLATFORM STEP STATE
edit() {
    "tag_$1" "$2" && until_true 60 has "$@" ||
        because "not $3: $(ctl_on a vport list 2>&1; cat "$TMP/$1")"
}
writes() { ctl_on a audit | grep -c -e vport-set -e unquarantine; }

begin() {
    mkdir -p "$PVE"/{nodes/a/qemu-server,firewall} "$TMP/etc/qemu" && cluster_up a &&
        apply_on a <<<"default allow" || return 1
    for n in 1 2; do
        vm_space $n && vm_cable a $n && listen "${VM[n]}" 7001 || return 1
    done
    on a ip link set tap1 down name tap101i0 up &&
        background proxmox follow proxmox node=a "folder=$PVE" rules=guests &&
        background libvirt follow libvirt "etc=$TMP/etc" "run=$TMP/run" &&
        edit proxmox a enforcing && edit libvirt a enforcing
}
must "two confined followers in a cluster give their guests vports" begin

# undisturbed PLATFORM VM
undisturbed() {
    local before
    before=$(writes)
    talk "to-$1" "$WIRE" "${VM_IP[$2]}" 7001 && edit "$1" b enforcing && edit "$1" c enforcing &&
        talks "to-$1" || return 1
    (($(writes) == before + 2)) || because "$(ctl_on a audit)"
}
monitors() {
    ctl_on a vport set "$1" --mode monitor >/dev/null 2>&1 && edit "$1" d monitoring &&
        edit "$1" e monitoring && ctl_on a vport set "$1" --mode enforce >/dev/null
}
isolated() {
    ctl_on a quarantine "$1" >/dev/null && edit "$1" f quarantined && edit "$1" g quarantined &&
        closed "$WIRE" "${VM_IP[$2]}" 7001
}
silent_log() { [[ ! -s $TMP/$1 ]] || says_no vport cat "$TMP/$1"; }
vm=0
for platform in proxmox libvirt; do
    vm=$((vm + 1))
    it "$platform: each edit is one write, and a busy connection lives" undisturbed $platform $vm
    it "$platform: the operator's monitor mode outlives edits" monitors $platform
    it "$platform: so does the operator's quarantine" isolated $platform $vm
    it "$platform: the follower has warned of no vport" silent_log $platform
done
