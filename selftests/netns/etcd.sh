#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the policy store on a single etcd, with failures of etcd and damage to its data.
# shellcheck disable=SC2015,SC2016

# shellcheck source=selftests/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

# shellcheck source=selftests/etcd/lib.sh
. "$HERE/etcd/lib.sh"

# ---- tests ---------------------------------------------------------------------------------------

must "etcd starts" etcd_start
host 1 -- "$URL"
host 2 -- "$URL"

first_generation() {
    until_true 30 watching 1 && until_true 30 watching 2 || because "no watch" || return 1
    apply_on 1 0 && all_active "$GENERATION" 1 2
}
it "a generation applied on one host becomes active on all" first_generation

any_writer() { apply_on 2 0 && all_active "$GENERATION" 1 2; }
it "any host may be the writer" any_writer

large_object() {
    apply_on 1 0 1300000 large || return 1
    all_active "$GENERATION" 2 || return 1
    diff <(cd "$TMP/disk1" && ls object-*) <(cd "$TMP/disk2" && ls object-*) >/dev/null ||
        because "the hosts have different objects" || return 1
    (($(etcdctl get --prefix "$PREFIX"object/ --keys-only | grep -c '/0002$') == 1)) ||
        because "not in three chunks"
}
it "an object larger than a request is cut into chunks, and arrives whole" large_object

two_at_once() {
    local round results
    for round in 1 2 3; do
        kill -STOP "$ETCD_PID"
        say 1 "apply 100 one$round"
        say 2 "apply 100 two$round"
        # Both hosts answer a later command, so both are writing by now.
        counter 1 reachable >/dev/null && counter 2 reachable >/dev/null || because "no counters" ||
            return 1
        kill -CONT "$ETCD_PID"
        # shellcheck disable=SC2317
        both() { (($(cat "$TMP/h1" "$TMP/h2" | grep -c '^applied') >= $1)); }
        until_true 20 both $((3 + 2 * round)) || because "no answer" || return 1
        results=$(for n in 1 2; do grep '^applied' "$TMP/h$n" | tail -n 1 | cut -d' ' -f3
        done | sort | tr '\n' ' ')
        [[ $results == "0 EAGAIN " ]] || because "round $round: $results" || return 1
        GENERATION=$((3 + round))
        all_active "$GENERATION" 1 2 || return 1
    done
}
it "of two writers at once exactly one wins" two_at_once

compaction() {
    local revision
    kill -STOP "${HOSTS[2]}"
    for _ in 1 2 3; do
        apply_on 1 0 && all_active "$GENERATION" 1 || return 1
    done
    revision=$(etcdctl get / --write-out json | jq .header.revision)
    etcdctl compact "$revision" --physical >/dev/null || return 1
    kill -CONT "${HOSTS[2]}"
    all_active "$GENERATION" 2 && apply_on 2 0 && all_active "$GENERATION" 1 2
}
it "a compaction removes nothing that a host needs" compaction

eaten_events() {
    background proxy in_host /usr/bin/python3 "$HERE/netns/etcd_proxy.py" 2400 "$URL"
    until_true 30 grep -q ready "$TMP/proxy" || because "no proxy" || return 1
    host 3 -- http://127.0.0.1:2400
    all_active "$GENERATION" 3 || return 1
    until_true 30 watching 3 || because "no watch" || return 1
    apply_on 1 0 && all_active "$GENERATION" 1 2 3 || return 1
    counts 3 lost_events || because "not counted" || return 1
    host_end 3
}
it "a host that hears no events reads by itself, and counts the lost events" eaten_events

hanging() {
    local before=$GENERATION
    kill -STOP "$ETCD_PID"
    until_true 20 not reachable 1 || because "host 1 does not notice" || return 1
    apply_on 1 EHOSTUNREACH || return 1
    counts 1 timeouts || because "not counted" || return 1
    is_active 1 "$before" || because "host 1 left its generation" || return 1
    kill -CONT "$ETCD_PID"
    until_true 20 reachable 1 && until_true 20 reachable 2 || because "they do not come back" ||
        return 1
    GENERATION=$(active 1)
    # A write sent before etcd hung may have become active.
    until_true 20 settled
}
settled() {
    apply_on 1 0 && all_active "$GENERATION" 1 2
}
it "an etcd that hangs changes nothing, and is taken up again" hanging

down_and_back() {
    local before=$GENERATION
    etcd_end KILL
    until_true 20 not reachable 2 || because "host 2 does not notice" || return 1
    apply_on 2 EHOSTUNREACH || return 1
    is_active 1 "$before" && is_active 2 "$before" || because "a host left its generation" ||
        return 1
    etcd_start || return 1
    until_true 20 reachable 1 && until_true 20 reachable 2 || because "they do not come back" ||
        return 1
    until_true 20 settled
}
it "an etcd that dies and comes back is taken up again; meanwhile an apply says why not" \
    down_and_back

last_good() {
    etcd_end KILL
    host_end 2
    host 2 -- "$URL"
    all_active "$GENERATION" 2
}
it "with etcd away a host boots into its last good generation" last_good

wiped() {
    rm -rf "$TMP/etcd.data"
    etcd_start || return 1
    until_true 20 counts 1 store_behind || because "not counted" || return 1
    until_true 20 mended || because "no host restores the store" || return 1
    host 4 -- "$URL"
    all_active "$GENERATION" 1 2 4 && apply_on 4 0 && all_active "$GENERATION" 1 2 4
}
mended() { [[ -n $(etcdctl get "$PREFIX"manifest --keys-only) ]]; }
it "a store that lost everything gets it back from the hosts" wiped

# Its data are the same, but it has another cluster_id.
restored() {
    etcdctl snapshot save "$TMP/snapshot" >"$TMP/out" 2>&1 && etcd_end KILL &&
        rm -rf "$TMP/etcd.data" || because "no snapshot: $(tail -n 1 "$TMP/out")" || return 1
    etcdctl snapshot restore "$TMP/snapshot" --data-dir "$TMP/etcd.data" --name etcd \
        --initial-cluster etcd=http://127.0.0.1:2380 \
        --initial-advertise-peer-urls http://127.0.0.1:2380 --initial-cluster-token another \
            >"$TMP/out" 2>&1 ||
        because "no restore: $(tail -n 1 "$TMP/out")" || return 1
    etcd_start && until_true 20 reachable 1 && until_true 20 reachable 4 ||
        because "$(counter 1 error)" || return 1
    until_true 20 settled && all_active "$GENERATION" 4
}
it "a snapshot that is restored with another token is the same store" restored

# Another etcd of the same cluster_id, as all have that were set up by the defaults.
other_store() {
    local other=http://127.0.0.1:2479
    background etcd-other in_host "$ETCD" --name etcd --data-dir "$TMP/other.data" --logger zap \
        --log-level error --listen-client-urls "$other" \
        --advertise-client-urls "$other" --listen-peer-urls http://127.0.0.1:2480 \
        --initial-advertise-peer-urls http://127.0.0.1:2380 \
        --initial-cluster etcd=http://127.0.0.1:2380
    until_true 20 in_host curl -sf --max-time 1 "$other/health" ||
        because "no second etcd: $(tail -n 1 "$TMP/etcd-other")" || return 1
    host 10 -- "$URL" "$other"
    all_active "$GENERATION" 10 && etcd_end KILL && until_true 20 counts 10 foreign 3 ||
        because "the other store is read" || return 1
    [[ -z $(in_host env ETCDCTL_API=3 etcdctl --endpoints "$other" get --prefix /dfw/ \
            --keys-only) ]] ||
        because "the other store was written" || return 1
    etcd_start && until_true 30 reachable 10 && apply_on 1 0 && all_active "$GENERATION" 10 &&
        host_end 10
}
it "an endpoint that holds another store is not read, and the hosts stay together" other_store

garbage() {
    etcdctl put "$PREFIX"manifest $'\1\1nonsense' >/dev/null || return 1
    until_true 30 anybody_counts bad_records || because "not counted" || return 1
    until_true 30 readable || because "no host repairs the manifest" || return 1
    until_true 20 settled && all_active "$GENERATION" 4
}
anybody_counts() { counts 1 "$1" || counts 2 "$1" || counts 4 "$1"; }
readable() { etcdctl get "$PREFIX"manifest >"$TMP/got" && not grep -aq nonsense "$TMP/got"; }
it "garbage in the place of the manifest is counted and put right" garbage

forged() {
    local before=$GENERATION
    host 5 --key 1000 -- "$URL"
    all_active "$before" 5 || return 1
    apply_on 5 0 || return 1
    until_true 30 anybody_counts bad_signatures || because "not counted" || return 1
    host_end 5
    is_active 1 "$before" && is_active 2 "$before" || because "a host followed it" || return 1
    until_true 20 rightly_signed || because "no host repairs the manifest"
}
rightly_signed() {
    local refused
    refused=$(counter 2 bad_signatures)
    sleep 0.5
    apply_on 2 0 && is_active 1 "$GENERATION" && [[ $(counter 2 bad_signatures) == "$refused" ]]
}
forged_and_on() { forged && until_true 20 settled; }
it "a manifest that is not signed by its writer is counted, not followed, and put right" \
    forged_and_on

bad_object() {
    local key
    apply_on 1 0 100 original || return 1
    all_active "$GENERATION" 1 2 4 || return 1
    key=$(etcdctl get --prefix "$PREFIX"object/ --keys-only --sort-by MODIFY --order DESCEND |
        grep -m 1 '/0000$')
    etcdctl put "$key" "$(head -c 100 /dev/zero | tr '\0' x)" >/dev/null || return 1
    host 6 -- "$URL"
    until_true 30 counts 6 bad_objects || because "not counted" || return 1
    [[ -z $(active 6) ]] || because "host 6 has taken it" || return 1
    host_end 6
}
it "an object whose hash differs from its name is counted and not taken" bad_object

pruned() {
    for _ in {1..20}; do
        apply_on 1 0 && all_active "$GENERATION" 1 || return 1
    done
    until_true 30 few_left ||
        because "$(etcdctl get --prefix "$PREFIX"generation/ --keys-only | grep -c .) are left" ||
        return 1
    until_true 30 few_objects || because "$(objects_left) objects are left" || return 1
    until_true 20 listed || because "says $(grep ^list "$TMP/h1" | tail -n 1)"
}
listed() {
    say 1 list
    sleep 0.1
    grep -q "^list.* $GENERATION/1 " "$TMP/h1"
}
few_left() { (($(etcdctl get --prefix "$PREFIX"generation/ --keys-only | grep -c .) <= 16)); }
objects_left() { etcdctl get --prefix "$PREFIX"object/ --keys-only | grep -c '/0000$'; }
few_objects() { (($(objects_left) <= 17)); }
it "old generations and their objects go" pruned

failover() {
    host 7 -- http://127.0.0.1:9 "$URL"
    all_active "$GENERATION" 7 || return 1
    counts 7 failovers && [[ $(counter 7 endpoint) == "$URL" ]] ||
        because "at $(counter 7 endpoint)" || return 1
    host_end 7
}
it "an endpoint that is dead is passed over" failover

users() {
    echo "dfw:secret" >"$TMP/password"
    chmod 600 "$TMP/password"
    etcdctl user add root:topsecret && etcdctl role add dfw &&
        etcdctl role grant-permission dfw --prefix=true readwrite /dfw/ &&
        etcdctl user add dfw:secret && etcdctl user grant-role dfw dfw && etcdctl role add root &&
        etcdctl user grant-role root root && etcdctl auth enable || because "etcd has no users" ||
        return 1
    until_true 20 counts 1 refused || because "host 1 is let in without a name" || return 1
    host 8 --password "$TMP/password" -- "$URL"
    all_active "$GENERATION" 8 && apply_on 8 0 && all_active "$GENERATION" 8 || return 1
    counts 8 watches || because "no watch" || return 1
    # A restarted etcd forgets its logins.
    etcd_end KILL && etcd_start && until_true 20 reachable 8 ||
        because "locked out by a restart of etcd: $(counter 8 error)" || return 1
    apply_on 8 0 && all_active "$GENERATION" 8 || return 1
    host_end 8
    etcdctl --dial-timeout 60s --command-timeout 60s --user root:topsecret auth disable
}
with_users() { users >"$TMP/users" 2>&1; }
it "a user with a password gets in, others do not" with_users

tls() {
    etcd_end KILL
    URL=https://127.0.0.1:2379
    etcd_start --auto-tls || return 1
    host 9 --ca "$TMP/etcd.data/fixtures/client/cert.pem" -- "$URL"
    all_active "$GENERATION" 9 || return 1
    host_end 9
    echo nonsense >"$TMP/ca"
    host 9 --ca "$TMP/ca" -- "$URL"
    until_true 30 counts 9 bad_answers || because "a wrong CA is accepted" || return 1
    not reachable 9 || because "a wrong CA is accepted"
}
it "TLS: a server that the CA has not certified is refused" tls
