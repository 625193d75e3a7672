#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests filtering and sorting of flows, and that hits of rules outlive vports and reboots.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2

up() {
    dfwd_start && vport_add 1 && vport_add 2 && apply <<EOP
default in drop
default out allow
tier app {
    ping: allow in service icmp-echo
    never: allow in service tcp 999
}
EOP
}
must "two VMs behind a policy" up

# list JQ OPTIONS...: the output of `flow list` satisfies the expression
list() {
    local expression=$1
    shift
    ctl -j flow list "$@" >"$TMP/list" 2>&1 && jq -e "$expression" "$TMP/list" >/dev/null ||
        because "$*: $expression: $(tr -d '\n ' <"$TMP/list")"
}

flows() {
    in_vm 1 ping -q -c 3 -i 0.2 -s 1000 "${VM_IP[2]}" >/dev/null &&
        in_vm 2 ping -q -c 1 -s 10 "${VM_IP[1]}" >/dev/null && in_vm 1 nc -u -w 1 10.77.0.254 7 <<<x
    list 'length == 5'
}
must "three pings and a datagram" flows
chosen() {
    list 'length == 4 and all(.proto == "icmp")' --state icmp &&
        list 'length == 2 and all(.vport == "vm1" or .vport == "vm2")' --rule ping &&
        list 'length == 0' --older 1h && list 'length == 5' --younger 1h &&
        list 'length == 0' --min-rate 1000000000
}
it "flows by state, rule, age and rate" chosen
sorted() {
    list '(map(.bytes.orig + .bytes.reply) | . == (sort | reverse)) and .[0].bytes.orig > 3000' \
            --sort bytes &&
        list 'map(.state) | . == sort' --sort state
}
it "sorted by the requested key" sorted
shown() {
    [[ $(ctl flow list --sort rate) == VPORT*BIT/S*app/ping* ]] ||
        because "$(ctl flow list --sort rate)"
}
it "as a table, too" shown

# hits RULE: the rule's inbound packets
hits() { ctl -j rules | jq ".[] | select(.name == \"$1\" and .direction == \"in\") | .packets"; }
vport_gone() {
    local before
    before=$(hits app/ping)
    ((before > 0)) && ctl vport del vm2 >/dev/null && until_true 30 has_hits "$before" ||
        because "$before, then $(hits app/ping)"
}
has_hits() { [[ $(hits app/ping) == "$1" ]]; }
it "hits of a vport that is deleted stay" vport_gone
# The kernel loses all state, as in a reboot.
started_again() {
    local before
    before=$(hits app/ping)
    ctl shutdown --detach >/dev/null && until_true 30 not kill -0 "$DFWD_PID" && DFWD_PID= &&
        [[ ! -e $PINS ]] && dfwd_start &&
        until_true 30 has_hits "$before" || because "$before, then $(hits app/ping)"
}
it "...and when the machine starts again" started_again
unused() {
    until_true 30 unused_is 1s never && not unused_is 1h never || because "$(ctl rules --unused 1s)"
}
unused_is() { ctl -j rules --unused "$1" | jq -e "any(.name == \"app/$2\")" >/dev/null; }
it "rules without recent hits are listed, if they are old enough" unused

# many_rules NUMBER: applies so many rules, each for the VMs with another value of a tag.
many_rules() {
    seq "$1" | sed 's/.*/r&: allow in to tag n=& service ssh/' | apply
}
pinned_rules() {
    bpftool -j map dump pinned "$PINS/rules" |
        jq -r '[.[].formatted.value.name | match("r[0-9]+$").string] | join(" ")'
}
pins() { [[ $(pinned_rules) == "$1" ]] || because "the pin lists: $(pinned_rules | cut -c-200)"; }
pins_all() { ctl vport set vm1 --tag n=2 >/dev/null && many_rules 3 && pins "r1 r2 r3"; }
it "bpftool lists all rules of a small policy" pins_all
pins_loaded() { many_rules 10001 && pins r2; }
it "...and of a large one, those that the host has loaded" pins_loaded
pins_new() { ctl vport set vm1 --tag n=10001 >/dev/null && pins "r2 r10001"; }
it "...to which a VM's other rules are added" pins_new
