#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A change of a VM or of a group says what it is based on, and is refused if that has changed.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

site_up() {
    local INVITE=--operator
    cluster_up a b && vm_on a 1 --tag app=web && vm_on b 2 --tag app=web &&
        apply_on a --wait 60 <<<$'group guests { 10.9.0.1 }\ndefault allow'
}
must "two hosts have a VM each" site_up

does() { saying ctl_on a "$@"; }
is_stale() {
    ! ctl_on a "$@" >"$TMP/out" 2>&1 && grep -q "in the meantime" "$TMP/out" ||
        because "$*: $(cat "$TMP/out")"
}
version() { ctl_on a vm show "$1" 2>/dev/null | sed -n 's/^its settings have the version //p'; }
has() { ctl_on a -j vm show "$1" | jq -e "$2" >/dev/null || because "$1: not $2"; }

# changes VM OPTION..
changes() {
    local seen
    seen=$(version "$1") && saying ctl_on b vport set "$1" --tag "+turn=$((++TURN))" &&
        is_stale vport set "$@" --base "$seen" && does vport set "$@" --base "$(version "$1")"
}
TURN=0
it "a tag is set only on the latest version" changes vm1 --tag +env=test
it "likewise on another host" changes vm2 --tag +env=test
it "likewise a setting of one NIC" changes vm2 --ip +10.77.0.102
two_nics() {
    does vport add vm1:1 --vm vm1 --mac 02:00:00:00:99:02 --ip 192.0.2.8 && changes vm1 --tag +two=1
}
it "likewise a VM with two NICs" two_nics
several() {
    is_stale vport set app=web --mode monitor --base $(($(version vm2) - 1)) &&
        has vm1 '.mode == ""' && has vm2 '.mode == ""'
}
it "of several VMs none changes if one has a later version" several
confirms() {
    local seen
    does vport set vm2 --mode monitor && does vport set vm2 --mode enforce --confirm 5m &&
        seen=$(version vm2) && does vport set vm2 --tag +late=1 &&
        is_stale vport confirm vm2 --base "$seen" &&
        does vport confirm vm2 --base "$(version vm2)" && has vm2 '.mode == "enforce"'
}
it "a confirmation has a base, too" confirms

members() {
    does group add guests 192.0.2.1 --for 1h --base 0 &&
        saying ctl_on b group add guests 192.0.2.1 --for 7d &&
        is_stale group add guests 192.0.2.1 --for 2h --base 1h &&
        is_stale group del guests 192.0.2.1 --base 1h &&
        does group add guests 192.0.2.1 --for 8d --base 1h &&
        does group del guests 192.0.2.1 --base 8d
}
it "a member that has got more time is not cut short, but may get still more" members
permanent() {
    does block 192.0.2.2 && is_stale unblock 192.0.2.2 --base 7d && does unblock 192.0.2.2
}
it "nor is one that has become permanent" permanent
is_held() { ctl_on a vport show vm2 | grep -q "dfw-quarantine=yes: miner"; }
releases() {
    does quarantine vm2 && saying ctl_on b quarantine vm2 --comment miner &&
        is_stale unquarantine vm2 --base '' && is_held && does unquarantine vm2 --base miner &&
        not is_held
}
it "a release does not end a quarantine that has got another reason" releases
# sets_away VALUE BASE. The command's status says that a host is missing.
sets_away() {
    ctl_on a vport set vm2 --tag "+away=$1" --base "$2" >"$TMP/out" 2>&1
    has vm2 ".tags.away == \"$1\""
}
away() {
    local seen
    seen=$(version vm2) && host_die b && until_true 60 sees a b dead &&
        sets_away 1 "$seen" && is_stale vport set vm2 --tag +away=2 --base "$seen" &&
        sets_away 3 "$(version vm2)"
}
it "the base is checked while the VM's host is down" away
