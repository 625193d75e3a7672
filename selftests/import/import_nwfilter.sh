#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The rules of libvirt's nwfilter give the same verdicts on a real bridge and as an imported policy.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -d /proc/sys/net/bridge ]] || skip_all "needs br_netfilter"

begin() {
    sed -n '/^--- nwfilter.v4/,/^COMMIT/p' "$HERE/data/imports/generators.txt" |
        tail -n +2 >"$TMP/rules.v4"
    host_up && vm_up 1 && listen "${VM[1]}" 443 && listen "$WIRE" 80
}
must "a VM on a bridge" begin
verdicts() {
    opens "$WIRE" "${VM_IP[1]}" 443 && closed "$WIRE" "${VM_IP[1]}" 22 &&
        opens "${VM[1]}" "$WIRE_IP" 80
}
original() {
    in_host sysctl -qw net.bridge.bridge-nf-call-iptables=1 &&
        in_host iptables-restore "$TMP/rules.v4" && verdicts && in_host iptables -F
}
must "the original admits HTTPS and outbound flows, but not SSH" original
imported() {
    "$DFWCTL" import iptables "$TMP/rules.v4" --interface "tap1=${VM_IP[1]}" \
        --interface tap2=10.77.0.2 -o "$TMP/imported" 2>"$TMP/said" ||
        because "$(cat "$TMP/said")" || return 1
    dfwd_start && apply <"$TMP/imported" && vport_add 1 && verdicts
}
it "so does the imported policy" imported
