#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tokens in a restore, on a host that joins, after an upgrade in place, and at the API of two hosts.
# world_roles has the rest.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
lists() { [[ $(ctl_on "$1" -j token list | jq -r 'map(.name) | join(" ")') == "$2" ]]; }
knows() { until_true 60 lists "$@" || because "$(ctl_on "$1" token list 2>&1)"; }
# goes_back NAME: after a backup, revokes NAME and adds "later"; then restores that backup
goes_back() {
    runs a token add "$1" --role viewer && runs a backup "$TMP/saved" && runs a token revoke "$1" &&
        runs a token add later --role viewer && host_die a && runs a restore "$TMP/saved" &&
        host_rise a && knows a "kept later" && runs a token revoke later
}

# A restore knows the disk of a lone host by its vports.
begin() { cluster_hosts a b c && host_rise a && vm_on a 1 && runs a token add kept --role viewer; }
must "a lone host has a token" begin
it "its restore brings no revoked token back, and loses no later one" goes_back ann
new_disk() {
    host_die a && rm -r "${HOST_STATE[a]}" && runs a restore "$TMP/saved" && host_rise a &&
        knows a "ann kept" && runs a token revoke ann && runs a token resume kept
}
it "on a new disk it has the tokens of the backup" new_disk
founds() { cluster_init a && knows a kept; }
must "it takes the token into its new cluster" founds
it "a member's restore keeps the present tokens, without another host's help" goes_back bob

joins() {
    runs a token add cy --role viewer && runs a token add di --role viewer &&
        runs a token revoke cy && host_rise b && cluster_join a b &&
        until_true 60 sees a b alive && knows b "di kept"
}
must "a host that joins gets the tokens, but no revoked one" joins

# ---- At the API ----------------------------------------------------------------------------------

# asks HOST PATH [option of curl]..
asks() {
    on "$1" curl -sN --cacert "$TMP/ca-${HOST_INSTANCE[$1]}.pem" -H 'X-Requested-With: dfw' \
        "$API_URL/api/v1/$2" "${@:3}"
}
gives() { [[ $(asks "${@:2}" -o /dev/null -w '%{http_code}') == "$1" ]]; }
serves() { api_up "${HOST_SPACE[$1]}" "${HOST_INSTANCE[$1]}"; }
both_serve() { serves a && serves b; }
must "both hosts serve the API" both_serve
# logs_in NAME [option]..: on a and b, a new user has a session and a stream of events
logs_in() {
    local token host
    token=$(ctl_on a token add "$@" --role viewer) || return 1
    for host in a b; do
        until_true 60 gives 200 $host login -c "$TMP/jar-$host" -d "{\"token\":\"$token\"}" &&
            background "$1-$host" asks $host events -b "$TMP/jar-$host" &&
            until_true 30 grep -q '^:' "$TMP/$1-$host" || because "no stream on $host" || return 1
    done
}
# is_out NAME HOST
is_out() {
    until_true 90 grep -q 'the login has ended' "$TMP/$1-$2" &&
        until_true 60 gives 401 "$2" me -b "$TMP/jar-$2" || because "$1 is still in on $2"
}
revoked() { logs_in eve && runs a token revoke eve && is_out eve a && is_out eve b; }
it "a revocation ends sessions and streams on both" revoked
expired() { logs_in ed --for 20s && is_out ed a && is_out ed b; }
it "so does the token's end" expired
away() {
    logs_in al && part a b && refuses 4 "accepts the token" ctl_on a token revoke al &&
        is_out al a && gives 200 b me -b "$TMP/jar-b" && heal && is_out al b
}
it "a host that is cut off is named, and ends them when it is back" away

OTHER=$(later_build) || { it "the build of another layout" false; exit 1; }
in_place() {
    local DFWCTL=$OTHER/dfwctl DFWD=$OTHER/dfwd
    dfwd_on c && apply_on c <<<"web: allow in service http # stays" &&
        runs c vport add old --dev old --mac 02:00:00:00:00:09 --tag a=b && dfwd_end_on c TERM
}
must "a lone host with another layout of the maps, a policy and a vport" in_place
takes_over() {
    local tag
    dfwd_on c && serves c && AS=(--oauth2-bearer "$(ctl_on c token add up --role operator)") &&
        tag=$(asks c vports/old "${AS[@]}" -o /dev/null -w '%header{etag}') &&
        gives 204 c vports/old "${AS[@]}" -X DELETE -H "If-Match: $tag" &&
        gives 200 c rules/web "${AS[@]}" -X PUT \
            -d '{"name":"web","tier":"default","text":"allow in service https"}' &&
        runs c policy show && grep -q "https # stays" "$TMP/out" && runs c audit --user up@ &&
        grep -q vport-del "$TMP/out" && gives 200 c operations/policy-rollback "${AS[@]}" -d '{}'
}
it "after its upgrade in place, a token and the API work on both" takes_over
