#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Three hosts take in a million prefixes, and then another million in their place. Meanwhile each is
# asked all the time how it sees the others, and an operator blocks addresses. The product's
# deadlines then hold only on an idle machine; world_intake.c has these cases on a virtual clock.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }

# write_list OFFSET [MEMBER]: no two of the prefixes touch, so that none can be merged.
write_list() {
    awk -v offset="$1" 'BEGIN {
        for (i = 0; i < 800000; i++)
            printf "%d.%d.%d.%d/30\n", 20 + i / 65536, i / 256 % 256, i % 256, offset
        for (i = 0; i < 200000; i++)
            printf "2001:db8:%x:%x:%x::/80\n", i / 65536, i % 65536, offset
    }' >"$TMP/list"
    echo "${2-}" >>"$TMP/list"
}

# note_states HOST..: appends a line such as "a sees b alive" for each host that these know.
note_states() {
    local host
    for host; do
        ctl_on "$host" -j cluster status |
            jq -r --arg by "$host" '.hosts[] | "\($by) sees \(.host) \(.state)"'
    done >>"$TMP/states"
}
none_looked_down() { says_no dead sort -u "$TMP/states"; }

BLOCKS=0
# loads HOST: replaces the group's members by the list, and watches the hosts until all have it.
loads() {
    local loading
    : >"$TMP/states"
    ctl_on "$1" group add partners --replace --file "$TMP/list" >"$TMP/loaded" 2>&1 &
    loading=$!
    while kill -0 "$loading" 2>/dev/null; do
        note_states a b c
        runs a block "198.18.0.$((++BLOCKS % 256))" || return 1
    done
    wait "$loading" || because "$(cat "$TMP/loaded")"
}

begin() {
    cluster_up a b c && vm_on c 1 && listen "${VM[1]}" 7000 && apply_on a --wait 60 <<END
group partners { }
default out allow
partners: allow in from partners service tcp 7000
END
}
must "three hosts make a cluster, and the last has a VM" begin

write_list 8 "$WIRE_IP"
it "the VM is closed" closed "$WIRE" "${VM_IP[1]}" 7000
must "a million prefixes load, and each block meanwhile is confirmed by all hosts" loads a
it "...and no host has looked down" none_looked_down
it "the list's last entry opens the VM" opens "$WIRE" "${VM_IP[1]}" 7000

write_list 16
must "another million replace them" loads a
it "...and no host has looked down" none_looked_down
it "the VM is closed again" closed "$WIRE" "${VM_IP[1]}" 7000
echo "# $BLOCKS blocks"

looks_down() { note_states a b && not none_looked_down; }
dies() { host_die c && until_true 60 looks_down; }
it "a host that dies does look down" dies
