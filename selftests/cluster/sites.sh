#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs the commands of docs/how-to/two-sites.md: a and b are one site, c and d the other, and e is a
# cluster of its own. web1 runs on d, and db1 on b.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/manual_lib.sh
. "$HERE/support/manual_lib.sh"
need_root
PAGE=how-to/two-sites.md
cd "$TMP" || exit 1

printed() { grep -q -- "$1" out || because "\"$1\" is not in: $(cat out)"; }
prints() { runs "${@:2}" && printed "$1"; }
named_vm() {
    vm_space "$2" && vm_cable "$1" "$2" &&
        runs "$1" vport add "$3" --dev "tap$2" --mac "${VM_MAC[$2]}" --ip "${VM_IP[$2]}" "${@:4}"
}
all_see() { until_true 60 sees "$1" "$2" "$4" && until_true 60 sees "$1" "$3" "$4"; }
is_lost() {
    host_die "$1" && on "$1" "$DFWD" -i "${HOST_INSTANCE[$1]}" --detach >/dev/null 2>&1 &&
        rm -rf "/run/dfw/${HOST_INSTANCE[$1]}"
}
is_prepared() { runs "$1" doctor && not grep -e site-at-risk -e second-ca out; }
rules_hold() {
    until_true 30 opens "${VM[1]}" "${VM_IP[2]}" 5432 && closed "$WIRE" "${VM_IP[2]}" 5432
}

set_up() {
    cluster_hosts a b c d e && HOSTS=(a b c d) && host_rise a && host_rise b && host_rise c &&
        host_rise d && types "Set up the sites" 1 8 && cluster_whole &&
        apply_on a --wait 60 <<<'default in drop
            default out allow
            sql: allow from tag app=web to tag app=db service tcp 5432' &&
        named_vm d 1 web1 --tag app=web && named_vm b 2 db1 --tag app=db &&
        listen "${VM[2]}" 5432 && rules_hold
}
must "four hosts are at two sites" set_up
standby() {
    prints "site-at-risk: no running host outside east" c doctor &&
        types "Set up the sites" 9 && until_true 30 is_prepared c
}
must "doctor misses the CA at the second site, until that has a standby copy" standby
# The unit's capabilities, with a folder of the test's own.
nightly() {
    local unit=$ROOT/ctl/dfw-backup@.service.in granted
    granted=$(sed -n 's/^CapabilityBoundingSet=//p' "$unit" | tr 'A-Z ' 'a-z,' | sed 's/cap_/+/g')
    saying setpriv --inh-caps=-all --bounding-set="-all,$granted" "$DFWCTL" \
        -i "${HOST_INSTANCE[a]}" backup nightly && printed "cluster's CA" &&
        tar tf nightly state/cluster/host.key state/sync/sync.db >/dev/null
}
it "the timer's service has the capabilities for a backup" nightly
rehearsed() {
    types "Rehearse" 1 1 && printed "cluster recover east. works on host c" &&
        types "Rehearse" 2 && printed "revoke and forget a, b" && cluster_whole &&
        [[ ! -e ${HOST_STATE[c]}/ca ]]
}
it "a rehearsal shows the plan, and changes nothing" rehearsed

wan() {
    part "a b" "c d" && all_see c a b dead && runs a vport set db1 --tag +ticket=CHG-17 &&
        { types "WAN is down" || printed "host a: is down"; } && heal && cluster_whole &&
        until_true 60 prints no-telnet b policy show &&
        until_true 60 prints CHG-17 d vm show db1 && runs a cluster takeover &&
        until_true 60 eval 'runs c doctor && not grep "audit entries" out'
}
must "both sides work without the WAN, and keep their changes" wan

fail_over() {
    is_lost a && is_lost b && rm -r "${HOST_STATE[b]}" && all_see c a b dead && vm_cable c 2 &&
        types "Fail over" 1 1 && rules_hold && types "Fail over" 2 &&
        until_true 60 runs d status --drift && rules_hold
}
must "a site is lost: its VM starts at the other, and one command recovers the cluster" fail_over
audited() {
    refuses 4 "host a: was a member until" ctl_on d audit --since 1d && printed CHG-17 &&
        printed cluster-init
}
it "the audit log has the lost site's changes, and names the gap" audited

# b is installed anew, and a returns with its disk.
fail_back() {
    host_rise a && host_rise b &&
        until_true 30 runs a cluster leave --force=writer,last-ca,lost-denial &&
        rm -r "${HOST_STATE[a]}/ca" && types "Fail back" && cluster_whole &&
        until_true 60 is_prepared a && printed "cluster recover west. works on host a" &&
        runs c migrate prepare db1 --to b && runs c migrate start db1 && vm_cable b 2 &&
        until_true 30 runs b migrate activate db1 && rules_hold
}
must "the site returns, and its VM migrates back" fail_back

two_clusters() {
    host_rise e && cluster_init e && apply_on e --wait 60 <<<'default allow' &&
        runs a quarantine db1 && until_true 30 prints quarantine a vport list &&
        types "two separate clusters" && prints "app=db" e machine show db1 &&
        printed quarantine
}
it "another cluster learns the tags and the quarantine" two_clusters
