#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# VMs of two hosts whose addresses nobody has given: rules between their tags hold from the first
# packet of each new address, and follow an address that fails over.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"
command -v keepalived >/dev/null || skip_all "needs package keepalived"
VIRTUAL=10.77.0.200

# plain_vm HOST N TAG
plain_vm() {
    vm_space "$2"
    vm_cable "$1" "$2" &&
        ctl_on "$1" vport add "vm$2" --dev "tap$2" --mac "${VM_MAC[$2]}" --tag "$3" &>"$TMP/out"
}
begin() {
    cluster_up a b && plain_vm a 1 app=lb && plain_vm b 2 app=lb && plain_vm a 3 app=client &&
        plain_vm a 4 app=lab || return 1
    apply_on a --wait 60 <<EOP
default in allow
default out drop
lab: drop in from tag app=lab to tag app=lb
free: allow out from tag app=lab, tag app=lb
client: allow out from tag app=client to tag app=lb
assert drop from tag app=lab to tag app=lb
EOP
}
must "two hosts with VMs that have only tags" begin

reaches() { in_vm "$1" ping -n -q -c 1 -W 0.2 "${@:2}" >/dev/null; }
has_learned() {
    ctl_on a -j vport list | jq -e --arg vm "vm$1" --arg ip "$2" \
        'any(.name == $vm and (.learned_ips | index($ip)))' >/dev/null
}
it "an allowance between tags opens" until_true 30 reaches 3 "${VM_IP[2]}"
it "the list has the other host's learned address" until_true 30 has_learned 2 "${VM_IP[2]}"
holds() { ctl_on a policy test --strict >"$TMP/out" || because "$(cat "$TMP/out")"; }
it "the assertion holds" holds

echoes() { in_vm 2 nstat -asz IcmpInEchos Icmp6InEchos | awk '{ n += $2 } END { print n }'; }
# is_denied_throughout ADDRESS/BITS TARGET CONTROL
is_denied_throughout() {
    local before
    before=$(echoes)
    ip -n "${VM[4]}" neigh replace "$2" lladdr "${VM_MAC[2]}" dev eth0 &&
        ip -n "${VM[4]}" addr add "$1" dev eth0 || return 1
    until_true 30 not is_tentative
    background flood in_vm 4 ping -n -q -i 0.002 -w 30 -I "${1%/*}" "$2"
    until_true 30 reaches 4 -I "${1%/*}" "$3" || because "the address is of no use" || return 1
    kill "$LAST"
    [[ $(echoes) == "$before" ]] || because "$(($(echoes) - before)) packets have passed"
}
is_tentative() { [[ -n $(ip -n "${VM[4]}" addr show tentative) ]]; }
it "a denial on the other host stops each packet of a new address" \
    is_denied_throughout 10.77.0.104/24 "${VM_IP[2]}" "$WIRE_IP"
# The other host usually hears of the address between two packets, so that alone proves little.
has_waited() { [[ $(ctl_on a stats vm4) == *address-pending* ]]; }
it "...since its first packets have had to wait" has_waited
it "IPv6 opens as well" until_true 30 reaches 3 "${VM_IP6[2]}"
it "...and is denied as well" is_denied_throughout fd77::104/64 "${VM_IP6[2]}" "$WIRE_IP6"

is_master() { [[ -n $(ip -n "${VM[$1]}" -4 -o addr show to $VIRTUAL) ]]; }
serves_client() {
    local since
    until_true 30 is_master "$1" || return 1
    since=$(date +%s%3N)
    until_true 30 not is_master $((3 - $1)) && until_true 30 reaches 3 $VIRTUAL || return 1
    echo "# vm$1 served after $(($(date +%s%3N) - since)) ms"
}
serves() {
    serves_client "$1" && until_true 30 has_learned "$1" $VIRTUAL &&
        until_true 30 not has_learned $((3 - $1)) $VIRTUAL
}
starts() { keepalived_on 1 150 && serves 1; }
fails_over() { keepalived_on 2 100 && keepalived_end 1 && serves 2; }
it "keepalived's address gets the allowance" starts
it "...also after a failover to the other host" fails_over
it "...and when the first master takes it back" starts

is_known_prefix() { ctl_on a trace --from vm3 --to 10.77.0.130 80 | grep -q default/client; }
given_prefix() {
    ctl_on b vport set vm2 --shared-ip 10.77.0.128/28 >/dev/null &&
        until_true 30 is_known_prefix && ip -n "${VM[4]}" addr add 10.77.0.130/24 dev eth0 &&
        not reaches 4 -I 10.77.0.130 "$WIRE_IP" &&
        until_true 30 grep -q "10.77.0.130 is not learned: it belongs to vport vm2" "${HOST_LOG[a]}"
}
it "an address within the prefix of another host's vport is not learned" given_prefix

# Linux answers ARP for each address on both NICs, and sends through the first.
second_nic() {
    ip link add eth1 netns "${VM[4]}" address 02:00:00:00:78:04 type veth \
        peer name tap4b netns "${HOST_SPACE[a]}" &&
        ctl_on a vport add vm4b --vm vm4 --dev tap4b --mac 02:00:00:00:78:04 --tag app=lab \
            &>"$TMP/out" &&
        ip -n "${HOST_SPACE[a]}" link set tap4b master br0 up && ip -n "${VM[4]}" link set eth1 up
}
# works_on DEVICE ADDRESS
works_on() {
    ip -n "${VM[4]}" addr add "$2/24" dev "$1" &&
        until_true 30 ip netns exec "$WIRE" ping -n -q -c 1 -W 0.2 "$2" &&
        until_true 30 reaches 4 -I "$2" "$WIRE_IP"
}
must "a VM gets a second NIC on the same bridge" second_nic
it "...and can use a new address of the first" works_on eth0 10.77.0.105
it "...and one of the second" works_on eth1 10.77.0.106

host_fails() {
    keepalived_end 1 && serves 2 && ip -n "${HOST_SPACE[b]}" link set tap2 down && host_die b &&
        keepalived_end 2 && keepalived_on 1 150 && serves_client 1
}
it "the address fails over from a host that has died" host_fails

without_syncd() {
    printf '%s\n' "drop from tag app=lab to tag app=lb" "default allow" | apply_on a --wait 60 &&
        syncd_end_on a TERM && is_denied_throughout 10.77.0.107/24 "${VM_IP[2]}" "$WIRE_IP" &&
        not ctl_on a status &>/dev/null
}
it "a denial at both ends holds for an address of which the other host never hears" without_syncd
