#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# An unconfirmed policy goes back by itself unless it is confirmed, also when dfwd dies. Also tests
# the history of policies.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1

policy() { # PORT: the one that is open
    printf '%s\n' "default in drop" "default out drop" "tier test {" \
        "open: allow in service tcp $1" "}" >"$TMP/$1.dfw"
}
begin() {
    policy 7000 && policy 7001 && dfwd_start && vport_add 1 && listen "${VM[1]}" 7000 &&
        listen "${VM[1]}" 7001 || return 1
    refuses 2 "no earlier policy" ctl policy apply --confirm 60s "$TMP/7000.dfw" &&
        ctl policy apply "$TMP/7000.dfw" >/dev/null &&
        opens "$WIRE" "${VM_IP[1]}" 7000
}
must "a vport and a policy" begin

old_again() { until_true 60 opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001; }
try() {
    ctl policy apply --confirm "$1" --comment "another port" "$TMP/7001.dfw" >"$TMP/out" &&
        opens "$WIRE" "${VM_IP[1]}" 7001
}
lapses() { try 15s && closed "$WIRE" "${VM_IP[1]}" 7000 && old_again; }
it "without a confirmation the previous policy returns" lapses
of_active() {
    ctl -j policy history | jq -e ".[0] | $1" >/dev/null ||
        because "$(ctl -j policy history | jq -c '.[0]')"
}
# The kernel has the previous policy a moment before dfwd records that.
told() {
    until_true 30 of_active '.active and .went_back != null and .comment == "another port" and
        (.who | test(".@."))' &&
        ctl policy history | grep -q "not confirmed, went back to 1" &&
        ctl policy show | cmp -s - "$TMP/7000.dfw" &&
        ctl policy show 2 | cmp -s - "$TMP/7001.dfw" &&
        refuses 2 "not awaiting confirmation" ctl policy confirm
}
it "history says so, with author and reason; the texts of both can be read" told

stays() {
    try 1h && of_active '.confirm_left_s > 3000' &&
        (($(ctl -j status | jq .confirm_left_s) > 3000)) &&
        ctl policy confirm >/dev/null &&
        [[ $(ctl -j status | jq .confirm_left_s) == 0 ]] &&
        of_active '.cause == "confirm 3" and .confirm_left_s == null' &&
        opens "$WIRE" "${VM_IP[1]}" 7001 &&
        ctl policy history | grep -q '^3-4 \* .* apply, confirmed by .*another port' &&
        ctl policy history 4 >"$TMP/out" && grep -q "confirm 3" "$TMP/out"
}
it "a confirmed policy stays" stays
shows_changes() {
    ctl policy history 3 >"$TMP/out" && grep -q "tcp 7001" "$TMP/out" || because "$(cat "$TMP/out")"
}
it "history GENERATION shows its changes" shows_changes
any_text() {
    ctl policy show 1 | ctl policy apply - >/dev/null && opens "$WIRE" "${VM_IP[1]}" 7000
}
it "an old text is read and applied" any_text

# On a slow machine the time may run out before the probe, and the policy is then applied again.
dies() {
    until_true 60 try 8s && dfwd_end KILL && old_again && not ctl status >/dev/null 2>&1 &&
        dfwd_start && of_active '.went_back != null' && old_again
}
it "dfwd dies meanwhile: the previous policy returns without it, and stays at its next start" dies
# Kills the watchdog. Then only dfwd's next start can notice that the
# commit-confirm is over.
alone() { for pid in $(pgrep -f -- "-i $ID --watchdog"); do kill "$pid"; done; }
slept() {
    until_true 60 try 6s && alone && dfwd_end KILL && sleep 6 &&
        opens "$WIRE" "${VM_IP[1]}" 7001 && dfwd_start && old_again
}
it "a commit-confirm that expired while no process ran is rolled back at the next start" slept
try_rollback() {
    ctl policy apply "$TMP/7001.dfw" >/dev/null && ctl policy rollback --confirm 6s >/dev/null &&
        opens "$WIRE" "${VM_IP[1]}" 7000
}
rollback() { until_true 60 try_rollback && until_true 60 opens "$WIRE" "${VM_IP[1]}" 7001; }
it "an unconfirmed rollback with commit-confirm is undone" rollback
no_keeper() { ! pgrep -f -- "-i $ID --watchdog" >/dev/null; }
leaves() { try 1h && ctl shutdown --detach >/dev/null && until_true 30 no_keeper; }
it "the timer process ends with enforcement" leaves
