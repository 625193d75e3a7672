#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Two hosts keep 50,000 records. Whatever the inventory is given, blocks and policies still pass.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
RECORDS=50000

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(tail -n 3 "$TMP/out")"; }
# rows APPLICATION: the wire is the last machine.
rows() {
    awk -v nr=$RECORDS -v app="$1" -v wire="$WIRE_IP" 'BEGIN {
        print "name,ip,app,rack"
        for (i = 1; i < nr; i++)
            printf "m%d,172.20.%d.%d,a%d,r%d\n", i, i / 250, i % 250 + 1, i % 50, i % 999
        printf "wire,%s,%s,r0\n", wire, app }' >"$TMP/rows.csv"
}
imports() { runs a vm import "$TMP/rows.csv" --outside; }
has_all() { [[ $(ctl_on "$1" -j machine list | jq length) == "$RECORDS" ]]; }
admits() { opens "$WIRE" "${VM_IP[1]}" "$1"; }
blocks() {
    runs a block "$WIRE_IP" && closed "$WIRE" "${VM_IP[1]}" "$1" && runs b unblock "$WIRE_IP" &&
        admits "$1"
}

begin() {
    cluster_hosts a b && host_rise a && host_rise b && cluster_init a &&
        INVITE=--operator cluster_join a b && cluster_whole && vm_on b 1 &&
        listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001 && apply_on a --wait 60 <<END
default in drop
default out allow
allow in from tag app=shop service tcp 7000
allow in from tag app=crm service tcp 7001
END
}
must "two hosts make a cluster" begin

fills() { not admits 7000 && rows shop && imports && admits 7000 && has_all a && has_all b; }
must "one import brings 50,000 records to both, and packets agree" fills
is_limited() { refuses 2 "at most $RECORDS machines" ctl_on b machine add more --ip 172.30.0.1; }
it "a further machine is refused" is_limited
changes() { runs b machine set wire --tag +app=crm && admits 7001 && not admits 7000; }
it "one of them is changed" changes
restarts() {
    syncd_end_on b KILL && dfwd_end_on b KILL && host_rise b && cluster_whole && has_all b &&
        admits 7001
}
it "a host has them after a restart" restarts
it "a block holds beside them" blocks 7001

# noisy_rows ROUND: gives 2,000 machines 1,200 bytes each that do not compress.
noisy_rows() {
    echo name,k1,k2,k3,k4,k5,k6
    head -c $((2000 * 900)) /dev/urandom | base64 -w 200 | tr +/ xy | paste -d , - - - - - - |
        awk -v first=$(($1 * 2000)) '{ print "m" first + NR "," $0 }'
}
# The records that exist may grow, but no new one is taken beyond the inventory's share.
swells() {
    local round
    for round in {0..13}; do
        noisy_rows "$round" >"$TMP/rows.csv" && imports || return 1
    done
    runs a machine del m49999 && not ctl_on b status >"$TMP/status" &&
        saying grep "its share" "$TMP/status" &&
        refuses 2 "its share" ctl_on a machine add more --ip 172.30.0.1
}
it "an inventory that has used up its share of the log refuses a new record" swells
it "a block still holds" blocks 7001
it "a quarantine still holds" \
    eval 'runs a quarantine vm1 && not admits 7001 && runs a unquarantine vm1 && admits 7001'
