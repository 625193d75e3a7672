#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Opens a state of each format, as a release has written it (selftests/data/releases/), by dfwd and
# by restore.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

STATE=${HOST_STATE[a]}
SINCE=2027-01-01
archive() { echo "$ROOT/selftests/data/releases/0.$MINOR.0.tar.gz"; }
runs() { ctl_on a "$@" >"$TMP/out" 2>&1 || because "$*: $(cat "$TMP/out")"; }
printed() { grep -q -- "$1" "$TMP/out" || because "no \"$1\" in: $(cat "$TMP/out")"; }
has() { runs "${@:2}" && printed "$1"; }
lacks() { runs "${@:2}" && not printed "$1"; }
logged() { grep -q -- "$1" "${HOST_LOG[a]}" || because "dfwd has not logged \"$1\""; }
ends() { dfwd_end_on a TERM && on a "$DFWD" -i "${HOST_INSTANCE[a]}" --detach && rm -r "$STATE"; }
starts() {
    tar -xzOf "$(archive)" dfwd.conf >"$TMP/dfwd.conf" &&
        echo "history-days = 3650" >>"$TMP/dfwd.conf" && dfwd_on a -c "$TMP/dfwd.conf"
}
unpacks() {
    : >"${HOST_LOG[a]}" && mkdir -p "$STATE" &&
        tar -xzf "$(archive)" -C "$STATE" --strip-components=1 --no-same-owner state
}
# Without dfwd.conf, which would go into /etc.
restores() {
    zcat "$(archive)" | tar --delete dfwd.conf | gzip >"$TMP/backup" &&
        runs restore --force=lockout "$TMP/backup" && starts
}

has_policies() {
    has "tcp 7000" policy show && printed "max-flows 500" && has "went back to 2" policy history &&
        has "tcp 6000" policy show 1 && has "tcp 8000" policy show --staged
}
has_the_rest() {
    has role=web vport show vm1 && has "tags.role *web" vm show vm1 --local &&
        has "VLANs *20" vport show vm3 && has up0 uplink list --local &&
        has 192.0.2.0/24 group show partners --local && printed 192.0.2.77 &&
        not printed 2001:db8::1 && has 198.51.100.1 group show dfw-blocked --local &&
        grep -q br0 "$STATE/guard.nft" &&
        [[ $(sqlite3 "$STATE/state.db" 'SELECT host FROM vports WHERE remote') == b ]] || return 1
    ((MINOR == 2)) && return
    ((MINOR == 3)) || has 4321 -j policy show || return 1
    has dfw-quarantine vport show vm3 &&
        has vm3 audit --local --since $SINCE && has 7000 flow history --local --since $SINCE &&
        [[ $(sqlite3 "$STATE/state.db" "SELECT token ->> 'name' FROM
            (SELECT * FROM tokens UNION SELECT * FROM suspended_tokens)") == ann ]]
}
enforces() {
    until_true 30 opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7500
}
tells() {
    logged "fast-path.* no effect" && logged "flow-table.* dropped" && logged "cluster join" &&
        { ctl_on a status >"$TMP/out" 2>&1; printed "cluster-lost"; }
}
rejoins() {
    syncd_on a && host_rise b && cluster_init a && cluster_join a b && cluster_whole &&
        runs rule add --tier base "more: allow in service tcp 9000" --wait 60 &&
        lacks cluster-lost status && ctl_on b policy show >"$TMP/out" && printed "tcp 7000" &&
        has_the_rest && enforces || return 1
    ((MINOR == 2)) || { has "ann.*suspended" token list && runs token resume ann &&
        has "ann.*editor" token list && not printed suspended; }
}
keeps_tenant() {
    apply_on a --wait 60 <<END && has acme-ssh -j policy show && printed 4321
tier base { more: allow in service tcp 9000 }
tier acme applied-to tag role=web { }
END
}
leaves() {
    syncd_end_on a TERM && host_die b && on b "$DFWD" -i "${HOST_INSTANCE[b]}" --detach &&
        rm -r "${HOST_STATE[b]}"
}

bed() {
    cluster_hosts a b && vm_space 1 && vm_cable a 1 && listen "${VM[1]}" 7000 &&
        listen "${VM[1]}" 7500
}
must "two hosts and a VM" bed

MINOR=2
damaged() {
    unpacks && echo junk >"$STATE/policy/2.json" &&
        refuses 1 "policy/2.json is damaged" on a timeout 60 "$DFWD" -i "${HOST_INSTANCE[a]}" &&
        [[ -e $STATE/vports.json && -e $STATE/cluster/host.key && ! -e $STATE/state.db ]]
}
it "a damaged file is named, and nothing is migrated" damaged

for MINOR in 2 3 4 8 9; do
    must "release 0.$MINOR: dfwd starts" eval "unpacks && starts"
    it "it has the policy, its history, and the staged one" has_policies
    it "it has everything else" has_the_rest
    it "it enforces the policy" enforces
    if ((MINOR < 5)); then
        it "it tells what is obsolete, and how to join again" tells
        must "a new cluster has the same state" rejoins
        ((MINOR < 4)) || it "an apply leaves the tenant's and the follower's rules" keeps_tenant
        it "a rollback reaches the first generation" eval \
            'runs policy rollback 1 --wait 60 && has "tcp 6000" policy show'
        must "the cluster ends" leaves
    fi
    must "the host is emptied" ends
    must "release 0.$MINOR: restore takes it" restores
    it "it has the policies" has_policies
    it "it has everything else" has_the_rest
    must "the host is emptied" ends
done
