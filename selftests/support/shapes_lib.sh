# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2119,SC2317
#
# The host networks that operators run, shape by check. docs/reference/host-networks.md has the same
# table.
# Source lib.sh first. PROBE is the program support/probe.c; OVS is a folder with the programs of
# Open vSwitch and its schema, and FRR the unpacked package frr. Both may be empty.
#
# A shape is a row of SHAPES and a function shape_NAME. The function starts from the plain host of
# lib.sh without VMs, and may set the variables of defaults(). VMs 1 and 2 then get vports, and VM 3
# gets none. A function also_NAME, if there is one, checks more while all that is active.
#
#   needs     functions has_X. The shape is skipped if one fails
#   verdicts  whether dfw can filter there; if not, the vports must be listed as open
#   guard     the kind of guard that works there; no: the command is refused
#   bypass    whether it is on at all devices
SHAPES='
name      | needs       | verdicts | guard       | bypass | title
bridge    |             | yes      | bridge      | yes    | Linux bridge
vlans     | vlans bonds | yes      | bridge      | yes    | VLAN-aware bridge on a bond, and a trunk
on_vlan   | vlans bonds | yes      | bridge      | yes    | bridge on a VLAN device of a bond
proxmox   |             | yes      | bridge      | no     | Proxmox VE with fwbr, fwln and fwpr
nat       |             | yes      | bridge      | yes    | NAT network
hairpin   | netfilter   | yes      | bridge      | no     | NAT network with hairpin mode
routed    |             | yes      | routed      | yes    | routed, with proxy ARP
vxlan     |             | yes      | bridge      | yes    | VXLAN with neigh_suppress
evpn      | frr         | yes      | bridge      | yes    | EVPN by FRR, with neigh_suppress
ovs       | ovs_kernel  | yes      | openvswitch | no     | Open vSwitch, kernel datapath
ovs_fwbr  | ovs_kernel  | yes      | openvswitch | no     | Proxmox VE on Open vSwitch
ovs_user  | ovs         | no       | no          | no     | Open vSwitch, user-space datapath
macvtap   | macvtap     | yes      | no          | no     | macvtap
firewall  | netfilter   | yes      | bridge      | no     | host firewall with br_netfilter
shaper    | ifb         | yes      | bridge      | no     | ingress qdisc with a shaper on an ifb
mirror    |             | yes      | bridge      | no     | mirror of a VM
program   | tcx         | yes      | bridge      | no     | another tcx program that was there first
servers   | dnsmasq     | yes      | bridge      | yes    | DHCP server and nested guest in a VM
'

POLICY='default in drop
default out drop
yes: allow service tcp 7000, udp 7000, ping
no: reject service tcp 7002, udp 7002
profile server { guard-dhcp off; guard-mac off }
group dhcpd { vport vm1 }
ask: allow in to 255.255.255.255, dhcpd service dhcp applied-to dhcpd
answer: allow out from dhcpd service dhcp'

# ---- the kernel and other software ---------------------------------------------------------------

makes() { h link add name trial "$@" 2>/dev/null && h link del trial; }
has_vlans() {
    makes link up0 type vlan id 1 && makes type bridge vlan_filtering 1 ||
        because "the kernel has no VLANs"
}
has_bonds() { makes type bond || because "the kernel has no bonds"; }
has_ifb() { makes type ifb || because "the kernel has no ifb"; }
has_macvtap() { makes link br0 type macvtap || because "the kernel has no macvtap"; }
has_netfilter() { [[ -d /proc/sys/net/bridge ]] || because "the kernel has no br_netfilter"; }
has_tcx() { "$PROBE" pass "$WIRE" lo >/dev/null || because "the kernel has no tcx"; }
has_dnsmasq() { type dnsmasq busybox &>/dev/null || because "needs dnsmasq and busybox"; }
has_frr() { [[ ${FRR:-} ]] || because "FRR is not here"; }
has_ovs() { [[ $OVS ]] || because "Open vSwitch is not here"; }
has_ovs_kernel() {
    [[ -d /sys/module/openvswitch ]] || because "the kernel has no Open vSwitch" || return 1
    has_ovs
}

# Unpacks Debian's Open vSwitch, and sets OVS. The libraries that this machine lacks lie there, too.
ovs_fetch() {
    local tree file libraries=usr/lib/x86_64-linux-gnu
    OVS=
    tree=$(DFW_BUILD=$BUILD "$HERE/support/qemu/debian.sh" programs bookworm \
        openvswitch-{switch,common}) ||
        return 1
    tree=${tree%/*} OVS=$TMP/ovs
    mkdir "$OVS" && ln -s -t "$OVS" "$tree"/usr/bin/{ovs-vsctl,ovs-ofctl,ovsdb-tool} \
        "$tree"/usr/{sbin/ovsdb-server,lib/openvswitch-switch/ovs-vswitchd} \
        "$tree/usr/share/openvswitch/vswitch.ovsschema" || exit 1
    for file in "$tree/$libraries"/*.so*; do
        [[ -e /$libraries/${file##*/} ]] || ln -s "$file" "$OVS"
    done
    export LD_LIBRARY_PATH=$OVS
}
vsctl() { in_host "$OVS/ovs-vsctl" -vconsole:err --timeout=300 "$@"; }
vswitchd_up() { background vswitchd in_host "$OVS/ovs-vswitchd" && VSWITCHD=$LAST; }
# ovs_up DATAPATH: the bridge ovs0 takes the place of br0
ovs_up() {
    h link del br0 && rm -f "$TMP/conf.db" &&
        "$OVS/ovsdb-tool" create "$TMP/conf.db" "$OVS/vswitch.ovsschema" || return 1
    background ovsdb in_host "$OVS/ovsdb-server" "$TMP/conf.db" "--remote=punix:$TMP/db.sock"
    OVSDB=$LAST
    until_true 60 test -S "$TMP/db.sock" && vsctl --no-wait init && vswitchd_up &&
        vsctl add-br ovs0 -- set bridge ovs0 "datapath_type=$1" -- add-port ovs0 up0 ||
        because "no Open vSwitch: $(tail -n 2 "$TMP/vswitchd")" || return 1
    GUARD=(bridge guard ovs0)
}
ovs_down() {
    [[ $OVSDB ]] || return 0
    vsctl del-br ovs0
    kill "$VSWITCHD" "$OVSDB"
    wait "$VSWITCHD" "$OVSDB"
    OVSDB=
}

# ---- parts of shapes -----------------------------------------------------------------------------

h() { ip -n "$HOST" "$@"; }
# batch SPACE COMMAND..: commands of ip
batch() { printf '%s\n' "${@:2}" | ip -n "$1" -batch -; }

defaults() {
    CABLE=veth                       # or tap, or macvtap
    PLUG=on_bridge                   # gets N; connects tapN, and gives the VM its addresses
    GUARD=(bridge guard br0)         # the command, without --trust
    TRUST=(--trust up0)              # its option; without it the command is refused if OWN is set
    OWN=                             # the host's device that the refusal names
    UPLINK=up0
    OUTSIDE=("$WIRE_IP" "$WIRE_IP6") # the wire, as VMs call it
    PUBLIC=("${VM_IP[1]}" "${VM_IP6[1]}") # VM 1, as the wire calls it
    OPTIONS=()                       # by N: more options of `vport add`
}

# addresses SPACE DEVICE IPV4 IPV6
addresses() { batch "$1" "addr add $3/24 dev $2" "addr add $4/64 dev $2 nodad" "link set $2 up"; }
vm_addresses() { addresses "${VM[$1]}" "${2:-eth0}" "${VM_IP[$1]}" "${VM_IP6[$1]}"; }
on_bridge() { h link set "tap$1" master "${2:-br0}" && vm_addresses "$1"; }

card() {
    "cable_$CABLE" "$1" && ip -n "${VM[$1]}" link set eth0 address "${VM_MAC[$1]}" up &&
        h link set "tap$1" up && "$PLUG" "$1"
}
cable_veth() {
    h link add "tap$1" address "fe${VM_MAC[$1]#??}" type veth peer name eth0 netns "${VM[$1]}"
}
relay() {
    # The relay of a deleted device may still have the VM's end.
    if [[ ${RELAYS[$1]-} ]] && is_child "${RELAYS[$1]}"; then
        { kill -9 "${RELAYS[$1]}" && wait "${RELAYS[$1]}"; } 2>/dev/null
    fi
    background "cable$1" "$PROBE" cable "$HOST" "$2" "${VM[$1]}" eth0
    RELAYS[$1]=$LAST
    until_true 60 grep -q ready "$TMP/cable$1" || because "$(cat "$TMP/cable$1")"
}
cable_tap() { relay "$1" "tap$1" && h link set "tap$1" address "fe${VM_MAC[$1]#??}"; }
cable_macvtap() {
    local node
    h link add "tap$1" link up0 address "${VM_MAC[$1]}" type macvtap mode bridge &&
        h link set "tap$1" allmulticast on &&
        node=$(macvtap_node "tap$1") && relay "$1" "$node"
}

# The wire's addresses move to another of its devices.
wire_on() {
    ip -n "$WIRE" addr flush dev w0 scope global && addresses "$WIRE" "$1" "$WIRE_IP" "$WIRE_IP6"
}

bond_up() {
    batch "$HOST" "link add bond0 type bond mode active-backup" "link set up0 down nomaster" \
        "link set up0 master bond0" "link set bond0 up" &&
        ip -n "$WIRE" link add link w0 name w0.10 type vlan id 10 && wire_on w0.10
}

# The host routes between the VMs' network and another one on up0.
router_up() {
    OUTSIDE=(198.51.100.2 2001:db8::2)
    h link set up0 nomaster && ip -n "$WIRE" addr flush dev w0 scope global &&
        in_host sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
            net.ipv6.conf.{all,default}.disable_ipv6=0 &&
        addresses "$HOST" up0 198.51.100.1 2001:db8::1 && addresses "$WIRE" w0 "${OUTSIDE[@]}" &&
        batch "$WIRE" "route add default via 198.51.100.1" "route add ::/0 via 2001:db8::1" &&
        h route add default via 198.51.100.2
}

# ---- shapes --------------------------------------------------------------------------------------

shape_bridge() { CABLE=tap; }
also_bridge() {
    refuses 1,2 "neither a Linux bridge" ctl bridge guard up0 && any_port_name && by_pattern &&
        any_bridge_name && restored "table bridge dfw-$ID" && not_filtered
}
# Another program comes before dfw's, so the vport is open, and no longer counts.
not_filtered() {
    vport_add 3 && third filtered && background xdp "$PROBE" xdp "$HOST" tap3 &&
        until_true 30 status_has '[.open[].vport] == ["vm3"]' && until_true 30 shut &&
        kill "$LAST" && third filtered && did vport del vm3
}
rename() { h link set dev "$1" down && h link set dev "$1" name "$2" up; }
# nft reads a number as a name first: a port named after tap1's index must not get its rights.
any_port_name() {
    local name
    for name in "$(h -j link show tap1 | jq '.[0].ifindex')" 'a"}\;#' $'a\xff'; do
        rename tap3 "$name" && ctl status >/dev/null && shut &&
            did "${GUARD[@]}" "${TRUST[@]}" --trust "$name" && third open &&
            did "${GUARD[@]}" "${TRUST[@]}" && rename "$name" tap3 ||
            because "$name: $FAIL_REASON" || return 1
    done
}
anew_open() { h link del tap3 && card 3 && third open; }
by_pattern() {
    did "${GUARD[@]}" "${TRUST[@]}" --trust 'tap*' && names '[]' && without_dfwd anew_open &&
        did "${GUARD[@]}" "${TRUST[@]}" --trust 't?p[3-5]' && third open && fix_neighbours &&
        did "${GUARD[@]}" "${TRUST[@]}" --trust 'tap4*' && shut
}
# A guard leaves other bridges alone, and takes a bridge of any name.
any_bridge_name() {
    local name
    for name in br1 'b"r'; do
        did bridge open br0 && rename br0 "$name" &&
            did "${GUARD[@]}" && third open && did bridge guard "$name" "${TRUST[@]}" && shut &&
            filters && did bridge open "$name" && rename "$name" br0 &&
            did "${GUARD[@]}" "${TRUST[@]}" ||
            because "$name: $FAIL_REASON" || return 1
    done
}
# restored TEXT: dfwd notices `nft flush TEXT` by itself
restored() { in_host nft "flush $1" && until_true 30 shut && filters; }

shape_vlans() {
    PLUG=on_vlans TRUST=(--trust bond0) OWN=bond0 UPLINK=bond0 OPTIONS=([2]="--vlan 2-4094")
    bond_up && h link set br0 type bridge vlan_filtering 1 && h link set bond0 master br0 &&
        in_host bridge vlan add dev bond0 vid 10
}
# protects DEVICE PEER NET: a host's vport on the device filters the wire's device PEER, and leaves
# the VMs alone
protects() {
    local own=("10.$3.0.1" "fd$3::1") far=("10.$3.0.2" "fd$3::2")
    in_host sysctl -qw "net/ipv6/conf/$1/disable_ipv6=0" && addresses "$HOST" "$1" "${own[@]}" &&
        addresses "$WIRE" "$2" "${far[@]}" && probe open "$WIRE" "$HOST" "${own[@]}" &&
        did vport add me --type host --dev "$1" --confirm 0 &&
        status_has '.host_vports[0].enforcing and all(.guards[]; .fault == null)' &&
        probe filtered "$WIRE" "$HOST" "${own[@]}" && probe filtered "$HOST" "$WIRE" "${far[@]}" &&
        filters && did vport del me
}
also_vlans() {
    in_host bridge vlan add dev br0 vid 10 self &&
        h link add link br0 name br0.10 type vlan id 10 && protects br0 w0 81 &&
        protects br0.10 w0.10 82
}
also_on_vlan() {
    refuses 1,2 "port of bond0" ctl vport add me --type host --dev up0 && protects bond0 w0 81
}
# VM 2 is on a trunk.
on_vlans() {
    if (($1 != 2)); then
        on_bridge "$1" && in_host bridge vlan add dev "tap$1" vid 10 pvid untagged
        return
    fi
    h link set tap2 master br0 && in_host bridge vlan add dev tap2 vid 10 &&
        ip -n "${VM[2]}" link add link eth0 name eth0.10 type vlan id 10 && vm_addresses 2 eth0.10
}

shape_on_vlan() {
    TRUST=(--trust 'bond0.*') OWN=bond0.10 UPLINK=bond0.10
    bond_up && h link add link bond0 name bond0.10 up master br0 type vlan id 10
}

shape_proxmox() { PLUG=on_fwbr; }
also_proxmox() { protects br0 w0 81; }
on_fwbr() {
    [[ $(h link show "fwbr$1" 2>/dev/null) ]] ||
        batch "$HOST" "link add fwbr$1 up type bridge mcast_snooping 0" \
            "link add fwln$1 up master fwbr$1 type veth peer name fwpr$1" \
            "link set fwpr$1 up master br0" || return 1
    on_bridge "$1" "fwbr$1"
}

shape_nat() {
    PLUG=behind_nat TRUST=()
    router_up && h link set br0 address 02:00:00:00:77:fa &&
        addresses "$HOST" br0 10.77.0.250 fd77::fa && PUBLIC=(198.51.100.1 2001:db8::1) &&
        in_host nft -f - <<END
table inet nat {
    chain forwarded {
        type nat hook prerouting priority dstnat
        ip daddr ${PUBLIC[0]} th dport 7000-7002 dnat ip to ${VM_IP[1]}
        ip6 daddr ${PUBLIC[1]} th dport 7000-7002 dnat ip6 to ${VM_IP6[1]}
    }
    chain masqueraded {
        type nat hook postrouting priority srcnat
        oifname up0 masquerade
        ip saddr ${VM_IP[1]} ip daddr ${VM_IP[1]} masquerade
        ip6 saddr ${VM_IP6[1]} ip6 daddr ${VM_IP6[1]} masquerade
    }
}
END
}
behind_nat() {
    on_bridge "$1" &&
        batch "${VM[$1]}" "route add default via 10.77.0.250" "route add ::/0 via fd77::fa"
}

call_netfilter() { in_host sysctl -qw net.bridge.bridge-nf-call-{ip,ip6}tables=1; }
shape_hairpin() { shape_nat && call_netfilter && PLUG=in_hairpin_mode; }
in_hairpin_mode() { behind_nat "$1" && h link set "tap$1" type bridge_slave hairpin on; }
also_hairpin() { probe filtered "${VM[1]}" "${VM[1]}" "${PUBLIC[@]}"; }

shape_routed() {
    CABLE=tap PLUG=by_route GUARD=(bridge guard --routed 'tap*') TRUST=()
    h link del br0 && router_up
}
also_routed() {
    refuses 1,2 "neither a device's name" ctl bridge guard --routed 't?p*' &&
        refuses 1,2 "add --trust lo" ctl bridge guard --routed 'l*' && restored ruleset &&
        dfwd_end KILL && boots && start_slowly && until_true 30 names '[["tap3", true]]' && filters
}
# Acts as dfw-guard.service after a boot, when all devices are in the default group. The host itself
# stays reachable, and learns no neighbour by ARP.
boots() {
    h link del tap3 && card 3 && fix_neighbours again || return 1
    batch "$HOST" "link set tap1 group default" "link set tap2 group default" &&
        in_host nft flush ruleset && third open && in_host nft -f "$STATE/guard.nft" && shut &&
        probe shut "$WIRE" "${VM[1]}" "${PUBLIC[@]}" && probe open "$WIRE" "$HOST" 198.51.100.1 &&
        h neigh del "${VM_IP[3]}" dev tap3 && ip -n "${VM[3]}" neigh del 169.254.1.1 dev eth0 &&
        probe shut "${VM[3]}" "$WIRE" "${OUTSIDE[0]}" &&
        { [[ $(h neigh show "${VM_IP[3]}") != *lladdr* ]] || because "ARP passes"; } &&
        in_host nft flush ruleset
}
by_route() {
    in_host sysctl -qw "net.ipv4.conf.tap$1.proxy_arp=1" "net.ipv4.neigh.tap$1.proxy_delay=0" &&
        batch "$HOST" "addr add fe80::1/64 dev tap$1 nodad" "route add ${VM_IP[$1]} dev tap$1" \
            "route add ${VM_IP6[$1]} dev tap$1" &&
        batch "${VM[$1]}" "addr add ${VM_IP[$1]}/32 dev eth0" \
            "addr add ${VM_IP6[$1]}/128 dev eth0 nodad" "route add ::/0 via fe80::1 dev eth0" \
            "route add default via 169.254.1.1 dev eth0 onlink"
}

# tunnel_up OPTIONS OPTIONS: those of the host's end, and of the wire's
tunnel_up() {
    local tunnel="mtu 1500 type vxlan id 10 dstport 4789"
    TRUST=(--trust vni10) OWN=vni10 UPLINK=vni10
    batch "$HOST" "link set up0 nomaster mtu 1600" "addr add 192.0.2.1/24 dev up0" \
        "route add default via 192.0.2.2" \
        "link add vni10 up master br0 $tunnel local 192.0.2.1 $1" \
        "link set vni10 type bridge_slave neigh_suppress on" &&
        batch "$WIRE" "link set w0 mtu 1600" \
            "link add br0 address $WIRE_MAC type bridge mcast_snooping 0" \
            "link add vni10 up master br0 $tunnel local 192.0.2.2 $2" &&
        wire_on br0 && ip -n "$WIRE" addr add 192.0.2.2/24 dev w0
}
shape_vxlan() { tunnel_up "remote 192.0.2.2" "remote 192.0.2.1"; }

# frr_daemon SPACE NAME CONFIGURATION: it has its own /run, and the group that FRR insists on
frr_daemon() {
    local folder=$TMP/frr-$1 libraries=lib/x86_64-linux-gnu
    mkdir -p "$folder/frr" && printf 'root:x:0:\nfrrvty:x:1:root\n' >"$folder/group" &&
        echo "$3" >"$folder/$2.conf" || return 1
    # The paths are relative, because the tree may be below /var/tmp.
    # shellcheck disable=SC2016
    background "$2-$1" exec ip netns exec "$1" env -C "$FRR" sh -c '
        mount -B "$0/group" /etc/group && mount -B "$0" /run && mount -B "$0" /var/tmp &&
        exec "$@"' "$folder" "$libraries/ld-linux-x86-64.so.2" \
        --library-path "$libraries:usr/$libraries:usr/$libraries/frr" \
        "usr/lib/frr/$2" -u root -g root -P 0 -f "/run/$2.conf"
    HELPERS+=("$LAST")
}
# speaks_evpn SPACE OWN PEER
speaks_evpn() {
    frr_daemon "$1" zebra "" && until_true 20 test -S "$TMP/frr-$1/frr/zserv.api" &&
        frr_daemon "$1" bgpd "router bgp 65000
            bgp router-id $2
            neighbor $3 remote-as internal
            neighbor $3 timers connect 1
            address-family l2vpn evpn
                neighbor $3 activate
                advertise-all-vni
                advertise-svi-ip"
}
# has_route SPACE MAC: the tunnel has an entry for it
has_route() { ip netns exec "$1" bridge fdb show dev vni10 | grep -q "^$2 dst"; }
shape_evpn() {
    tunnel_up nolearning nolearning && h link set vni10 type bridge_slave learning off &&
        speaks_evpn "$HOST" 192.0.2.1 192.0.2.2 && speaks_evpn "$WIRE" 192.0.2.2 192.0.2.1 &&
        until_true 90 has_route "$HOST" "$WIRE_MAC" &&
        until_true 90 has_route "$WIRE" 00:00:00:00:00:00 ||
        because "no EVPN: $(tail -qn 2 "$TMP"/{zebra,bgpd}-"$HOST")"
}
also_evpn() { until_true 30 has_route "$WIRE" "${VM_MAC[1]}" || because "no route to VM 1"; }

follow() {
    nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" libvirt "etc=$TMP/libvirt" \
        run=/nonexistent "$@" >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")"
}
# defines TYPE BRIDGE: VM 3 becomes a domain of libvirt, and then loses its vport
defines() {
    mkdir -p "$TMP/libvirt/qemu" && echo "<domain><name>vm3</name><devices><interface type='$1'>
        <mac address='${VM_MAC[3]}'/><source bridge='$2'/><target dev='tap3'/></interface>
        </devices></domain>" >"$TMP/libvirt/qemu/vm3.xml" && follow --once && did vport del vm3
}
check_follower() {
    case $1 in
        bridge) defines bridge br0 ;;
        routed) defines ethernet "" ;;
        ovs)
            defines bridge other &&
                status_has 'any(.guards[]; .fault // "" | test("tap3 is on"))' &&
                defines bridge ovs0
            ;;
    esac && shut && without_dfwd comes_again && until_true 30 names '[["tap3", true]]' &&
        status_has 'all(.guards[]; .fault == null)' && vport_add 3 && third filtered &&
        did vport del vm3 && follow --leave && third open
}

shape_ovs() { PLUG=on_ovs && ovs_up system; }
on_ovs() { vsctl --if-exists del-port "tap$1" -- add-port ovs0 "tap$1" && vm_addresses "$1"; }
ovs_guards() {
    [[ $(in_host "$OVS/ovs-ofctl" dump-flows ovs0) == *priority=65534* ]] || because "no rule"
}
ovs_forgets() {
    in_host "$OVS/ovs-ofctl" del-flows ovs0 cookie=0xdf00000000000000/0xff00000000000000
}
also_ovs() {
    kill -9 "$VSWITCHD" && wait "$VSWITCHD" 2>/dev/null
    until_true 30 status_has '.guards[0].fault | test("does not answer")' || return 1
    without_dfwd vswitchd_anew && until_true 60 ovs_guards && filters && dfwd_end KILL &&
        ovs_forgets && not ovs_guards &&
        guards_as_unit && comes_again && start_slowly
}
# `dfwd --guard`, with the capabilities that its unit leaves it
guards_as_unit() {
    local kept
    kept=$(sed -n 's/^CapabilityBoundingSet=//p' "$ROOT/loader/dfw-guard-ovs.service.in" |
        sed 's/ *CAP_/,+/g' | tr '[:upper:]' '[:lower:]')
    saying nsenter --net="/run/netns/$HOST" setpriv --bounding-set "-all$kept" \
        "$DFWD" -i "$ID" --guard
}
# A port that dfwd has seen stays blocked although the switch has lost its rules.
vswitchd_anew() {
    vswitchd_up && vsctl set bridge ovs0 other_config:anew=1 && not ovs_guards && shut
}

shape_ovs_fwbr() { PLUG=on_ovs_fwbr && ovs_up system; }
on_ovs_fwbr() {
    [[ $(h link show "fwbr$1" 2>/dev/null) ]] ||
        { vsctl add-port ovs0 "fwln$1" -- set interface "fwln$1" type=internal &&
            batch "$HOST" "link add fwbr$1 up type bridge mcast_snooping 0" \
                "link set fwln$1 up master fwbr$1"; } || return 1
    on_bridge "$1" "fwbr$1"
}

shape_ovs_user() { PLUG=in_user_space && ovs_up netdev && in_wire ethtool -K w0 tx off >/dev/null; }
in_user_space() { on_ovs "$1" && in_vm "$1" ethtool -K eth0 tx off >/dev/null; }

shape_macvtap() { CABLE=macvtap PLUG=vm_addresses GUARD=(bridge guard up0) && h link del br0; }
macvtap_guards() { [[ $(in_host tc filter show dev up0 egress) == *dfw_macvtaps* ]]; }
macvtap_forgets() { in_host tc qdisc del dev up0 clsact; }

shape_firewall() {
    call_netfilter && in_host nft "table inet host { chain forward {
        type filter hook forward priority 0; ct state invalid drop; }; }"
}

# copy_to DEVICE redirect|mirror PARENT: a filter of tap1 hands all frames to the device
copy_to() {
    in_host tc filter add dev tap1 parent "$3" u32 match u32 0 0 action mirred egress "$2" dev "$1"
}
# sees DEVICE STREAMS: the device gets so many streams of the probe
sees() {
    local before
    sent() { in_host cat "/sys/class/net/$1/statistics/tx_bytes"; }
    before=$(sent "$1")
    did uplink add up0 && filters && did uplink del up0 &&
        { (($(sent "$1") - before >= $2 * 262144)) || because "$1 misses frames"; }
}
shape_shaper() { PLUG=with_shaper; }
with_shaper() {
    on_bridge "$1" && { (($1 != 1)) || {
        h link add ifb1 up type ifb && in_host tc qdisc add dev tap1 ingress &&
            in_host tc qdisc add dev ifb1 root tbf rate 1gbit burst 1m latency 1s &&
            copy_to ifb1 redirect ffff:
    }; }
}
also_shaper() { sees ifb1 6; }

shape_mirror() { PLUG=with_mirror; }
with_mirror() {
    on_bridge "$1" && { (($1 != 1)) || {
        batch "$HOST" "link add ids0 up type veth peer name ids1" "link set ids1 up" &&
            in_host tc qdisc add dev tap1 clsact && copy_to ids0 mirror ffff:fff2 &&
            copy_to ids0 mirror ffff:fff3
    }; }
}
also_mirror() { sees ids0 12; }

shape_program() { PLUG=with_program; }
with_program() { on_bridge "$1" && "$PROBE" pass "$HOST" "tap$1"; }

shape_servers() { OPTIONS=([1]="--profile server --ip 10.77.0.64/28"); }
also_servers() {
    background dnsmasq in_vm 1 dnsmasq -d -C /dev/null -p 0 -i eth0 -5 -l "$TMP/leases" \
        -F "${VM_IP[2]},static,255.255.255.0" -G "${VM_MAC[2]},${VM_IP[2]}"
    HELPERS+=("$LAST")
    in_vm 2 busybox udhcpc -i eth0 -fnq -T 1 -t 20 -s /bin/true >"$TMP/out" 2>&1 ||
        because "no lease: $(ctl drops | tail -n 3)" || return 1
    space_add "${VM[4]}" &&
        ip -n "${VM[1]}" link add nested link eth0 netns "${VM[4]}" type macvlan &&
        batch "${VM[4]}" "addr add 10.77.0.65/24 dev nested" "link set nested up" &&
        probe filtered "${VM[4]}" "$WIRE" "$WIRE_IP,10.77.0.99"
}

# ---- checks --------------------------------------------------------------------------------------

probe() {
    local said
    said=$("$PROBE" "$@") || because "$1, from $2 to $3: $said"
}
# around open|filtered: from VM 1 to the wire and back, and between the VMs
around() {
    probe "$1" "${VM[1]}" "$WIRE" "${OUTSIDE[0]},10.77.0.99" "${OUTSIDE[1]},fd77::99" &&
        probe "$1" "$WIRE" "${VM[1]}" "${PUBLIC[@]}" &&
        probe "$1" "${VM[2]}" "${VM[1]}" "${VM_IP[1]},10.77.0.99" "${VM_IP6[1]},fd77::99"
}
filters() { around filtered; }
# third open|shut: VM 3 and the wire
third() {
    probe "$1" "${VM[3]}" "$WIRE" "${OUTSIDE[@]}" &&
        probe "$1" "$WIRE" "${VM[3]}" "${VM_IP[3]}" "${VM_IP6[3]}"
}
shut() { third shut; }

# status_has FILTER: jq finds it true of the status
status_has() {
    ctl -j status >"$TMP/status"
    jq -e "$1" "$TMP/status" >/dev/null || because "not $1: $(jq -c . "$TMP/status")"
}
# names JSON: the unguarded devices. The uplink is a veth here, and may look like a guest's.
names() { status_has "[.unguarded[] | select(.device != \"up0\") | [.device, .blocked]] == $1"; }
did() { ctl "$@" >"$TMP/out" 2>&1 || because "$*: $(cat "$TMP/out")"; }

check_control() {
    defaults && "shape_$1" && card 1 && card 2 && card 3 && around open && third open
}

check_verdicts() {
    local n
    for n in 1 2; do
        # shellcheck disable=SC2086
        vport_add "$n" ${OPTIONS[n]:-} || return 1
    done
    filters
}

# Denied packets pass here, so nothing may be listed as enforcing.
check_open() {
    vport_add 1
    vport_add 2
    until_true 30 status_has '[.open[].vport] == ["vm1", "vm2"]' &&
        { ! ctl status >/dev/null || because "status exits with 0"; } &&
        names '[["tap3", false]]'
}

check_status() {
    names '[["tap3", false]]' || return 1
    [[ $(ctl vport list | grep -c ' enforcing ') == 2 ]] || because "$(ctl vport list)"
}

# Prints commands that fix the neighbours of a namespace, so that packets leave without asking.
neighbours() {
    local address device mac
    ip -n "$1" neigh show | while read -r address _ device _ mac _; do
        [[ -z $mac ]] || echo "neigh replace $address dev $device lladdr $mac nud permanent"
    done
}
fix_neighbours() {
    local space
    for space in "${VM[3]}" "$HOST" "$WIRE"; do
        [[ ${1:-} == again ]] || neighbours "$space" >"$TMP/neighbours-$space"
        ip -n "$space" -batch "$TMP/neighbours-$space" || return 1
    done
}
without_dfwd() {
    local status
    kill -STOP "$DFWD_PID"
    "$@"
    status=$?
    kill -CONT "$DFWD_PID"
    return $status
}
# Open vSwitch floods frames to a port that dfwd has not seen.
comes_again() {
    h link del tap3 && card 3 && fix_neighbours again &&
        probe shut "${VM[3]}" "$WIRE" "${OUTSIDE[@]}" &&
        { [[ $PLUG == on_ovs ]] || shut; } && filters
}
# counted KIND COMMAND..: the guard has dropped the four datagrams of blocked()
counted() {
    local before
    before=$(ctl -j status | jq ".guard_drops.$1")
    "${@:2}" && until_true 30 status_has ".guard_drops.$1 >= $before + ${DROPS:-4}"
}
check_no_guard() { refuses 1,2 "Open vSwitch" ctl "${GUARD[@]}" && status_has '.guards == []'; }
check_guard() {
    local kind=$1
    [[ -z $OWN ]] || refuses 1,2 "add --trust $OWN" ctl "${GUARD[@]}" || return 1
    third open && fix_neighbours && did "${GUARD[@]}" "${TRUST[@]}" &&
        status_has ".guards | map([.kind, .fault]) == [[\"$kind\", null]]" &&
        names '[["tap3", true]]' || return 1
    # The tap behind an inner bridge is that bridge's port.
    [[ $PLUG != on_ovs_fwbr ]] || kind=bridge
    counted "$kind" shut && filters && DROPS=2 counted "$kind" without_dfwd comes_again &&
        until_true 30 names '[["tap3", true]]' && shut &&
        vport_add 3 && third filtered && did vport del vm3 && shut &&
        status_has ".guard_drops.$kind >= 10"
}

# The guard that needs no command, where nftables cannot give it.
check_named() {
    third open && fix_neighbours && vport_add 3 && third filtered &&
        until_true 30 grep -qs vm3 "$STATE/device-places.json" && until_true 30 "$1_guards" &&
        dfwd_end KILL && comes_again && "$1_forgets" && third open &&
        guards_as_unit && comes_again && shut && start_slowly && until_true 30 third filtered &&
        h link del tap3 && card 3 && until_true 30 third filtered &&
        did vport del vm3 && until_true 30 third open &&
        until_true 30 not grep -qs vm3 "$STATE/device-places.json"
}

# No rule of the kernel knows where this device will be.
check_never_filtered() {
    h link del tap3 && vport_add 3 && dfwd_end KILL && card 3 && fix_neighbours again &&
        { [[ $PLUG == on_ovs ]] || third open; } && h link del tap3 && guards_as_unit && card 3 &&
        fix_neighbours again && shut && filters && start_slowly && until_true 30 third filtered &&
        did vport del vm3 && until_true 30 third open
}

bypass_line() { ctl doctor | tail -n 1 | tee "$TMP/bypass"; }
bypass_says() { bypass_line | grep -Eq "$1"; }
# doctor fails on a host network whose vports are open.
bypass_is_off() { [[ $(bypass_line) == *"off at"* ]]; }
takes_bypass() {
    local before
    before=$(bypassed)
    filters && (($(bypassed) > before))
}
check_bypass() {
    local is_added=
    if [[ $1 == no ]]; then
        until_true 60 bypass_is_off || because "$(cat "$TMP/bypass")"
        return
    fi
    until_true 60 bypass_says "is on$|without tcx" || because "$(cat "$TMP/bypass")" || return 1
    ! grep -q "without tcx" "$TMP/bypass" || { is_added=yes && did uplink add "$UPLINK"; }
    until_true 60 bypass_says "is on$" && until_true 120 takes_bypass ||
        because "$FAIL_REASON $(bypass_line)" || return 1
    [[ -z $is_added ]] || did uplink del "$UPLINK"
}

check_uplink() { did uplink add "$UPLINK" && filters; }

check_opened() { did bridge open "${GUARD[@]:2}" && third open && names '[["tap3", false]]'; }

# ---- the table -----------------------------------------------------------------------------------

# Makes the plain host anew. All shapes share one dfwd, since its start costs more than a shape.
tidy() {
    local space name
    for name in vm1 vm2 vm3; do ctl vport del "$name"; done
    ctl uplink del "$UPLINK" --force
    ctl bridge open "${GUARD[@]:2}"
    ovs_down
    ((${#HELPERS[@]} == 0)) || { kill "${HELPERS[@]}"; wait "${HELPERS[@]}"; }
    HELPERS=()
    in_host nft flush ruleset
    for space in "$HOST" "$WIRE" "${VM[@]:1:3}"; do
        ip -n "$space" -br link | sed -n '/^lo /d; s/^\([^@ ]*\).*/link del \1/p' |
            ip -n "$space" -force -batch -
    done
    in_host sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0 \
        net.ipv6.conf.{all,default}.disable_ipv6=1 net.bridge.bridge-nf-call-{ip,ip6}tables=0
    batch "$HOST" "link add br0 up type bridge mcast_snooping 0" \
        "link add up0 up master br0 type veth peer name w0 address $WIRE_MAC netns $WIRE"
    addresses "$WIRE" w0 "$WIRE_IP" "$WIRE_IP6"
} >/dev/null 2>&1

# An emulated processor may need longer for the verifier than dfwd_start waits.
start_slowly() { dfwd_start || { until_true 900 dfwd_up_or_dead && did status; }; }

shapes_begin() {
    local space
    export OVS_RUNDIR=$TMP OVS_LOGDIR=$TMP OVS_DBDIR=$TMP OVS_SYSCONFDIR=$TMP
    for space in "$HOST" "$WIRE" "${VM[@]:1:3}"; do
        space_add "$space"
        ip netns exec "$space" sysctl -qw net.ipv4.conf.{all,default}.rp_filter=0
    done
    OVSDB='' HELPERS=()
    defaults
    start_slowly && apply <<<"$POLICY" && { tidy; :; }
}

check_shape() {
    local name=$1 verdicts=$2 guard=$3 title=$4 bypass=$5
    if [[ $verdicts == no ]]; then
        it "$title: the vports are listed as open" check_open
    else
        it "$title: allowed packets pass; denied and forged ones stop" check_verdicts
        it "$title: the status is true" check_status
    fi
    if [[ $(type -t "${name}_forgets") == function ]]; then
        it "$title: a VM that restarts without dfwd is blocked, also at boot" check_named "$name"
        it "$title: so is one that has never run here" check_never_filtered
    fi
    if [[ $guard == no ]]; then
        it "$title: a guard is refused" check_no_guard
    else
        it "$title: the guard blocks a device without a vport" check_guard "$guard"
    fi
    it "$title: the bypass is on everywhere: $bypass" check_bypass "$bypass"
    [[ $(type -t "also_$name") != function ]] || it "$title: its own needs" "also_$name"
    [[ $verdicts == no ]] || it "$title: an uplink changes no verdict" check_uplink
    [[ $guard == no ]] || it "$title: without the guard that device is open again" check_opened
    [[ -z ${DFW_FOLLOWED:-} || ! $name =~ ^(bridge|routed|ovs)$ ]] ||
        it "$title: a follower guards a tap with a chosen name" check_follower "$name"
}

run_shape() {
    local name=$1 needs=$2 title=$5 need before=$FAILED
    for need in $needs; do
        "has_$need" || { skip "$title" "$FAIL_REASON"; return; }
    done
    it "$title: without vports everything arrives" check_control "$name"
    ((FAILED > before)) || check_shape "$name" "${@:3}"
    tidy
}

# each_shape FUNCTION: calls it with the columns of each row that DFW_SHAPES names, or of all rows
each_shape() {
    local names name row needs verdicts guard bypass title
    names=${DFW_SHAPES:-$(sed '1,2d; s/|.*//' <<<"$SHAPES")}
    for name in ${names//,/ }; do
        row=$(grep "^$name *|" <<<"$SHAPES") || { echo "not ok - no shape $name" && exit 1; }
        IFS='|' read -r _ needs verdicts guard bypass title <<<"$row"
        "$1" "$name" "$needs" "${verdicts// /}" "${guard// /}" "${title# }" "${bypass// /}"
    done
}
