#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the datapath's cache of decisions: it is used, and no change leaves a stale decision. Each
# ping is a new flow of a combination that the same CPU has decided before.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
for n in 1 2; do vm_up "$n"; done
for address in 201 248; do ip -n "$WIRE" addr add "10.77.0.$address/24" dev w0; done
# An address of VM 1 that its vport has only at times.
ip -n "${VM[1]}" addr add 10.77.0.101/24 dev eth0

# policy ACTION: the action for addresses in no group
policy() {
    apply <<EOP
default in drop
default out allow
group guests { }
group web { tag role=web }
tier test {
    web: allow in from web service tcp 7001
    guests: allow in from guests service icmp-echo
    others: $1 in service icmp-echo
}
EOP
}
begin() { dfwd_start && vport_add 1 && vport_add 2 && policy drop && listen "${VM[1]}" 7001; }
must "two vports and a policy" begin

cpu=$(taskset -pc $$ | sed 's/.*: //; s/[,-].*//')
pings_from() {
    in_wire taskset -c "$cpu" ping -n -q -c 1 -W 10 -I "$1" "${2:-${VM_IP[1]}}" >/dev/null 2>&1 ||
        because "$1 cannot ping ${2:-}"
}
no_ping_from() {
    probe_says "$NO_ECHO" "$WIRE" taskset -c "$cpu" ping -n -q -c 1 -W 0.3 -I "$1" \
        "${2:-${VM_IP[1]}}"
}
# Decisions that some CPU remembers.
remembered() {
    bpftool -j map dump pinned "$PINS/decisions" |
        jq '[.[].formatted.values[].value.ways[] | select(.serial != 0)] | length'
}

used() {
    no_ping_from 10.77.0.201 && (($(remembered) > 0)) ||
        because "no decision is in the map: ${FAIL_REASON:-}"
}
it "decisions are remembered" used
bounded() {
    local before
    before=$(remembered)
    in_wire taskset -c "$cpu" ping -n -q -f -c 2000 -W 1 "${VM_IP[1]}" >/dev/null 2>&1
    (($(remembered) <= before + 4)) ||
        because "$before before 2,000 flows of one combination, $(remembered) behind them" ||
        return 1
    [[ $(bpftool -j map show pinned "$PINS/decisions" | jq .max_entries) == 4096 ]] ||
        because "the map has another size"
}
it "many flows of one combination are one decision" bounded
generations() {
    for _ in 1 2 3 4 5 6; do
        policy allow && pings_from 10.77.0.201 && policy drop && no_ping_from 10.77.0.201 ||
            return 1
    done
}
it "a new generation decides again, also where a rule set has the place of one that is gone" \
    generations
rolled_back() {
    policy allow && pings_from 10.77.0.201 && ctl policy rollback >/dev/null &&
        no_ping_from 10.77.0.201
}
it "...and so does a rollback" rolled_back
members() {
    for _ in 1 2 3 4 5 6; do
        ctl group add guests 10.77.0.201 >/dev/null && pings_from 10.77.0.201 &&
            ctl group del guests 10.77.0.201 >/dev/null && no_ping_from 10.77.0.201 || return 1
        ctl group add guests 10.77.0.200/30 >/dev/null && pings_from 10.77.0.201 &&
            ctl group del guests 10.77.0.200/30 >/dev/null && no_ping_from 10.77.0.201 || return 1
    done
}
it "an address that joins and leaves a group is decided by its current groups" members
knocks() { in_vm 2 taskset -c "$cpu" nc -z -w 10 "${VM_IP[1]}" 7001; }
tags() {
    for _ in 1 2 3; do
        ctl vport set vm2 --tag role=web >/dev/null && knocks || because "not in by its tag" ||
            return 1
        ctl vport set vm2 --tag role=none >/dev/null &&
            probe_says "timed out" "${VM[2]}" taskset -c "$cpu" nc -nvz -w 1 "${VM_IP[1]}" 7001 ||
            return 1
    done
}
it "so is a vport that gets a tag and loses it" tags
addresses() {
    policy allow || return 1
    for _ in 1 2 3; do
        no_ping_from 10.77.0.201 10.77.0.101 || return 1
        ctl vport set vm1 --ip "${VM_IP[1]}" --ip 10.77.0.101 >/dev/null &&
            pings_from 10.77.0.201 10.77.0.101 || return 1
        ctl vport set vm1 --ip "${VM_IP[1]}" >/dev/null || return 1
    done
}
it "so is an address that becomes the vport's own, and ceases to be" addresses
# A new dfwd continues the numbering of the rule sets in the kernel.
restarted() {
    for signal in TERM KILL; do
        policy allow && pings_from 10.77.0.201 && dfwd_end "$signal" && pings_from 10.77.0.201 &&
            dfwd_start &&
            policy drop && no_ping_from 10.77.0.201 || return 1
    done
}
it "decisions of a previous dfwd's rule sets do not count for new rule sets" restarted
# A class is added in place. A new dfwd keeps the rule set, which has no row for the class at first,
# and reuses the class's number. The addresses share a tree node with members of the groups, so the
# tables return to their previous content.
numbers() {
    apply <<EOP || return 1
default in drop
default out allow
group second { vport "vm2" }
group a { 10.77.0.240/31 }
group b { 10.77.0.242/31 }
group c { 10.77.0.244/31 }
tier test {
    a: allow in from a to second service tcp 1
    b: allow in from b to second service tcp 2
    c: allow in from c service icmp-echo
}
EOP
    ctl group add a 10.77.0.248/31 >/dev/null && ctl group add b 10.77.0.248/31 >/dev/null &&
        no_ping_from 10.77.0.248 &&
        ctl group del b 10.77.0.248/31 >/dev/null && ctl group del a 10.77.0.248/31 >/dev/null &&
        dfwd_end TERM && dfwd_start && ctl group add a 10.77.0.248/31 >/dev/null &&
        ctl group add c 10.77.0.248/31 >/dev/null &&
        pings_from 10.77.0.248
}
it "nor does a class inherit decisions when it reuses a number after a restart" numbers
