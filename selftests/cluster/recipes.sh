#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs the procedures of docs/how-to/back-up.md on three hosts, each after the failure that
# it deals with.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/manual_lib.sh
. "$HERE/support/manual_lib.sh"
need_root
PAGE=how-to/back-up.md
cd "$TMP" || exit 1

status_is() { ctl_on "$1" -j cluster status | jq -e "$2" >/dev/null; }
soon() { until_true 60 status_is "$@" || because "$1: $(ctl_on "$1" cluster status 2>&1)"; }
id_of() { ctl_on "$1" -j cluster status | jq '.hosts[0].id'; }
policy() { echo "p: allow in service tcp $2" >"$1.dfw"; }
has_port() { ctl_on "$1" policy show | grep -q "tcp $2"; }
# all_have PORT HOST..
all_have() {
    local host
    for host in "${@:2}"; do
        until_true 60 has_port "$host" "$1" || because "$host lacks the policy of port $1" ||
            return 1
    done
}
applies() { policy site "$2" && runs "$1" policy apply site.dfw --wait 60; }
loses_disk() {
    host_die "$1" && on "$1" "$DFWD" -i "${HOST_INSTANCE[$1]}" --detach >/dev/null 2>&1 &&
        rm -rf "${HOST_STATE[$1]}" "/run/dfw/${HOST_INSTANCE[$1]}"
}

alone() {
    cluster_hosts a b c d && HOSTS=(a b c) && dfwd_on a && applies a 7000 && applies a 7001 &&
        runs a block 192.0.2.7 && runs a block 192.0.2.8 --for 1h &&
        vm_on a 1 && refuses 1 "dfw-sync" ctl_on a cluster init --address "${HOST_ADDRESS[a]}" &&
        [[ ! -e ${HOST_STATE[a]}/ca ]]
}
must "cluster init names a missing dfwsyncd, and changes nothing" alone
has_blocks() {
    ctl_on "$1" -j group show dfw-blocked --local | jq -e 'map(.left_s | type) | sort ==
        ["null", "number"]'
}
begin() {
    syncd_on a && host_rise b && host_rise c && host_rise d && cluster_init a &&
        INVITE=--operator cluster_join a b && cluster_join a c && cluster_whole &&
        all_have 7001 b c &&
        until_true 60 runs c policy show 1 && grep -q 7000 out && until_true 60 has_blocks c
}
must "cluster init takes the policy, its history and the blocks along" begin
secret() {
    [[ $(stat -c %a invitation-b) == 600 ]] || because "the invitation can be read by others" ||
        return 1
    not setpriv --reuid nobody --clear-groups test -r "${HOST_STATE[a]}/cluster/host.key" &&
        refuses 2 "other services" "$DFWSYNCD" -i "${HOST_INSTANCE[d]}" --user nobody
}
it "the user nobody can read neither a host's key nor a redirected invitation" secret
saved() { types "Make a backup" && [[ $(stat -c %a a.backup) == 600 ]]; }
must "the first host is saved" saved

repair() {
    loses_disk c && host_rise c &&
        types "Repair or replace a host" &&
        soon b '[.hosts[] | select(.host == "c") | .state] == ["alive"]' &&
        cluster_whole && all_have 7001 c && until_true 60 runs a status --drift
}
must "a host is in repair: the old one leaves all lists, and answers are whole" repair

# The audit log records a refused restore.
files_of() {
    find "${HOST_STATE[$1]}" ! -name 'state.db*' -printf '%p %i %s\n'
    sqlite3 -readonly "${HOST_STATE[$1]}/state.db" .dump | grep -v '^INSERT INTO audit '
}
bad_backups() {
    local file before
    head -c "$(($(stat -c %s a.backup) - 9))" a.backup >short && mkdir -p linked/state/policy &&
        ln -s /etc/shadow linked/state/state.db && tar czf link -C linked state &&
        tar czf other site.dfw && refuses 1 "stop the daemons" ctl_on d restore a.backup &&
        host_die d || return 1
    before=$(files_of d)
    for file in short link other site.dfw; do
        refuses 2 "no usable backup" ctl_on d restore "$file" || return 1
    done
    [[ $(files_of d) == "$before" ]] && host_rise d
}
it "a damaged or foreign file is not restored, and changes nothing" bad_backups
has_later_tag() { runs "$1" vport list && grep -q later=yes out; }
empty_disk() {
    local id
    id=$(id_of a) && listen "${VM[1]}" 7010 && listen "${VM[1]}" 7011 && applies a 7010 &&
        runs a vport set vm1 --tag later=yes && until_true 60 has_later_tag b &&
        loses_disk a && until_true 60 sees b a dead && types "Restore a host" 2 &&
        grep -q 'vm1: tags.*later' out && has_later_tag a && has_later_tag b &&
        cluster_whole && status_is b '.hosts | length == 3' && [[ $(id_of a) == "$id" ]] &&
        all_have 7010 a && until_true 60 has_blocks a && opens "$WIRE" "${VM_IP[1]}" 7010 &&
        closed "$WIRE" "${VM_IP[1]}" 7011 && applies a 7011 && all_have 7011 b c
}
must "a host is restored onto an empty disk: it has its name, id and vport, and writes" empty_disk
restored() {
    local unseen
    runs a cluster invite unseen --out unseen && vm_on a 2 && listen "${VM[2]}" 7002 &&
        listen "${VM[2]}" 7003 && applies a 7002 || return 1
    unseen=$(jq '.hosts[-1].id' "${HOST_STATE[a]}/ca/hosts.json")
    types "Restore a host" && cluster_whole && all_have 7002 a b c &&
        opens "$WIRE" "${VM_IP[2]}" 7002 && closed "$WIRE" "${VM_IP[2]}" 7003 &&
        soon a '.hosts | length == 3' && cluster_join a d || return 1
    until_true 30 sees d a alive && (($(id_of d) > unseen)) || because "d has the id $(id_of d)" ||
        return 1
    runs d cluster leave && runs a cluster forget d && soon b '.hosts | length == 3'
}
must "a host is restored: it catches up, its VMs stay filtered, and no id is given twice" restored
cloned() {
    runs b backup b.backup && host_die d && runs d restore b.backup &&
        runs d cluster address "${HOST_ADDRESS[d]}" && host_rise d &&
        soon a "any(.hosts[]; .host == \"b\" and .clone == \"${HOST_ADDRESS[d]}:7472\")" &&
        soon d ".clone_of == \"${HOST_ADDRESS[b]}:7472\"" && applies a 7003 && all_have 7003 b &&
        not has_port d 7003 && runs d cluster leave && cluster_whole
}
it "a clone is refused and named, and the original goes on" cloned
counts_again() {
    local starts
    starts=$(ctl_on a -j cluster status | jq '.hosts[0].starts')
    syncd_end_on a KILL && sqlite3 "${HOST_STATE[a]}/sync/sync.db" \
        "UPDATE settings SET value = 'junk' WHERE key = 'incarnation'" && syncd_on a &&
        soon a ".hosts[0].starts > $starts" && cluster_whole
}
it "a host whose count of starts is damaged learns it from the others" counts_again

moved() {
    refuses 2 "no address of this machine" ctl_on c cluster address 10.99.0.53 &&
        ip -n "${HOST_SPACE[c]}" addr del "${HOST_ADDRESS[c]}/24" dev m0 &&
        until_true 60 sees a c dead && refuses 1,3 "listen on|lost its" ctl_on c cluster status &&
        HOST_ADDRESS[c]=10.99.0.53 && ip -n "${HOST_SPACE[c]}" addr add 10.99.0.53/24 dev m0 &&
        types "Change a host's address" &&
        soon a 'any(.hosts[]; .address == "10.99.0.53:7472" and .state == "alive" and .version)' &&
        cluster_whole && applies a 7004 && all_have 7004 c
}
must "a host outlives the loss of its address, and gets a new one" moved

split() {
    policy urgent 7005 && part a "b c" && until_true 60 sees b a dead &&
        until_true 60 sees a b dead &&
        until_true 60 sees a c dead && types "network partition" 1 2 && applies a 7006 && heal &&
        all_have 7005 a b c && cluster_whole && policy site 7007 && types "network partition" 3 &&
        all_have 7007 a b c && runs a cluster takeover
}
it "the network splits, and both sides apply a policy" split

expiry() {
    runs a cluster invite d --for 1s --out late &&
        expired() { ctl_on a -j cluster renew | jq -e '.expired == ["d"]' >/dev/null; } &&
        until_true 20 expired &&
        refuses 2 "invitation has expired" ctl_on d cluster join late \
            --address "${HOST_ADDRESS[d]}" &&
        jq 'del(.invitation.expires)' late >forged &&
        refuses 1 "does not answer" ctl_on d cluster join forged \
            --address "${HOST_ADDRESS[d]}" || return 1
    refused() { ctl_on a -j sync status --counters | jq -e ".network.revoked > $1" >/dev/null; }
    until_true 30 refused "$(ctl_on a -j sync status --counters | jq .network.revoked)" &&
        status_is a '.hosts | length == 3' && runs d cluster leave &&
        runs a cluster invite d --out late
}
it "an invitation expires, also if a thief changes its deadline" expiry
renewed() {
    local serial
    serial=$(ctl_on c -j cluster status | jq '.hosts[0].certificate.serial')
    runs a cluster renew && grep -q "no certificate is due" out && runs a cluster renew c &&
        soon b "any(.hosts[]; .host == \"c\" and .certificate.serial > $serial and
            .certificate.expires > now + 360 * 86400)"
}
it "a certificate has an end, and is renewed" renewed

lost() {
    loses_disk a && HOSTS=(b c) && until_true 60 sees c a dead &&
        types "loss of the first host" &&
        soon b '(.hosts | length == 2) and .writer == "c"' && applies c 7008 && all_have 7008 b &&
        until_true 60 runs c status --drift && host_rise a && cluster_join c a &&
        all_have 7008 a && runs c cluster revoke b &&
        soon c 'any(.hosts[]; .host == "b" and .revoked)'
}
it "the first host is lost: a plain member takes over with the old backup" lost
