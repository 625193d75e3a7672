#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A host's vport on all devices, in brief. host/own_host_devices.sh compares it with nftables.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v nft >/dev/null || skip_all "needs nftables"
host_up
in_host nft "table inet nat {
    chain before { type nat hook prerouting priority -100; tcp dport 443 dnat ip to 10.78.0.2:22; }
    chain unused { reject; }; }" 2>/dev/null || skip_all "nftables lacks NAT or reject"

filters() { opens "$1" "$2" 22 && refused "$1" "$2" 23; }
begin() {
    ip -n "$HOST" addr add 10.77.0.100/24 dev br0 && vm_space 1 &&
        in_host sysctl -qew net.ipv4.ip_forward=0 net.bridge.bridge-nf-call-iptables=0 &&
        listen "$HOST" 22 && listen "$HOST" 23 && listen "${VM[1]}" 22 && dfwd_start &&
        apply <<<$'ssh: allow in service tcp 22\nrest: reject' &&
        opens "$WIRE" 10.77.0.100 23 && ctl vport add me --type host --confirm 0 >/dev/null &&
        filters "$WIRE" 10.77.0.100
}
must "the vport filters the host's bridge" begin
it "...in both directions" refused "$HOST" "$WIRE_IP" 23
forwarding() { in_host sysctl -qw net.ipv4.ip_forward=1 && filters "$WIRE" 10.77.0.100; }
must "...also if the host forwards" forwarding
comes_late() {
    dfwd_end KILL && ip link add in0 netns "$HOST" up type veth peer name eth0 netns "${VM[1]}" &&
        ip -n "$HOST" addr add 10.78.0.1/24 dev in0 && ip -n "${VM[1]}" link set eth0 up &&
        ip -n "${VM[1]}" addr add 10.78.0.2/24 dev eth0 &&
        ip -n "${VM[1]}" route add default via 10.78.0.1 && filters "${VM[1]}" 10.78.0.1
}
must "...and a device that comes while dfwd is dead" comes_late
it "a forwarded port needs no rule" opens "$WIRE" 10.77.0.100 443
boots() {
    in_host nft flush ruleset && opens "${VM[1]}" 10.78.0.1 23 &&
        in_host nft -f "$STATE/guard.nft" && filters "${VM[1]}" 10.78.0.1
}
it "the rules for the boot hold without dfwd" boots
rings() {
    dfwd_start && vm_up 2 && vport_add 2 --tag app=a && vm_up 3 && vport_add 3 --tag app=b &&
        ctl vport set me --tag +app=a >/dev/null &&
        apply <<<'default out allow
            ssh: allow in service tcp 22
            ring: allow in from any-vport to any-vport same app
            rest: reject in' &&
        dfwd_end TERM && in_host nft flush ruleset && in_host nft -f "$STATE/guard.nft" &&
        opens "${VM[2]}" 10.77.0.100 23 && not grep -qFw "${VM_IP[3]}" "$STATE/guard.nft"
}
it "...and compare tags" rings
boot_rules_name() { grep -qFw "$1" "$STATE/guard.nft"; }
# A running dfwd writes such a change only every few seconds.
stops_after_change() {
    dfwd_start && apply <<<'default out allow
            ssh: allow in service tcp 22
            telnet: allow in from tag app=b service tcp 23
            rest: reject in' &&
        until_true 30 boot_rules_name "${VM_IP[3]}" &&
        ctl vport set vm3 --ip 10.77.0.33 >/dev/null && dfwd_end TERM && boot_rules_name 10.77.0.33
}
it "...and have the last change before dfwd stopped" stops_after_change

# ---- Denials that nftables cannot have exactly ---------------------------------------------------

# at_boot RULES: the host boots with these, and ports 22 and 23 are otherwise allowed
at_boot() {
    dfwd_start && apply <<<"default out allow
            group listed { 192.0.2.1 }
            $1
            tier last { both: allow in service tcp 22, tcp 23 }" && "${@:2}" &&
        dfwd_end TERM && nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --detach 2>>"$LOG" &&
        in_host nft flush ruleset && opens "$WIRE" 10.77.0.100 23 &&
        in_host nft -f "$STATE/guard.nft"
}
warns_of() {
    has_gap() { ctl status 2>&1 | grep -q "rule $1 denies more"; }
    until_true 30 has_gap "$1" || because "$(ctl status)"
}
by_name() {
    at_boot 'tier t { dns: allow out to 10.77.0.53 service dns
        bad: reject in from fqdn "bad.example" service tcp 23
        away: drop to fqdn "bad.example" }' warns_of t/bad && filters "$WIRE" 10.77.0.100
}
it "at boot, a denial by host name holds for every source, and status says so" by_name
# The wire is one of 100,000 members. VM 2 is none.
fills_list() {
    awk 'BEGIN { for (i = 0; i < 100000; i++)
        printf "100.%d.%d.%d\n", i / 16384, i / 64 % 256, i % 64 * 4 }' >"$TMP/list" &&
        echo "$WIRE_IP" >>"$TMP/list" && ctl group add listed --file "$TMP/list" >/dev/null &&
        warns_of t/bad
}
by_list() {
    at_boot 'tier t { bad: reject in from listed service tcp 23 }' fills_list &&
        filters "$WIRE" 10.77.0.100 && opens "${VM[1]}" 10.78.0.1 23
}
it "...a large group denies its members, and not everybody" by_list
by_pass() {
    at_boot 'tier t { on: pass in from listed service tcp 23
        others: allow in service tcp 23 }
        tier u { bad: drop in from listed service tcp 23 }' &&
        closed "$WIRE" 10.77.0.100 23 && opens "${VM[1]}" 10.78.0.1 23
}
it "...also if a pass leads to the denial" by_pass
by_dscp() {
    at_boot 'tier t { bad: reject in service tcp 23 dscp ef }' && opens "$WIRE" 10.77.0.100 23 &&
        probe_says refused "$WIRE" nc -nvz -w 10 -T ef 10.77.0.100 23
}
it "...and a denial by DSCP holds" by_dscp
