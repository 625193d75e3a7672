#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The host's own firewall and monitor mode, with real packets.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root

HOST_IP=10.77.0.100
HOST_IP6=fd77::100
INNER=$HOST-inner # a guest behind the host's routing
INNER_IP=10.78.0.2

policy() {
    apply <<EOF
default in drop
default out drop
group hosts { tag role=host }
group vms { vport vm1 }
ssh: allow in to hosts service tcp 22
no: reject in to hosts service tcp 23
web: allow out from hosts service tcp 80
guests: allow in to vms service tcp 81
${1:-}
EOF
}
quiet() { ctl "$@" >"$TMP/out" 2>&1 || because "$*: $(cat "$TMP/out")"; }
says() { ctl "${@:2}" 2>&1 | tee "$TMP/out" | grep -Eq -- "$1" || because "$(cat "$TMP/out")"; }
state_is() { [[ $(ctl -j vport show me | jq -r .state) == "$1" ]]; }
follows() { ctl -j vport show me | jq -e --arg a "$1" '.learned_ips | index($a)' >/dev/null; }
is_open() { ip netns exec "$WIRE" nc -z -w 1 "$HOST_IP" 81; }

set_up() {
    host_up
    vm_up 1
    in_host sysctl -qw net.ipv6.conf.br0.disable_ipv6=0 net.ipv4.ip_forward=1 \
        net.ipv6.conf.all.forwarding=1
    ip -n "$HOST" link set br0 address 02:00:00:00:77:64
    ip -n "$HOST" addr add "$HOST_IP/24" dev br0
    ip -n "$HOST" addr add "$HOST_IP6/64" dev br0 nodad
    space_add "$INNER"
    ip link add in0 netns "$HOST" type veth peer name eth0 netns "$INNER"
    ip -n "$HOST" addr add 10.78.0.1/24 dev in0
    ip -n "$HOST" addr add fd78::1/64 dev in0 nodad
    ip -n "$HOST" link set in0 up
    ip -n "$INNER" addr add "$INNER_IP/24" dev eth0
    ip -n "$INNER" addr add fd78::2/64 dev eth0 nodad
    ip -n "$INNER" link set eth0 up
    ip -n "$INNER" route add default via 10.78.0.1
    ip -n "$INNER" route add default via fd78::1
    ip -n "$HOST" route add default via "$WIRE_IP"
    ip -n "$WIRE" route add 10.78.0.0/24 via "$HOST_IP"
    ip -n "$WIRE" route add fd78::/64 via "$HOST_IP6"
    for port in 22 23 81 7472; do listen "$HOST" "$port" || return; done
    listen "$WIRE" 80 && listen "$WIRE" 81 && listen "$INNER" 81 && listen "${VM[1]}" 81 &&
        dfwd_start && vport_add 1 && quiet uplink add up0
}
must "a host has a bridged guest, a routed guest and an uplink" set_up

refusals() {
    refuses 1,2 "port of br0" ctl vport add me --type host --dev tap1 &&
        refuses 1,2 "uplink" ctl vport add me --type host --dev up0 &&
        refuses 1,2 "no --mac" ctl vport add me --type host --dev br0 --mac 02:00:00:00:00:09 &&
        refuses 1,2 "only dfwd" ctl vport set vm1 --tag +dfw-host=member &&
        refuses 1,2 "cannot change" ctl vport set vm1 --type host
}
it "wrong devices and options are refused" refusals

without_policy() {
    says monitoring vport add me --type host --dev br0 && opens "$WIRE" "$HOST_IP" 81 &&
        refuses 1,2 "does not enforce" ctl vport confirm me && says "host's packets" vport del me
}
it "without a policy the host's vport drops nothing, and cannot be confirmed" without_policy

first_trial() {
    policy && talk ssh "$WIRE" "$HOST_IP" 22 && talk other "$WIRE" "$HOST_IP" 81 &&
        says "vport confirm me" vport add me --type host --dev br0 --tag role=host &&
        talks ssh && silent other && says "protects br0 for" status
}
must "enforcing keeps a running connection that is allowed, and stops another" first_trial

filters() {
    opens "$WIRE" "$HOST_IP" 22 && opens "$WIRE" "$HOST_IP6" 22 &&
        closed "$WIRE" "$HOST_IP" 81 && closed "$WIRE" "$HOST_IP6" 81 &&
        refused "$WIRE" "$HOST_IP" 23 && opens "$HOST" "$WIRE_IP" 80 &&
        closed "$HOST" "$WIRE_IP" 81
}
it "the policy decides the host's packets in both directions" filters
it "an address of another device is no way in" closed "$WIRE" 10.78.0.1 81

forwards() {
    opens "$WIRE" "${VM_IP[1]}" 81 && opens "$WIRE" "$INNER_IP" 81 &&
        opens "$INNER" "$WIRE_IP" 81 && pings "$WIRE" fd78::2 && pings "$INNER" "$WIRE_IP6"
}
it "bridged and routed packets pass" forwards

masquerades() {
    in_host nft "add table ip n; add chain ip n p { type nat hook postrouting priority 100; };
        add rule ip n p ip saddr $INNER_IP masquerade" &&
        talk nat "$INNER" "$WIRE_IP" 81 && policy "more: allow in to hosts service tcp 24" &&
        talks nat
}
if in_host nft "add table ip t; add chain ip t p { type nat hook postrouting priority 9; };
    add rule ip t p ip saddr 192.0.2.1 masquerade" 2>/dev/null; then
    it "a masqueraded connection passes, and survives a new policy" masquerades
else
    skip "a masqueraded connection passes" "no NAT"
fi

new_address() {
    ip -n "$HOST" addr add 10.77.0.101/24 dev br0 && until_true 10 follows 10.77.0.101 &&
        opens "$WIRE" 10.77.0.101 22 && ip -n "$HOST" addr del 10.77.0.101/24 dev br0 &&
        until_true 10 not follows 10.77.0.101
}
it "the device's addresses are followed" new_address

tools() {
    says "ssh" trace --from "$WIRE_IP" --to me tcp 22 &&
        refuses 1,2 "quarantine" ctl quarantine me && echo '[]' >"$TMP/none.json" &&
        says_no '\bme\b' ctl vport apply --prune --dry-run "$TMP/none.json"
}
it "trace knows the host; quarantine and --prune leave it alone" tools

cluster_port() {
    closed "$WIRE" "$HOST_IP" 7472 && mkdir -p "$STATE/cluster" &&
        : >"$STATE/cluster/cluster.json" &&
        until_true 10 ip netns exec "$WIRE" nc -z -w 1 "$HOST_IP" 7472 && rm -r "$STATE/cluster"
}
it "dfwsyncd's port is open only in a cluster" cluster_port

reverts() {
    quiet vport set me --confirm 4 && dfwd_end KILL && not is_open && until_true 15 is_open &&
        dfwd_start && says "does not protect br0" status &&
        refuses 1,2 "does not enforce" ctl vport confirm me
}
must "an unconfirmed commit-confirm ends by itself, also without dfwd" reverts

monitors() {
    talk denied "$WIRE" "$HOST_IP" 81 && opens "$WIRE" "$HOST_IP" 23 &&
        says "would" stats me && quiet vport set me --mode enforce && silent denied && talks ssh
}
it "monitor mode passes and counts denied connections, and enforcing ends them" monitors

confirmed() {
    quiet vport set me --confirm 3 && quiet vport confirm me && dfwd_end TERM && nap 4 &&
        not is_open && dfwd_start && says "protects br0$" status && talks ssh
}
it "a confirmed vport goes on enforcing, also over a restart" confirmed

same_mode() { quiet vport set me --mode '' && says "protects br0$" status; }
it "a change of the mode that leaves it enforcing begins no commit-confirm" same_mode

# Does a datagram in a broadcast frame reach the address of another device?
by_broadcast() {
    local listener
    ip netns exec "$HOST" timeout 2 nc -u -l -W 1 10.78.0.1 "$1" >"$TMP/got" &
    listener=$!
    while kill -0 "$listener" 2>/dev/null; do
        ip netns exec "$WIRE" bash -c "echo x >/dev/udp/10.78.0.1/$1"
        nap 0.1
    done
    [[ -s $TMP/got ]]
}
broadcast_frames() {
    local card
    card=$(ip -n "$WIRE" -j route get "$HOST_IP" | jq -r '.[0].dev')
    ip -n "$WIRE" route add 10.78.0.1 dev "$card" &&
        ip -n "$WIRE" neigh add 10.78.0.1 lladdr ff:ff:ff:ff:ff:ff dev "$card" &&
        policy "shut: drop in service udp 91
            wide: allow in to 10.78.0.1 service udp 90-91" &&
        by_broadcast 90 && not by_broadcast 91 && ip -n "$WIRE" route del 10.78.0.1
}
it "a broadcast frame does not get around a rule that drops" broadcast_frames

reboot() { dfwd_end TERM && rm -r "$PINS" && until_true 10 is_open && dfwd_start; }
reboots() {
    reboot && state_is enforcing && not is_open && opens "$WIRE" "$HOST_IP" 22 &&
        quiet vport set me --confirm 600 && reboot && state_is monitoring && is_open
}
it "a reboot keeps a confirmed vport, and ends a commit-confirm" reboots

on_a_card() {
    quiet vport add card --type host --dev in0 --tag role=host --confirm 0 &&
        opens "$INNER" 10.78.0.1 22 && closed "$INNER" 10.78.0.1 81 &&
        opens "$INNER" "$WIRE_IP" 81 && ip -n "$HOST" link add br1 type bridge &&
        ip -n "$HOST" link set in0 master br1 && not ctl status >"$TMP/out" &&
        grep -q "does not protect in0" "$TMP/out"
}
it "a card is filtered, too, and is called unprotected once it joins a bridge" on_a_card
