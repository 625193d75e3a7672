#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Every offload of a real guest passes, tunnels included. The frames of VM 1, with the newest Linux
# and QEMU, meet dfw twice: on this machine's taps, and in VM 2, which runs Linux 6.1 or
# DFW_GUEST_KERNEL. virtio-net hands their metadata on to VM 2. See support/qemu/offloads.guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -c /dev/net/tun ]] || skip_all "no /dev/net/tun"
export DFW_BUILD=$BUILD
GUEST=$HERE/support/qemu/guest.sh
SERIES=([1]=7.3 [2]=${DFW_GUEST_KERNEL:-6.1})
for series in "${SERIES[@]}"; do
    reason=$(DFW_GUEST_KERNEL=$series "$GUEST" need) || skip_all "$reason"
done
# Segmentation offload for tunnels needs QEMU 10.2.
QEMU=$("$HERE/support/qemu/debian.sh" programs sid qemu-system-{x86,common,data} seabios) ||
    skip_all "Debian's newest QEMU is not available"

PROGRAMS=(bash ethtool gojq ip mountpoint nc nsenter sysctl "$DFWD" "$DFWCTL"
    "$BUILD"/selftests/{frame,offloads})
MODULES=(bridge cls_bpf fou geneve ip6_gre ip_gre sch_ingress sit tun veth virtio_net vxlan)

host_up
# The wire's addresses belong to the server in VM 2.
ip -n "$WIRE" link set w0 down
for n in 1 2; do
    ip -n "$HOST" tuntap add "tap$n" mode tap vnet_hdr &&
        ip -n "$HOST" link set "tap$n" master br0 up || exit 1
done
start() {
    dfwd_start && vport_add 1 &&
        ctl vport add vm2 --dev tap2 --mac "$WIRE_MAC" --ip "$WIRE_IP" --ip "$WIRE_IP6" \
            --ip "${VM_LL[254]}" >/dev/null &&
        printf 'default %s allow\n' in out | apply
}
must "both taps have vports" start

# boot N PATTERN: starts VM N, and waits for that line or for its end
boot() {
    local modules=("${MODULES[@]}")
    export DFW_GUEST_KERNEL=${SERIES[$1]}
    [[ $DFW_GUEST_KERNEL != 6.1 ]] || modules+=(virtio_pci) # later kernels have it built in
    "$GUEST" image "$TMP/image$1" "$HERE/support/qemu/offloads.guest" "${PROGRAMS[@]/#/-p}" \
        "${modules[@]/#/-m}" -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" \
        -f "$HERE/datapath/offload.sh:/dfw/selftests/datapath/offload.sh" \
        -f "$TMP/policy.dfw:/policy.dfw" || exit 1
    background "console$1" in_host env "PATH=$QEMU:$PATH" "$GUEST" boot "$TMP/image$1" -m 1024 \
        -L "$QEMU/../usr/share/qemu" -L "$QEMU/../usr/share/seabios" \
        -netdev "tap,id=net,ifname=tap$1,script=no,downscript=no" \
        -device "virtio-net-pci,netdev=net,mac=${VM_MAC[$1]},romfile="
    until_true 900 grep -q "$2\|^guest: exit\|^qemu" "$TMP/console$1"
}
# report N
report() {
    until_true 900 grep -q '^guest: exit\|^qemu' "$TMP/console$1"
    sed "s/^\(not ok\|ok\) - /&VM $1, Linux ${SERIES[$1]}: /" "$TMP/console$1"
    it "no frame of VM $1 is dropped for its offloads here" says_no 'offload\|l4-' ctl stats "vm$1"
    must "VM $1 ends well" grep -q '^guest: exit 0' "$TMP/console$1"
}
boot 2 '^# ready'
grep -q '^# ready' "$TMP/console2" || report 2
boot 1 '^ok'
report 1
report 2
