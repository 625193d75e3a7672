#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests backup and restore of a host outside a cluster. state/restore.sh has the cluster.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

runs() { ctl_on a "$@" >"$TMP/out" 2>&1 || because "$*: $(cat "$TMP/out")"; }
printed() { grep -q -- "$1" "$TMP/out" || because "no \"$1\" in: $(cat "$TMP/out")"; }
database() { echo "${HOST_STATE[a]}/state.db"; }
# Overwrites the first page of a table. The daemons must be stopped.
damage_table() {
    local page
    sqlite3 "$1" 'PRAGMA wal_checkpoint(TRUNCATE)' >/dev/null &&
        page=$(sqlite3 "$1" "SELECT rootpage - 1 FROM sqlite_schema WHERE name = '$2'") &&
        dd if=/dev/zero of="$1" bs=4096 seek="$page" count=1 conv=notrunc status=none
}

saved() {
    cluster_hosts a && host_rise a && apply_on a <<<'default in allow' &&
        runs vport add vm1 --dev tap1 --mac 02:00:00:00:78:01 --ip 10.78.0.1 &&
        runs backup "$TMP/early" &&
        runs token add ann --role viewer && runs backup "$TMP/plain" && mkdir "$TMP/copy" &&
        tar -xf "$TMP/plain" -C "$TMP/copy" && [[ ! -e $TMP/copy/state/state.db-wal ]] &&
        [[ $(sqlite3 "$TMP/copy/state/state.db" 'SELECT count(*) FROM tokens') == 1 ]]
}
must "a backup of running daemons has the latest change in a self-contained database" saved
damaged_backup() {
    runs quarantine vm1 && runs token revoke ann && host_die a &&
        damage_table "$TMP/copy/state/state.db" members &&
        tar -czf "$TMP/damaged" -C "$TMP/copy" state &&
        refuses 2 "no usable backup.*damaged" ctl_on a restore "$TMP/damaged"
}
must "a backup with a damaged database is refused" damaged_backup
damaged_table() {
    damage_table "$(database)" blocks && refuses 1 damaged ctl_on a backup "$TMP/none" &&
        runs restore "$TMP/plain" && printed "vm1: tags.*quarantine" && host_rise a &&
        runs policy show && printed "default in allow" && says_no ann ctl_on a token list
}
must "a restore repairs a damaged table, and keeps what is newer in the others" damaged_table

restored_twice() {
    runs bridge guard later0 && runs uplink add later1 && host_die a &&
        runs restore "$TMP/early" && runs restore "$TMP/plain" && host_rise a
}
must "a backup from before the first token is restored, and then a later one" restored_twice
it "the token of the later one stays revoked" says_no ann ctl_on a token list
it "a guard that is newer than both stays" grep -q later0 "${HOST_STATE[a]}/guard.nft"
it "so does an uplink" runs uplink del later1

protected() {
    runs token add bob --role viewer || return 1
    runs vport add own --type host --dev m0 --confirm 0 && runs backup "$TMP/protected" &&
        runs token revoke bob && host_die a && runs restore "$TMP/protected"
}
must "a protected host needs no --force if it keeps its vports, blocks and policy" protected
lockout() {
    echo junk >"$(database)" && refuses 2 "lockout.*own" ctl_on a restore "$TMP/protected" &&
        [[ $(<"$(database)") == junk ]] && runs restore --force "$TMP/protected" &&
        host_rise a && runs vport show own
}
it "it needs --force if it would get those of the backup" lockout
suspended() { runs token list && printed "bob .*suspended"; }
it "a revoked token is suspended if the database was destroyed" suspended
