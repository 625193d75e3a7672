#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The operator learns of a vport that needs more flows, and can raise its limit under traffic.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
space_add "$HOST"
LOAD=(/usr/bin/python3 "$HERE/support/guest_load.py" "$HOST" 1)

limit() { apply <<<"profile default { max-flows $1; max-half-open ${2:-64}; syn-challenge off }
allow in service tcp 443
allow out service udp 53
default drop"; }
# loses NUMBER STEP FIRST COUNT
loses() {
    local lost
    lost=$("${LOAD[@]}" "${@:2}")
    [[ $lost == "$1" ]] || because "$2 has lost $lost: $(ctl stats vm1)"
}
# says PATTERN COMMAND...: whatever its exit status
says() {
    ctl "${@:2}" >"$TMP/said" 2>&1
    grep -Eq -- "$1" "$TMP/said" || because "$(cat "$TMP/said")"
}
is_ready() { says "\"state\": *\"$1\"" -j vport readiness; }
begin() {
    dfwd_start && limit 100 && "${LOAD[@]}" plug && saying ctl vport add vm1 --dev tap1 \
        --mac 02:00:00:62:00:01 --ip 10.62.0.1 --adopt 0 --mode monitor &&
        loses 0 connect 0 79 && loses 0 ask 0 50
}
must "a monitored vport has 79 connections and 50 answered queries" begin
it "vport show counts only the connections" says '79 of at most 100' vport show vm1
it "status shows the limit" says '79 of at most 100' status
it "...and does not warn" not says near-flow-limit status
it "it is ready" is_ready ready
must "one more connection" loses 0 connect 79 1
it "status warns at 80 %" says 'vm1 has 80 of at most 100.*raise max-flows' status
it "readiness asks for a check" is_ready check
must "monitor mode passes connections beyond the limit" loses 0 connect 80 30
it "it is not ready" is_ready 'not ready'
it "a suggestion names the limit" says 'vm1: it has reached its limit of 100' policy suggest
it "status has no error, since nothing was dropped" saying ctl status
must "a higher limit" limit 200
it "it is ready again" is_ready ready

must "it enforces" saying ctl vport set vm1 --mode enforce
must "the connections beyond the limit are refused" loses 10 connect 200 110
it "status fails" not saying ctl status
it "...names the vport" says 'vm1.*refused new flows.*200' status
it "...and the cure" says 'raise .?max-flows' status

is_blamed() { says 'error +half-open-limit: vm1: .*evicted.*raise max-half-open' status; }
must "the VM's queries outnumber max-half-open" loses 0 query 10000 1000
it "their evictions are counted without an exporter" says '"flows_unreported": *[1-9]' \
    -j vport show vm1
it "...but are no problem by themselves" not is_blamed
must "the answers to the first ones drop" loses 10 answer 10000 10
it "status names the vport and the setting" until_true 30 is_blamed

raises_under_traffic() {
    local flows churn
    limit 1000 && background churn "${LOAD[@]}" churn 100000 "$TMP/stop" && churn=$LAST &&
        until_true 30 grep -q running "$TMP/churn" || return 1
    for flows in 2000 4000 8000 1000000; do limit "$flows" || return 1; done
    touch "$TMP/stop" && wait "$churn"
    [[ $(tail -n 1 "$TMP/churn") == 0 ]] || because "$(cat "$TMP/churn"; ctl stats vm1)"
}
it "the limit rises to a million, and flows that come and go lose no packet" raises_under_traffic
it "the old connections go on" loses 0 talk 200 100
it "exactly they are counted" says '^ *flows +200 of at most 1000000' vport show vm1
it "status still fails for the lost answers" is_blamed
is_green() { limit 1000000 128 && saying ctl status; }
it "...and is green once that limit is higher too" is_green
it "more connections open than the first table could hold" loses 0 connect 1000 5000
restarts() {
    dfwd_end KILL && dfwd_start && [[ $(flows --vport vm1 --port 2024 --proto tcp) == 1 ]]
}
it "the next dfwd finds them" restarts
