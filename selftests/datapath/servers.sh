#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests VMs that serve their own network: dnsmasq as DHCP server and as relay, and a VM that calls
# its own forwarded address.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
for program in dnsmasq dhclient busybox nft; do
    command -v "$program" >/dev/null || skip_all "needs $program"
done
host_up
vm_up 1
vm_up 2

# policy on|off RULES: guard-dhcp of VM 1, and its rules
policy() {
    apply <<EOP
profile dhcpd { guard-dhcp $1 }
group dhcpd { vport vm1 }
default in drop
default out drop
$2
EOP
}
RULES="ask: allow in to 255.255.255.255, ff02::1:2, dhcpd service dhcp, dhcp6 applied-to dhcpd
answer: allow out from dhcpd service dhcp, dhcp6"
has_link_local() { ip -n "$1" -6 addr show scope link -tentative | grep -q fe80; }
begin() {
    dfwd_start && policy off "$RULES" && vport_add 1 --profile dhcpd && vport_add 2 &&
        until_true 30 has_link_local "${VM[1]}" && until_true 30 has_link_local "${VM[2]}"
}
must "a VM that may serve DHCP, and a client" begin

# dnsmasq_in SPACE DEVICE OPTION...
dnsmasq_in() {
    background "dnsmasq-$1" exec ip netns exec "$1" dnsmasq --no-daemon --conf-file=/dev/null \
        --port=0 --interface="$2" --dhcp-leasefile="$TMP/leases-$1" --no-ping "${@:3}"
    until_true 30 grep -q DHCP "$TMP/dnsmasq-$1" || because "$(cat "$TMP/dnsmasq-$1")"
}
RANGES=("--dhcp-range=${VM_IP[2]},static,255.255.255.0" "--dhcp-host=${VM_MAC[2]},${VM_IP[2]}"
    "--dhcp-range=fd77::1000,fd77::1fff,64")
# lease TRIES [OPTION]: -B asks for answers by broadcast
lease() {
    in_vm 2 busybox udhcpc -i eth0 -fnq -T 1 -s /bin/true -t "$@" >"$TMP/said" 2>&1 ||
        because "$(tail -n 2 "$TMP/said") $(ctl drops)"
}
lease6() {
    rm -f "$TMP/lease6"
    background six in_vm 2 dhclient -6 -d -sf /bin/true -lf "$TMP/lease6" -pf "$TMP/pid6" eth0
    until_true 60 grep -q 'Bound to lease' "$TMP/six" || because "$(cat "$TMP/six"; ctl drops)" ||
        return 1
    kill "$LAST"
}
renewal() {
    local n
    leases() { (($(grep -c 'lease of' "$TMP/client") >= $1)); }
    background client in_vm 2 busybox udhcpc -i eth0 -f -T 1 -t 30 -s /bin/true
    # udhcpc can miss a very quick answer, and then broadcasts. One renewal must do without that.
    for n in {1..10}; do
        until_true 30 leases "$n" && kill -USR1 "$LAST" && until_true 30 leases $((n + 1)) || break
        grep -A 1 'sending renew' "$TMP/client" | grep -q 'lease of' && kill "$LAST" && return
    done
    because "$(cat "$TMP/client")"
}
serves() { lease 30 && lease 30 -B && renewal && lease6; }

server() { dnsmasq_in "${VM[1]}" eth0 "${RANGES[@]}" && SERVER=$LAST && serves; }
it "a VM is a DHCP server: unicast and broadcast answers, a renewal, DHCPv6" server
stopped() { policy off "" && not lease 1 && policy on "$RULES" && not lease 1; }
it "...but not without its rules, nor with guard-dhcp on" stopped

# The server is on a network of its own behind the VM's second NIC, which has a vport, too.
relay() {
    kill "$SERVER" && wait "$SERVER"
    vm_space 3
    ip link add eth1 netns "${VM[1]}" address 02:00:00:00:78:01 type veth peer tap1b netns "$HOST"
    ip -n "${VM[3]}" link add eth0 type veth peer tap3 netns "$HOST"
    printf '%s\n' "link add br1 up type bridge" "link set tap1b master br1 up" \
        "link set tap3 master br1 up" | ip -n "$HOST" -batch -
    printf '%s\n' "link set eth1 up" "addr add 10.78.0.1/24 dev eth1" \
        "addr add fd78::1/64 dev eth1 nodad" | ip -n "${VM[1]}" -batch -
    printf '%s\n' "link set eth0 up" "addr add 10.78.0.3/24 dev eth0" \
        "addr add fd78::3/64 dev eth0 nodad" "route add default via 10.78.0.1" \
        "route add default via fd78::1" | ip -n "${VM[3]}" -batch -
    # dnsmasq relays from its address on the clients' network.
    policy off "$RULES
profile relay { guard-dhcp off; guard-address off }
relay: allow out from 10.0.0.0/8, fd00::/8 service dhcp, dhcp6 applied-to vport up" &&
        ctl vport add up --dev tap1b --mac 02:00:00:00:78:01 --ip 10.78.0.1 --ip fd78::1 \
            --profile relay >/dev/null &&
        dnsmasq_in "${VM[3]}" eth0 "${RANGES[@]}" &&
        dnsmasq_in "${VM[1]}" eth0,eth1 "--dhcp-relay=${VM_IP[1]},10.78.0.3" \
            "--dhcp-relay=${VM_IP6[1]},fd78::3" && lease 30 && lease 30 -B && lease6
}
it "a VM is a relay for DHCP and DHCPv6" relay

hairpin() {
    local gateway=10.77.0.250 public=198.51.100.1
    policy off "profile relay { }; open: allow service tcp 7000, ping" &&
        listen "${VM[2]}" 7000 || return 1
    in_host sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
    printf '%s\n' "addr add $gateway/24 dev br0" "link set tap2 type bridge_slave hairpin on" |
        ip -n "$HOST" -batch -
    ip -n "${VM[2]}" route add default via $gateway
    in_host nft -f - <<EOR
table ip nat {
    chain pre { type nat hook prerouting priority dstnat; ip daddr $public dnat to ${VM_IP[2]}; }
    chain post { type nat hook postrouting priority srcnat; ct status dnat masquerade; }
}
EOR
    talk own "${VM[2]}" $public 7000 && talks own || because "$(ctl drops)"
}
impostor() {
    pings "$WIRE" "${VM_IP[2]}" && in_host bridge link set dev up0 learning off &&
        ip -n "$WIRE" link set w0 address "${VM_MAC[2]}" &&
        ip -n "$WIRE" neigh replace "${VM_IP[2]}" lladdr "${VM_MAC[2]}" dev w0 &&
        no_ping "$WIRE" "${VM_IP[2]}" && talks own || return 1
    # The frame has the wire's address, then the VM's.
    listed() { ctl -j drops --reason own-mac | grep -q 0a4d00fe0a4d0002; }
    until_true 30 listed || because "$(ctl drops)"
}
if [[ -e /proc/sys/net/bridge ]]; then
    it "a VM reaches its own forwarded address through a hairpin" hairpin
    it "...while another station with its MAC is stopped" impostor
else
    skip "a hairpin" "needs br_netfilter"
fi
