#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Neither a stalled disk nor a hung dfwd defeats a commit-confirm. The state directory is a file
# system of its own, which the test freezes.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
DISK=/var/lib/dfw/$ID
freeze() { mountpoint -q "$DISK" && fsfreeze -f "$DISK"; }
thaw() { mountpoint -q "$DISK" && fsfreeze -u "$DISK"; }
finish() {
    local status=$?
    thaw 2>/dev/null
    umount -l "$DISK" 2>/dev/null
    (exit "$status")
    cleanup
}
trap finish EXIT
truncate -s 32M "$TMP/disk" && mkfs.ext4 -q "$TMP/disk" && mkdir -p "$DISK" &&
    mount -o loop "$TMP/disk" "$DISK" || skip_all "there is no loop device with ext4"
host_up
vm_up 1
vm_up 2

begin() {
    local port
    for port in 7000 7001; do
        printf '%s\n' "default in drop" "default out allow" "tier test {" \
            "open: allow in service tcp $port" "}" >"$TMP/$port.dfw"
        listen "${VM[1]}" $port || return 1
    done
    dfwd_start && vport_add 1 && ctl policy apply "$TMP/7000.dfw" >/dev/null &&
        opens "${VM[2]}" "${VM_IP[1]}" 7000
}
must "a vport and a policy" begin

try_once() {
    thaw 2>/dev/null
    kill -CONT "$DFWD_PID"
    ctl policy apply --confirm 5s "$TMP/7001.dfw" >/dev/null && opens "$WIRE" "${VM_IP[1]}" 7001
}
# On a slow machine the time may run out before the probe, and the policy is then applied again.
try() { until_true 60 try_once; }
reverts() { until_true 30 opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001; }
is_recorded() { ctl -j policy history | jq -e '.[0].went_back != null' >/dev/null; }
recovers() { until_true 60 is_recorded && until_true 60 ctl status --drift && reverts; }

stalled() { try && freeze && reverts && thaw && recovers; }
it "dfwd reverts on a stalled disk, and records that later" stalled
has_read() { grep -q "tcp 7000" "$TMP/reader"; }
# dfwd is paused, so that it cannot get stuck while it holds a lock of the database.
readable() {
    kill -STOP "$DFWD_PID" && freeze && background reader ctl policy show &&
        until_true 60 has_read && thaw
}
it "the saved policy can be read from a stalled disk" readable
stopped() { try && kill -STOP "$DFWD_PID" && reverts && recovers; }
it "a dfwd that was stopped by a signal reverts" stopped
get_stuck() { freeze && background writer ctl vport set vm1 --tag "stuck=$SECONDS"; }
stuck() {
    try && ctl block "${VM_IP[2]}" --force >/dev/null && get_stuck && reverts &&
        closed "${VM[2]}" "${VM_IP[1]}" 7000 && thaw && recovers
}
it "the watchdog reverts for a dfwd that is stuck in a write; a later block stays" stuck
dead() { try && dfwd_end KILL && freeze && reverts && thaw && dfwd_start && recovers; }
it "the watchdog reverts on a stalled disk for a dead dfwd" dead

own_vport() {
    local address=10.77.0.200
    thaw 2>/dev/null
    ip -n "$HOST" addr add "$address/24" dev br0 && listen "$HOST" 22 &&
        opens "$WIRE" "$address" 22 &&
        ctl vport add hv --type host --dev br0 --confirm 8s >/dev/null && get_stuck &&
        closed "$WIRE" "$address" 22 && until_true 30 opens "$WIRE" "$address" 22 && thaw
}
it "the commit-confirm of the host's own vport ends while dfwd is stuck in a write" own_vport
