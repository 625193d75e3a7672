#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests vports kept in a file: applying it is one repeatable step, and a wrong file changes nothing.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2
up() { dfwd_start && apply_open 7000 && listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001; }
must "a policy, and no vport" up

line() { echo "vm$1 --dev tap$1 --mac ${VM_MAC[$1]} --ip ${VM_IP[$1]} --ip ${VM_IP6[$1]} ${*:2}"; }
file() { cat >"$TMP/vports"; }
applied() {
    ctl -j vport apply "$TMP/vports" "$@" >"$TMP/out" 2>"$TMP/err" || because "$(cat "$TMP/err")"
}
# became JQ: the output of the last apply satisfies the expression
became() { jq -e "$1" "$TMP/out" >/dev/null || because "$(tr -d '\n ' <"$TMP/out")"; }

dry() {
    { echo "# the web servers"; line 1 "--tag 'app=web one'"; line 2; } | file
    applied --dry-run && became '.added == ["vm1", "vm2"]' &&
        [[ $(ctl -j vport list | jq length) == 0 ]] || because "${FAIL_REASON:-something was added}"
}
it "--dry-run lists the changes and makes none" dry
made() {
    applied && became '.added == ["vm1", "vm2"] and .unchanged == 0' &&
        [[ $(ctl -j vport show vm1 | jq -r .tags.app) == "web one" ]] &&
        opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001
}
it "all vports of the file are made and decide by the policy" made
again() { applied && became '.added + .changed + .removed == [] and .unchanged == 2'; }
it "the same file again changes nothing" again
changed() {
    { line 1 "--tag app=db"; line 2; } | file
    applied && became '.changed == ["vm1"] and .unchanged == 1' &&
        [[ $(ctl -j vport show vm1 | jq -r .tags.app) == db ]]
}
it "a vport whose line differs is changed, the other is not" changed
wrong() {
    local before
    before=$(ctl -j vport list)
    { line 1 "--tag app=x"; echo "vm3 --dev tap3 --mac nonsense --ip 10.0.0.3"; } | file
    not applied && grep -q "vports:2: " "$TMP/err" ||
        because "a line that is wrong: $(cat "$TMP/err")" || return 1
    { line 1 "--tag app=x"
    line 2
    echo "vm3 --dev tap3 --mac 02:00:00:00:77:03 --ip ${VM_IP[2]}"; } |
        file
    not applied && grep -q "ip ${VM_IP[2]} belongs to vport vm2 already" "$TMP/err" ||
        because "an address of another: $(cat "$TMP/err")" || return 1
    [[ "$(ctl -j vport list |
            jq -c 'map([.name, .tags, .ips])')" == "$(jq -c 'map([.name, .tags, .ips])' \
                <<<"$before")" ]] ||
        because "something has changed"
}
it "a mistake is reported with its line, and nothing changes" wrong
pruned() {
    ctl -j vport list >"$TMP/list.json" && line 2 | file
    applied && became '.removed == []' && applied --prune --force=running-vm &&
        became '.removed == ["vm1"]' &&
        [[ $(ctl -j vport list | jq -r '.[].name') == vm2 ]]
}
it "vports that are not in the file go only with --prune" pruned
back() {
    ctl -j vport apply "$TMP/list.json" >"$TMP/out" &&
        became '.added == ["vm1"] and .unchanged == 1' && opens "$WIRE" "${VM_IP[1]}" 7000
}
it "the output of vport list -j is a valid file, too" back
many() {
    for ((i = 0; i < 300; i++)); do
        printf 'many%d --dev many%d --mac 02:00:00:01:%02x:%02x --ip 10.1.%d.%d\n' "$i" "$i" \
            $((i / 256)) $((i % 256)) $((i / 250)) $((i % 250 + 1))
    done | file
    # shellcheck disable=SC2012
    applied && became '(.added | length) == 300' && [[ $(ctl -j vport list | jq length) == 302 ]] &&
        line 2 | file && applied --prune --force=running-vm &&
        [[ $(ctl -j vport list | jq length) == 1 ]]
}
it "300 vports are added in one step, and removed again" many
