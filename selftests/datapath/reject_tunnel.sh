#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# `reject` answers a VXLAN packet whose inner checksum or segmentation is offloaded.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
start() { dfwd_start && vport_add 1 && apply <<<"no: reject out service vxlan"; }
must "a vport rejects VXLAN" start

# tunnel N REMOTE: the peer 10.78.N.2 needs no ARP, which would have no offload
tunnel() {
    ip -n "${VM[1]}" -batch - <<END
link add vx$1 type vxlan id $1 remote $2 dstport 4789 dev eth0
addr add 10.78.$1.1/24 dev vx$1
link set vx$1 arp off up
END
}
in_vm 1 sysctl -qw net.ipv6.conf.default.disable_ipv6=1
tunnel 4 "$WIRE_IP" && tunnel 6 "$WIRE_IP6" || skip_all "no VXLAN"

# The kernel counts an ICMP message by its type only if its checksum is right.
counter() { in_vm 1 nstat -asz "$1" | awk 'NR == 2 { print $2 }' | as_number; }
# is_answered N COUNTER
is_answered() {
    local before
    before=$(counter "$2")
    knocks_at "${VM[1]}" "10.78.$1.2" 7000
    (($(counter "$2") > before)) || because "no ICMP error: $(ctl stats vm1)"
}
# gso_is_answered N COUNTER: the tunnel sends one GSO frame, and nothing else
gso_is_answered() {
    local before
    before=$(counter "$2")
    has_grown() { (($(counter "$1") > before)); }
    in_vm 1 "$BUILD/selftests/offloads" "10.78.$1.2" && until_true 30 has_grown "$2" ||
        because "no ICMP error: $(ctl stats vm1)"
}
for offload in on off; do
    in_host ethtool -K tap1 tx $offload >/dev/null
    in_vm 1 ethtool -K eth0 rx $offload >/dev/null
    it "IPv4, with offload $offload on the way back" is_answered 4 IcmpInDestUnreachs
    it "IPv6, with offload $offload on the way back" is_answered 6 Icmp6InDestUnreachs
    if grep -qs BPF_F_ADJ_ROOM_DECAP_L4_UDP /sys/kernel/btf/vmlinux; then
        it "...a GSO frame in IPv4" gso_is_answered 4 IcmpInDestUnreachs
        it "...a GSO frame in IPv6" gso_is_answered 6 Icmp6InDestUnreachs
    else
        skip "...a GSO frame" "this kernel cannot cancel a tunnel's segmentation"
    fi
done
