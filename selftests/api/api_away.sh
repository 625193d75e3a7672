#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The API of a cluster, for a user without root: on a second host, after a restart, and while a host
# is dead.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"

far() { desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" "$@"; }
# gives STATUS PATH [option of curl]..: the answer is in $TMP/answer
gives() {
    [[ $(on a curl -s --cacert "$TMP/ca-${HOST_INSTANCE[a]}.pem" --oauth2-bearer "$DFW_TOKEN" \
        -o "$TMP/answer" -w '%{http_code}' "$API_URL/api/v1/$2" "${@:3}") == "$1" ]] ||
        because "$2: $(cat "$TMP/answer")"
}
has() { jq -e "$1" "$TMP/answer" >/dev/null || because "$(cat "$TMP/answer")"; }
FAR='{"name":"far","macs":["02:00:00:00:00:07"],"ips":["10.1.0.7"],"tags":{"a":"b"}}'

begin() {
    cluster_up a b && apply_on a --wait 60 <<<"default out allow" &&
        DFW_TOKEN=$(ctl_on a token add ann --role operator 2>/dev/null) && export DFW_TOKEN &&
        serves && gives 201 'vports?host=b' -d "$FAR" && gives 200 vports && has ".items == [$FAR]"
}
serves() { api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" && API=$LAST; }
must "a cluster of two, with a vport on the host without the API" begin

one_ca() {
    at_b() { desk "${HOST_SPACE[b]}" "${HOST_INSTANCE[a]}" "$@"; }
    ctl_on a api certificate "$TMP/b.pem" --name 127.0.0.1 >/dev/null &&
        background api-b exec nsenter --net="/run/netns/${HOST_SPACE[b]}" \
            "$DFWCTL" -i "${HOST_INSTANCE[b]}" api start --foreground --cert "$TMP/b.pem" &&
        until_true 60 at_b vport show far && refuses 2 "read-only" at_b vport del far &&
        pid_end "$LAST" TERM
}
it "a host without the CA serves with a certificate from it; as no operator, it only reads" one_ca
no_such_host() {
    local name
    for name in vport-list stats flow-list drops rules audit group-list; do
        gives 200 "operations/$name?host=b" -X POST &&
            gives 422 "operations/$name?host=typo" -X POST || return 1
    done
    gives 422 'vports?host=typo' -d '{"name":"x","dev":"x"}'
}
it "a misspelt host is an error, and no empty list" no_such_host
not_here() {
    gives 400 'operations/cluster-leave?host=b' -X POST &&
        gives 400 'operations/status?host=b' -X POST &&
        gives 400 'operations/rule-add?host=b' -d '{"rule":"allow"}' && all_alive a b &&
        (($(generation_of a) == 1))
}
it "an operation that cannot be confined to a host does not run as if none was named" not_here
restarts() {
    local jar=(-b "$TMP/jar" -c "$TMP/jar" -H 'X-Requested-With: dfw' -H Authorization:)
    gives 200 login "${jar[@]}" -d "{\"token\":\"$DFW_TOKEN\"}" && pid_end "$API" TERM &&
        host_die a && serves && gives 503 me && host_rise a && until_true 90 gives 200 vports &&
        has ".items == [$FAR]" && gives 200 me "${jar[@]}" && gives 401 me -H Authorization:
}
it "nobody logs in without dfwsyncd; tokens and sessions outlast a restart of all three" restarts

is_lost() { ctl_on a -j vport list | jq -e '.[0].lost' >/dev/null; }
dies() { host_die b && until_true 120 is_lost; }
must "that host dies" dies

reads() {
    gives 200 operations/stats -X POST && has '.status == 4 and .missing[0].host == "b"' &&
        gives 200 vports && has ".items == [$FAR]" &&
        gives 502 vports/far && has '.missing[0].host == "b"'
}
it "answers name the missing host; its vport is listed, and does not look deleted" reads
same_as_here() {
    local words
    for words in stats "vport list" "vport show far" "flow list" "group list" \
        "quarantine far" "block 192.0.2.1"; do
        # shellcheck disable=SC2086
        cmp -s <(ctl_on a $words 2>&1 >/dev/null; echo $?) <(far $words 2>&1 >/dev/null; echo $?) ||
            because "$words: $(far $words 2>&1)" || return 1
    done
}
it "dfwctl --server has the errors and the exit status of the host" same_as_here
writes() {
    gives 201 groups -d '{"name":"web","members":[]}' &&
        gives 200 'groups/web?dry_run=true' -X DELETE && has '.diff.flows_complete == false'
}
it "the policy can be changed, and a dry run says that it lacks flows" writes
deletes() {
    # A host that has just started does not yet trust its view of the others.
    until_true 120 gives 200 'vports/far?dry_run=true' -X DELETE && has .changed &&
        gives 409 vports/far -X DELETE -H 'If-Match: "0"' && is_lost &&
        gives 204 vports/far -X DELETE && gives 200 vports && has '.items == []'
}
it "its vport can be deleted, but not by a dry run or under a condition" deletes
