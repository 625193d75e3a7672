#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# One node of Proxmox VE with its own /etc: what dfw derives for it, rules that close ssh, the error
# node-open, and a VNet's firewall. Debian has no Proxmox VE, so the test plays it.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
if [[ -z ${DFW_OWN_MOUNTS-} ]] && unshare --mount true 2>/dev/null; then
    DFW_OWN_MOUNTS=1 exec unshare --mount "$0"
fi
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ ${DFW_OWN_MOUNTS-} ]] || skip_all "needs a mount namespace"

NODE=10.77.0.200
ENABLED=("[OPTIONS]" "enable: 1")
put() { printf '%s\n' "${@:2}" >"/etc/pve/$1"; }
follow() {
    saying nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" proxmox node=n1 "$@"
}
warns() { grep -q -- "$1" "$TMP/out" || because "no \"$1\" in: $(cat "$TMP/out")"; }
# guest N BRIDGE FIREWALL
guest() {
    vm_up "$1" && ip -n "$HOST" link set "tap$1" down name "tap10$1i0" master "$2" up &&
        put "nodes/n1/qemu-server/10$1.conf" "net0: virtio=${VM_MAC[$1]},bridge=$2,firewall=$3" &&
        listen "${VM[$1]}" 80
}

begin() {
    mkdir "$TMP/etc" && mount -t tmpfs none "$TMP/etc" && MOUNTS+=("$TMP/etc") &&
        mkdir "$TMP"/etc/{changes,work} &&
        mount -t overlay -o "lowerdir=/etc,upperdir=$TMP/etc/changes,workdir=$TMP/etc/work" \
            none /etc &&
        mkdir -p /etc/pve/{nodes/n1/qemu-server,firewall,sdn/firewall} /etc/systemd/system &&
        : >/etc/systemd/system/pve-firewall.service && put firewall/cluster.fw "${ENABLED[@]}" &&
        host_up && ip -n "$HOST" addr add $NODE/24 dev br0 && listen "$HOST" 22 &&
        listen "$HOST" 2222 && listen "$WIRE" 80 && dfwd_start &&
        follow --setup --confirm 0 rules=guests
}
must "a node whose own traffic is left to Proxmox VE" begin

# ---- node-open -----------------------------------------------------------------------------------

is_open() {
    [[ $({ ctl -j status || :; } | jq 'any(.problems[]; .name == "node-open")') == "$1" ]] ||
        because "node-open is not $1"
}
loads() {
    printf '%s\n' '*filter' '-N PVEFW-'{INPUT,HOST-IN} '-A INPUT -j PVEFW-INPUT' \
        '-A PVEFW-INPUT -j PVEFW-HOST-IN' '-A PVEFW-HOST-IN -j DROP' COMMIT | in_host "$1-restore"
}
by_iptables() {
    is_open true && loads iptables && is_open true && loads ip6tables && is_open false &&
        in_host iptables -F INPUT && is_open true
}
it "the node is open unless iptables reaches its rules for both families" by_iptables
in_host iptables -F && in_host ip6tables -F
by_nftables() {
    in_host nft 'table inet proxmox-firewall { chain cluster-in { }; chain input {
        type filter hook input priority 0; udp dport 1900 drop; jump cluster-in; }; }' &&
        is_open true && in_host nft add rule inet proxmox-firewall cluster-in drop && is_open false
}
it "...or nftables has more than a skeleton" by_nftables
in_host nft delete table inet proxmox-firewall

# ---- Derived values ------------------------------------------------------------------------------

old_address() {
    echo "192.168.0.4 n1" >/etc/hosts && follow --once && warns local_network &&
        closed "$WIRE" $NODE 22 && is_open false && echo "$NODE n1" >/etc/hosts && follow --once &&
        not warns local_network && opens "$WIRE" $NODE 22
}
it "with an old address in /etc/hosts, the subnet cannot log in, and dfw says so" old_address
no_route() {
    ip -n "$HOST" route del 10.77.0.0/24 && ip -n "$HOST" route add default dev br0 &&
        follow --once && closed "$WIRE" $NODE 22 && ip -n "$HOST" route add 10.77.0.0/24 dev br0 &&
        follow --once && opens "$WIRE" $NODE 22
}
it "neither can a subnet for which pve-firewall would find no route" no_route
corosync() {
    answers() {
        [[ $(in_wire /usr/bin/python3 "$HERE/support/peer.py" udp $NODE 5405 1) == "$1" ]]
    }
    listen "$HOST" 5405 &&
        put corosync.conf "node {" "name: n1" "ring0_addr: $NODE" "}" "node {" "name: n2" \
            "ring0_addr: n2-link" "}" && follow --once && warns n2-link && answers 0 &&
        put .members "{\"nodelist\": {\"n1\": {\"ip\": \"$NODE\"}, \"n2\": {}}}" &&
        not follow --setup && warns "would close the link n2-link" && rm /etc/pve/.members &&
        echo "$WIRE_IP n2-link" >>/etc/hosts && follow --once && answers 1
}
it "a link of corosync opens only once its name is known, which --setup demands" corosync

# ---- Rules that close ssh ------------------------------------------------------------------------

only_source() {
    put nodes/n1/host.fw "[RULES]" "IN ACCEPT -source ${VM_IP[1]}" "IN DROP -p tcp -dport 22" &&
        follow --once && guest 1 br0 1 &&
        echo "ipconfig0: ip=${VM_IP[1]}/24" >>/etc/pve/nodes/n1/qemu-server/101.conf &&
        put firewall/101.fw "${ENABLED[@]}" "policy_out: DROP" "policy_in: ACCEPT" &&
        follow --once && not warns lockout && opens "$WIRE" "${VM_IP[1]}" 80 &&
        closed "${VM[1]}" $NODE 22
}
it "a guest gets its rules although only it may log in to the node" only_source
other_port() {
    put nodes/n1/host.fw && follow --once &&
        put nodes/n1/host.fw "[RULES]" "IN ACCEPT -p tcp -dport 2222" "IN DROP -p tcp -dport 22" &&
        put firewall/101.fw "${ENABLED[@]}" && follow --once && opens "$WIRE" $NODE 2222 &&
        closed "$WIRE" $NODE 22 && closed "$WIRE" "${VM_IP[1]}" 80
}
it "a node's rule that closes port 22 takes effect, and so do its guests' rules" other_port

# ---- A VNet --------------------------------------------------------------------------------------

# VM 4 is no guest, but a station on the VNet's wire.
vnet() {
    local n
    ip -n "$HOST" link add v1 up type bridge && ip -n "$HOST" addr add 10.1.0.1/24 dev v1 &&
        in_host sysctl -qw net.ipv4.ip_forward=1 && ip -n "$WIRE" route add 10.1.0.0/24 via $NODE &&
        guest 2 v1 0 && guest 3 v1 0 && vm_up 4 && ip -n "$HOST" link set tap4 master v1 || return 1
    for n in 2 3 4; do
        printf '%s\n' "addr flush dev eth0" "addr add "{10.1,172.16}".0.$n/24 dev eth0" \
            "route add default via 10.1.0.1" | ip -n "${VM[n]}" -b - || return 1
    done
    put sdn/vnets.cfg "vnet: v1" " zone z" &&
        put sdn/subnets.cfg "subnet: z-10.1.0.0-24" " vnet v1" " gateway 10.1.0.1" &&
        put nodes/n1/host.fw "[OPTIONS]" "nftables: 1" "[RULES]" "IN ACCEPT" && follow --once &&
        within_vnet opens
}
within_vnet() {
    "$1" "${VM[2]}" 10.1.0.3 80 && "$1" "${VM[2]}" 172.16.0.3 80 && "$1" "${VM[2]}" $NODE 22 &&
        "$1" "$HOST" 10.1.0.2 80 && "$1" "${VM[4]}" 10.1.0.1 22
}
must "the node routes for a VNet" vnet
drops() {
    put sdn/firewall/v1.fw "${ENABLED[@]}" "policy_forward: DROP" "[RULES]" \
        "FORWARD ACCEPT -p tcp -dport 2222" && follow --once && within_vnet closed &&
        closed "${VM[2]}" 172.16.0.3 80 -s 10.1.0.2 && opens "${VM[4]}" 10.1.0.1 2222
}
it "its firewall holds between guests, whatever their addresses, and for the node's traffic" drops
routed() {
    opens "${VM[2]}" "$WIRE_IP" 80 && opens "$WIRE" 10.1.0.2 80 && opens "${VM[4]}" "$WIRE_IP" 80
}
it "...but not for what the node routes" routed
unfiltered_node() { follow --once rules=guests && routed && closed "${VM[2]}" $NODE 22; }
it "a guest's NIC tells the node's addresses from routed ones by itself" unfiltered_node
no_gateway() {
    put sdn/subnets.cfg && follow --once && warns "also hold for what this node routes" &&
        closed "${VM[2]}" "$WIRE_IP" 80
}
it "without a subnet, the firewall holds for routed traffic too, with a warning" no_gateway
