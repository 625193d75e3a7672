#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A guest of QEMU migrates in a fabric of FRR's EVPN, in the order of Proxmox VE: no hook makes it
# wait. All hosts protect themselves, and have the same anycast gateway.
#
#       host a or b                                    host c
#       [tap100i0 br0 vni10]-----VXLAN over m0-----[vni10 br0 up0]-----wire
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
export DFW_BUILD=$BUILD
GUEST=$HERE/support/qemu/guest.sh
reason=$("$GUEST" need) || skip_all "$reason"
[[ -x /usr/lib/frr/bgpd ]] || skip_all "needs frr"
PVE=$TMP/pve
TAP=tap100i0
GATEWAY=10.77.0.250
INVITE=--operator
declare -A QEMUS

each_host() {
    local host
    for host in "${HOSTS[@]}"; do "$1" "$host" || return 1; done
}
runs() { saying ctl_on "$@"; }

# ---- the fabric ----------------------------------------------------------------------------------

# Only host c keeps its cable to the wire.
tunnel_up() {
    if [[ $1 == c ]]; then runs c bridge guard br0 --trust up0 --trust vni10; else
        on "$1" ip link del up0
    fi || return 1
    no_ipv6 "${HOST_SPACE[$1]}" default && ip -n "$SWITCH" link set dev "m$1" mtu 1600 &&
        saying on "$1" ip -batch - <<END
link set m0 mtu 1600
link add vni10 up master br0 type vxlan id 10 local ${HOST_ADDRESS[$1]} dstport 4789 nolearning
link set vni10 type bridge_slave learning off neigh_suppress on
link set br0 address 02:00:00:00:77:fa
address add $GATEWAY/24 dev br0
END
}
# frr_starts HOST DAEMON: it has its own /run, and the group that FRR insists on
frr_starts() {
    # shellcheck disable=SC2016
    background "$2-$1" in_space "${HOST_SPACE[$1]}" sh -c 'mount -nB "$0/group" /etc/group &&
        mount -nB "$0" /run && mount -nB "$0" /var/tmp && exec "$@"' "$TMP/frr-$1" \
        "/usr/lib/frr/$2" -u root -g root -P 0 -f "/run/$2.conf"
    until_true 60 test -S "$TMP/frr-$1/frr/$2.vty" || because "$(tail -n 3 "$TMP/$2-$1")"
}
speaks_evpn() {
    local folder=$TMP/frr-$1 peer
    mkdir -p "$folder/frr" && : >"$folder/zebra.conf" &&
        printf 'root:x:0:\nfrrvty:x:1:root\n' >"$folder/group" || return 1
    {
        printf '%s\n' "router bgp 65000" "bgp router-id ${HOST_ADDRESS[$1]}" \
            "neighbor hosts "{peer-group,"remote-as internal","timers connect 1"}
        for peer in "${HOSTS[@]}"; do
            [[ $peer == "$1" ]] || echo "neighbor ${HOST_ADDRESS[$peer]} peer-group hosts"
        done
        printf '%s\n' "address-family l2vpn evpn" "neighbor hosts activate" advertise-all-vni
    } >"$folder/bgpd.conf"
    frr_starts "$1" zebra && frr_starts "$1" bgpd
}
# routes_to HOST MAC: host c soon tunnels the frames for that MAC to this host
routes_to() {
    has_route() { [[ $(on c bridge fdb show dev vni10) == *"$2 dst ${HOST_ADDRESS[$1]} "* ]]; }
    until_true 90 has_route "$@" || because "no route to $1: $(on c bridge fdb show dev vni10)"
}
protects_itself() { runs "$1" vport add "host-$1" --type host --tag role=host --confirm 0; }
fabric_up() {
    apply_on a --wait 60 <<END || return 1
tier hosts applied-to tag role=host {
    fabric: allow in from tag role=host service tcp 179, udp 4789
    calls:  allow out
}
default in drop
END
    each_host tunnel_up && each_host protects_itself && each_host speaks_evpn &&
        routes_to a 00:00:00:00:00:00 && routes_to b 00:00:00:00:00:00
}

# ---- the guest -----------------------------------------------------------------------------------

follows() {
    background "follower-$1" on "$1" "$BUILD/dfw-follow" -i "${HOST_INSTANCE[$1]}" proxmox \
        "node=$1" "folder=$PVE" rules=guests
}
proxmox_up() {
    mkdir -p "$PVE"/nodes/{a,b,c}/qemu-server "$PVE/firewall" || return 1
    printf '%s\n' "[OPTIONS]" "enable: 1" >"$PVE/firewall/cluster.fw"
    printf '%s\n' "[OPTIONS]" "enable: 1" "[IPSET ipfilter-net0]" "${VM_IP[1]}" "${VM_IP6[1]}" \
        "[RULES]" "IN ACCEPT -p tcp -dport 80,7000" >"$PVE/firewall/100.fw"
    printf '%s\n' "name: web" "net0: virtio=${VM_MAC[1]},bridge=br0,firewall=1" \
        >"$PVE/nodes/a/qemu-server/100.conf"
    each_host follows && has_role a active
}
has_role() {
    is_role() { [[ $(ctl_on "$1" -j migrate status web | jq -r '.host + .role') == "$1$2" ]]; }
    until_true 60 is_role "$@" || because "not $2 on $1: $(ctl_on "$1" migrate status web 2>&1)"
}
# qmp HOST COMMAND [ARGUMENTS]
qmp() {
    printf '{"execute": "qmp_capabilities"} {"execute": "%s", "arguments": {%s}}' "$2" "${3-}" |
        nc -UN -w 10 "$TMP/$1.qmp"
}
qemu_is() {
    has_status() { [[ $(qmp "$1" query-status) == *"\"status\": \"$2\""* ]]; }
    until_true 300 has_status "$@" || because "QEMU on $1 is not $2: $(tail -n 2 "$TMP/qemu-$1")"
}
# qemu_starts HOST [OPTION..]
qemu_starts() {
    on "$1" ip tuntap add $TAP mode tap vnet_hdr && on "$1" ip link set $TAP master br0 up ||
        return 1
    background "qemu-$1" on "$1" "$GUEST" boot "$TMP/image" -serial null \
        -netdev "tap,id=net,ifname=$TAP,script=no,downscript=no" \
        -device "virtio-net-pci,netdev=net,mac=${VM_MAC[1]},romfile=" \
        -qmp "unix:$TMP/$1.qmp,server=on,wait=off" "${@:2}"
    QEMUS[$1]=$LAST
}
qemu_ends() { pid_end "${QEMUS[$1]}" KILL && on "$1" ip link del $TAP; }
boots() {
    local nc
    nc=$(readlink -f "$(command -v nc)")
    saying "$GUEST" image "$TMP/image" "$HERE/support/qemu/vm.guest" -m virtio_pci -m virtio_net \
        -f "$nc:/bin/nc.openbsd" -p "$nc" && proxmox_up && qemu_starts a || return 1
    until_true 600 in_wire nc -z -w 1 "${VM_IP[1]}" 7000 || because "$(tail -n 2 "$TMP/qemu-a")"
}

awaits_guest() { qemu_starts "$1" -S -incoming "unix:$TMP/memory-$1" && qemu_is "$1" inmigrate; }
# resumes FROM TO: the source's QEMU stays, with its tap
resumes() {
    saying qmp "$1" migrate "\"uri\": \"unix:$TMP/memory-$2\"" && qemu_is "$2" paused &&
        mv "$PVE/nodes/$1/qemu-server/100.conf" "$PVE/nodes/$2/qemu-server/" &&
        saying qmp "$2" cont && qemu_is "$2" running
}

# ---- the scenario --------------------------------------------------------------------------------

connects() { talk four "$WIRE" "${VM_IP[1]}" 7000 && talk six "$WIRE" "${VM_IP6[1]}" 7000; }
# serves_on HOST
serves_on() {
    routes_to "$1" "${VM_MAC[1]}" && talks four && talks six && opens "$WIRE" "${VM_IP[1]}" 80 &&
        closed "$WIRE" "${VM_IP[1]}" 81 && opens "${HOST_SPACE[$1]}" "${VM_IP[1]}" 80
}
# settles FROM TO
settles() { qemu_ends "$1" && has_role "$2" active && serves_on "$2"; }

must "three hosts are one cluster" cluster_up a b c
must "BGP passes their own vports, and makes a fabric" fabric_up
must "a guest boots on host a" boots
must "the wire connects to it" connects
it "its rules hold, for the wire and for its gateway" serves_on a
it "the hosts' other ports are closed" closed "${HOST_SPACE[a]}" "${HOST_ADDRESS[b]}" 7001

prepared() { awaits_guest b && has_role b prepared && resumes a b && serves_on b && settles a b; }
must "it migrates with its route and its connections" prepared

has_announced() { (($(on a ip -j -s link show $TAP | jq '.[0].stats64.rx.packets') >= 5)); }
late() {
    local status
    kill -STOP "${DFWD_PIDS[a]}"
    awaits_guest a && resumes b a && until_true 60 has_announced
    status=$?
    kill -CONT "${DFWD_PIDS[a]}"
    ((status == 0)) && serves_on a && settles b a
}
must "so it does back to a stalled dfwd, whose guard drops its announcements" late

is_green() {
    until_true 60 runs "$1" status && not grep -q flows-lost "$TMP/out" ||
        because "on $1: $(cat "$TMP/out")"
}
it "no host complains, of lost flows or of the gateway that all have" each_host is_green
no_false_alarm() {
    # The guest's gratuitous ARP has reached the tap that it had left.
    runs c drops --all --since 1h && grep -q own-mac "$TMP/out" || return 1
    local others='map(select(.reason | IN("rule", "default", "moving") | not))'
    ctl_on c -j drops --since 1h 2>/dev/null | jq -e "length > 0 and $others == []" >/dev/null ||
        because "$(ctl_on c drops --since 1h)"
}
it "no drop looks like an attack, or is that of a valid segment" no_false_alarm
