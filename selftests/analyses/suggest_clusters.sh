#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# suggest_clusters.sh galera|glusterfs: a real cluster of three runs before dfw comes, and takes
# the steps of docs/tutorial/segment.md. Then its third member reboots, and must catch up.
#
# A cluster has these functions:
#     NAME_boot N, NAME_form      start a member, and the whole cluster
#     NAME_write WORD             stores the word through member 1
#     NAME_has WORD               succeeds if member 3 has it
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2031,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
CLUSTER=${1:-galera}
declare -A PROGRAM=([galera]=mariadbd [glusterfs]=glusterd)
declare -A CHIEF_PORT=([galera]=4567 [glusterfs]=24007)
command -v "${PROGRAM[$CLUSTER]}" >/dev/null || skip_all "no ${PROGRAM[$CLUSTER]}"
[[ $CLUSTER != glusterfs || -c /dev/fuse ]] || skip_all "no /dev/fuse"
INIT=()
host_up

# ---- VMs -----------------------------------------------------------------------------------------

# The VM has its own processes, /run and /var, and its disk at /mnt.
power_on() {
    mkdir -p "$TMP/vm$1"/{disk,var/{tmp,lib,log/glusterfs}} && ln -sfn /run "$TMP/vm$1/var/run"
    background "init$1" in_vm "$1" unshare --pid --mount-proc --kill-child bash -ec '
        mount -n --bind "$0/var" /var; mount -n --bind "$0/disk" /mnt; mount -n -t tmpfs run /run
        echo up; sleep infinity & wait' "$TMP/vm$1"
    until_true 30 grep -q up "$TMP/init$1" && INIT[$1]=$(pgrep -P "$LAST")
}
guest() { $EXEC nsenter -t "${INIT[$1]}" -m -n -p "${@:2}"; }
power_off() {
    disown -a # or the shell would report each death
    kill -KILL "${INIT[$1]}" && until_true 30 not kill -0 "${INIT[$1]}"
}

# ---- Galera --------------------------------------------------------------------------------------

MARIADB=(--no-defaults --user=mysql --datadir=/mnt/db --innodb-log-file-size=8M)
sql() { guest "$1" timeout 20 mariadb --no-defaults -S /mnt/db.sock -Nse "$2"; }
galera_boot() {
    background "member$1.log" guest "$1" mariadbd "${MARIADB[@]}" --socket=/mnt/db.sock \
        --binlog-format=row --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so \
        --wsrep-provider-options=gcache.size=8M --wsrep-node-name="vm$1" \
        --wsrep-node-address="${VM_IP[$1]}" \
        --wsrep-cluster-address="gcomm://${VM_IP[1]},${VM_IP[2]},${VM_IP[3]}" "${@:2}"
}
is_synced() { sql "$1" 'show status like "wsrep_local_state_comment"' | grep Synced; }
galera_form() {
    for n in 1 2 3; do guest "$n" install -d -o mysql /mnt /mnt/db || return 1; done
    guest 1 mariadb-install-db "${MARIADB[@]}" --skip-name-resolve >"$TMP/install.log" 2>&1 &&
        galera_boot 1 --wsrep-new-cluster && patiently is_synced 1 &&
        sql 1 'create table test.words (word char(20) primary key)' &&
        galera_boot 2 && patiently is_synced 2 && galera_boot 3 && patiently is_synced 3
}
galera_write() { sql 1 "replace into test.words values ('$1')"; }
galera_has() { sql 3 'select word from test.words' | grep -x "$1"; }

# ---- GlusterFS -----------------------------------------------------------------------------------

gluster_on() { guest "$1" gluster --mode=script "${@:2}"; }
glusterfs_boot() { background "member$1.log" guest "$1" glusterd -N -l /dev/stderr; }
glusterfs_form() {
    for n in 1 2 3; do glusterfs_boot "$n"; done
    for n in 2 3; do patiently gluster_on 1 peer probe "${VM_IP[n]}" || return 1; done
    patiently gluster_on 1 volume create words replica 3 \
        {"${VM_IP[1]}","${VM_IP[2]}","${VM_IP[3]}"}:/mnt/brick force &&
        patiently gluster_on 1 volume start words && guest 1 mkdir /mnt/words &&
        guest 1 glusterfs -s "${VM_IP[1]}" --volfile-id words /mnt/words
}
glusterfs_write() { guest 1 touch "/mnt/words/$1"; }
glusterfs_has() { guest 3 test -e "/mnt/brick/$1"; }

# ---- The steps -----------------------------------------------------------------------------------

patiently() {
    slowly() { "$@" || { nap 1 && false; }; }
    until_true 90 slowly "$@" || because "$*: $(tail -n 12 "$TMP"/member*.log)"
}
replicates() { patiently "${CLUSTER}_write" "$1" && patiently "${CLUSTER}_has" "$1"; }
runs() { power_on 1 && power_on 2 && power_on 3 && "${CLUSTER}_form" && replicates first; }
is_logged() {
    ctl -j flow history --port "${CHIEF_PORT[$CLUSTER]}" | jq -e 'any(.rows[]; .answered)'
}
is_adopted() {
    printf 'profile default { monitor on }\ndefault allow\n' | apply || return 1
    for n in 1 2 3; do vport_add "$n" --tag "app=$CLUSTER" --mode monitor || return 1; done
    replicates monitored && patiently is_logged
}
is_suggested() {
    ctl policy suggest >"$TMP/site.dfw" 2>/dev/null && apply <"$TMP/site.dfw" &&
        grep -q ": allow from .* service .*$CLUSTER" "$TMP/site.dfw" &&
        ctl policy lint --exit-code >"$TMP/out" || because "$(cat "$TMP/site.dfw" "$TMP/out")"
}
# reports CONDITION: of the application's readiness
reports() {
    ctl -j vport readiness | jq -e ".applications[0] | $1" >/dev/null ||
        because "$(ctl vport readiness)"
}
sockets() { in_vm 3 ss -Htn state established | awk '{ print $3, $4 }' | sort; }
is_enforced() {
    sockets >"$TMP/sockets"
    ctl vport set "app=$CLUSTER" --mode enforce --confirm 10m >/dev/null &&
        ctl vport confirm "app=$CLUSTER" >/dev/null && replicates enforced &&
        [[ -z $(sockets | comm -13 - "$TMP/sockets") ]] && (($(denied) == 0)) ||
        because "${FAIL_REASON:-$(ctl drops)}"
}
denied() { ctl -j flow history --proto tcp --verdict denied | jq '[.rows[].flows] | add // 0'; }
# misses WORD: member 3 is down while it is written
misses() { power_off 3 && patiently "${CLUSTER}_write" "$1" && power_on 3 && "${CLUSTER}_boot" 3; }
rejoins() { misses missed && patiently "${CLUSTER}_has" missed && replicates rejoined; }
has_started() {
    ctl vport set vm3 --mode monitor >/dev/null && patiently reports .start_seen &&
        ctl vport set vm3 --mode enforce >/dev/null
}
stays_out() {
    local before
    has_tried() { (($(denied) > before + 2)); }
    local one_port="/: allow/s/ service .*/ service tcp ${CHIEF_PORT[$CLUSTER]}/"
    power_off 3 && patiently "${CLUSTER}_write" lost &&
        sed "$one_port" "$TMP/site.dfw" | apply &&
        before=$(denied) && power_on 3 && "${CLUSTER}_boot" 3 && patiently has_tried &&
        nap 20 && not "${CLUSTER}_has" lost 2>/dev/null
}

for n in 1 2 3; do vm_up "$n"; done
must "$CLUSTER runs without dfw" runs
must "dfwd starts" dfwd_start
must "the cluster is adopted in monitor mode" is_adopted
must "the suggestion names the whole service, and passes lint" is_suggested
it "it would lose nothing, but was never seen to start" reports '.state == "start unseen"'
must "enforcing ends none of its connections" is_enforced
must "a member reboots, and catches up" rejoins
it "readiness has now seen a start" has_started
it "with the chief port alone, a member that reboots stays out" stays_out
for n in 1 2 3; do power_off "$n"; done
