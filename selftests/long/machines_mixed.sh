#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Machines outside in a cluster with a host of release 0.7.0, which does not know them.
# DFW_RELEASE_BUILD names a build folder of that release; otherwise it is built from git.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
OLD=${DFW_RELEASE_BUILD:-}
if [[ -z $OLD ]]; then
    [[ -n $(release 0.7.0) ]] || skip_all "needs the repository's history, or DFW_RELEASE_BUILD"
    OLD=$(build_of "$(release 0.7.0)" -O0) || { it "release 0.7.0 builds" false; exit 1; }
fi

declare -A BUILDS=([a]=$BUILD [b]=$OLD)
ctl_on() { on "$1" "${BUILDS[$1]}/dfwctl" -i "${HOST_INSTANCE[$1]}" "${@:2}"; }
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
rises() { DFWD=${BUILDS[$1]}/dfwd DFWSYNCD=${BUILDS[$1]}/dfwsyncd host_rise "$1"; }
blames_b() {
    ! ctl_on a status >"$TMP/out" 2>&1 && grep -q "does not know machines outside" "$TMP/out"
}

begin() {
    local INVITE=--operator
    cluster_hosts a b && rises a && rises b && cluster_init a && vm_on a 1 &&
        apply_on a --wait 60 <<<"nas: allow in from tag role=nas service tcp 7000" &&
        runs a machine add nas1 --ip "$WIRE_IP" --tag role=nas &&
        runs a machine add spare --ip 192.0.2.1 && cluster_join a b && cluster_whole &&
        vm_on b 2 && listen "${VM[1]}" 7000 && listen "${VM[2]}" 7000
}
must "a host of 0.7.0 joins a cluster that has machines" begin
reported() {
    until_true 60 blames_b || because "$(cat "$TMP/out")" || return 1
    opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[2]}" 7000
}
it "it does not enforce them, and status says so" reported
it "a new machine is refused by that host's name" \
    refuses 2 "host b runs a release" ctl_on a machine add nas2 --ip 192.0.2.2
deletes() {
    ctl_on a machine del spare >"$TMP/out" 2>&1
    refuses 2 "no machine" ctl_on a machine show spare
}
it "a machine can still be deleted" deletes
upgrades() {
    syncd_end_on b TERM && dfwd_end_on b TERM && BUILDS[b]=$BUILD && rises b && cluster_whole &&
        until_true 60 runs b machine show nas1 && opens "$WIRE" "${VM_IP[2]}" 7000 &&
        refuses 2 "no machine" ctl_on b machine show spare &&
        runs b machine add nas2 --ip 192.0.2.2 &&
        until_true 60 runs a status
}
it "once it is upgraded, it has the machines from the log" upgrades
