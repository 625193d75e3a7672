#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests that a restore takes nothing back that the cluster knows better (B1-B4 in sync-design.md).
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

DB=1 KEPT=2 QUARANTINED=3 RETAGGED=4 DELETED=5 MONITORED=6 ADDED=7 MOVED=8

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
printed() { grep -q -- "$1" "$TMP/out" || because "no \"$1\" in: $(cat "$TMP/out")"; }
# policy PROFILE...
policy() {
    apply_on a --wait 60 <<END
$(printf 'profile %s { max-flows 1000 }\n' "$@")
group web { tag app=web }
default in drop
default out allow
db: allow in from web service tcp 5432, udp 5432
wire: allow in from $WIRE_IP service tcp 80, udp 80
END
}
reaches_db() { until_true 60 opens "${VM[$1]}" "${VM_IP[DB]}" 5432; }
misses_db() { closed "${VM[$1]}" "${VM_IP[DB]}" 5432; }
moves_to() {
    vm_cable "$1" "$MOVED" &&
        runs "$1" vport add "vm$MOVED" --dev "tap$MOVED" --mac "${VM_MAC[MOVED]}" --moved &&
        reaches_db "$MOVED"
}
vports_on() {
    ctl_on "$1" -j vport list |
        jq -c 'map({name, host, uuid, dev, ips, tags, mode, profile, networks, monitoring})'
}
agree() { [[ $(vports_on a) == "$(vports_on "$1")" ]]; }
remember() { until_true 30 agree b && until_true 30 agree c && vports_on a >"$TMP/vports"; }
unchanged() {
    [[ $(vports_on "$1") == "$(<"$TMP/vports")" ]] ||
        because "$1: $(diff <(jq -c '.[]' "$TMP/vports") <(vports_on "$1" | jq -c '.[]'))"
}
all_unchanged() { for host in a b c; do until_true 20 unchanged "$host" || return 1; done; }
# The host's VMs are off the network while nothing filters them.
restore_on_new_disk() {
    host_die "$1" && ip -n "${HOST_SPACE[$1]}" link set br0 down &&
        on "$1" "$DFWD" -i "${HOST_INSTANCE[$1]}" --detach >/dev/null 2>&1 &&
        rm -rf "${HOST_STATE[$1]}" "/run/dfw/${HOST_INSTANCE[$1]}" &&
        runs "$1" restore --force "$TMP/$1.backup"
}
boot() { dfwd_on "$1" && ip -n "${HOST_SPACE[$1]}" link set br0 up && syncd_on "$1"; }
waits_for() { { ctl_on "$1" status 2>&1 || :; } | grep -q "restored.*waits for host $2"; }
# stream SPACE TO_VM PORT: sends a datagram every 5 ms until the test ends. It needs no ARP.
stream() {
    local device=eth0
    [[ $1 != "$WIRE" ]] || device=w0
    ip -n "$1" neigh replace "${VM_IP[$2]}" lladdr "${VM_MAC[$2]}" dev "$device" &&
        background "stream-$1-$2" exec ip netns exec "$1" /usr/bin/python3 -Sc "
import socket, time
sender = socket.socket(type=socket.SOCK_DGRAM)
while True:
    sender.sendto(b'x', ('${VM_IP[$2]}', $3))
    time.sleep(0.005)"
}
# A datagram that arrives counts as InDatagrams or as NoPorts.
arrived_at() { in_vm "$1" grep '^Udp: [0-9]' /proc/net/snmp | cut -d' ' -f2,3 | grep -qvx '0 0'; }
nothing_leaked() {
    for n in "$DB" "$KEPT" "$MONITORED"; do
        not arrived_at "$n" || because "datagrams have reached vm$n" || return 1
    done
}

alone() {
    cluster_hosts a b c && host_rise a && policy old && vm_on a "$DB" && listen "${VM[DB]}" 80 &&
        runs a backup "$TMP/a.backup" && runs a quarantine "vm$DB" && runs a block "$WIRE_IP" &&
        host_die a && runs a restore "$TMP/a.backup" && printed "vm$DB: tags.*quarantine" &&
        host_rise a && runs a vport list && printed quarantined && runs a unquarantine "vm$DB" &&
        closed "$WIRE" "${VM_IP[DB]}" 80 && runs a unblock "$WIRE_IP" &&
        opens "$WIRE" "${VM_IP[DB]}" 80
}
must "a host outside a cluster keeps a later quarantine and block" alone
only_member() {
    cluster_init a && runs a backup "$TMP/a.backup" && restore_on_new_disk a && boot a &&
        runs a restore --report && opens "$WIRE" "${VM_IP[DB]}" 80
}
must "the only member of a cluster needs no other host" only_member

protect() { runs "$1" vport add "host-$1" --type host --dev m0 --confirm 0; }
begin() {
    host_rise b && host_rise c && cluster_join a b && cluster_join a c && cluster_whole &&
        policy old && protect b && listen "${VM[DB]}" 5432 || return 1
    for n in "$KEPT" "$QUARANTINED" "$RETAGGED" "$DELETED" "$MOVED"; do
        vm_on b "$n" --tag app=web && reaches_db "$n" || return 1
    done
    vm_on b "$MONITORED" --mode monitor --profile old &&
        runs b vport add left --dev left --mac 02:00:00:00:78:01 --ip 10.78.0.1 &&
        runs b vport add right --dev right --mac 02:00:00:00:78:02 --ip 10.78.0.2 &&
        runs a token add revoked --role viewer && remember &&
        for host in a b c; do runs "$host" backup "$TMP/$host.backup" || return 1; done
}
must "three hosts are saved" begin
change() {
    runs a vport set host-b --tag role=host && protect c || return 1
    runs a quarantine "vm$QUARANTINED" && runs a vport set "vm$RETAGGED" --tag app=guest &&
        runs b vport del "vm$DELETED" && policy old new &&
        runs a vport set "vm$MONITORED" --mode enforce --profile new && policy new &&
        vm_on b "$ADDED" --tag app=web && runs b vport set left --ip 10.78.0.3 &&
        runs b vport set right --ip 10.78.0.1 && runs b vport set left --ip 10.78.0.2 &&
        runs b vport set "vm$MONITORED" --network blue && moves_to c &&
        runs a block "$WIRE_IP" && runs a token revoke revoked && remember || return 1
    for n in "$QUARANTINED" "$RETAGGED" "$DELETED"; do
        misses_db "$n" && stream "${VM[n]}" "$DB" 5432 || return 1
    done
    stream "$WIRE" "$KEPT" 80 && stream "$WIRE" "$MONITORED" 81
}
must "vports, the policy, blocks and tokens change afterwards" change

in_place() {
    host_die b && runs b restore "$TMP/b.backup" && printed "vm$QUARANTINED: tags.*quarantine" &&
        dfwd_on b && reaches_db "$KEPT" && syncd_on b && cluster_whole && all_unchanged &&
        nothing_leaked
}
it "a restore over an intact disk keeps and lists the changes, and blocks no VM" in_place

cut_off() {
    part a "b c" && restore_on_new_disk b && restore_on_new_disk c && boot b && boot c &&
        until_true 60 all_alive b c && until_true 30 waits_for b a && host_die b && host_rise b &&
        until_true 60 waits_for b a && not runs b status && nothing_leaked
}
it "two restored hosts wait for the third, also after a restart, and status says so" cut_off
catches_up() {
    heal && runs c restore --report && runs b restore --report &&
        printed "vm$RETAGGED: tags.*guest" && printed "vm$DELETED: deleted" &&
        printed "vm$ADDED: added" && printed "policy: generation" && all_unchanged &&
        reaches_db "$KEPT" && reaches_db "$ADDED" && reaches_db "$MOVED" &&
        says_no revoked ctl_on b -j token list
}
must "they then have all changes, list them, and their VMs work" catches_up
it "no denied datagram has passed meanwhile" nothing_leaked

# The backup of a is older than all changes, and only that of b has the last move and quarantine.
whole() {
    runs a vport set "vm$DB" --tag app=db && remember && runs c backup "$TMP/c.backup" &&
        moves_to b && runs a quarantine "vm$MOVED" && remember && runs b backup "$TMP/b.backup" &&
        stream "${VM[MOVED]}" "$DB" 5432 || return 1
    for host in a b c; do restore_on_new_disk "$host" || return 1; done
    for host in a b c; do boot "$host" || return 1; done
    for host in a b c; do runs "$host" restore --report || return 1; done
    all_unchanged && reaches_db "$KEPT" && nothing_leaked && until_true 30 runs a status
}
it "a cluster that is restored whole has the newest state of any backup" whole

forced() {
    part b "a c" && restore_on_new_disk b && boot b && until_true 30 waits_for b . &&
        runs b quarantine "vm$RETAGGED" && runs b restore --force && printed "may be lost" &&
        reaches_db "$KEPT" && runs b vport show "vm$RETAGGED" && printed quarantine
}
it "a host that hears no other accepts a quarantine, and --force ends its wait" forced
control() {
    heal && cluster_whole && nothing_leaked && runs b unquarantine "vm$QUARANTINED" &&
        runs a unblock "$WIRE_IP" && runs b vport set "vm$MONITORED" --mode monitor || return 1
    for n in "$DB" "$KEPT" "$MONITORED"; do until_true 30 arrived_at "$n" || return 1; done
}
it "the datagrams arrive once they are allowed" control
