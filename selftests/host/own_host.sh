#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The host's own firewall and monitor mode, with real packets.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root

HOST_IP=10.77.0.100
HOST_IP6=fd77::100
INNER=$HOST-inner # a guest behind the host's routing
INNER_IP=10.78.0.2

policy() { apply < <(policy_text "$@"); }
policy_text() {
    cat <<EOF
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
# holds FILTER arguments of dfwctl
holds() {
    ctl -j "${@:2}" >"$TMP/out" 2>"$TMP/said"
    [[ -s $TMP/out ]] && jq -e "$1" "$TMP/out" >/dev/null ||
        because "${*:2}: $(cat "$TMP/said" "$TMP/out")"
}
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
        refuses 1,2 "port of br0" ctl vport add me --type host --dev up0 &&
        quiet uplink add in0 &&
        refuses 1,2 "uplink del in0" ctl vport add me --type host --dev in0 &&
        quiet uplink del in0 &&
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

first_enforcement() {
    policy && talk ssh "$WIRE" "$HOST_IP" 22 && talk other "$WIRE" "$HOST_IP" 81 &&
        says "vport confirm me" vport add me --type host --dev br0 --tag role=host &&
        talks ssh && silent other && says "protects br0 for" status
}
must "enforcing keeps a running connection that is allowed, and stops another" first_enforcement

filters() {
    opens "$WIRE" "$HOST_IP" 22 && opens "$WIRE" "$HOST_IP6" 22 &&
        closed "$WIRE" "$HOST_IP" 81 && closed "$WIRE" "$HOST_IP6" 81 &&
        refused "$WIRE" "$HOST_IP" 23 && opens "$HOST" "$WIRE_IP" 80 &&
        closed "$HOST" "$WIRE_IP" 81
}
it "the policy decides the host's packets in both directions" filters
from_guest() {
    policy "up: allow out from vms" && opens "${VM[1]}" "$HOST_IP" 22 &&
        closed "${VM[1]}" "$HOST_IP" 81
}
it "a guest on the host's bridge is judged like the wire" from_guest
it "an address of another device is no way in" closed "$WIRE" 10.78.0.1 81

forwards() {
    opens "$WIRE" "${VM_IP[1]}" 81 && opens "$WIRE" "$INNER_IP" 81 &&
        opens "$INNER" "$WIRE_IP" 81 && pings "$WIRE" fd78::2 && pings "$INNER" "$WIRE_IP6"
}
it "bridged and routed packets pass" forwards
it "the uplink stays attached" until_true 10 holds '.[0].attached' uplink list

delivered() {
    in_host nstat -asz | awk '$1 ~ /^Udp6?InDatagrams$/ { n += $2 } END { print n }' | as_number
}
# Sends datagrams to port 82 of the routed guest, and prints how many the host's sockets have got.
redirected() {
    local before
    before=$(delivered)
    in_wire bash -c "echo x >/dev/udp/$INNER_IP/82; echo x >/dev/udp/fd78::2/82" &&
        pings "$WIRE" "$INNER_IP" && pings "$WIRE" fd78::2 && echo $(($(delivered) - before))
}
gets() { [[ $(redirected) == "$1" ]] || because "not $1 redirected datagrams: $(redirected)"; }
# With br_netfilter the bridge would redirect first, and the vport would see the host's address.
redirects() {
    in_host sysctl -qw net.bridge.bridge-nf-call-{ip,ip6}tables=0 2>/dev/null
    in_host nft "add table inet r; add chain inet r p { type nat hook prerouting priority -100; };
        add rule inet r p meta l4proto { tcp, udp } th dport 82 redirect to 81
        add rule inet r p tcp dport 83 redirect to 22" &&
        quiet vport set me --mode monitor && gets 2 &&
        quiet vport set me --mode enforce --confirm 0 && gets 0 &&
        holds '.guard_drops.host == 2 and .guards == []' status
}
must "a packet that netfilter redirects to the host is dropped, and counted" redirects
restores() { in_host nft delete table inet "dfw-$ID/host" && until_true 30 gets 0; }
it "...also after the table was flushed" restores
decided() {
    policy "proxy: allow in to hosts service tcp 83" &&
        quiet vport set me --shared-ip "$INNER_IP" && opens "$WIRE" "$INNER_IP" 83 &&
        closed "$WIRE" "$INNER_IP" 82 && quiet vport set me --shared-ip ''
}
it "...or decided by the policy, if the vport has its address" decided
without_nft() {
    mkdir "$TMP/bin" && ln -s "$(command -v cat)" "$TMP/bin" &&
        printf '#!/bin/bash\nPATH=%q exec %q "$@"\n' "$TMP/bin" "$DFWD" >"$TMP/bare" &&
        chmod +x "$TMP/bare" && dfwd_end TERM && in_host nft delete table inet "dfw-$ID/host" &&
        DFWD=$TMP/bare dfwd_start && gets 2 &&
        holds 'any(.problems[]; .name == "guard" and (.text | test("redirects")))' status &&
        ln -s "$(command -v nft)" "$TMP/bin" &&
        until_true 30 holds 'all(.problems[]; .name != "guard")' status && gets 0 &&
        in_host nft delete table inet r
}
it "without nft it passes, and status says so" without_nft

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
        until_true 70 not follows 10.77.0.101
}
it "the device's addresses are followed" new_address

tools() {
    says "ssh" trace --from "$WIRE_IP" --to me tcp 22 &&
        refuses 1,2 "quarantine" ctl quarantine me && echo '[]' >"$TMP/none.json" &&
        says_no '\bme\b' ctl vport apply --prune --dry-run --force=running-vm "$TMP/none.json"
}
it "trace knows the host; quarantine and --prune leave it alone" tools

NEXT=$TMP/next.dfw
judges() {
    policy && policy_text "late: allow in to hosts service tcp 22" >"$NEXT" &&
        holds 'any(.findings[]; .name == "default/late")' policy lint "$NEXT" &&
        policy_text | sed 's/tcp 22$/tcp 81/' >"$NEXT" &&
        holds '.changes | length == 2 and all(.vports == ["me"])' policy diff active "$NEXT" &&
        holds 'any(.flows[]; .vport == "me" and .dport == 22)' \
            policy apply --dry-run "$NEXT" && talks ssh
}
it "lint, diff and the dry run know the host" judges
stages() {
    quiet policy stage "$NEXT" && closed "$WIRE" "$HOST_IP" 81 && opens "$WIRE" "$INNER_IP" 81 &&
        until_true 30 holds '(.differences | any(.after.rule == "default/ssh") and
            all(.vport == "me")) and any(.flows[]; .dport == 22)' stage report &&
        talks ssh && quiet stage discard
}
it "a staged policy reports the host's packets, and decides none" stages
takes_back() {
    quiet policy apply --confirm 5 "$NEXT" &&
        closed "$WIRE" "$HOST_IP" 22 && until_true 30 opens "$WIRE" "$HOST_IP" 22 &&
        talk ssh "$WIRE" "$HOST_IP" 22
}
it "a policy that locks the operator out goes back by itself" takes_back
exports() {
    background watch exec nsenter --net="/run/netns/$HOST" "$DFWCTL" -i "$ID" -j watch
    told_of_drop() {
        knocks_at "$WIRE" "$HOST_IP" 81
        jq -es 'any(.vport == "me" and .dport == 81 and .direction == "in")' "$TMP/watch"
    }
    until_true 30 told_of_drop && kill "$LAST"
}
it "the host's drops are events, as the exporters get them" exports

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

new_maps() {
    dfwd_takes_over && says "protects br0$" status && talks ssh && not is_open &&
        opens "$WIRE" "$INNER_IP" 81
}
it "...and over an upgrade into new maps" new_maps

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

# A bridge comes after dfwd at a boot. Here dfwd stands still meanwhile.
late_bridge() {
    ip -n "$HOST" link add br2 up type bridge && ip -n "$HOST" link set in2 master br2 up &&
        ip -n "$HOST" addr add 10.79.0.1/24 dev br2
}
from_manager() { probe_says succeeded "$INNER" nc -nvz -w 10 -s 10.79.0.3 10.79.0.1 81; }
comes_late() {
    local status
    ip link add in2 netns "$HOST" type veth peer name eth2 netns "$INNER" &&
        ip -n "$INNER" addr add 10.79.0.2/24 dev eth2 &&
        ip -n "$INNER" addr add 10.79.0.3/24 dev eth2 && ip -n "$INNER" link set eth2 up &&
        quiet vport add late --type host --dev br2 --tag role=host --confirm 0 &&
        printf '[daemon]\nmanagement = 10.79.0.3\nmanagement = fd79::/64\n' >"$TMP/dfwd.conf" &&
        dfwd_end TERM && rm -r "$PINS" && in_host nft flush ruleset &&
        dfwd_start -c "$TMP/dfwd.conf" && kill -STOP "$DFWD_PID" || return 1
    late_bridge && from_manager && closed "$INNER" 10.79.0.1 81
    status=$?
    kill -CONT "$DFWD_PID"
    ((status == 0)) && opens "$INNER" 10.79.0.1 22 && closed "$INNER" 10.79.0.1 81
}
it "a bridge that comes after a boot is never open, except to management" comes_late
managed() {
    from_manager && quiet block 10.79.0.3 --force=void-denial && from_manager &&
        quiet unblock 10.79.0.3 && quiet vport del late
}
it "neither the policy nor a block locks out management" managed

on_a_nic() {
    quiet vport add card --type host --dev in0 --tag role=host --confirm 0 &&
        opens "$INNER" 10.78.0.1 22 && closed "$INNER" 10.78.0.1 81 &&
        opens "$INNER" "$WIRE_IP" 81 && ip -n "$HOST" link add br1 type bridge &&
        ip -n "$HOST" link set in0 master br1 && not ctl status >"$TMP/out" &&
        grep -q "does not protect in0" "$TMP/out"
}
it "a card is filtered, too, and is called unprotected once it joins a bridge" on_a_nic

no_table() { not in_host nft list table inet "dfw-$ID/host" &>/dev/null; }
leaves() { quiet vport del card && not no_table && quiet vport del me && until_true 30 no_table; }
it "the last host's vport takes its table of nftables along" leaves
