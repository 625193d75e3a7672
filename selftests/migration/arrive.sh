#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A VM that shows up at its new host: libvirt leaves its device at the old one for a while, and a
# vport that a pattern made ends with its device wherever that is.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

policy() {
    apply_on a --wait 60 <<END
${1:-}
default in drop
default out drop
tier t { echo: allow in service tcp 7000 }
END
}
begin() {
    cluster_up a b && vm_on a 1 && policy "profile other { max-flows 1000 }" &&
        listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001 && talk tcp "$WIRE" "${VM_IP[1]}" 7000 &&
        talks tcp
}
must "two hosts, and a connection to a VM" begin

owned_by() {
    [[ $(ctl_on a -j vport list |
        jq -r --arg name "$2" '.[] | select(.name == $name).host') == "$1" ]]
}
safe() { [[ $(ctl_on a -j migrate status "$1" | jq .safe) == true ]]; }
# The VM's device at the old host stays there, as a tap does until its QEMU has ended.
resumed_at_b() {
    local space=${HOST_SPACE[b]}
    ip -n "${VM[1]}" link set eth0 down && ip -n "${VM[1]}" link set eth0 name old0 &&
        ip -n "${VM[1]}" addr flush dev old0 && vm_cable b 1 &&
        in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth0
}
passes_at_once() {
    ctl_on b migrate prepare vm1 --to b >/dev/null && until_true 30 safe vm1 && resumed_at_b &&
        talks tcp && owned_by a vm1 ||
        because "${FAIL_REASON:-vm1 is of b already}: $(ctl_on b stats vm1)" || return 1
    opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001
}
it "a moved VM's packets follow the policy while its previous host still has its device" \
    passes_at_once
handed_over() {
    ip -n "${VM[1]}" link del old0 && until_true 60 owned_by b vm1 && talks tcp &&
        opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001
}
it "...and the new host owns the vport when that device has gone" handed_over

# ---- by pattern ----------------------------------------------------------------------------------

pattern() {
    printf '[vports "tap2"]\nprofile = other\n' >"$TMP/pattern.conf"
    dfwd_end_on a TERM && dfwd_on a -c "$TMP/pattern.conf" && cluster_whole && vm_space 2 &&
        vm_cable a 2 && until_true 30 owned_by a tap2 || because "no vport: $(ctl_on a vport list)"
}
must "a pattern makes a vport" pattern
moved() {
    ctl_on a migrate prepare tap2 --to b >"$TMP/out" 2>&1 && ip -n "${VM[2]}" link set eth0 down &&
        ctl_on a migrate start tap2 >"$TMP/out" 2>&1 && vm_cable b 2 &&
        ctl_on b migrate activate tap2 >"$TMP/out" 2>&1 && until_true 30 owned_by b tap2 ||
        because "$(cat "$TMP/out"); $(ctl_on b vport list)"
}
must "it moves with its VM" moved
ends() {
    gone() { [[ $(ctl_on b -j vport list --local | jq -r '.[].name') == vm1 ]]; }
    ip -n "${VM[2]}" link del eth0 && until_true 30 gone ||
        because "$(ctl_on b vport list --local)" || return 1
    policy || because "the next policy: $(cat "$TMP/out")"
}
it "at its new host, too, it ends with its device, and the next policy need not know its profile" \
    ends

# ---- before its vport ----------------------------------------------------------------------------

# Neither end asks for the other's MAC, so only an announcement tells the switch where the VM is.
knows_neighbours() {
    ip -n "$WIRE" neigh replace "${VM_IP[3]}" lladdr "${VM_MAC[3]}" dev w0 &&
        ip -n "${VM[3]}" neigh replace "$WIRE_IP" lladdr "$WIRE_MAC" dev eth0
}
hears_rarp() { grep -q 'Reverse Request' "$TMP/rarps"; }
is_new() {
    background rarps in_wire tcpdump -lni w0 --immediate-mode "rarp and ether src ${VM_MAC[3]}"
    until_true 30 grep -q listening "$TMP/rarps" && vm_on a 3 && no_ipv6 "${VM[3]}" default &&
        knows_neighbours && listen "${VM[3]}" 7000 && opens "$WIRE" "${VM_IP[3]}" 7000 &&
        not hears_rarp
}
it "a running VM that gets its first vport is not announced" is_new
resumes_early() {
    saying ctl_on b bridge guard br0 --trust up0 &&
        vm_cable b 3 2>/dev/null && knows_neighbours &&
        in_vm 3 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 &&
        closed "$WIRE" "${VM_IP[3]}" 7000
}
must "a guard drops the announcements of a VM that resumes before it has a vport" resumes_early
is_announced() {
    saying ctl_on b vport add vm3 --moved --dev tap3 --mac "${VM_MAC[3]}" &&
        until_true 60 owned_by b vm3 && opens "$WIRE" "${VM_IP[3]}" 7000 &&
        until_true 30 hears_rarp
}
it "dfwd announces the silent VM when its vport has arrived, so that it is reached" is_announced
