#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the election of the writer on an etcd of three members, some of which hang. A stopped
# process still accepts connections, but never answers.
# shellcheck disable=SC2015,SC2317

# shellcheck source=selftests/support/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/etcd_lib.sh
. "$HERE/support/etcd_lib.sh"

MEMBER_PID=()
client_url() { echo "http://10.99.0.100:2379$1"; }
peer_url() { echo "http://127.0.0.1:2380$1"; }
URL=$(client_url 0),$(client_url 1),$(client_url 2)

members_up() {
    local n
    ip -n "$SWITCH" addr replace 10.99.0.100/24 dev mgmt
    for n in 0 1 2; do
        background "etcd$n" exec ip netns exec "$SWITCH" "$ETCD" --name "m$n" \
            --data-dir "$TMP/etcd$n.data" --logger zap --log-level error \
            --listen-client-urls "$(client_url $n)" --advertise-client-urls "$(client_url $n)" \
            --listen-peer-urls "$(peer_url $n)" --initial-advertise-peer-urls "$(peer_url $n)" \
            --initial-cluster "m0=$(peer_url 0),m1=$(peer_url 1),m2=$(peer_url 2)"
        MEMBER_PID[n]=$LAST
    done
    until_true 60 etcdctl endpoint health || because "etcd: $(tail -n 3 "$TMP/etcd0")"
}
begin() { cluster_up a b c && members_up && use_store "etcd=$URL" && has_writer; }
must "three hosts, and three members of etcd" begin
must "a policy is applied" apply_works a 80

# while_hung "N.." COMMAND..: runs the command while those members are stopped
while_hung() {
    local n status
    for n in $1; do kill -STOP "${MEMBER_PID[n]}"; done
    "${@:2}"
    status=$?
    for n in $1; do kill -CONT "${MEMBER_PID[n]}"; done
    return $status
}
applies_without() {
    local host
    for host in a b; do
        reports $host ".etcd | .reachable and .endpoint != \"$(client_url "$1")\"" || return 1
    done
    has_writer && until_true 60 apply_works b "808$1"
}
# One of the three is etcd's leader, and one is the member that the writer uses.
for n in 0 1 2; do
    it "while member $n hangs, the hosts use another one, and apply a policy" \
        while_hung $n applies_without $n
done

only_blocks() {
    until_true 90 stores_reachable false || because "the lost quorum is not noticed" || return 1
    policy 81 >"$TMP/policy.dfw"
    refuses 1 "nothing was changed" ctl_on b policy apply "$TMP/policy.dfw" &&
        everywhere "$GENERATION" && ctl_on b block 198.51.100.7 >/dev/null &&
        ctl_on c group show dfw-blocked --local | grep -q 198.51.100.7
}
it "while two hang, an apply is refused, and a block reaches all hosts" while_hung "0 1" only_blocks
recovers() { has_writer && until_true 60 apply_works b 81; }
it "when they run again, a writer is elected" recovers
