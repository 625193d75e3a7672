#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A server moves to another host under dfw, libvirt's nwfilter and OVN.
# docs/performance.md has the result.
#
# Each firewall admits connections to a few ports, and lets the server begin none. VMs are network
# namespaces. OVN runs on Open vSwitch's datapath in user space, which needs no kernel module.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

# ---- connections that speak on request -----------------------------------------------------------

# end NAME SPACE option of nc..: sends what is written to $TMP/NAME.in
end() {
    mkfifo "$TMP/$1.in" && background "$1" with_input "$TMP/$1.in" in_space "$2" nc -nv "${@:3}"
}
with_input() { "${@:2}" <>"$1"; }
say() { timeout 60 tee "$TMP/$1.in" <<<"$2" >/dev/null; }
hears() { until_true 30 grep -qx "$2" "$TMP/$1" || because "$1 does not get \"$2\""; }
# Both take CONNECTION WORD.
client_says() { say "$1-client" "$2" && hears "$1-server" "$2"; }
server_says() { say "$1-server" "$2" && hears "$1-client" "$2"; }
# connect NAME PORT
connect() {
    end "$1-server" "${VM[N]}" -l "$2" && until_true 30 tcp_listens "${VM[N]}" "$2" &&
        end "$1-client" "$CLIENT" "${VM_IP[N]}" "$2" && client_says "$1" hello &&
        server_says "$1" hello && until_true 30 is_acknowledged "$2"
}
server_socket() { in_vm "$N" ss -Htni state established sport "$1"; }
is_acknowledged() { says_no unacked: server_socket "$1"; }
# The server has sent its segment at least five times more.
has_retransmitted() { server_socket "$1" | grep -Eq 'backoff:([5-9]|1[0-9])'; }

# ---- the comparison ------------------------------------------------------------------------------

filters() { closed "$CLIENT" "${VM_IP[N]}" 22 && closed "${VM[N]}" "$CLIENT_IP" 7000; }
before() { "$1_up" && connect "$1-one" 7001 && connect "$1-two" 7002 && filters; }
after() { "$1_move" && connect "$1-new" 7003 && filters; }
asks() { client_says "$1-one" question && server_says "$1-one" answer; }
continues() { server_says "$1-two" news; }
stalls() {
    say "$1-two-server" news && until_true 60 has_retransmitted 7002 &&
        not grep -qx news "$TMP/$1-two-client" && client_says "$1-two" question &&
        hears "$1-two-client" news
}
# compare FIREWALL continues|stalls
compare() {
    must "$1: it filters a server with two idle connections" before "$1"
    must "$1: the server moves, is filtered, and takes a new connection" after "$1"
    it "$1: an old connection continues if its client speaks first" asks "$1"
    it "$1: an old connection $2 if its server speaks first" "$2" "$1"
}
# move_tap FROM TO
move_tap() { on "$1" ip link set "tap$N" netns "${HOST_SPACE[$2]}"; }
resume_on() {
    on "$1" ip link set "tap$N" master br0 up &&
        in_vm "$N" /usr/bin/python3 "$HERE/support/peer.py" announce eth0
}

# Each firewall has two hosts of its own.
cluster_hosts a b c d e f
CLIENT=$WIRE CLIENT_IP=$WIRE_IP

# ---- dfw -----------------------------------------------------------------------------------------

dfw_up() {
    host_rise a && host_rise b && cluster_init a && cluster_join a b &&
        until_true 60 all_alive a b &&
        printf '%s\n' "a: allow in service tcp 7000-7009" "default "{in,out}" drop" >"$TMP/rules" &&
        apply_on a <"$TMP/rules" && vm_space "$N" &&
        saying ctl_on a vport add "vm$N" --dev "tap$N" --mac "${VM_MAC[N]}" --ip "${VM_IP[N]}" &&
        vm_cable a "$N"
}
dfw_move() {
    saying ctl_on a migrate prepare "vm$N" --to b && saying ctl_on a migrate start "vm$N" &&
        move_tap a b && resume_on b
}
N=1
compare dfw continues

# ---- nwfilter ------------------------------------------------------------------------------------

nwfilter_on() {
    saying on "$1" "$HERE/support/nwfilter.sh" "tap$N,${VM_MAC[N]},${VM_IP[N]}" <<END
<rule action='accept' direction='in'><tcp dstportstart='7000' dstportend='7009'/></rule>
<rule action='drop' direction='inout' priority='1000'><all/></rule>
END
}
nwfilter_up() { vm_space "$N" && vm_cable c "$N" && nwfilter_on c; }
nwfilter_move() { move_tap c d && nwfilter_on d && resume_on d; }
N=2
if [[ -d /usr/share/libvirt/nwfilter && -d /proc/sys/net/bridge ]]; then
    echo "# $(libvirtd --version)"
    compare nwfilter stalls
else
    skip nwfilter "needs br_netfilter and the package libvirt-daemon-config-nwfilter"
fi

# ---- OVN -----------------------------------------------------------------------------------------

PROGRAMS=$("$HERE/support/qemu/debian.sh" programs bookworm ovn-{central,host,common} \
    openvswitch-{switch,common}) || { skip OVN "$PROGRAMS" && exit; }
USR=${PROGRAMS%/*}/usr
LIBRARIES=$USR/lib/x86_64-linux-gnu

# ovn HOST command...: host e also has the central databases
ovn() { on "$1" env "PATH=$PROGRAMS:$PATH" {OVS,OVN}_{RUN,LOG,SYSCONF}DIR="$TMP/$1" "${@:2}"; }
vsctl() { saying ovn "$1" ovs-vsctl --timeout=120 "${@:2}"; }
nbctl() { saying ovn e ovn-nbctl --timeout=120 "$@"; }
# database HOST NAME SCHEMA
database() {
    local file=$TMP/$1/$2
    mkdir -p "$TMP/$1" && ovn "$1" ovsdb-tool create "$file" "$USR/share/$3.ovsschema" &&
        background "$2-$1" ovn "$1" ovsdb-server "$file" "--remote=punix:$file.sock" &&
        until_true 60 test -S "$file.sock"
}
# In user space, a tunnel's address must be on a bridge of Open vSwitch.
chassis() {
    database "$1" db openvswitch/vswitch && vsctl "$1" --no-wait init &&
        background "vswitchd-$1" ovn "$1" "$LIBRARIES/ld-linux-x86-64.so.2" \
            --library-path "$LIBRARIES" "$USR/lib/openvswitch-switch/ovs-vswitchd" &&
        vsctl "$1" add-br underlay -- set bridge underlay datapath_type=netdev -- \
            add-port underlay m0 -- set open_vswitch . "external_ids:system-id=$1" \
            external_ids:ovn-{bridge-datapath-type=netdev,remote="unix:$TMP/e/ovnsb_db.sock"} \
            external_ids:ovn-encap-{type=geneve,ip="${HOST_ADDRESS[$1]}"} &&
        on "$1" ip address flush dev m0 && on "$1" ip link set m0 arp off &&
        on "$1" ip address add "${HOST_ADDRESS[$1]}/24" dev underlay &&
        on "$1" ip link set underlay up && background "controller-$1" ovn "$1" ovn-controller &&
        vsctl "$1" wait-until bridge br-int
}
# ovn_plug HOST N
ovn_plug() {
    on "$1" ip link set "tap$2" nomaster up &&
        vsctl "$1" add-port br-int "tap$2" -- set interface "tap$2" "external_ids:iface-id=vm$2" &&
        vsctl "$1" wait-until interface "tap$2" external_ids:ovn-installed=true &&
        nbctl --wait=hv sync
}
# That datapath does not complete offloaded checksums.
ovn_vm() {
    vm_space "$1" && vm_cable e "$1" && saying in_vm "$1" ethtool -K eth0 tx off &&
        nbctl lsp-add lan "vm$1" -- lsp-set-addresses "vm$1" "${VM_MAC[$1]} ${VM_IP[$1]}" &&
        ovn_plug e "$1"
}
OVN_up() {
    local to="outport == \"vm$N\"" from="inport == \"vm$N\""
    database e ovnnb_db ovn/ovn-nb && database e ovnsb_db ovn/ovn-sb &&
        background northd ovn e ovn-northd && chassis e && chassis f && nbctl ls-add lan &&
        nbctl acl-add lan to-lport 20 "$to && 7000 <= tcp.dst <= 7009" allow-related &&
        nbctl acl-add lan to-lport 10 "$to && ip" drop &&
        nbctl acl-add lan from-lport 10 "$from && ip" drop && ovn_vm "$N" && ovn_vm 4
}
OVN_move() { vsctl e del-port "tap$N" && move_tap e f && ovn_plug f "$N"; }
N=3 CLIENT=${VM[4]} CLIENT_IP=${VM_IP[4]}
echo "# $(ovn e ovn-controller --version | sed -n 1p)"
compare OVN stalls
