#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Cases in the form of Proxmox VE's own tests, with real packets. Those in proxmox/ follow from the
# source of its two firewalls. DFW_PROXMOX names pve-firewall's folder test/, or a part of it.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root

PVE=$TMP/pve
NODE=$PVE/nodes/n1
GUESTS=${ID}g
# port DEVICE END BRIDGE LAST: the other end is in GUESTS, and its MAC ends in LAST
port() {
    ip link add "$2" netns "$GUESTS" address "02:00:00:00:00:$4" up type veth peer name "$1" \
        netns "$HOST" && ip -n "$HOST" link set "$1" master "$3" up
}
# card KIND ID N BRIDGE LAST [OPTIONS]
card() {
    local device=tap folder=qemu-server end=$1$2i$3
    [[ $1 == vm ]] || device=veth folder=lxc
    echo "net$3: hwaddr=02:00:00:00:00:$5,bridge=$4,firewall=1${6:-}" >>"$NODE/$folder/$2.conf"
    port "$device$2i$3" "${end%i0}" "$4" "$5"
}
ring() { printf 'node {\nname: n%s\nring0_addr: 172.16.1.%s\nring1_addr: 172.16.2.%s\n}\n' "$@"; }
begin() {
    mkdir -p "$NODE"/{qemu-server,lxc} && space_add "$HOST" && space_add "$GUESTS" &&
        in_host sysctl -qw net.ipv6.conf.default.disable_ipv6=1 \
            net.ipv4.conf.{all,default}.rp_filter=0 || return 1
    for n in 0 1 2; do
        ip -n "$HOST" link add vmbr$n up address "02:00:00:00:0$n:01" type bridge mcast_snooping 0
        ((n)) && ip -n "$HOST" link add up$n up master vmbr$n type veth peer name down$n &&
            ip -n "$HOST" link set down$n master vmbr0 up
    done
    ip -n "$HOST" link property add dev vmbr0 altname lan &&
        ip -n "$HOST" addr add 10.9.0.254/24 dev vmbr1 &&
        in_host sysctl -qw net.ipv4.conf.vmbr{0,1}.forwarding=1 || return 1
    ip -n "$HOST" addr add 172.16.1.2/24 dev vmbr0 && ip -n "$HOST" route add default dev vmbr0 &&
        port eth0 outside vmbr0 02 && port tap900i0 nfvm vmbr0 03 && card vm 100 0 vmbr0 10 &&
        card vm 100 1 vmbr1 11 && card vm 100 2 vmbr2 12 && card vm 101 0 vmbr0 13 &&
        card vm 110 0 vmbr1 14 && card ct 200 0 vmbr0 20 ,ip=10.0.200.1/24 &&
        card ct 201 0 vmbr0 21 ,ip=10.0.200.2/24 || return 1
    # With iptables, Proxmox VE puts a bridge between a filtered card and its vmbr.
    printf '%s\n' "link add fwbr101i0 up type bridge mcast_snooping 0" \
        "link add fwln101i0 up master fwbr101i0 type veth peer name fwpr101p0" \
        "link set fwpr101p0 up master vmbr0" "link set tap101i0 master fwbr101i0" |
        ip -n "$HOST" -b - || return 1
    echo "net0: virtio=02:00:00:00:00:03,bridge=vmbr0" >"$NODE/qemu-server/900.conf"
    { ring 1 2 2 2 3 3 3 11 11 && printf 'totem {\n transport: udp\n}\n'; } >"$PVE/corosync.conf"
    echo '{"nodelist": {"n1": {"ip": "172.16.1.2"}}}' >"$PVE/.members"
    dfwd_start
}
must "a node with the guests of the cases" begin
follow() {
    nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" "$1" proxmox "folder=$PVE" node=n1
}
set_up() {
    follow --setup >"$TMP/out" 2>&1 && grep -q "dfw follows proxmox" "$TMP/out" &&
        { ctl -j status || :; } | jq -e '.attached == 8 and
            (.guards | map(select(.follower and .name == "*" and .fault == null)) | length) == 2 and
            all(.unguarded[]; .blocked | not)' >/dev/null && follow --confirm >/dev/null ||
        because "$(cat "$TMP/out"; ctl status)"
}
it "one command filters the guests, and guards their bridges" set_up

cases() {
    rm -rf "$PVE/firewall" "$PVE/sdn" "$NODE/host.fw" && cp -r "$1" "$PVE/firewall" &&
        { [[ ! -e $1/sdn ]] || cp -r "$1/sdn" "$PVE"; } &&
        { [[ ! -e $1/host.fw ]] || cp "$1/host.fw" "$NODE"; } &&
        follow --once 2>"$TMP/out" &&
        /usr/bin/python3 "$HERE/import/proxmox_cases.py" "$ID" "$1/tests" >"$TMP/out" 2>&1 &&
        [[ $(cat "$TMP/out") =~ ^[1-9][0-9]*\ cases$ ]] && echo "# $(cat "$TMP/out")" ||
        because "$(sed '2,$s/^/# /' "$TMP/out"; ctl drops | tail -n 8)"
}
[[ -d ${DFW_PROXMOX:-} ]] || skip "Proxmox VE's own cases" "DFW_PROXMOX names no folder"
for tests in "$HERE"/follow/proxmox/*/tests ${DFW_PROXMOX:+"$DFW_PROXMOX"/*/tests}; do
    it "Proxmox VE's verdicts: $(basename "${tests%/*}")" cases "${tests%/*}"
done

# manages_from PREFIX LINE..: the node's rules have the prefix if /etc/hosts has these lines
# shellcheck disable=SC2016
manages_from() {
    printf '[OPTIONS]\nenable: 1\n' >"$PVE/firewall/cluster.fw" &&
        rm -f "$NODE/host.fw" "$PVE/.members" && printf '%s\n' "${@:2}" >"$TMP/hosts" &&
        in_host unshare -m sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$TMP/hosts" \
            "$BUILD/dfw-follow" --print proxmox "folder=$PVE" node=n1 >"$TMP/out" &&
        jq -e --arg prefix "$1" '.["node n1"].policy | tostring | contains($prefix)' "$TMP/out" \
            >/dev/null
}
it "a lone node is managed from the network of its address in /etc/hosts" \
    manages_from 10.9.0.0/24 "127.0.1.1 n1" $'10.9.0.254\tn1.example n1'
from_none() {
    not manages_from 172.16.1.0/24 "10.9.0.254 n11 # n1" && grep -q local_network: "$TMP/out"
}
it "...or else from none, with a warning" from_none
