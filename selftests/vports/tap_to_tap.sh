#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Protocols that this machine's kernel may lack, from tap to tap: Geneve, SRv6, ESP and TCP-AO. A
# guest with the newest Linux and QEMU runs them, see support/qemu/tap_to_tap.guest.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -c /dev/net/tun ]] || skip_all "no /dev/net/tun"
export DFW_BUILD=$BUILD DFW_GUEST_KERNEL=7.3
GUEST=$HERE/support/qemu/guest.sh
reason=$("$GUEST" need) || skip_all "$reason"
QEMU=$("$HERE/support/qemu/debian.sh" programs sid qemu-system-{x86,common,data} seabios) ||
    skip_all "Debian's newest QEMU is not available"
PROGRAMS=(bash ethtool ip nc nstat sysctl timeout "$BUILD/selftests/signed_tcp")
MODULES=(esp6 gcm geneve seqiv virtio_net vxlan xfrm_user)

host_up
NICS=()
for n in 1 2 3 4; do
    ip -n "$HOST" tuntap add "tap$n" mode tap vnet_hdr &&
        ip -n "$HOST" link set "tap$n" master br0 up || exit 1
    NICS+=(-netdev "tap,id=net$n,ifname=tap$n,script=no,downscript=no"
        -device "virtio-net-pci,netdev=net$n,mac=${VM_MAC[n]},romfile=")
done
start() {
    dfwd_start && vport_add 1 --ip=fd78:{5,6,7}::1 --ip "${VM_IP[99]}" &&
        vport_add 2 --ip=fd78:{5,6,7}::2 && apply <<END
profile default { max-half-open 64 }
default in drop
default out drop
tunnels: allow service udp 4789-4790, udp 6081-6082, protocol 41, ipsec
servers: allow service bgp, http, tcp 7000
END
}
must "two of four taps have vports" start
"$GUEST" image "$TMP/image" "$HERE/support/qemu/tap_to_tap.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" || exit 1
background console in_host env "PATH=$QEMU:$PATH" "$GUEST" boot "$TMP/image" \
    -L "$QEMU/../usr/share/qemu" -L "$QEMU/../usr/share/seabios" "${NICS[@]}"
until_true 900 guest_over
cat "$TMP/console"
ctl stats | sed 's/^/# /'
it "the guest ends well" grep -q '^guest: exit 0' "$TMP/console"
it "the source route was counted" test "$(dropped vm1 extension)" -gt 0
it "the SYN flood was challenged" test "$(dropped vm2 syn-challenge)" -gt 0
