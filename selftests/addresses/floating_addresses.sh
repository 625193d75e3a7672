#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the rights of learned addresses that disappear for a while, or move to another host.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

FLOATING=10.77.0.100 LEASE=10.77.0.101

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
# floating HOST add|del
floating() { ip -n "${HOST_SPACE[$1]}" addr "$2" "$FLOATING/24" dev n0; }
plug() {
    cable "${HOST_SPACE[$1]}" n0 "$SWITCH" "n$1" && ip -n "$SWITCH" link set "n$1" master fabric
}
# reaches SPACE PORT
reaches() { ip -n "${VM[1]}" neigh flush all && in_space "$1" nc -z -w 1 "${VM_IP[1]}" "$2"; }
soon_reaches() { until_true 40 reaches "$@" || because "$(ctl_on a vport list 2>&1)"; }
in_group() { ctl_on a group show "$1" | grep -v ambiguous | grep -qwF "$FLOATING"; }
stays_in_group() {
    local end=$((SECONDS + 8))
    while ((SECONDS < end)); do
        in_group "$1" && nap 0.2 || because "the address has left the group" || return 1
    done
}
# leases HOST N: a VM that has only the address LEASE, which its vport must learn
leases() {
    VM_IP[$2]=$LEASE
    vm_space "$2" && vm_cable "$1" "$2" &&
        runs "$1" vport add "vm$2" --dev "tap$2" --mac "${VM_MAC[$2]}" --tag "on=$1" \
            --profile learns
}

begin() {
    cluster_up a b c && apply_on a --wait 60 <<END || return 1
profile learns { learn-addresses on }
group b { tag on=b }
group c { tag on=c }
default in drop
default out allow
from-b: allow in from b service tcp 7002
from-c: allow in from c service tcp 7003
END
    for host in b c; do
        plug "$host" && on "$host" sysctl -qw net.ipv4.conf.all.arp_ignore=1 &&
            runs "$host" vport add "host-$host" --type host --dev n0 --tag "on=$host" --confirm 0 ||
            return 1
    done
    vm_on a 1 && listen "${VM[1]}" 7002 && listen "${VM[1]}" 7003 && floating c add &&
        soon_reaches "${HOST_SPACE[c]}" 7003
}
must "an address has the rights of the host that has it" begin
orderly() {
    floating c del && floating b add && soon_reaches "${HOST_SPACE[b]}" 7002 &&
        closed "${HOST_SPACE[b]}" "${VM_IP[1]}" 7003
}
it "it changes them when another host takes it" orderly
reloads() {
    local status
    talk reload "${HOST_SPACE[b]}" "${VM_IP[1]}" 7002 && floating b del && stays_in_group b
    status=$?
    floating b add && ((status == 0)) && talks reload
}
it "a connection outlives a short loss of the address" reloads
replugs() {
    local status
    ip -n "${HOST_SPACE[b]}" link del n0 && stays_in_group b
    status=$?
    plug b && floating b add && ((status == 0)) && soon_reaches "${HOST_SPACE[b]}" 7002
}
it "the rights outlive a short loss of the device" replugs

dies() {
    leases b 2 && soon_reaches "${VM[2]}" 7002 && host_die b && until_true 90 sees a b dead &&
        soon_reaches "${VM[2]}" 7002 && floating b del && ip -n "${VM[2]}" link del eth0
}
must "a dead host's addresses keep their rights while no other vport claims them" dies
fails_over() {
    floating c add && soon_reaches "${HOST_SPACE[c]}" 7003 &&
        closed "${HOST_SPACE[c]}" "${VM_IP[1]}" 7002
}
it "its floating address gets the rights of the host that takes it" fails_over
leased_again() {
    leases c 3 && soon_reaches "${VM[3]}" 7003 && closed "${VM[3]}" "${VM_IP[1]}" 7002
}
it "its VM's lease gets the rights of the next VM" leased_again
restarts() {
    talk floating "${HOST_SPACE[c]}" "${VM_IP[1]}" 7003 && syncd_end_on a KILL && syncd_on a &&
        until_true 60 sees a c alive && talks floating && host_rise b && cluster_whole &&
        stays_in_group c && talks floating
}
it "a connection outlives a restart of its peer's dfwsyncd, and the dead host's return" restarts
expires() { floating c del && until_true 70 not in_group c; }
it "an address that does not come back loses its rights" expires
