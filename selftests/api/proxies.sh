#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests learning where something answers ARP or neighbour discovery for others, and on a trunk.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2

begin() {
    dfwd_start &&
        apply <<<'profile learns { learn-addresses on; learned-seconds 8 }; default in drop' &&
        vport_add 1 --profile learns --vlan 2-4094 && watch_events
}
must "a vport that learns" begin

neighbour() { in_vm 1 /usr/bin/python3 -S "$HERE/support/neighbour.py" "$@"; }
add() { ip -n "$1" addr add "$3" dev "$2" nodad 2>/dev/null; } # SPACE DEVICE ADDRESS
outcome() { grep "\"address\":\"$1\"" "$TMP/watch" | tail -n 1 | jq -er .outcome; }
# claims OUTCOME ADDRESS...: VM 1 takes each address and announces it
claims() {
    local address
    announced() { outcome "$1" || { neighbour announce eth0 "$1"; nap 0.5; false; }; }
    for address in "${@:2}"; do
        add "${VM[1]}" eth0 "$address" && until_true 30 announced "$address" &&
            [[ $(outcome "$address") == "$1" ]] ||
            because "$address: \"$(outcome "$address")\", not $1" || return 1
    done
}

# The wire is a router that answers for all of IPv4, and for two IPv6 addresses.
proxy() {
    in_wire sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
        net.ipv4.conf.{all,w0}.rp_filter=0 net.ipv4.conf.w0.proxy_arp{,_pvlan}=1 \
        net.ipv6.conf.w0.proxy_ndp=1 net.ipv{4,6}.neigh.w0.proxy_delay=0 &&
        ip -n "$WIRE" neigh add proxy fd77::101 dev w0 &&
        ip -n "$WIRE" neigh add proxy fd77::102 dev w0 &&
        resolves "${VM[2]}" 10.77.0.101 "$WIRE_MAC" && resolves "${VM[2]}" fd77::101 "$WIRE_MAC" &&
        claims learned 10.77.0.101 fd77::101
}
it "an address is learned although proxy ARP or proxy NDP answers for it" proxy
owner() {
    add "${VM[2]}" eth0 10.77.0.102 && add "${VM[2]}" eth0 fd77::102 &&
        claims in-use 10.77.0.102 fd77::102 fd77::
}
it "...but not if its owner answers, too, nor the routers' anycast address" owner

# The bridge answers for the stations behind up0, from the table that EVPN would fill.
suppressed() {
    local address
    in_wire sysctl -qw net.ipv4.conf.w0.proxy_arp{,_pvlan}=0 &&
        in_host sysctl -qw net.ipv6.conf.br0.disable_ipv6=0 &&
        in_host bridge link set dev up0 neigh_suppress on || return 1
    for address in 10.77.0.103 fd77::103 10.77.0.104 fd77::104; do
        ip -n "$HOST" neigh add "$address" lladdr "$WIRE_MAC" dev br0 nud noarp || return 1
    done
    resolves "${VM[2]}" 10.77.0.103 "$WIRE_MAC" && resolves "${VM[2]}" fd77::103 "$WIRE_MAC" &&
        claims learned 10.77.0.103 fd77::103
}
it "an address is learned although the bridge answers for its previous owner" suppressed
behind() {
    add "$WIRE" w0 10.77.0.104 && add "$WIRE" w0 fd77::104 && claims in-use 10.77.0.104 &&
        # Older kernels neither answer nor forward duplicate detection.
        { [[ $(neighbour probe eth0 fd77::104) == free ]] || claims in-use fd77::104; }
}
it "...but not if that station still has it" behind

trunk() {
    asked() { (($(wc -l <"$TMP/tagged") >= $1)); }
    kept() {
        until_true 60 asked $(($(wc -l <"$TMP/tagged") + 6)) &&
            ctl -j vport show vm1 | jq -e '.learned_ips | index("10.88.0.1")' >/dev/null ||
            because "asked $(wc -l <"$TMP/tagged") times: $(grep 10.88.0.1 "$LOG")"
    }
    background tagged neighbour live eth0 10.88.0.1 100
    kept && dfwd_end TERM && dfwd_start && kept
}
it "on a trunk the VM is asked on the address's VLAN, also after a restart" trunk
