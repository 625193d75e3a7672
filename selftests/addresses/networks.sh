#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Two tenants with the same addresses, on one host and in a cluster.
#
#     acme, on br0:  VM 1 web .1    VM 2 db .2
#     beta, on br1:  VM 3 desktop .1    VM 4 db .2    VM 5 web .5
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

for n in 3 4; do VM_IP[n]=${VM_IP[n - 2]} VM_IP6[n]=${VM_IP6[n - 2]}; done
DB=${VM_IP[2]}

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
# says FILTER HOST arguments of dfwctl
says() {
    ctl_on "$2" -j "${@:3}" >"$TMP/out" 2>"$TMP/said"
    [[ -s $TMP/out ]] && jq -e "$1" "$TMP/out" >/dev/null ||
        because "${*:3}: $(cat "$TMP/said" "$TMP/out")"
}
# to_beta HOST N
to_beta() { ip -n "${HOST_SPACE[$1]}" link set "tap$2" master br1; }
beta_on() { vm_on "$@" --network beta && to_beta "$1" "$2"; }
policy() {
    cat <<END
group web { tag app=web }
group db { tag app=db }
profile learn { learn-addresses on }
default in drop
default out allow
tier all {
    web-db: allow in from web to db service tcp 7000
    by-prefix: allow in from 10.77.0.0/24 to db service tcp 7001
    ${1:-}
}
tier beta applied-to network beta { own: allow in from any-vport service tcp 7002 }
END
}
begin() {
    local n port
    cluster_up a b && apply_on a --wait 60 < <(policy) &&
        cable "${HOST_SPACE[a]}" up1 "${HOST_SPACE[b]}" up1 || return 1
    for n in a b; do
        bridge_up "${HOST_SPACE[$n]}" br1 && no_ipv6 "${HOST_SPACE[$n]}" up1 &&
            ip -n "${HOST_SPACE[$n]}" link set up1 master br1 || return 1
    done
    beta_on a 3 --tag app=desktop && beta_on a 4 --tag app=db && beta_on b 5 --tag app=web &&
        vm_on a 1 --tag app=web --network acme/front &&
        vm_on a 2 --tag app=db --network acme/back || return 1
    for port in 7000 7001 7002; do
        listen "${VM[2]}" "$port" && listen "${VM[4]}" "$port" || return 1
    done
}
must "both tenants get their vports" begin

apart() {
    opens "${VM[1]}" "$DB" 7000 && opens "${VM[1]}" "${VM_IP6[2]}" 7000 &&
        opens "${VM[3]}" "$DB" 7001 && opens "${VM[5]}" "$DB" 7000 &&
        closed "${VM[3]}" "$DB" 7000 && closed "${VM[3]}" "${VM_IP6[2]}" 7000
}
it "beta's desktop lacks the rights of acme's web server, which has its address" apart

confined() { opens "${VM[3]}" "$DB" 7002 && closed "${VM[1]}" "$DB" 7002; }
it "a tier of one network opens nothing in the other" confined

conflicts() {
    local spare=(vport add spare --dev none0 --mac 02:00:00:00:99:01 --ip "$DB")
    refuses 2 "belongs to vport vm2" ctl_on a "${spare[@]}" --network acme &&
        refuses 2 "belongs to vport vm4" ctl_on b "${spare[@]}" --network beta &&
        runs b "${spare[@]}" && refuses 2 "vport vm4" ctl_on b vport set spare --network beta &&
        refuses 2 "does not have VLAN 9" ctl_on b vport set spare --network 9=beta &&
        refuses 2 "same packets" ctl_on b vport set spare --network x --network y &&
        runs b vport del spare && says 'all(.conflict == null and .networks[0])' b vport list
}
it "an address is taken only within its space" conflicts

# The first connection is the control, and leaves the neighbour's MAC known.
guarded() {
    opens "${VM[1]}" "$DB" 7000 && ip -n "${VM[1]}" addr add "${VM_IP[5]}/32" dev eth0 || return 1
    ip netns exec "${VM[1]}" nc -z -w 1 -s "${VM_IP[5]}" "$DB" 7000
    ip -n "${VM[1]}" addr del "${VM_IP[5]}/32" dev eth0 &&
        until_true 30 says "any(.src == \"${VM_IP[5]}\" and .network == \"acme/front\" and
            .reason == \"source-address\")" a drops --vport vm1
}
it "a VM cannot use the address of another network's web server" guarded

check_quickly && exit $((FAILED > 0))

named() {
    talk acme "${VM[1]}" "$DB" 7000 && talk beta "${VM[3]}" "$DB" 7001 &&
        says 'length > 0 and all(.network == "beta" and .src_name == "vm3")' \
            a flow list --addr vm3 &&
        says 'length > 0 and all(.dst_name == "vm2")' a flow list --network acme &&
        says 'any(.network == "beta" and .src_name == "vm3")' a drops --vport vm4
}
it "records and filters name each tenant's own vports" named

traced() {
    says '.[1].frames[0] | .verdict == "drop" and .source.vport == "vm3"' \
        b trace --from "${VM_IP[1]}" --to vm4 7000 &&
        says '.[1] | .vport == "vm2" and .frames[0].source.groups == ["web"]' \
            b trace --from "${VM_IP[1]}" --to "$DB" --network acme 7000 &&
        refuses 2 "different address spaces" ctl_on a trace --from vm1 --to vm4 7000
}
it "trace looks for an address in the packet's space" traced

judged() {
    policy 'more: allow in from tag app=desktop to db service tcp 22' >"$TMP/next.dfw"
    says '.changes | length == 1 and .[0].vports == ["vm4"] and (.[0].text | contains("vm3"))' \
        a policy diff active "$TMP/next.dfw"
}
it "policy diff finds a change only where its vports meet" judged

blocks() {
    runs a block --network beta "${VM_IP[1]}" --force &&
        closed "${VM[3]}" "$DB" 7001 && talks acme &&
        says '.[0].network == "beta"' b group show dfw-blocked &&
        runs a unblock --network beta "${VM_IP[1]}" && opens "${VM[3]}" "$DB" 7001 &&
        runs a block "${VM_IP[5]}" --force && closed "${VM[5]}" "$DB" 7000 &&
        runs a unblock "${VM_IP[5]}" && opens "${VM[5]}" "$DB" 7000
}
it "a block holds in one network, or in all" blocks

prefixes() {
    in_vm 3 ip addr add 10.77.0.70/24 dev eth0 && runs a vport set vm1 --ip +10.77.0.64/28 &&
        runs a vport set vm3 --ip +10.77.0.64/28 && closed "${VM[3]}" "$DB" 7000 -s 10.77.0.70 &&
        runs a vport set vm3 --tag app=web &&
        probe_says succeeded "${VM[3]}" nc -nvz -w 10 -s 10.77.0.70 "$DB" 7000 &&
        runs a status --drift && runs a vport set vm3 --tag app=desktop
}
it "each tenant keeps the same prefix" prefixes

trunk() {
    runs a vport add router --dev none1 --mac 02:00:00:00:99:02 --ip 10.77.0.9 --tag app=db \
        --vlan 10,20 --network 10=acme --network 20=beta &&
        says '.[1].frames[0].verdict == "pass"' a trace --from vm1 --to router 7000 &&
        says '.[1].frames[0].verdict == "drop"' a trace --from vm3 --to router 7000 &&
        says '.[1].frames[0].verdict == "pass"' a trace --from vm5 --to router 7000 &&
        runs a vport del router
}
it "a trunk judges each VLAN in its own network" trunk

is_active() { says 'any(.name == "vm4" and .host == "b" and (.held | not))' b vport list; }
moves() {
    talk moved "${VM[5]}" "$DB" 7000 && runs b migrate prepare vm4 --to b &&
        ip -n "${VM[4]}" link del eth0 && runs a migrate start vm4 && vm_cable b 4 && to_beta b 4 &&
        in_vm 4 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 && until_true 30 is_active &&
        talks moved && talks acme && apart
}
it "beta's db moves with its network and its connection" moves

xdp_drops() {
    knocks_at "${VM[3]}" "$DB" "$1"
    says 'any(.hook == "xdp" and any(.outcomes[]; .outcome == "dropped"))' b uplink list --counters
}
uplink() {
    in_vm 3 ethtool -K eth0 tx off >/dev/null && runs b uplink add up1 --hook native &&
        talk fast "${VM[3]}" "$DB" 7001 && until_true 30 xdp_drops 7000 &&
        closed "${VM[3]}" "$DB" 7000 && runs a vport set vm3 --tag app=web &&
        until_true 30 opens "${VM[3]}" "$DB" 7000 && runs a vport set vm3 --tag app=desktop
}
it "XDP at the uplink decides the same" uplink

has_learned() {
    knocks_at "${VM[$1]}" "$DB" 7001
    says "any(.learned_ips[]; . == \"${VM_IP[1]}\")" a vport show "vm$1"
}
learns() {
    local n
    for n in 1 3; do
        runs a vport set "vm$n" --ip '' --profile learn && in_vm "$n" ip neigh flush all &&
            until_true 30 has_learned "$n" || return 1
    done
    has_learned 1 && opens "${VM[1]}" "$DB" 7000 && opens "${VM[3]}" "$DB" 7001 &&
        closed "${VM[3]}" "$DB" 7000
}
it "both tenants learn the same address" learns

restarts() {
    runs a block --network beta "${VM_IP[1]}" --force && dfwd_end_on a TERM && dfwd_on a &&
        runs a status --drift && opens "${VM[1]}" "$DB" 7000 &&
        closed "${VM[3]}" "$DB" 7001
}
it "a restart keeps networks and their blocks" restarts
