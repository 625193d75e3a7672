#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests dfw's tables among other users of nftables: saved rulesets, flushes and other firewalls.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v nft >/dev/null || skip_all "needs nftables"
host_up
for n in 1 2; do vm_up "$n"; done

speaks() { until_true 20 pings "$WIRE" "${VM_IP[$1]}"; }
falls_silent() { until_true 20 no_ping "$WIRE" "${VM_IP[$1]}"; }
has_table() { in_host nft list table "$@" &>/dev/null; }
save() { { echo "flush ruleset" && in_host nft list ruleset; } >"$TMP/nftables.conf"; }
# The uplink has a group of its own, so the guard lists its index.
begin() {
    ip -n "$HOST" addr add 10.77.0.100/24 dev br0 && ip -n "$HOST" link set up0 group 7 &&
        in_host nft 'table inet own { chain input { type filter hook input priority 0; }; }' &&
        dfwd_start && apply_open 22 && vport_add 1 &&
        speaks 2 && saying ctl bridge guard br0 --trust up0 &&
        saying ctl vport add me --type host --confirm 0 && speaks 1 && falls_silent 2 &&
        until_true 30 has_table netdev "dfw-$ID/host" && save
}
must "a vport, a guard and a host's vport; the operator saves the ruleset" begin

# unit KEY SPACE: runs that command of dfw-guard.service during a boot in which nftables has failed
unit() {
    local line
    line=$(sed -z 's/\\\n/ /g' "$ROOT/loader/dfw-guard.service.in" |
        sed -n "s/^$1=.*sh -c '\(.*\)'$/\1/p" | sed -e 's/\$\$/$/g; s/%%/%/g' -e "s|/etc/|$TMP/|g")
    (cd "$TMP/state" && PATH=$TMP/bin:$PATH saying ip netns exec "$2" sh -c "$line")
}
mkdir "$TMP"/{state,bin} && ln -s "$STATE" "$TMP/state/$ID"
printf '#!/bin/sh\necho starting\n' >"$TMP/bin/systemctl" && chmod +x "$TMP/bin/systemctl"
BOOTED=$ID-booted
space_add "$BOOTED"
booted() { ip netns exec "$BOOTED" "$@"; }
# Older kernels refuse a chain of the family netdev without its device.
loads() {
    sed '/^table netdev/,/^}/d' "$TMP/nftables.conf" >"$TMP/portable.conf" &&
        saying booted nft -f "$TMP/portable.conf" && saying booted nft list table inet own
}
it "the saved rules name no device that must exist" loads
has_open_device() { booted nft list set bridge "dfw-$ID" open | grep -q elements; }
distrusts() {
    has_open_device && unit ExecStart "$BOOTED" && not has_open_device &&
        saying booted nft list table inet "dfw-$ID/boot"
}
it "the boot protects the host in spite of them, and trusts none of their devices" distrusts
rescues() {
    booted nft flush ruleset && unit ExecStartPre "$BOOTED" &&
        [[ $(booted nft list tables) == "table inet own" ]]
}
it "if the kernel has refused them, the boot loads the operator's own tables" rescues

# A new dfwd has another device group than the saved rules.
outdated() {
    saying ctl vport del me && dfwd_end TERM && dfwd_start && speaks 1 &&
        saying in_host nft -f "$TMP/nftables.conf" && speaks 1 && falls_silent 2 &&
        until_true 20 not has_table inet "dfw-$ID/host"
}
it "dfwd replaces outdated tables that a reload has brought back" outdated

is_pinned() { [[ -d $PINS%blocked/$(ip -n "$HOST" -j link show "$1" | jq '.[0].ifindex') ]]; }
# A stopped dfwd stands for one that has not yet had its turn.
no_gap() {
    local r=0
    until_true 30 is_pinned tap2 && kill -STOP "$DFWD_PID" && in_host nft flush ruleset &&
        speaks 1 && no_ping "$WIRE" "${VM_IP[2]}" || r=1
    kill -CONT "$DFWD_PID"
    return "$r"
}
it "a flush opens no blocked device, not even until dfwd has restored the tables" no_gap
lifts() {
    saying ctl bridge guard br0 --trust up0 --trust tap2 && not is_pinned tap2 && speaks 2 &&
        saying ctl bridge guard br0 --trust up0 && until_true 30 is_pinned tap2 &&
        saying ctl bridge open br0 && not is_pinned tap2 && speaks 2 &&
        saying ctl bridge guard br0 --trust up0 && until_true 30 is_pinned tap2 &&
        vport_add 2 && not is_pinned tap2 && speaks 2 && saying ctl vport del vm2
}
it "trust, the end of the guard and a vport each open it before the command returns" lifts

# The third VM comes after dfwd's end, so only nftables blocks it.
without_dfwd() {
    saying ctl vport add me --type host --confirm 0 && dfwd_end TERM && vm_up 3 &&
        in_host nft flush ruleset && speaks 3 &&
        in_host nft -f "$STATE/guard.nft" &&
        nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --guard &>"$TMP/guard.log"
}
must "control: without any process of dfw, a flush opens a new device" without_dfwd
restored() {
    in_host nft "$@" && falls_silent 3 && speaks 1 && until_true 20 has_table inet "dfw-$ID/boot"
}
it "the process of dfwd --guard restores it, and the rules of the host" restored flush ruleset
it "...also after a flush of one table" restored flush table bridge "dfw-$ID"
it "...and after a reload of the saved rules" restored -f "$TMP/nftables.conf"
must "dfwd starts again" dfwd_start

names() { ctl -j doctor | jq -e --arg text "$1" \
    'any(.name == "other-firewall" and (.text | test($text)))' >/dev/null; }
passes_bridged() { in_host sysctl -qw net.bridge.bridge-nf-call-ip{,6}tables="$1"; }
# forward FAMILY BODY: replaces the other firewall
forward() {
    in_host nft "table $1 other; delete table $1 other
        table $1 other { chain fw { type filter hook forward priority 0; $2; }; }"
}
like_docker() {
    passes_bridged 1 && speaks 1 && not names "" && forward ip "policy drop" && falls_silent 1 &&
        names "fw of the table ip other.*br0.*br_netfilter"
}
harmless() {
    passes_bridged 0 && speaks 1 && not names "" && passes_bridged 1 &&
        forward ip "policy drop; iifname br0 accept" && speaks 1 && not names "" &&
        forward ip "tcp dport 23 drop" && not names ""
}
last_rule() { forward ip "ct state established accept; counter drop" && names "ip other"; }
of_bridges() {
    passes_bridged 0 && forward bridge "policy drop" && names "table bridge other.*them$"
}
if in_host test -e /proc/sys/net/bridge; then
    it "doctor names a chain that drops bridged frames by its policy" like_docker
    it "...but none that does not see them, or accepts them" harmless
    it "...and one that drops them by its last rule" last_rule
    it "...and one of the family bridge" of_bridges
else
    skip "doctor names other firewalls" "the kernel has no br_netfilter"
fi
