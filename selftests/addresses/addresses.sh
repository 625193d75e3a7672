#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Who owns an address, with real guests on two hosts: leases of dnsmasq that dhcpcd and networkd
# hold, release and probe again, a clone, a second NIC, proxy ARP, and keepalived with rp_filter.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"
for needed in "dnsmasq dnsmasq-base" "dhcpcd dhcpcd-base" "keepalived keepalived"; do
    command -v "${needed% *}" >/dev/null || skip_all "needs package ${needed#* }"
done
NETWORKD=/lib/systemd/systemd-networkd
[[ -x $NETWORKD ]] || skip_all "needs systemd-networkd"
VIRTUAL=10.77.0.200 SPARE=10.77.0.201 STRANGER=203.0.113.5

# vm1 runs dhcpcd, vm2 networkd, vm3 is their server, and vm4 a guest without rights.
# plain_vm HOST N TAG
plain_vm() {
    vm_space "$2"
    in_vm "$2" sysctl -qw net.ipv4.conf.all.rp_filter=2 && vm_cable "$1" "$2" &&
        ctl_on "$1" vport add "vm$2" --dev "tap$2" --mac "${VM_MAC[$2]}" --tag "$3" &>"$TMP/out"
}
# client N COMMAND...: runs it with a private /run and /var/lib
client() {
    ip -n "${VM[$1]}" -4 addr flush dev eth0
    # shellcheck disable=SC2016
    background "client$1" exec ip netns exec "${VM[$1]}" unshare -m bash -c \
        'mount -t tmpfs none /run && mount -t tmpfs none /var/lib && exec "$@"' client "${@:2}"
    CLIENT[$1]=$LAST
}
# Where /sys is read-only, networkd does not wait for udev.
cat >"$TMP/networkd" <<EOS
#!/bin/sh -e
mount -o remount,ro /sys
mkdir -p /run/systemd/network /run/systemd/netif
printf '%s\\n' '[Match]' Name=eth0 '[Network]' DHCP=ipv4 LinkLocalAddressing=no IPv6AcceptRA=no \
    '[DHCPv4]' UseGateway=no SendDecline=yes >/run/systemd/network/eth0.network
chmod -R a+rX /run
chown -R systemd-network /run/systemd/netif
exec $NETWORKD
EOS
chmod +x "$TMP/networkd"
boots() {
    if (($1 == 1)); then
        client 1 dhcpcd -4 -B -G --noipv4ll -f /dev/null -c /bin/true eth0
    else
        client 2 "$TMP/networkd"
    fi
    until_true 60 has_address "$1" "${VM_IP[$1]}" || because "$(tail -n 3 "$TMP/client$1")"
}
halts() {
    kill "${CLIENT[$1]}" && until_true 30 not is_child "${CLIENT[$1]}" &&
        ip -n "${VM[$1]}" -4 addr flush dev eth0
}
has_address() { [[ -n $(ip -n "${VM[$1]}" -4 -o addr show to "$2") ]]; }
has_learned() {
    ctl_on a -j vport list | jq -e --arg vm "$1" --arg ip "$2" \
        'any(.name == $vm and (.learned_ips | index($ip)))' >/dev/null
}
# is_served SPACE SOURCE
is_served() { in_space "$1" ping -n -q -c 1 -W 0.3 -I "$2" "${VM_IP[3]}"; }
says() { [[ $(ctl_on a status 2>&1 | tr -s ' \n' ' ') == *"$1"* ]]; }

begin() {
    cluster_up a b && plain_vm a 1 app=client && plain_vm b 2 app=client &&
        plain_vm a 3 app=server && plain_vm a 4 app=lab || return 1
    apply_on a --wait 60 <<EOP || return 1
profile default { learned-seconds 16 }
default drop
allow to 224.0.0.18 service vrrp
allow from tag app=client to tag app=server service icmp-echo
allow out from tag app=lab service icmp-echo
EOP
    background dnsmasq exec ip netns exec "$WIRE" dnsmasq -k -C /dev/null -p 0 -u root -K \
        --no-ping --log-facility=- --leasefile-ro --dhcp-range=10.77.0.0,static,1h \
        "--dhcp-host=${VM_MAC[1]},${VM_IP[1]}" "--dhcp-host=${VM_MAC[2]},${VM_IP[2]}"
    boots 1 && boots 2 && until_true 30 is_served "${VM[1]}" "${VM_IP[1]}" &&
        until_true 30 is_served "${VM[2]}" "${VM_IP[2]}"
}
must "the leases of dhcpcd and networkd get their VMs' tags" begin

reboots() {
    halts "$1" && boots "$1" && until_true 30 is_served "${VM[$1]}" "${VM_IP[$1]}" &&
        not grep -q DHCPDECLINE "$TMP/dnsmasq"
}
it "dhcpcd takes no question of dfwd for a duplicate" reboots 1

clones() {
    ip -n "${VM[4]}" addr add "${VM_IP[2]}/24" dev eth0 &&
        no_ping "${VM[4]}" "$WIRE_IP" -c 2 -i 0.3 -I "${VM_IP[2]}" &&
        until_true 30 says "VM vm4 is refused ${VM_IP[2]}, which belongs to VM vm2 on host b"
}
it "a clone on another host is refused, and \`status\` names both" clones
outlasts() {
    halts 2 || return 1
    in_vm 4 ping -n -q -c 5 -W 1 -I "${VM_IP[2]}" "$WIRE_IP" >/dev/null
    not has_learned vm4 "${VM_IP[2]}" && boots 2 &&
        until_true 30 is_served "${VM[2]}" "${VM_IP[2]}" && not grep -q DHCPDECLINE "$TMP/dnsmasq"
}
it "...it gains nothing from a reboot of networkd's VM" outlasts
cured() { ip -n "${VM[4]}" addr del "${VM_IP[2]}/24" dev eth0 && until_true 30 not says refused; }
it "...and the problem ends with its address" cured

is_master() { has_address "$1" $VIRTUAL; }
fails_over() {
    keepalived_on 1 150 && until_true 30 is_served "${VM[1]}" $VIRTUAL && keepalived_on 2 100 &&
        keepalived_end 1 && until_true 30 is_served "${VM[2]}" $VIRTUAL &&
        until_true 30 not has_learned vm1 $VIRTUAL &&
        not grep -q "vm2: address $VIRTUAL has ended" "${HOST_LOG[b]}" && keepalived_end 2
}
it "keepalived's new master keeps the address, in spite of rp_filter" fails_over

reused() {
    halts 1 && ip -n "$WIRE" addr add "${VM_IP[1]}/24" dev w0 || return 1
    is_served "$WIRE" "${VM_IP[1]}" >/dev/null
    until_true 30 grep -q "vm1: address ${VM_IP[1]} has ended: .* another" "${HOST_LOG[a]}" &&
        no_ping "$WIRE" "${VM_IP[3]}" -c 2 -i 0.3 -I "${VM_IP[1]}"
}
it "a machine outside gets no tag with a lease that a VM has left" reused

link_down() {
    ip -n "${VM[1]}" addr add $SPARE/24 dev eth0 && until_true 30 is_served "${VM[1]}" $SPARE &&
        ip -n "${VM[1]}" link set eth0 down && ip -n "$WIRE" addr add $SPARE/24 dev w0 &&
        until_true 30 grep -q "vm1: its device has no carrier" "${HOST_LOG[a]}" &&
        ip -n "${VM[3]}" neigh flush all &&
        until_true 5 no_ping "$WIRE" "${VM_IP[3]}" -c 2 -i 0.3 -I $SPARE
}
it "...nor with the address of a VM whose link is down" link_down

# The second NIC's subnet is reached only through the first.
second_nic() {
    ip link add eth1 netns "${VM[4]}" address 02:00:00:00:78:04 type veth \
        peer name tap4b netns "${HOST_SPACE[a]}" &&
        ctl_on a vport add vm4b --vm vm4 --dev tap4b --mac 02:00:00:00:78:04 &>"$TMP/out" &&
        ip -n "${HOST_SPACE[a]}" link set tap4b up && ip -n "${VM[4]}" link set eth1 up &&
        ip -n "${VM[4]}" addr add 10.78.0.4/24 dev eth1 &&
        ip -n "$WIRE" route add 10.78.0.0/24 dev w0 || return 1
    in_vm 4 ping -n -q -c 1 -W 0.3 10.78.0.9 >/dev/null
    until_true 30 has_learned vm4b 10.78.0.4 && ip -n "${VM[4]}" neigh flush dev eth0 &&
        until_true 30 in_vm 4 ping -n -q -c 1 -W 0.3 -I 10.78.0.4 "$WIRE_IP" &&
        has_learned vm4b 10.78.0.4
}
it "a VM may use one NIC's address on the other, and it stays where it is" second_nic

proxies() {
    in_vm 4 sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 \
        net.ipv4.conf.eth0.proxy_arp=1 net.ipv4.neigh.eth0.proxy_delay=0 &&
        ip -n "${VM[4]}" route add default dev eth1 && ip -n "$WIRE" route add $STRANGER dev w0 &&
        ip -n "${VM[4]}" route add "$WIRE_IP" dev eth0 || return 1
    in_wire ping -n -q -c 3 -W 1 $STRANGER >/dev/null
    ctl_on a drops --vport vm4 | grep -q "$STRANGER.*arp-spoof" && not has_learned vm4 $STRANGER
}
it "what it answers by proxy is not learned" proxies
