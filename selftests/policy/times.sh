#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Rules that end by themselves, blocked addresses, and management addresses that nothing locks out.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
OTHER=10.77.0.201
ip -n "$WIRE" addr add "$OTHER/24" dev w0

policy() { # RULE...
    printf '%s\n' "default in drop" "default out allow" "tier test {" "$@" "}" | apply
}
begin() {
    dfwd_start && vport_add 1 && listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001 &&
        policy "a: allow in service tcp 7000" && opens "$WIRE" "${VM_IP[1]}" 7000
}
must "a vport and a policy" begin
# from ADDRESS PORT: whether TCP opens
from() {
    ip netns exec "$WIRE" nc -z -w 10 -s "$1" "${VM_IP[1]}" "$2" >/dev/null 2>&1 ||
        because "$1 cannot open port $2"
}
not_from() { closed "$WIRE" "${VM_IP[1]}" "$2" -s "$1"; }

# window DURATION: a connection begins under a rule that lasts so long
window() {
    policy "a$1: allow in service tcp 7000 for $1 comment \"a window\"" \
        "b: allow in service tcp 7001 until \"2099-12-31 23:59 Europe/Berlin\"" &&
        opens "$WIRE" "${VM_IP[1]}" 7000 && opens "$WIRE" "${VM_IP[1]}" 7001 &&
        ctl rules vm1 | grep -q "for $1 comment \"a window\"" &&
        talk window "$WIRE" "${VM_IP[1]}" 7000
}
# On a slow machine the short rule may end before the connection begins.
ends() {
    { window 6s || window 40s; } && until_true 60 closed "$WIRE" "${VM_IP[1]}" 7000 &&
        silent window && opens "$WIRE" "${VM_IP[1]}" 7001
}
it "a rule ends after its time, and its connections with it; others stay" ends
still() {
    dfwd_end KILL && dfwd_start && closed "$WIRE" "${VM_IP[1]}" 7000 &&
        opens "$WIRE" "${VM_IP[1]}" 7001
}
it "dfwd starts again: a rule that has ended stays ended" still
days() {
    local today tomorrow
    today=$(date -u +%a | tr '[:upper:]' '[:lower:]') \
        tomorrow=$(date -u -d tomorrow +%a | tr '[:upper:]' '[:lower:]')
    # Also when midnight comes meanwhile.
    policy "a: allow in service tcp 7000 schedule \"$today, $tomorrow 0:00-24:00\"" \
        "b: allow in service tcp 7001 schedule \"$(date -u -d '3 days' +%a |
            tr '[:upper:]' '[:lower:]')\"" &&
        opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001
}
it "a schedule holds on its days" days
no_zone() {
    echo 'a: allow in schedule "mon 8:00-9:00 Mars/Olympus"' >"$TMP/mars.dfw"
    refuses 2 "no time zone 'Mars/Olympus'" ctl policy apply "$TMP/mars.dfw"
}
it "an unknown time zone is an error" no_zone

blocks() {
    policy "a: allow in service tcp 7000" && talk victim "$WIRE" "${VM_IP[1]}" 7000 &&
        from "$OTHER" 7000 &&
        [[ $(ctl block "$OTHER" "$WIRE_IP") == "2 blocked, 2 blocked in total" ]] &&
        not_from "$OTHER" 7000 && silent victim &&
        no_ping "${VM[1]}" "$OTHER" &&
        ctl unblock "$WIRE_IP" 192.0.2.1 && from "$WIRE_IP" 7000 && not_from "$OTHER" 7000
}
it "block and unblock: new and active connections, both ways" blocks
any_policy() {
    policy "b: allow" && not_from "$OTHER" 7000 && from "$WIRE_IP" 7000 &&
        ctl rules vm1 | grep -q "dfw/blocked-in.*drop in from dfw-blocked"
}
it "a block holds under any new policy" any_policy
# advises TEXT command...
advises() {
    "${@:2}" >"$TMP/out" 2>&1
    grep -q "dfw/blocked-in" "$TMP/out" && grep -q "$1" "$TMP/out" || because "$(cat "$TMP/out")"
}
told() {
    advises "dfwctl unblock $OTHER" ctl trace --from "$OTHER" --to vm1 7000 &&
        until_true 10 advises "dfwctl unblock $OTHER" ctl drops -v --addr "$OTHER"
}
it "trace and drops name the same rule, and the command that unblocks" told
# The second address is sent when the first is blocked: the input has not ended by then.
followed() {
    {
        echo "$OTHER"
        until_true 30 not_from "$OTHER" 7000 && printf 'nobody\n%s' "$WIRE_IP"
    } | ctl block --follow 2>"$TMP/err"
    (($? == 2)) && grep -q "<stdin>:2: 'nobody'" "$TMP/err" && not_from "$WIRE_IP" 7000 &&
        printf '%s\n' "$OTHER" "$WIRE_IP" | ctl unblock --follow && from "$OTHER" 7000 &&
        from "$WIRE_IP" 7000 || because "$(cat "$TMP/err")"
}
it "block --follow blocks addresses from a pipe at once" followed
overlong() { printf '#%70000s\n%s\n' "$WIRE_IP" "$OTHER" | ctl block --follow; }
goes_on_after() {
    refuses 2 "<stdin>:1: the line is longer" overlong && not_from "$OTHER" 7000 &&
        from "$WIRE_IP" 7000 && ctl unblock --file <(echo "$OTHER")
}
it "...and goes on after a line that is too long" goes_on_after
for_a_time() {
    ctl block "$OTHER" --for 1h &&
        ctl -j group show dfw-blocked | jq -e '.[0].left_s > 3000' >/dev/null &&
        until_true 30 blocks_briefly && until_true 60 from "$OTHER" 7000
}
# On a slow machine the block may end before the probe does.
blocks_briefly() { ctl block "$OTHER" --for 3s && not_from "$OTHER" 7000; }
it "block --for ends by itself" for_a_time
stays_permanent() {
    ctl block "$OTHER" && ctl block "$OTHER" --for 1h 2>&1 | grep -q "1 permanent member" &&
        ctl -j group show dfw-blocked | jq -e '.[0].left_s == null' >/dev/null &&
        ctl unblock "$OTHER"
}
it "...but it does not shorten a permanent block, and says so" stays_permanent
# isolates UNDO RULE command...: the command cuts vm1 off, and ends a flow that its rule keeps.
isolates() {
    policy "b: allow on-change keep" && talk "kept-$1" "$WIRE" "${VM_IP[1]}" 7000 &&
        pings "${VM[1]}" "$WIRE_IP" && ctl "${@:3}" && silent "kept-$1" &&
        not_from "$WIRE_IP" 7000 && no_ping "${VM[1]}" "$WIRE_IP" || return 1
    ctl trace --from vm1 --to www.example.org 443 >"$TMP/out" 2>&1
    grep -q "dfw/$2" "$TMP/out" && grep -q "dfwctl $1 $4" "$TMP/out" &&
        ctl "$1" "$4" && from "$WIRE_IP" 7000 || because "$(cat "$TMP/out")"
}
it "a block of the VM's own address isolates it" \
    isolates unblock blocked-vm-out block "${VM_IP[1]}" --force
it "so does a quarantine" isolates unquarantine quarantine-out quarantine vm1
linted() {
    ctl block "$OTHER" && ctl policy lint active >"$TMP/out" 2>&1
    not grep -q "dfw/\|dfw-blocked" "$TMP/out" &&
        ctl policy diff active "$TMP/policy.dfw" | grep -q "no effect" ||
        because "$(cat "$TMP/out")"
}
it "policy lint and diff do not complain about a block" linted

managed() {
    printf '[daemon]\nmanagement = %s\n' "$WIRE_IP" >"$TMP/dfwd.conf" && dfwd_end TERM &&
        dfwd_start -c "$TMP/dfwd.conf" &&
        policy "none: drop" && ctl block "$WIRE_IP" --force=void-denial &&
        from "$WIRE_IP" 7000 && not_from "$OTHER" 7000
}
it "a management address gets through despite rules and blocks" managed
other() {
    printf '[daemon]\nmanagement = 10.9.9.9\n' >"$TMP/dfwd.conf" && kill -HUP "$DFWD_PID" &&
        until_true 30 not_from "$WIRE_IP" 7000
}
it "until the configuration says otherwise" other

# Blocks many addresses, as fail2ban's action does.
many() {
    printf '%s\n' 10.9.{0..7}.{0..249} >"$TMP/many" &&
        ctl block --file "$TMP/many" && (($(ctl -j group show dfw-blocked | jq length) >= 2000)) &&
        ctl unblock --file "$TMP/many" &&
        (($(ctl -j status | jq .changes_in_place) > 0))
}
it "thousands of addresses are blocked at once, in place" many
