#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tokens in a restore, and in a cluster with a host of release 0.2.0. world_roles has the rest.
# shellcheck source=selftests/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../cluster_lib.sh"
need_root

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
lists() { [[ $(ctl_on "$1" -j token list | jq -r 'map(.name) | join(" ")') == "$2" ]]; }
knows() { until_true 60 lists "$@" || because "$(ctl_on "$1" token list 2>&1)"; }
# goes_back NAME: after a backup, revokes NAME and adds "later"; then restores that backup
goes_back() {
    runs a token add "$1" --role viewer && runs a backup "$TMP/saved" && runs a token revoke "$1" &&
        runs a token add later --role viewer && host_die a && runs a restore "$TMP/saved" &&
        host_rise a && knows a "kept later" && runs a token revoke later
}

begin() { cluster_hosts a b && host_rise a && runs a token add kept --role viewer; }
must "a lone host has a token" begin
it "its restore brings no revoked token back, and loses no later one" goes_back ann
new_disk() {
    host_die a && rm -r "${HOST_STATE[a]}" && runs a restore "$TMP/saved" && host_rise a &&
        knows a "ann kept" && runs a token revoke ann
}
it "on a new disk it has the tokens of the backup" new_disk
founds() { cluster_init a && knows a kept && [[ ! -e ${HOST_STATE[a]}/tokens.json ]]; }
must "it takes the token into its new cluster" founds
it "a member's restore keeps the present tokens, without another host's help" goes_back bob

commit=$(first_release)
[[ $commit ]] || { skip "a host of release 0.2.0" "needs the repository's history"; exit 0; }
FORMER=$(build_of "$commit" -O0) || { it "the build of $commit" false; exit 1; }
old_joins() {
    ctl_on a cluster invite b >"$TMP/invitation" 2>/dev/null &&
        DFWCTL=$FORMER/dfwctl DFWD=$FORMER/dfwd DFWSYNCD=$FORMER/dfwsyncd host_rise b &&
        DFWCTL=$FORMER/dfwctl runs b cluster join "$TMP/invitation" \
            --address "${HOST_ADDRESS[b]}" &&
        until_true 60 sees a b alive
}
must "a host of release 0.2.0 joins" old_joins
unharmed() {
    runs a token add cy --role viewer && runs a token add di --role viewer &&
        runs a token revoke cy && apply_on a --wait 60 <<<"default in allow" && sees a b alive
}
it "tokens come and go without an error, and that host follows the policy" unharmed
upgraded() { syncd_end_on b TERM && dfwd_end_on b TERM && host_rise b && knows b "di kept"; }
it "after its upgrade it has the tokens" upgraded
