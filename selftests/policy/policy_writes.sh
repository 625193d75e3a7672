#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Changes to the policy, first on one host and then on b of a cluster, where a is the writer. Host c
# is no operator's.
# shellcheck disable=SC2015,SC2317

# shellcheck source=selftests/support/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../support/cluster_lib.sh"
need_root
unset SUDO_USER VISUAL
export TMPDIR=$TMP

# says PATTERN arguments of dfwctl
says() {
    ctl_on b "${@:2}" >"$TMP/out" 2>"$TMP/err" && grep -Eq -- "$1" "$TMP/out" ||
        because "${*:2}: $(cat "$TMP/out" "$TMP/err" | head -c 600)"
}
# holds FILTER arguments of dfwctl
holds() {
    says . -j "${@:2}" && jq -e "$1" "$TMP/out" >/dev/null ||
        because "${*:2}: $(jq -c . "$TMP/out" | head -c 600)"
}
shows() {
    ctl_on b policy show "${@:2}" 2>/dev/null | diff - "$1" >"$TMP/diff" ||
        because "$(head "$TMP/diff")"
}
write() { printf '%s\n' "# $1" "tier t {" "  p: allow in service tcp $1 # why" "}" >"$TMP/$1"; }
# resets FILE: applies it, and discards the edits
resets() { says . policy apply --force=lost-denial "$TMP/$1"; }
write 7000
write 7001

first_rule() {
    says "^added default/rule-1: allow in service tcp 7000" rule add allow in service tcp 7000 &&
        opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001
}
unchanged() {
    local now
    resets 7000 && holds .changed policy apply "$TMP/7001" &&
        now=$(generation_of b) &&
        holds ".changed == false and .generation == $now" policy apply "$TMP/7001" &&
        says "^generation $now: unchanged$" policy apply --wait --confirm 1h "$TMP/7001" &&
        not grep -q "rolled back" "$TMP/out" &&
        holds .changed policy apply - <"$TMP/7001" &&
        holds ".from == $((now - 1))" policy rollback && shows "$TMP/7000" &&
        closed "$WIRE" "${VM_IP[1]}" 7001
}
# as LOGINUID command...
as() { (echo "$1" >/proc/self/loginuid && "${@:2}"); }
by() { holds ".[0].who == \"$1@$(uname -n)\"" policy history; }
person() {
    SUDO_USER=ann as 4294967295 says . policy apply "$TMP/7001" && by ann &&
        SUDO_USER=ann as 65534 says . policy rollback && by "$(id -nu 65534)" &&
        as 54321 says . policy apply "$TMP/7001" && by 54321 && says . policy apply "$TMP/7000"
}
one_rule() {
    says "7001" rule add --dry-run allow in service tcp 7001 && shows "$TMP/7000" &&
        says "^added t/q" rule add q: allow in service tcp 7001 comment 'a "b"' &&
        opens "$WIRE" "${VM_IP[1]}" 7001 &&
        holds '.changed == false' rule add allow in service tcp 7001 comment 'a "b"' &&
        says . rule add --before q drop in service tcp 7001 && closed "$WIRE" "${VM_IP[1]}" 7001 &&
        says "^deleted" rule del drop in service tcp 7001 && opens "$WIRE" "${VM_IP[1]}" 7001 &&
        says "allow in service tcp 6000-6007$" rule add allow 6000:6007/tcp &&
        says "drop out service tcp 25, udp 25$" rule add deny out 25 &&
        says . rule del allow 6000:6007/tcp && says . rule del deny out 25 &&
        refuses 2 "rule:1:12: .*nobody" ctl_on b rule add allow from nobody &&
        says "^deleted t/q" rule del q && shows "$TMP/7000"
}
# together HOST...: each adds four rules, all at once
together() {
    local host n pid pids=()
    for host in "$@"; do
        for n in 1 2 3 4; do
            ctl_on "$host" rule add "$host$n: allow in service udp $n" >>"$TMP/together" 2>&1 &
            pids+=($!)
        done
    done
    for pid in "${pids[@]}"; do wait "$pid" || because "$(cat "$TMP/together")" || return 1; done
    until_true 30 holds ".tiers[0].rules | length == 1 + 4 * $#" policy show &&
        resets 7000
}
edits() {
    printf '%s\n' '#!/bin/sh' "sed -i 's/tcp oops/tcp 7001/; s/tcp 7000/tcp oops/' \"\$1\"" \
        >"$TMP/editor"
    EDITOR=true says "unchanged" policy edit &&
        EDITOR=false refuses 1 "editor has failed" ctl_on b policy edit &&
        EDITOR="sh $TMP/editor" refuses 2 "7000:3:.*oops" ctl_on b policy edit &&
        grep -q oops "$(sed -n 's/.*is kept in //p' "$TMP/err")" && shows "$TMP/7000" &&
        EDITOR="sh $TMP/editor" says "^generation" policy edit <<<y &&
        opens "$WIRE" "${VM_IP[1]}" 7001 && says "tcp 7001 # why" policy show
}
overtaken() {
    printf '%s\n' "echo '# mine' >>\"\$1\"" \
        "$DFWCTL -i ${HOST_INSTANCE[b]} rule add theirs: drop out" >"$TMP/editor"
    EDITOR="sh $TMP/editor" refuses 1 "in the meantime" ctl_on b policy edit &&
        says theirs policy show && resets 7000
}
includes() {
    printf '%s\n' '# main' 'include "7000"' >"$TMP/main"
    says . policy apply "$TMP/main" && EDITOR="sed -i s/7000/7001/" says . policy edit 7000 &&
        shows "$TMP/7001" --only-file 7000 && shows "$TMP/main" --only-file main &&
        resets 7000
}
# in_status PATTERN COMMANDS...: `status` fails until all hosts have reported the last change.
in_status() {
    local command
    # shellcheck disable=SC2086
    for command in "${@:2}"; do until_true 60 says "$1" $command || return 1; done
}
# promoted COMMANDS...: those that show the status
promoted() {
    local before
    before=$(generation_of b)
    until_true 60 says_no "staged" ctl_on b "${@: -1}" && says . policy stage "$TMP/7001" &&
        in_status "^staged policy .*/7001" "$@" && shows "$TMP/7001" --staged &&
        says "rolled back in 1h unless" stage promote --confirm 1h &&
        in_status "^unconfirmed .* will be rolled back in" "$@" &&
        refuses 1 "no policy is staged" ctl_on b policy show --staged &&
        refuses 2 "is awaiting confirmation" ctl_on b rule add drop out &&
        says "rolled back in 1s unless" rule add drop out --confirm 1s &&
        in_status "not confirmed: the policy of generation $before is active" "$@" &&
        says "^$before \*" policy history && shows "$TMP/7000" && shows "$TMP/7000" "$before"
}
# changes WHERE HOSTS COMMANDS...
changes() {
    it "$1: the same policy makes no generation, and a rollback undoes" unchanged
    if as 65534 true 2>/dev/null; then
        it "$1: the history names the person" person
    else
        skip "$1: the history names the person" "the login id cannot be set"
    fi
    it "$1: a rule is added and deleted, and the rest of the text stays" one_rule
    # shellcheck disable=SC2086
    it "$1: rules that are added at the same time are all kept" together $2
    it "$1: policy edit checks, offers another edit, and applies" edits
    it "$1: an edit does not overwrite a change that came first" overtaken
    it "$1: an included file is edited and shown as it was written" includes
    it "$1: status shows a staged policy, a pending confirmation and the return" promoted "${@:3}"
}

begin() {
    cluster_hosts a b c
    for host in a b c; do dfwd_on "$host" && syncd_on "$host" || return 1; done
    vm_on b 1 && listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001
}
must "three hosts, and a VM on b" begin
it "without a policy, the first rule makes one that drops all else" first_rule
changes "one host" b status

joins() {
    cluster_init a && cluster_join a c &&
        ctl_on a cluster invite b --operator >"$TMP/invitation" 2>/dev/null &&
        says . cluster join "$TMP/invitation" --address "${HOST_ADDRESS[b]}" && cluster_whole
}
must "a cluster" joins
it "before the first policy, each host names the founder as the writer" \
    holds '.writer == "a"' cluster status
first() {
    says "on 3 of 3" policy apply --wait "$TMP/7001" &&
        until_true 60 holds '.writer == "a"' cluster status
}
it "the cluster's first policy finds its way to the writer" first
changes "cluster" "a b" "cluster status" status

# Only host c sees the pings of vm2, and their flows expire before the suggestion ends.
suggests() {
    printf '%s\n' "default in allow" "default out allow" \
        "profile default { timeout icmp-replied 3s }" |
        apply_on b --wait && vm_on c 2 && until_true 30 says vm2 vport list || return 1
    opens "${VM[2]}" "${VM_IP[1]}" 7000 && pings "$WIRE" "${VM_IP[2]}" &&
        ctl_on a policy suggest --for 8s >"$TMP/suggest" &&
        grep -q "allow in from host-$WIRE_IP to vm2 service ping" "$TMP/suggest" &&
        grep -B 1 "from vm2 to vm1 service .*7000" "$TMP/suggest" | grep -q "^.# 1 flow," ||
        because "$(cat "$TMP/suggest")"
}
it "suggest knows the ended flows of another host, and counts a connection once" suggests
large() {
    { cat "$TMP/7001" && yes '# "é" is no ASCII, and a quote needs an escape' | head -n 60000; } \
        >"$TMP/large"
    says . policy apply --wait "$TMP/large" && ctl_on c policy show | cmp -s - "$TMP/large"
}
it "a policy of 3 MB reaches the writer" large
no_operator() {
    refuses 2 "written on host a.*operator" ctl_on c rule add allow &&
        refuses 2 "written on host a.*operator" ctl_on c policy rollback &&
        refuses 1,2 "operator" ctl_on c policy stage "$TMP/7000" &&
        until_true 60 holds '.staged_policy == null' status && shows "$TMP/large"
}
it "the writer refuses a host that is no operator's" no_operator
no_writer() {
    syncd_end_on a KILL && until_true 60 sees b a dead &&
        refuses 2 "host a, which is down.*takeover" ctl_on b policy apply "$TMP/7000" &&
        says . cluster takeover && says . policy apply "$TMP/7000"
}
it "without the writer, the error names the way out" no_writer
