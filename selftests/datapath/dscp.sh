#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The match field dscp on real packets: in tc and XDP, in trace, diff and lint, and for connections
# that outlive their first packet, also across a move.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

ctl() { ctl_on a "$@"; }
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
# says PATTERN arguments of dfwctl
says() {
    ctl "${@:2}" >"$TMP/out" 2>&1
    grep -Eq -- "$1" "$TMP/out" || because "${*:2}: $(cat "$TMP/out")"
}
# write NAME RULE..: a policy in $TMP/NAME
write() { printf '%s\n' "default in drop" "default out allow" "${@:2}" >"$TMP/$1"; }
write any "r: allow in service tcp 7000"
write voice "r: allow in service tcp 7000 dscp ef"
write both "r: allow in service tcp 7000 dscp ef" "rest: allow in service tcp 7000 dscp 0-7, cs1"
write hidden "r: allow in service tcp 7000 dscp 40-47" "late: drop in service tcp 7000 dscp ef"
# This rule set has rows in all dimensions.
write all "r: allow in from $WIRE_IP, $WIRE_IP6 to ${VM_IP[1]}, ${VM_IP6[1]} dscp ef
    service tcp 7000 from-port 1024-65535"
write wrong "r: allow in dscp 64"
echo '{"tiers": [{"name": "t", "rules": [{"name": "r", "action": "allow", "direction": "in",
    "dscp": ["ef", "8-9"]}]}], "defaults": {"out": {"action": "allow"}}}' >"$TMP/json"
applies() { apply_on a --wait 60 <"$TMP/$1"; }

# only_marked ADDRESS
only_marked() {
    probe_says succeeded "$WIRE" nc -nvz -w 10 -T ef "$1" 7000 &&
        closed "$WIRE" "$1" 7000 && closed "$WIRE" "$1" 7000 -T af41
}
both_families() { only_marked "${VM_IP[1]}" && only_marked "${VM_IP6[1]}"; }
changing() { talk "$1" "$WIRE" "$2" 7000 "${@:3}"; }

begin() { cluster_up a b && vm_on a 1 && listen "${VM[1]}" 7000 && applies voice; }
must "a VM behind a rule with dscp ef" begin
it "only marked connections open, over IPv4 and IPv6" both_families
from_json() { applies json && both_families && says "dscp 46, 8-9" rules vm1; }
it "...also by a policy in JSON" from_json
in_xdp() {
    applies all || return 1
    in_wire ethtool -K w0 tx off >/dev/null && runs a uplink add up0 --hook native || return 1
    soon_grows up0 xdp dropped only_marked "${VM_IP[1]}" &&
        soon_grows up0 xdp dropped only_marked "${VM_IP6[1]}" &&
        runs a uplink del up0 && runs a flow kill --vport vm1
}
it "...also where XDP drops the others" in_xdp

# traced VERDICT FROM [options]
traced() {
    ctl -j trace --from "$2" --to vm1 "${@:3}" tcp 7000 >"$TMP/out" 2>&1
    jq -e --arg verdict "$1" '.[0].frames[0].verdict == $verdict' "$TMP/out" >/dev/null ||
        because "$(cat "$TMP/out")"
}
traces() {
    local from
    applies json || return 1
    for from in "$WIRE_IP" "$WIRE_IP6"; do
        traced pass "$from" --dscp ef && traced pass "$from" --dscp 9 && traced drop "$from" &&
            traced drop "$from" --dscp 47 || return 1
    done
    refuses 2 "64.*dscp" ctl trace --from "$WIRE_IP" --to vm1 --dscp 64 tcp 7000
}
it "trace --dscp agrees" traces
it "diff names the values that a removed condition opens" \
    says "service tcp 7000, dscp 0-45, 47-63$" policy diff "$TMP/voice" "$TMP/any"
it "lint leaves a rule for other values alone" says_no "shadowed" ctl policy lint "$TMP/both"
it "...and finds one that a range hides" \
    says "late.*shadowed|shadowed.*late" policy lint "$TMP/hidden"
it "a value beyond the range is refused at its place" \
    refuses 2 "wrong:3:18: dscp 64 is above 63" ctl policy apply "$TMP/wrong"

connect() {
    applies any && changing marked "${VM_IP[1]}" 46 0 && changing marked6 "${VM_IP6[1]}" 46 0 &&
        changing plain "${VM_IP[1]}" 0 46
}
must "three connections change their DSCP after the first packet" connect
is_active() {
    ctl_on b -j vport list | jq -e 'any(.name == "vm1" and .host == "b" and (.held | not))'
}
moves() {
    runs a migrate prepare vm1 --to b && ip -n "${VM[1]}" link del eth0 &&
        runs a migrate start vm1 && vm_cable b 1 &&
        in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 && until_true 30 is_active &&
        talks marked && talks marked6 && talks plain
}
must "...and move to another host" moves
ctl() { ctl_on b "$@"; }
listed() {
    ctl -j flow list --vport vm1 --port 7000 >"$TMP/out" &&
        jq -e 'map(select(.state == "tcp-established").fields.dscp) | sort == [0, 46, 46]' \
            "$TMP/out" >/dev/null || because "$(cat "$TMP/out")"
}
it "flow list shows the DSCP that each began with" listed
reported() {
    runs a policy stage "$TMP/voice" && ctl_on a -j stage report >"$TMP/out" &&
        jq -e '[.. | .flows? | numbers] | max == 1' "$TMP/out" >/dev/null &&
        runs a stage discard || because "$(cat "$TMP/out")"
}
it "the stage report counts one connection that the rule would end" reported
foreseen() {
    ctl_on a -j policy apply --dry-run "$TMP/voice" >"$TMP/out" &&
        jq -e '.flows | length == 1' "$TMP/out" >/dev/null || because "$(cat "$TMP/out")"
}
it "...and so does the dry run" foreseen
by_first() { applies voice && silent plain && talks marked && talks marked6; }
it "the rule ends the one that began unmarked, and no other" by_first
