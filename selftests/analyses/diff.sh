#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Compares the predictions of `policy diff` and `policy apply --dry-run` with real connections.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
for n in 1 2; do vm_up "$n"; done
ip -n "$WIRE" addr add 10.77.0.201/24 dev w0

policy() { # FILE RULE...
    local file=$1
    shift
    printf '%s\n' "group friends { }" "tier test {" "$@" "}" "default in drop" "default out allow" \
        >"$file"
}
NOW=$TMP/now.dfw
THEN=$TMP/then.dfw
begin() {
    dfwd_start && vport_add 1 && vport_add 2 || return 1
    policy "$NOW" "http: allow in from $WIRE_IP, friends to vport vm1 service tcp 7000-7001" \
        "kept: allow in to vport vm1 service tcp 7002 on-change keep" \
        "names: allow in to vport vm2 service udp 53"
    policy "$THEN" "names: allow in to vport vm2 service udp 53" \
        "web: allow in from 10.77.0.0/24 to vport vm1 service tcp 7000"
    ctl policy apply "$NOW" >/dev/null && listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001 &&
        listen "${VM[1]}" 7002 &&
        talk lives "$WIRE" "${VM_IP[1]}" 7000 && talk dies "$WIRE" "${VM_IP[1]}" 7001 &&
        talk kept "$WIRE" "${VM_IP[1]}" 7002
}
must "two vports, a policy, three connections" begin

# changes JQ: whether it holds for the list of changes in $TMP/diff
changes() { jq -e "$1" "$TMP/diff" >/dev/null || because "$(jq -c .changes "$TMP/diff")"; }
dry() {
    ctl -j policy apply --dry-run "$THEN" >"$TMP/diff" 2>"$TMP/said" || because "$(cat "$TMP/said")"
}
packets() {
    dry &&
        changes '.complete and
            (.changes | map(select(.own)) | all(.vports == ["vm1"] and .direction == "in"))' &&
        changes ".changes | any(.remote == \"$WIRE_IP\" and .service == \"tcp 7001\" and
            .before.rule == \"test/http\" and .after.rule == \"default in\")" &&
        changes '.changes | any(.service == "tcp 7000" and .before.action == "drop" and
            .after.rule == "test/web")'
}
it "a dry run names the packets that would be decided differently, and no others" packets
flows_told() {
    jq -e '(.flows | length) == 1 and .flows_complete and
        (.flows[0] | .dport == 7001 and .rule == "test/http" and .after.rule == "default in" and
            .after.action == "drop")' \
        "$TMP/diff" >/dev/null || because "$(jq -c .flows "$TMP/diff")"
}
it "and the one active connection that would end, with its rule now and then" flows_told
nothing() { [[ $(generation) == 1 ]] && talks lives && talks dies && talks kept; }
it "it changes nothing" nothing
words() {
    ctl policy diff active "$THEN" >"$TMP/words" && grep -q "^vm1, to the VM:" "$TMP/words" &&
        grep -q "allowed by test/http; then dropped by default in" "$TMP/words" &&
        grep -q "^1 active flow would end:" "$TMP/words" ||
        because "$(cat "$TMP/words")"
}
it "policy diff says the same in words" words
members() {
    ctl group add friends 10.77.0.201 >/dev/null && dry &&
        changes ".changes | any(.remote == \"10.77.0.201, $WIRE_IP\" or
            .remote == \"$WIRE_IP, 10.77.0.201\")"
}
it "a member that a group has at run time counts" members
true_() { ctl policy apply "$THEN" >/dev/null && silent dies && talks lives && talks kept; }
it "once applied, that connection stands still, and the others go on" true_
rollback_told() {
    ctl -j policy rollback --dry-run >"$TMP/diff" &&
        changes '.changes | any(.service == "tcp 7001" and .after.rule == "test/http")' &&
        ctl policy rollback --dry-run 2 >"$TMP/words" && grep -q "^no effect" "$TMP/words" &&
        [[ $(generation) == 2 ]] || because "${FAIL_REASON:-$(cat "$TMP/words")}"
}
it "rollback --dry-run does the same for an earlier policy, and changes nothing" rollback_told
back() {
    ctl -j policy diff 1 active >"$TMP/one" && ctl -j policy diff active 1 >"$TMP/other" &&
        [[ $(jq '.changes | length' "$TMP/one") -gt 0 &&
            $(jq '.changes | length' "$TMP/one") == $(jq '.changes | length' "$TMP/other") ]] ||
        because "$(cat "$TMP/one" "$TMP/other")"
}
it "previous generations are compared by their numbers" back
hosts() {
    echo 'get: allow out to fqdn "*.Example.org" service https' >"$TMP/one"
    printf '%s\n' 'group repo { fqdn a.example.com, fqdn "*.example.net" }' \
        'get: allow out to repo service https' >"$TMP/other"
    ctl policy diff "$TMP/one" "$TMP/other" >"$TMP/words" &&
        grep -q 'to fqdn \*.Example.org, service tcp 443' "$TMP/words" &&
        grep -Eq -e 'to fqdn a.example.com, fqdn \*.example.net,' \
            -e 'to fqdn \*.example.net, fqdn a.example.com,' \
            "$TMP/words" || because "$(cat "$TMP/words")"
}
it "names of hosts are shown as the policy writes them" hosts
patterns() {
    printf '%s\n' 'one: drop out to fqdn a.example.org' 'near: drop out to 10.0.0.0/8' \
        'get: allow out to fqdn "*.example.org"' >"$TMP/one"
    tac "$TMP/one" >"$TMP/other"
    ctl policy diff "$TMP/one" "$TMP/other" >"$TMP/words" &&
        grep -qF "to fqdn a.example.org," "$TMP/words" &&
        grep -qF "fqdn *.example.org at 10.0.0.0/8" "$TMP/words" &&
        says_no redundant ctl policy lint "$TMP/one" || because "$(cat "$TMP/words")"
}
it "the order of rules for a name, its pattern and its address matters" patterns
named() {
    printf '%s\n' "default in allow" >"$TMP/one"
    printf '%s\n' "ssh: allow in from vport vm2 to vport vm1 service ssh" >"$TMP/other"
    ctl policy diff "$TMP/one" "$TMP/other" >"$TMP/words" &&
        grep -qF "not vm2 (${VM_IP[2]})" "$TMP/words" &&
        grep -qF "service any except tcp 22 (ssh)" "$TMP/words" &&
        says_no "protocol\|of others" cat "$TMP/words" || because "$(cat "$TMP/words")"
}
it "VMs and services have their names, and a rule for all services shows its gaps" named
same() {
    printf '%s\n' "tier test {" \
        "web: allow in from 10.77.0.0/25, 10.77.0.128/25 to vport vm1 service tcp 7000" \
        "names: allow in to vport vm2 service udp 53" "}" "default in drop" "default out allow" \
        >"$TMP/same.dfw"
    [[ $(ctl policy diff "$THEN" "$TMP/same.dfw") == "no effect on traffic" ]] ||
        because "$(ctl policy diff "$THEN" "$TMP/same.dfw")"
}
it "a policy that is only written differently shows no change" same
lint() {
    printf '%s\n' "group nobody { }" "tier test {" "all: drop in from 10.0.0.0/8 to vport vm1" \
        "late: allow in from $WIRE_IP to vport vm1 service tcp 7000" \
        "ghost: allow in to vport vm9" \
        "open: allow in to vport vm2" "same: allow out from vport vm2 service tcp 80" "}" \
        "default in drop" "default out allow" >"$TMP/lint.dfw"
    ctl -j policy lint "$TMP/lint.dfw" >"$TMP/found" || return 1
    [[ $(jq -r '.findings[] | "\(.kind) \(.name) \(.line)"' "$TMP/found" | sort) == \
        "empty nobody 1
never test/ghost 5
redundant test/same 7
shadowed test/late 4
wide test/open 6" ]] ||
        because "$(jq -c .findings "$TMP/found")"
}
it "policy lint finds rules that do nothing, or too much" lint
shared() {
    policy "$NOW" "net: allow in to 10.77.0.0/24 service tcp 7000"
    policy "$THEN" "no: drop in to tag app=web service tcp 7000" \
        "net: allow in to 10.77.0.0/24 service tcp 7000"
    ip -n "${VM[1]}" addr add 10.77.0.100/32 dev lo &&
        ctl vport set vm1 --tag app=web --shared-ip 10.77.0.100 >/dev/null &&
        ctl policy apply "$NOW" >/dev/null && talk shared "$WIRE" 10.77.0.100 7000 && dry &&
        jq -e '.flows | any(.dst == "10.77.0.100" and .after.rule == "test/no")' "$TMP/diff" \
            >/dev/null && talks shared && ctl policy apply "$THEN" >/dev/null && silent shared
}
it "the dry run knows that a rule for the VM ends a connection to its shared address" shared
wrong() {
    echo "tier t { a: allow from nobody }" >"$TMP/wrong.dfw"
    refuses 2 "wrong.dfw:1:24: unknown group" ctl policy apply --dry-run "$TMP/wrong.dfw"
}
it "an invalid policy is refused with its place" wrong
