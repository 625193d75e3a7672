#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Guests of Proxmox VE on the test bed: migrations between nodes with and without dfw, and a guest
# that answers on another card than it is called on.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
pve_up

# The second card of web1 has 10.78.0.1. Its client is behind the guest's default route.
SECOND_IP=10.78.0.1 SECOND_MAC=02:00:00:00:78:01 CLIENT=198.51.100.9
plug_second() {
    guest_ip web1 link add "second-$1" up type veth peer name tap101i1 netns "${HOST_SPACE[$1]}" &&
        beside "$1" ip link set tap101i1 up master br0
}
resume_second() {
    guest_ip web1 link set "second-$1" master eth1 &&
        in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth1
}
second_card() {
    in_vm 1 sysctl -qw net.ipv4.conf.all.{rp_filter=2,arp_ignore=1,arp_announce=2} &&
        guest_ip web1 link add eth1 up address $SECOND_MAC type bridge mcast_snooping 0 &&
        guest_ip web1 address add $SECOND_IP/24 dev eth1 &&
        guest_ip web1 route add default via "$WIRE_IP" &&
        ip -n "$WIRE" address add $CLIENT/32 dev lo &&
        ip -n "$WIRE" route add $SECOND_IP dev guests src $CLIENT &&
        qm_rules web1 "IN ACCEPT -i net1 -p tcp -dport 80" "IN ACCEPT -i net1 -p icmp" &&
        qm_set web1 net1 "virtio=$SECOND_MAC,bridge=br0,firewall=1" &&
        plug_second a && resume_second a && listen "${VM[1]}" 80
}
is_served() {
    opens "$WIRE" $SECOND_IP 80 && closed "$WIRE" $SECOND_IP 81 &&
        saying in_wire ping -c 1 -w 30 -s 4000 $SECOND_IP
}

must "node a is set up alone" pve_setup a
two_cards() {
    second_card && is_enforced web1:1 a && is_served && talk second "$WIRE" $SECOND_IP 80
}
scenario "a guest answers by its first card what its second has received" two_cards

# conntrack takes a connection's first packet there for a request, even if it is a reply.
leaves() {
    qm_rules db1 "IN ACCEPT -p tcp -dport 1024:65535" && pve_firewall_has b 1024:65535 &&
        qm_migrate db1 b && nap 3 && qm_rules db1
}
scenario "a VM from a node without dfw keeps its connections" qm_migrate db1 a
returns() { leaves && qm_migrate db1 a; }
scenario "...and so does one that returns to its outdated flows" returns

joins() { pve_setup c && holds c '[.hosts[].state] == ["alive", "alive"]' cluster status; }
must "node c is set up, too" joins
migrates() {
    plug_second c && qm_migrate web1 c && guest_ip web1 link del second-a && resume_second c &&
        is_enforced web1:1 c && talks second && is_served &&
        holds c '.adopts == false' vport show web1:1
}
scenario "the guest with two cards migrates with its flows" migrates
returns_elsewhere() { leaves && qm_migrate db1 c && is_enforced db1 c; }
scenario "a VM keeps its connections between two nodes by way of one without dfw" returns_elsewhere
