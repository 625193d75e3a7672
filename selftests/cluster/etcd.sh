#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the election of the writer on a real etcd, with failures of hosts and of etcd.
# shellcheck disable=SC2015,SC2317

# shellcheck source=selftests/support/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/etcd_lib.sh
. "$HERE/support/etcd_lib.sh"

PORT=8000
applies() { has_writer && apply_works "$1" $((++PORT)); }
elected() { reports "$1" ".writer == \"$2\" and .etcd.elected == \"$2\""; }

begin() {
    cluster_up a b c && etcd_up && use_store "etcd=http://10.99.0.100:9,$URL" && applies b &&
        reports a '.etcd.counters.failovers > 0'
}
must "a writer is elected, although the first endpoint is dead" begin

one_key() {
    KEY=$(etcdctl get --prefix / --keys-only | grep .)
    [[ $KEY =~ ^/dfw/[-0-9a-f]+/writer$ ]] || because "the keys are $KEY" || return 1
    etcdctl get "$KEY" -w json |
        jq -e '.kvs[0] | .lease > 0 and (.value | @base64d | test("^[12] [0-9]+$"))' >/dev/null
}
must "etcd has one key with a lease, which names the writer and its term" one_key

by_command() { ctl_on b cluster takeover >/dev/null && elected a b && elected b b && applies a; }
it "a takeover by command moves the key" by_command

writer_dies() {
    syncd_end_on b KILL && elected a a && policy 7000 | apply_on a || return 1
    syncd_on b && cluster_whole && elected b a && applies b && reports b '.forks == []'
}
it "the writer dies: another operator is elected, and stays the writer" writer_dies

cut_off() {
    HOST_ADDRESS[etcd]=10.99.0.100
    policy 7001 >"$TMP/policy.dfw"
    silence etcd a && part a "b c" && elected b b || return 1
    refuses 1 "nothing was changed" ctl_on a policy apply "$TMP/policy.dfw" || return 1
    policy 7002 | apply_on b && heal && cluster_whole && elected a b && applies a &&
        reports a '.forks == []'
}
it "a writer that is cut off writes nothing, so the policy does not fork" cut_off

names_operator() { [[ $(etcdctl get "$KEY" --print-value-only) == [12]\ * ]]; }
# replaced VALUE [options of put]
replaced() {
    etcdctl put "$KEY" "$@" >/dev/null && until_true 60 names_operator ||
        because "the key stays $1"
}
foreign_keys() {
    local lease
    lease=$(etcdctl lease grant 3600 | cut -d' ' -f2)
    replaced nonsense && replaced "3 999" --lease "$lease" && applies a && reports c '.term < 999'
}
it "a key that is malformed, or names a host that is no operator, is replaced" foreign_keys

wiped() {
    etcd_down && rm -rf "$TMP/etcd.data" && etcd_up && until_true 60 names_operator &&
        everywhere "$GENERATION" && applies b
}
it "an etcd that has lost its data costs no policy" wiped

is_filled() { ! head -c 200000 /dev/zero | etcdctl put /other/filler >/dev/null 2>&1; }
status_says() { [[ $(ctl_on a status) =~ $1 ]]; }
full() {
    etcd_down && ETCD_QUOTA_BACKEND_BYTES=$((2 << 20)) etcd_up && until_true 60 is_filled &&
        etcdctl del "$KEY" >/dev/null || return 1
    until_true 90 status_says "etcd.*database space exceeded" ||
        because "$(ctl_on a status)" || return 1
    policy 7003 >"$TMP/policy.dfw"
    refuses 1 "database space exceeded" ctl_on a policy apply "$TMP/policy.dfw" || return 1
    {
        etcdctl del /other/filler &&
            etcdctl compact --physical "$(etcdctl get / -w json | jq .header.revision)" &&
            etcdctl defrag && etcdctl alarm disarm
    } >"$TMP/out" 2>&1 || because "etcd stays full: $(cat "$TMP/out")" || return 1
    applies a
}
it "a full etcd is named as the cause, and the manual's steps end that" full

users() {
    echo "dfw:secret" >"$TMP/password"
    {
        etcdctl user add root:topsecret && etcdctl role add dfw &&
            etcdctl role grant-permission dfw --prefix=true readwrite /dfw/ &&
            etcdctl user add dfw:secret && etcdctl user grant-role dfw dfw &&
            etcdctl role add root && etcdctl user grant-role root root && etcdctl auth enable
    } >"$TMP/out" 2>&1 || because "etcd has no users: $(cat "$TMP/out")" || return 1
    reports a '.etcd | .counters.refused > 0 and (.reachable | not)' || return 1
    use_store "etcd=$URL" --etcd-password "$TMP/password" && applies a || return 1
    # A restarted etcd has forgotten its tokens.
    etcd_down && reports a '.etcd.reachable | not' && etcd_up && applies b
}
it "a user with a password gets in, others do not" users
