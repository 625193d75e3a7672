#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests a guarded bridge: a bridge port passes traffic only if it is enforced or trusted. The kernel
# ensures that, with or without dfwd.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v nft >/dev/null || skip_all "needs nftables"
host_up
for n in 1 2 3; do vm_up "$n"; done
ip -n "$HOST" addr add 10.77.0.200/24 dev br0
begin() {
    dfwd_start && vport_add 1 && vport_add 2 && apply_open 7000 && pings "$WIRE" "${VM_IP[1]}" &&
        pings "$WIRE" "${VM_IP[3]}"
}
must "two vports, and a VM without one" begin

speaks() { pings "$WIRE" "${VM_IP[$1]}" && pings "${VM[$1]}" "$WIRE_IP"; }
silent_vm() {
    no_ping "$WIRE" "${VM_IP[$1]}" && no_ping "${VM[$1]}" "$WIRE_IP" &&
        no_ping "${VM[$1]}" 10.77.0.200
}
listed() {
    ctl -j status >"$TMP/status"
    jq -e "[.unguarded[] | select(.device == \"tap3\")] == $1" "$TMP/status" >/dev/null ||
        because "$(ctl -j status | jq -c .unguarded)" || return 1
    ctl status | grep -q "$2 .*tap3 on bridge br0 has no vport" || because "$(ctl status)"
}
it "status names that VM's device" \
    listed '[{"device":"tap3","bridge":"br0","blocked":false}]' unguarded

own_nic() {
    ip -n "$HOST" link set own7 master br0 || return 1
    refuses 1,2 "add --trust own7" ctl bridge guard br0 --trust up0 &&
        pings "$WIRE" "${VM_IP[3]}" && ip -n "$HOST" link del own7
}
if ip -n "$HOST" link add own7 type dummy 2>/dev/null; then
    it "a guard that would block the host's own NIC is refused" own_nic
else
    skip "a guard that would block the host's own NIC is refused" "the kernel has no dummy devices"
fi

guarded() {
    ctl bridge guard br0 --trust up0 >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" || return 1
    silent_vm 3 && no_ping "${VM[1]}" "${VM_IP[3]}" && speaks 1 && pings "$WIRE" 10.77.0.200
}
must "guarded: that VM reaches nobody and nobody reaches it; the others and the host speak" \
    guarded
exported() {
    in_host curl -s http://127.0.0.1:9479/metrics |
        grep -q '^dfw_guard_dropped_packets_total{kind="bridge"} [1-9]'
}
counted() {
    background export exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" -i "$ID" metrics
    ctl status | grep -q '^dropped by guards  *[1-9]' && until_true 30 exported && kill "$LAST"
}
it "status and the metrics count the guard's drops" counted
it "status shows it as blocked" listed '[{"device":"tap3","bridge":"br0","blocked":true}]' \
    blocked
enforced_then() {
    vport_add 3 && apply_open 7000 && until_true 20 pings "$WIRE" "${VM_IP[3]}" && speaks 3
}
it "with a vport the VM's traffic passes" enforced_then
deleted() {
    [[ $(ctl vport del vm3) == *"blocked now"*"tap3 is guarded" ]] && silent_vm 3 && vport_add 3
}
it "...and when that is deleted it is blocked again, and dfwctl says so" deleted

replug() { ip -n "$HOST" link del "tap$1" && vm_plug "$1"; }
without_dfwd() { dfwd_end KILL && replug 3 && silent_vm 3 && speaks 1; }
it "without dfwd: a VM whose device comes again is blocked, the others speak" without_dfwd
other_name() {
    ip -n "$HOST" link set tap3 down && ip -n "$HOST" link set tap3 name other3 up && silent_vm 3
}
it "...also under another name" other_name
guards_once() {
    nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --guard && silent_vm 3 && speaks 1
}
it "...and dfwd --guard changes neither" guards_once

# ---- the device group of open devices ----

link_field() { ip -n "$HOST" -j link show "$1" | jq -r ".[0].$2"; }
in_group() { [[ $(link_field "$1" group) == "$2" ]]; }
group_of_guard() {
    in_host nft list table bridge "dfw-$ID" | awk '/iifgroup/ && !seen++ { print $3 }'
}
is_member() { in_group "$1" "$(group_of_guard)"; }
lists_no_device() { says_no elements in_host nft list set bridge "dfw-$ID" open; }
# plug_as N INDEX: like vm_plug, but the host's end gets that index
plug_as() {
    ip -n "$HOST" link add "tap$1" index "$2" up master br0 type veth \
        peer name eth0 address "${VM_MAC[$1]}" netns "${VM[$1]}" &&
        ip -n "${VM[$1]}" addr add "${VM_IP[$1]}/24" dev eth0 &&
        ip -n "${VM[$1]}" link set eth0 up
}
same_index() {
    local index
    index=$(link_field tap2 ifindex) && speaks 2 && ip -n "$HOST" link del tap2 &&
        plug_as 2 "$index" && silent_vm 2
}
it "...and a new device is blocked although it has the index of an enforced one" same_index
restarts() {
    dfwd_start && until_true 20 pings "$WIRE" "${VM_IP[2]}" && until_true 20 lists_no_device &&
        is_member tap1 && is_member tap2 && is_member up0 && in_group other3 default
}
must "with dfwd, the open devices are in its group, and no set lists them" restarts
intrudes() {
    ip -n "$HOST" link set other3 group "$(group_of_guard)" &&
        until_true 20 in_group other3 default && silent_vm 3
}
it "a device that somebody else puts into that group is taken out" intrudes
own_groups() {
    ip -n "$HOST" link set tap2 group 7 && ip -n "$HOST" link set other3 group 7 &&
        until_true 20 pings "$WIRE" "${VM_IP[2]}" && speaks 2 && silent_vm 3 && in_group tap2 7 &&
        ctl vport del vm2 >/dev/null && silent_vm 2 && in_group tap2 7 && vport_add 2 &&
        ip -n "$HOST" link set tap2 group default && until_true 20 is_member tap2
}
it "devices keep an operator's group, and pass only with a vport" own_groups
has_other_group() { [[ $(group_of_guard) != "$1" ]] && is_member tap1; }
returns() {
    local group
    group=$(group_of_guard) && ip -n "$HOST" link set tap2 netns "$WIRE" &&
        until_true 20 has_other_group "$group" && dfwd_end KILL &&
        ip -n "$WIRE" link set tap2 netns "$HOST" && ip -n "$HOST" link set tap2 master br0 up &&
        in_group tap2 "$group" && silent_vm 2 && speaks 1
}
it "a device that returns from another namespace is blocked, also without dfwd" returns
reloads_alone() {
    in_host nft -f "$STATE/guard.nft" && speaks 1 &&
        in_host nft -f - <<<"flush ruleset; include \"$STATE/guard.nft\"" && speaks 1 && silent_vm 2
}
it "...and a reload of nftables changes no verdict" reloads_alone

# Recreates the state after a boot, then acts as dfw-guard.service.
boots() {
    local line
    rm -rf "$PINS" "/run/dfw/$ID"
    cp "$STATE/guard.nft" "$TMP/old.nft"
    ip -n "$HOST" link set up0 group default
    in_host nft flush ruleset && ip -n "$HOST" link del other3 && vm_plug 3 && replug 1 &&
        replug 2 && speaks 1 || because "${FAIL_REASON:-nothing passes}" || return 1
    line=$(sed -z 's/\\\n/ /g' "$ROOT/loader/dfw-guard.service.in" |
        sed -n "s/^ExecStart=.*sh -c '\(.*\)'$/\1/p" |
        sed 's/\$\$/$/g; s/%%/%/g')
    (mkdir "$TMP/state" && ln -s "$STATE" "$TMP/state/$ID" && cd "$TMP/state" &&
            in_host sh -c "$line") ||
        because "the unit's command fails" || return 1
    ip -n "$WIRE" neigh flush all # the bridge's MAC is that of a port
    silent_vm 1 && silent_vm 3 && pings "$WIRE" 10.77.0.200
}
it "after a boot, dfwd never started: all VMs are blocked, the host speaks" boots
with_dfwd() { dfwd_start && until_true 20 pings "$WIRE" "${VM_IP[1]}" && speaks 1 && speaks 3; }
it "with dfwd their traffic passes" with_dfwd

reloaded() {
    in_host nft -f "$TMP/old.nft" && until_true 30 pings "$WIRE" "${VM_IP[1]}"
}
it "...also after nftables has loaded the rules that an earlier dfwd left for the boot" reloaded

flushed() {
    in_host nft flush ruleset && vm_up 4 && until_true 20 no_ping "$WIRE" "${VM_IP[4]}" &&
        silent_vm 4
}
it "the guard comes back after a flush of all nftables rules" flushed
# An ARP request from the time when the VM was blocked may still be pending, and make a ping fail.
opened() {
    ctl bridge open br0 >"$TMP/out" 2>&1 && until_true 30 pings "$WIRE" "${VM_IP[4]}" &&
        is_member tap1 && in_group up0 default || because "$(cat "$TMP/out")"
}
it "bridge open: the VM's traffic passes, and only the vports' devices stay in the group" opened

configured() {
    printf '[bridges "br0"]\ntrust = up*\n[routed "cali*"]\ntrust = cali9\n' >"$TMP/bridge.conf"
    dfwd_end TERM && dfwd_start -c "$TMP/bridge.conf" && silent_vm 4 && speaks 1 &&
        in_host nft list table inet "dfw-$ID" | grep -q 'iifname "cali\*"' &&
        is_member tap1 && until_true 20 in_group up0 default && speaks 1 &&
        refuses 1,2 "guarded by .*bridge.conf" ctl bridge open br0 || return 1
    : >"$TMP/bridge.conf"
    kill -HUP "$DFWD_PID" && until_true 20 pings "$WIRE" "${VM_IP[4]}"
}
it "the configuration can guard a bridge, whose trust does not open a routed guard" configured
detached() {
    ctl bridge guard br0 --trust up0 >/dev/null && silent_vm 4 &&
        ctl shutdown --detach >/dev/null && until_true 30 pings "$WIRE" "${VM_IP[4]}" &&
        in_group tap1 default && in_group up0 default
}
it "shutdown --detach opens the bridge" detached
