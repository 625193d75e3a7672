#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A transient Linux guest of a real libvirtd keeps its connection when it comes without its flows.
# shellcheck source=selftests/support/libvirt_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "${BASH_SOURCE[0]}")/../support/libvirt_lib.sh"
export DFW_BUILD=$BUILD DFW_GUEST_KERNEL=6.1
GUEST=$HERE/support/qemu/guest.sh
reason=$("$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
GUEST_MEMORY=160
GUEST_BOOT="<kernel>$BUILD/debian/kernel/6.1/vmlinuz</kernel><initrd>$TMP/image</initrd>
    <cmdline>quiet mitigations=off nokaslr norandmaps no_timer_check tsc=unstable</cmdline>"

# Host b has neither the hook nor a follower.
begin() {
    cluster_up a b && mkdir -p "$TMP/libvirt-a/etc/qemu" && libvirtd_on a && libvirtd_on b &&
        echo '#!/bin/sh' >"$TMP/libvirt-b/etc/hooks/qemu" &&
        apply_on a --wait 60 <<<"default in drop
talk: allow in service tcp 7000" || return 1
    background follower on a "$BUILD/dfw-follow" -i "${HOST_INSTANCE[a]}" libvirt \
        "etc=$TMP/libvirt-a/etc" "run=$TMP/libvirt-a/run"
    "$GUEST" image "$TMP/image" "$HERE/bench/standstill.guest" -m virtio_pci -m virtio_net &&
        guest b web 01 "<dfw:vport xmlns:dfw='urn:dfw' ip='${VM_IP[1]}'/>" && starts b web &&
        until_true 300 opens "$WIRE" "${VM_IP[1]}" 7000 && talk web "$WIRE" "${VM_IP[1]}" 7000 &&
        refused "$WIRE" "${VM_IP[1]}" 7001
}
must "an unfiltered guest has a connection" begin

goes_on() { guarded a web && until_true 120 talks web && closed "$WIRE" "${VM_IP[1]}" 7001; }
migrates() {
    saying virsh_on b migrate --live --undefinesource web \
        "qemu+unix:///system?socket=$TMP/libvirt-a/run/libvirt-sock" "tcp://${HOST_ADDRESS[a]}" &&
        goes_on
}
it "it survives a migration to a host with dfw" migrates
has_no_vport() { ctl_on a -j vport list | jq -e 'length == 0'; }
restored() {
    saying virsh_on a save web "$TMP/saved" && until_true 60 has_no_vport &&
        saying virsh_on a restore "$TMP/saved" && goes_on
}
it "...and save and restore, although the vport is deleted in between" restored
boots() {
    stops a web && until_true 60 has_no_vport && saying virsh_on a create --paused "$TMP/web.xml" &&
        [[ $(ctl_on a -j vport show web | jq .adopts) == false ]]
}
it "a guest that boots adopts nothing" boots
