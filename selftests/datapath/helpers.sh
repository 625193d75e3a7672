#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The helpers that say "is stopped" can fail: none holds without a firewall.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1

must "a VM without a firewall answers" pings "$WIRE" "${VM_IP[1]}"
it "closed fails on a port without a server" not closed "$WIRE" "${VM_IP[1]}" 7001
it "...which still has none afterwards" refused "$WIRE" "${VM_IP[1]}" 7001
it "closed fails on an address that no machine has" not closed "$WIRE" 10.77.0.99 7001
it "closed fails without a route" not closed "$HOST" "${VM_IP[1]}" 7001
it "closed fails in a namespace that is not there" not closed "${VM[9]}" "${VM_IP[1]}" 7001
it "no_ping fails on an address that no machine has" not no_ping "$WIRE" 10.77.0.99
it "no_ping fails on a wrong source address" not no_ping "$WIRE" "${VM_IP[1]}" -I 10.77.0.99
filtered() {
    in_vm 1 nft -f - <<<"table ip t { chain c { type filter hook input priority 0; $1; }; }"
}
rejected() {
    filtered "tcp dport 7002 reject with tcp reset" && not closed "$WIRE" "${VM_IP[1]}" 7002
}
it "closed fails on a refusal" rejected
stopped() { filtered drop && closed "$WIRE" "${VM_IP[1]}" 7001 && no_ping "$WIRE" "${VM_IP[1]}"; }
it "both hold behind a firewall that drops" stopped

it "not fails on a grep without its file" not not grep -qs word "$TMP/none"
it "says_no fails on a command that says nothing" not says_no word true
no_number() { [[ $(: | as_number) == "?" ]]; }
it "a missing figure is no number" no_number
unknown() {
    bash -c '. "$0"; step() { : "$(no_such_command 2>&1)"; }; it step step' \
        "$HERE/support/lib.sh" >"$TMP/out"
    (($? == 1)) && grep -q "no_such_command: command not found" "$TMP/out"
}
it "an unknown command fails its step, also in a subshell" unknown

# reports COMMAND TEXT: the report of a step that fails by this command, in line 4, has the text.
reports() {
    printf '%s\n' ". $HERE/support/lib.sh" 'flows() { echo "$((40 + 2)) flows"; false; }' \
        'step() { true &&' "$1 &&" 'true || return 1; }' 'it step step' >"$TMP/red.sh"
    not bash "$TMP/red.sh" >"$TMP/out" || return 1
    grep -qF "$2" "$TMP/out" || because "$(tr '\n' ' ' <"$TMP/out")"
}
it "a red step names its own line" reports false "the step of red.sh:6"
it "...and the line and the command that failed" reports "test -e none" "red.sh:4: test -e none"
it "...not those within a helper" reports flows "red.sh:4: flows"
it "a wait in vain shows what it saw last" reports "until_true 0 flows" "last seen: 42 flows"
