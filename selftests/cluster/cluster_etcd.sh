#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests three hosts whose writer is elected through etcd. a and b are operator hosts.
# Enforcement goes on without etcd.
# shellcheck disable=SC2015,SC2317

# shellcheck source=selftests/support/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/etcd_lib.sh
. "$HERE/support/etcd_lib.sh"

must "three hosts, one cluster, with the local store" cluster_up a b c
vms() { vm_on b 2 --tag app=web && vm_on c 3 && listen "${VM[2]}" 80 && listen "${VM[2]}" 81; }
must "a VM with a web server on b, another VM on c" vms
must "a policy in the local store" apply_works a 80

moves_to_etcd() {
    local before=$GENERATION
    etcd_up && use_store "etcd=$URL" || return 1
    until_true 20 stores_reachable true ||
        because "etcd is not spoken to: $(tail -n 3 "${SYNCD_LOG[a]}")" || return 1
    everywhere "$before" || return 1
    has_writer || return 1
    opens "${VM[3]}" "${VM_IP[2]}" 80 && closed "${VM[3]}" "${VM_IP[2]}" 81
}
must "the cluster keeps its policy when it begins to use etcd" moves_to_etcd

any_operator() {
    apply_works b 81 && reports c '.store == "etcd"' || return 1
    closed "${VM[3]}" "${VM_IP[2]}" 80 && opens "${VM[3]}" "${VM_IP[2]}" 81 || return 1
    apply_works a 80 && opens "${VM[3]}" "${VM_IP[2]}" 80
}
it "any operator's host may apply a policy, and it is active on all" any_operator

# with_vendor HOST PORT: the policy, and a rule for a time
with_vendor() {
    { policy "$2" && echo "tier v { vendor: allow in service tcp 81 for 3s }"; } |
        apply_on "$1" --wait 60 && GENERATION=$(generation_of "$1") && everywhere "$GENERATION"
}
stays_ended() {
    with_vendor a 80 && until_true 60 closed "${VM[3]}" "${VM_IP[2]}" 81 && with_vendor b 82 &&
        ctl_on c -j rules | jq -e 'any(.name == "v/vendor" and .left_s == 0)' >/dev/null &&
        closed "${VM[3]}" "${VM_IP[2]}" 81 && apply_works a 80
}
it "a rule that has ended stays ended when another host applies" stays_ended

no_operator() {
    policy 81 >"$TMP/policy.dfw"
    refuses 1,2 "operator" ctl_on c policy apply "$TMP/policy.dfw" &&
        everywhere "$GENERATION"
}
it "another host may not" no_operator

at_once() {
    local host pids=() status=0
    for host in a b; do
        policy "$((8000 + ${HOST_NUMBER[$host]}))" >"$TMP/at-once-$host.dfw"
    done
    for host in a b; do
        ctl_on "$host" policy apply "$TMP/at-once-$host.dfw" --wait 60 >"$TMP/at-once-$host" 2>&1 &
        pids+=("$!")
    done
    for host in "${pids[@]}"; do
        wait "$host" || status=1
    done
    ((status == 0)) || because "$(cat "$TMP"/at-once-?)" || return 1
    GENERATION=$((GENERATION + 2))
    everywhere "$GENERATION"
}
it "two applies at once get a generation each, one after the other" at_once

invalid() {
    local before=$GENERATION
    echo "tier {" | apply_on b 2>/dev/null
    all_at "$before" || because "generations $(generations)"
}
it "a policy with errors changes nothing" invalid

without_etcd() {
    apply_works a 80 && talk mine "${VM[3]}" "${VM_IP[2]}" 80 || return 1
    etcd_down || return 1
    until_true 30 stores_reachable false || because "the loss of etcd is not noticed" || return 1
    talks mine && opens "${VM[3]}" "${VM_IP[2]}" 80 && closed "${VM[3]}" "${VM_IP[2]}" 81 ||
        return 1
    policy 81 >"$TMP/policy.dfw"
    refuses 1 "policy store does not answer.*nothing was changed" ctl_on b policy apply \
            "$TMP/policy.dfw" ||
        return 1
    everywhere "$GENERATION" && opens "${VM[3]}" "${VM_IP[2]}" 80
}
it "without etcd everything goes on, and an apply says why it cannot" without_etcd

boots_without_etcd() {
    host_die b || return 1
    talks mine && opens "${VM[3]}" "${VM_IP[2]}" 80 || return 1
    host_rise b || return 1
    cluster_whole && everywhere "$GENERATION" && talks mine && closed "${VM[3]}" "${VM_IP[2]}" 81
}
it "a host that boots without etcd has its last good generation" boots_without_etcd

back() {
    etcd_up && until_true 30 stores_reachable true || because "etcd is not taken up again" ||
        return 1
    has_writer && apply_works b 81 && opens "${VM[3]}" "${VM_IP[2]}" 81
}
it "etcd comes back, and the next policy is active on all hosts" back

# try_on HOST PORT TIME: with commit-confirm, everywhere
try_on() {
    policy "$2" | apply_on "$1" --wait 60 --confirm "$3" && GENERATION=$(generation_of "$1") &&
        everywhere "$GENERATION"
}
pending() {
    local host
    for host in "${HOSTS[@]}"; do
        (($(ctl_on "$host" -j status | jq .confirm_left_s) > 0)) || return 1
    done
}
confirmed() {
    try_on b 80 1h && pending && ctl_on a policy confirm --wait 60 >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    GENERATION=$((GENERATION + 1))
    everywhere "$GENERATION" && not pending && opens "${VM[3]}" "${VM_IP[2]}" 80
}
it "a pending policy is confirmed on another host, and stays on all" confirmed
went_back() { [[ $(ctl_on "$1" -j policy history | jq -r '.[0].went_back') == 2* ]]; }
alone() {
    try_on b 81 20s && opens "${VM[3]}" "${VM_IP[2]}" 81 && etcd_down && host_die b && part a c ||
        return 1
    until_true 60 opens "${VM[3]}" "${VM_IP[2]}" 80 && closed "${VM[3]}" "${VM_IP[2]}" 81 &&
        until_true 60 went_back a && until_true 60 went_back c || return 1
    heal && etcd_up && host_rise b && until_true 30 stores_reachable true && cluster_whole &&
        went_back b && everywhere "$GENERATION" &&
        opens "${VM[3]}" "${VM_IP[2]}" 80
}
it "each host ends a commit-confirm alone, with its author's daemons and etcd dead" \
    alone

misses_it() {
    local host
    has_writer && syncd_end_on c KILL || return 1
    apply_works_without_c || return 1
    syncd_on c && cluster_whole && everywhere "$GENERATION"
}
apply_works_without_c() {
    policy 80 | apply_on a || return 1
    GENERATION=$(generation_of a)
    until_true 20 b_follows || because "b is at $(generation_of b)"
}
b_follows() { [[ $(generation_of b) == "$GENERATION" ]]; }
it "a host whose dfwsyncd was away catches up" misses_it

local_again() {
    use_store local || return 1
    until_true 20 all_local || because "not local" || return 1
    until_true 30 ctl_on a cluster takeover || because "no takeover" || return 1
    apply_works a 81 && apply_works b 82 &&
        [[ $(ctl_on b -j cluster status | jq -r .writer) == a ]]
}
all_local() {
    [[ $(store_of a .store)$(store_of b .store)$(store_of c .store) == locallocallocal ]]
}
it "the way back to the local store: takeover names the writer" local_again
