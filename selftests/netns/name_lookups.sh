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

# rules RESOLVER [SETTING]
rules() {
    apply <<<"default out reject
        profile default { ${2:-} }
        group api { fqdn api.test }
        dns: allow out to $1 service dns
        api: allow out to api service tcp 8000
        theirs: allow out from 10.77.0.9 to fqdn theirs.test"
}

begin() {
    local address
    host_up && vm_up 1 && dfwd_start && listen "$WIRE" 8000 || return 1
    for address in 10.77.0.{201,202}/24 fd77::201/64; do
        ip -n "$WIRE" addr add "$address" dev w0 nodad 2>/dev/null || return 1
    done
    printf '%s api.test\n' 10.77.0.201 fd77::201 >"$TMP/hosts"
    background dns in_wire "$DNSMASQ" -k -u root -C /dev/null --no-resolv --no-hosts \
        --log-facility=- --log-queries --pid-file= --addn-hosts="$TMP/hosts"
    DNS=$LAST
    until_true 30 grep -q "read $TMP/hosts" "$TMP/dns" && pings "${VM[1]}" "$WIRE_IP" &&
        pings "${VM[1]}" "$WIRE_IP6"
}
must "a running VM without a vport" begin

reaches() { until_true 30 opens "${VM[1]}" "$1" 8000 || because "$1: $(ctl stats vm1)"; }
knows() { ctl group show api | grep -q "$1"; }
replace_vport() { ctl vport del vm1 >/dev/null && vport_add 1 "$@"; }

adopts() {
    rules "$WIRE_IP" && vport_add 1 && until_true 30 knows 10.77.0.201 && reaches 10.77.0.201 &&
        reaches fd77::201 && refused "${VM[1]}" 10.77.0.202 8000
}
it "its new vport allows the addresses of its rules' names, and no other" adopts
it "another VM's names are not asked for" not grep -q theirs.test "$TMP/dns"

# VM 2 sends on a device outside the bridge, so nothing answers. dfwd serves the vports in turn:
# once it has resolved the name for a later vport, it has seen that of VM 2.
never_answered() {
    vm_space 2 && ip -n "${VM[2]}" link add eth0 address "${VM_MAC[2]}" up type veth \
        peer name tap2 netns "$HOST" && in_host sysctl -qw net.ipv6.conf.tap2.disable_ipv6=1 &&
        ip -n "$HOST" link set tap2 up && ip -n "${VM[2]}" addr add "${VM_IP[2]}/24" dev eth0 &&
        in_vm 2 /usr/bin/python3 -S "$HERE/netns/peer.py" announce eth0 && vport_add 2 &&
        ip -n "$HOST" link set tap2 master br0 && replace_vport && reaches 10.77.0.201 &&
        refused "${VM[2]}" 10.77.0.201 8000 && not grep -q "from ${VM_IP[2]}$" "$TMP/dns" &&
        ctl vport del vm2 >/dev/null
}
it "a name stays closed to a VM that has only announced itself" never_answered

by_ip6() { rules "$WIRE_IP6" 'guard-dns on' && replace_vport && until_true 30 knows fd77::201; }
it "...by IPv6 and under guard-dns" by_ip6

not_adopted() {
    rules "$WIRE_IP" && replace_vport --adopt 0 && refused "${VM[1]}" 10.77.0.201 8000
}
it "a vport that does not adopt asks for nothing" not_adopted

later_rule() {
    in_vm 1 nc -z -w 30 "$WIRE_IP" 53 && rules "$WIRE_IP6" && reaches 10.77.0.201 &&
        rules "$WIRE_IP"
}
it "...until the VM has used DNS, and a policy changes its names or resolvers" later_rule

ignores_pings() {
    in_vm 1 sysctl -qw net.ipv4.icmp_echo_ignore_all=1 && replace_vport && reaches 10.77.0.201
}
it "a VM that ignores pings shows its next hop by a denied packet" ignores_pings

# The VM never asks, so only dfwd can have learned the new address. If the machine stalls for longer
# than the timeout, the name is forgotten, and the test begins again.
follows() {
    local seconds
    in_vm 1 sysctl -qw net.ipv4.icmp_echo_ignore_all=0 || return 1
    for seconds in 2 20; do
        echo "10.77.0.201 api.test" >"$TMP/hosts" && kill -HUP "$DNS" && rules "$WIRE_IP" &&
            replace_vport && until_true 30 knows 10.77.0.201 &&
            echo "10.77.0.202 api.test" >"$TMP/hosts" && kill -HUP "$DNS" &&
            rules "$WIRE_IP" "timeout other-replied ${seconds}s" &&
            until_true 60 not knows 10.77.0.201 || return 1
        ! opens "${VM[1]}" 10.77.0.202 8000 || return 0
    done
    return 1
}
it "the name is asked for again before its address expires" follows
it "an address that the name has lost is closed" refused "${VM[1]}" 10.77.0.201 8000

# A multicast address would reach all the VM's neighbours.
multicast_is_private() {
    printf '%s example.org\n' 224.0.0.1 >>"$TMP/hosts" && kill -HUP "$DNS" &&
        apply <<<"default out drop
            group api { fqdn example.org }
            dns: allow out to $WIRE_IP service dns
            api: allow out to api" && replace_vport && until_true 30 knows 224.0.0.1 || return 1
    in_vm 1 ping -I eth0 -c 1 -W 0.1 224.0.0.1 >/dev/null
    (($(flows --addr 224.0.0.1) == 0))
}
it "a public name opens no multicast address" multicast_is_private

queries() { grep -cF 'query[A]' "$TMP/dns"; }

# stays_silent OPTION...: `vport set` takes away the source of the last query. In monitor mode
# another query from there would reach the resolver.
stays_silent() {
    local before
    rules "$WIRE_IP" && replace_vport && until_true 30 knows 10.77.0.202 &&
        ctl vport set vm1 --mode monitor "$@" >/dev/null && before=$(queries) &&
        rules "$WIRE_IP" "timeout other-replied 2s" && until_true 60 not knows 10.77.0.202 &&
        (($(queries) == before))
}
it "dfwd does not ask from an address that the VM has given up" stays_silent --ip 10.77.0.77
it "...nor from a foreign MAC" stays_silent --mac 02:00:00:00:77:77
virtual_router() {
    local virtual=00:00:5e:00:01:07
    replace_vport() {
        ctl vport del vm1 >/dev/null &&
            ctl vport add vm1 --dev tap1 --mac $virtual --mac "${VM_MAC[1]}" --ip "${VM_IP[1]}" \
                >/dev/null
    }
    ip -n "${VM[1]}" link set eth0 address $virtual && ip -n "$WIRE" neigh flush all &&
        stays_silent --tag router=standby
}
it "...nor from a virtual router's MAC, which another VM may hold by now" virtual_router
