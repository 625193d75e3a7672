#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Tests the DNS queries that dfwd sends on a VM's behalf: for a VM that is older than its vport, and
# for addresses that are about to expire.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
DNSMASQ=$(command -v dnsmasq || echo /usr/sbin/dnsmasq)
[[ -x $DNSMASQ ]] || skip_all "no dnsmasq"

# apply_rules RESOLVER [SETTING]: the VM may reach api.test, and ask only that resolver
apply_rules() {
    apply <<<"default out reject
        profile default { ${2:-} }
        group api { fqdn api.test }
        dns: allow out to $1 service dns
        api: allow out to api service tcp 8000
        theirs: allow out from 10.77.0.9 to fqdn theirs.test"
}

set_up_resolver_and_vm() {
    local address
    host_up || return
    vm_up 1 || return
    dfwd_start || return
    listen "$WIRE" 8000 || return
    for address in 10.77.0.{201,202}/24 fd77::201/64; do
        ip -n "$WIRE" addr add "$address" dev w0 nodad 2>/dev/null || return
    done
    printf '%s api.test\n' 10.77.0.201 fd77::201 >"$TMP/hosts"
    background dns in_wire "$DNSMASQ" -k -u root -C /dev/null --no-resolv --no-hosts \
        --log-facility=- --log-queries --pid-file= --addn-hosts="$TMP/hosts"
    DNS=$LAST
    until_true 30 grep -q "read $TMP/hosts" "$TMP/dns" || return
    pings "${VM[1]}" "$WIRE_IP" && pings "${VM[1]}" "$WIRE_IP6"
}
must "a running VM without a vport" set_up_resolver_and_vm

soon_reaches() { until_true 30 opens "${VM[1]}" "$1" 8000 || because "$1: $(ctl stats vm1)"; }
api_has() { ctl group show api | grep -q "$1"; }
soon_learns() { until_true 30 api_has "$1"; }
soon_forgets() { until_true 60 not api_has "$1"; }
move_api_to() { echo "$1 api.test" >"$TMP/hosts" && kill -HUP "$DNS"; }
# replace_vport [OPTION...]: a new vport knows no names, so dfwd asks for them again
replace_vport() { ctl vport del vm1 >/dev/null && vport_add 1 "$@"; }

new_vport_learns_names() {
    apply_rules "$WIRE_IP" || return
    vport_add 1 || return
    soon_learns 10.77.0.201 || return
    soon_reaches 10.77.0.201 || return
    soon_reaches fd77::201 || return
    refused "${VM[1]}" 10.77.0.202 8000
}
it "its new vport allows the addresses of its rules' names, and no other" new_vport_learns_names
it "another VM's names are not asked for" not grep -q theirs.test "$TMP/dns"

# Its device is outside the bridge, so nothing answers it.
start_lone_vm2() {
    vm_space 2 || return
    ip -n "${VM[2]}" link add eth0 address "${VM_MAC[2]}" up type veth \
        peer name tap2 netns "$HOST" || return
    in_host sysctl -qw net.ipv6.conf.tap2.disable_ipv6=1 || return
    ip -n "$HOST" link set tap2 up || return
    ip -n "${VM[2]}" addr add "${VM_IP[2]}/24" dev eth0
}

unanswered_vm_gets_no_lookup() {
    start_lone_vm2 || return
    in_vm 2 /usr/bin/python3 -S "$HERE/support/peer.py" announce eth0 || return
    vport_add 2 || return
    ip -n "$HOST" link set tap2 master br0 || return
    # dfwd serves the vports in turn: once it has resolved the name for a later vport, it has seen
    # that of VM 2.
    replace_vport || return
    soon_reaches 10.77.0.201 || return
    refused "${VM[2]}" 10.77.0.201 8000 || return
    not grep -q "from ${VM_IP[2]}$" "$TMP/dns" || return
    ctl vport del vm2 >/dev/null
}
it "a name stays closed to a VM that has only announced itself" unanswered_vm_gets_no_lookup

asks_by_ip6() {
    apply_rules "$WIRE_IP6" 'guard-dns on' || return
    replace_vport || return
    soon_learns fd77::201
}
it "...by IPv6 and under guard-dns" asks_by_ip6

no_lookup_without_adoption() {
    apply_rules "$WIRE_IP" || return
    replace_vport --adopt 0 || return
    refused "${VM[1]}" 10.77.0.201 8000
}
it "a vport that does not adopt asks for nothing" no_lookup_without_adoption

new_resolver_starts_lookup() {
    in_vm 1 nc -z -w 30 "$WIRE_IP" 53 || return
    apply_rules "$WIRE_IP6" || return
    soon_reaches 10.77.0.201 || return
    apply_rules "$WIRE_IP"
}
it "...until the VM has used DNS, and a policy changes its names or resolvers" \
    new_resolver_starts_lookup

finds_next_hop_without_ping() {
    in_vm 1 sysctl -qw net.ipv4.icmp_echo_ignore_all=1 || return
    replace_vport || return
    soon_reaches 10.77.0.201
}
it "a VM that ignores pings shows its next hop by a denied packet" finds_next_hop_without_ping

# expire_moved_address SECONDS: dfwd learns an address, the name moves, and the address expires
expire_moved_address() {
    move_api_to 10.77.0.201 || return
    apply_rules "$WIRE_IP" || return
    replace_vport || return
    soon_learns 10.77.0.201 || return
    move_api_to 10.77.0.202 || return
    apply_rules "$WIRE_IP" "timeout other-replied ${1}s" || return
    soon_forgets 10.77.0.201
}

# The VM never asks, so only dfwd can have learned the new address. If the machine stalls for longer
# than the timeout, the name is forgotten, and the test begins again.
refreshes_before_expiry() {
    local seconds
    in_vm 1 sysctl -qw net.ipv4.icmp_echo_ignore_all=0 || return
    for seconds in 2 20; do
        expire_moved_address "$seconds" || return
        if opens "${VM[1]}" 10.77.0.202 8000; then
            return 0
        fi
    done
    because "the new address stays closed"
}
it "the name is asked for again before its address expires" refreshes_before_expiry
it "an address that the name has lost is closed" refused "${VM[1]}" 10.77.0.201 8000

# A multicast address would reach all the VM's neighbours.
multicast_is_private() {
    echo "224.0.0.1 example.org" >>"$TMP/hosts"
    kill -HUP "$DNS" || return
    apply <<<"default out drop
        group api { fqdn example.org }
        dns: allow out to $WIRE_IP service dns
        api: allow out to api" || return
    replace_vport || return
    soon_learns 224.0.0.1 || return
    in_vm 1 ping -I eth0 -c 1 -W 0.1 224.0.0.1 >/dev/null
    (($(flows --addr 224.0.0.1) == 0))
}
it "a public name opens no multicast address" multicast_is_private

count_queries() { grep -cF 'query[A]' "$TMP/dns"; }

# no_query_after_setting OPTION...: lets the address expire after this `vport set`. The vport is in
# monitor mode, so a query from any source would reach the resolver.
no_query_after_setting() {
    local before
    soon_learns 10.77.0.202 || return
    ctl vport set vm1 --mode monitor "$@" >/dev/null || return
    before=$(count_queries) || return
    apply_rules "$WIRE_IP" "timeout other-replied 2s" || return
    soon_forgets 10.77.0.202 || return
    (($(count_queries) == before))
}

# no_query_from_lost_source OPTION...: the options take away the source of the last query
no_query_from_lost_source() {
    apply_rules "$WIRE_IP" || return
    replace_vport || return
    no_query_after_setting "$@"
}
it "dfwd does not ask from an address that the VM has given up" \
    no_query_from_lost_source --ip 10.77.0.77
it "...nor from a foreign MAC" no_query_from_lost_source --mac 02:00:00:00:77:77

no_query_from_virtual_mac() {
    local virtual=00:00:5e:00:01:07
    ip -n "${VM[1]}" link set eth0 address $virtual || return
    ip -n "$WIRE" neigh flush all || return
    apply_rules "$WIRE_IP" || return
    ctl vport del vm1 >/dev/null || return
    ctl vport add vm1 --dev tap1 --mac $virtual --mac "${VM_MAC[1]}" --ip "${VM_IP[1]}" \
        >/dev/null || return
    no_query_after_setting --tag router=standby
}
it "...nor from a virtual router's MAC, which another VM may hold by now" no_query_from_virtual_mac
