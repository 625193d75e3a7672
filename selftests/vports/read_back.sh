#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Nothing is called joined, attached or enforcing without proof. The test closes ports, and removes
# programs and rules while dfwd runs, is stopped and is dead.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

# holds HOST FILTER COMMAND..: the filter of jq holds for the answer of dfwctl
holds() {
    { ctl_on "$1" -j "${@:3}" 2>/dev/null || :; } | jq -e "$2" >/dev/null ||
        because "not $2: $(ctl_on "$1" "${@:3}" 2>&1)"
}
becomes() { until_true 30 holds "$@"; }
begin() {
    cluster_hosts a b c && host_rise a && host_rise b && host_rise c && cluster_init a &&
        apply_on a <<<"default in drop" && mkdir -p "$TMP"/pve/{nodes/b/qemu-server,firewall} &&
        ctl_on a cluster invite b --operator >"$TMP/for-b" &&
        ctl_on a cluster invite c >"$TMP/for-c"
}
must "a cluster of one host invites two" begin

# ---- Joining -------------------------------------------------------------------------------------

# shut HOOK PORTS HOST
shut() {
    on "$3" nft "table ip silence {
        chain c { type filter hook $1 priority 0; tcp dport $2 drop; }; }"
}
join() { ctl_on "$1" cluster join "$TMP/for-$1" --address "${HOST_ADDRESS[$1]}"; }
follow() {
    on b "$BUILD/dfw-follow" -i "${HOST_INSTANCE[b]}" proxmox node=b "folder=$TMP/pve" "$@"
}
shut_out() {
    shut output 7472-7473 b && shut input 7473 c && background join-c join c &&
        refuses 1 "ports 7472 and 7473" join b && [[ ! -s $TMP/out ]] && not wait "$LAST" &&
        grep -q "ports 7472 and 7473" "$TMP/join-c"
}
it "a join fails and names the ports, even if only one is closed in one direction" shut_out
alone() {
    local named='any(.name == "not-joined" and (.text | test("7472")))'
    holds b ".problems | $named" status && holds b "$named" doctor &&
        follow --check | grep -q 7472
}
it "status, doctor and --check name a host that has never met another" alone
failed_setup() {
    refuses 1 "ports 7472 and 7473" follow --setup && not grep -q -e --confirm "$TMP/out" &&
        refuses 1 "setup has failed" follow --confirm
}
it "a setup fails there, and cannot be confirmed" failed_setup
opened() { heal && cluster_whole && says_no 7472 follow --check; }
must "the hosts join by themselves once the ports are open" opened
it "status still names the setup" becomes b '.problems | any(.name == "follower-down")' status
undone() { follow --undo >/dev/null && until_true 60 ctl_on b status; }
must "...until it is undone" undone

# ---- Listings ------------------------------------------------------------------------------------

ENFORCING='.[0] | .state == "enforcing" and .attached'
UNKNOWN='.[0] | .state == "unknown" and (.attached | not)'
filtered() {
    becomes a "$ENFORCING" vport list && becomes b '.[0].attached' uplink list --local &&
        on b ip link show up0 | grep -q xdp && closed "$WIRE" "${VM_IP[1]}" 80
}
guest() {
    vm_on b 1 && listen "${VM[1]}" 80 && ctl_on b uplink add up0 --hook generic >/dev/null &&
        filtered
}
must "a vport enforces, and an uplink is attached" guest

# unhook FOLDER DEVICE
unhook() {
    local link
    for link in "/sys/fs/bpf/dfw/${HOST_INSTANCE[b]}/$1"/link_{in,out}; do
        [[ ! -e $link ]] || bpftool link detach pinned "$link" || return 1
    done
    on b tc qdisc del dev "$2" clsact 2>/dev/null || :
}
no_xdp() { on b ip link set up0 xdpgeneric off; }
# dfwd pauses meanwhile, or it would replace the links that are being detached.
running() {
    kill -STOP "${DFWD_PIDS[b]}" && no_xdp && unhook uplinks/up0 up0 && unhook vports/vm1 tap1 &&
        kill -CONT "${DFWD_PIDS[b]}" && until_true 30 filtered
}
it "a running dfwd attaches all programs again" running
# stripped COMMAND..: the command takes a program from the uplink
stripped() {
    holds b '.[0].attached' uplink list --local && "$@" && unhook vports/vm1 tap1 &&
        holds b '.[0] | (.attached | not) and .fault' uplink list --local &&
        opens "$WIRE" "${VM_IP[1]}" 80 && holds b '.[0].state == "open"' vport list &&
        holds b '.state == "open"' vport show vm1 && becomes a "$UNKNOWN" vport list
}
kill -STOP "${DFWD_PIDS[b]}"
it "while dfwd is stopped, no host lists what was removed" stripped no_xdp
kill -CONT "${DFWD_PIDS[b]}"
it "...and dfwd restores it when it continues" filtered
dead() { dfwd_end_on b KILL && stripped unhook uplinks/up0 up0; }
it "likewise while dfwd is dead" dead
restarted() { dfwd_on b && filtered; }
it "...and when it starts" restarted
cut_off() { part "a c" b && holds a "$UNKNOWN" vport list && heal && filtered; }
it "the vport of a host that is cut off is unknown at once" cut_off

TABLE="bridge dfw-${HOST_INSTANCE[b]}"
guard() {
    vm_space 2 && vm_cable b 2 && listen "${VM[2]}" 80 && opens "$WIRE" "${VM_IP[2]}" 80 &&
        ctl_on b bridge guard br0 >/dev/null && closed "$WIRE" "${VM_IP[2]}" 80
}
must "a guard blocks a device without a vport" guard
still_guards() {
    on b nft "$1" && holds b '.guards[0].fault == null' status --local &&
        closed "$WIRE" "${VM_IP[2]}" 80
}
it "a listed guard holds after one chain was flushed" still_guards "flush chain $TABLE forward"
it "...and after its table was switched off" still_guards "add table $TABLE { flags dormant; }"
it "...and after the device was added to a set" still_guards "add element $TABLE open { tap2 }"
it "...or to another" still_guards "add element $TABLE trusted { tap2 }"
