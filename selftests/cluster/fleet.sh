#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# One host reports for all: top, flow list, drops and the hits of rules, which outlive moves and
# reboots. Hosts that do not answer are named.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

must "two hosts become one cluster" cluster_up a b
up() {
    vm_on a 1 && vm_on b 2 && apply_on a --wait 60 <<'EOP'
default in drop
default out allow
tier app {
    ping: allow in service icmp-echo
}
EOP
}
must "a VM on each" up
ask() {
    in_vm 1 ping -q -c 30 -i 0.2 -W 10 "${VM_IP[2]}" >"$TMP/out" 2>&1 &&
        in_vm 2 ping -q -c 30 -i 0.2 -W 10 "${VM_IP[1]}" >>"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")"
}
must "they ping each other" ask

# said COMMAND..: saves the output and the errors of dfwctl on host a
said() { ctl_on a "$@" >"$TMP/said" 2>&1; }
says() { grep -Eq -- "$1" "$TMP/said" || because "no $1: $(cat "$TMP/said")"; }
listed() {
    said flow list --host all --sort host && says '^HOST +VPORT' && says '^a +vm1 +icmp' &&
        says '^b +vm2 +icmp' && said flow list --host all --most 1 || return 1
    [[ $(wc -l <"$TMP/said") == 2 ]] || because "$(cat "$TMP/said")"
}
it "flow list shows the flows of both hosts, each with its host, up to the limit" listed
dropped_there() {
    closed "$WIRE" "${VM_IP[2]}" 81
    said drops && grep -Eq '^b .* vm2 +in +tcp .*81 +default' "$TMP/said"
}
blocked() { until_true 30 dropped_there || because "$(cat "$TMP/said")"; }
it "drops lists the other host's drops" blocked
hidden() {
    counted() { said drops --vport vm2 && grep -Eq '^[0-9]+ hidden ' "$TMP/said"; }
    in_vm 1 /usr/bin/python3 -S "$HERE/support/neighbour.py" probe eth0 "${VM_IP6[1]}" >/dev/null
    until_true 30 counted && ! grep -q icmp6 "$TMP/said" || because "$(cat "$TMP/said")" || return 1
    said drops --vport vm2 --all && says '^b .* vm2 +in +icmp6 .* for-others '
}
it "...but only counts a neighbour's start-up of IPv6 there, unless asked" hidden

top() {
    mux_runs 120 "nsenter --net=/run/netns/${HOST_SPACE[a]} $DFWCTL -i ${HOST_INSTANCE[a]} \
        top --host all --interval 0.2; sleep 60" || return 1
    shows '^HOST +VPORT .* FLOWS' && shows '^a +vm1 +[1-9]' && shows '^b +vm2 +[1-9]'
}
views() {
    background ping in_vm 1 ping -i 0.1 "${VM_IP[2]}"
    mux send-keys 2 && shows '^b +vm2 +icmp +vm1 +vm2 .* app/ping +[1-9]' &&
        mux send-keys 3 && shows '^b +app/ping +allow +in +[1-9]' &&
        mux send-keys 4 && shows '^b +vm2 +in +default +no rule allows it' &&
        mux send-keys h && shows '^VPORT +DIR' && mux send-keys h 1 && shows '^b +vm2'
    local r=$?
    kill "$LAST"
    return $r
}
if command -v tmux >/dev/null; then
    it "top shows the vports of both" top
    it "...their flows, rules and drops, and only this host at a key" views
else
    skip "top shows the vports of both" "needs tmux"
fi

# Packets that the rule has let in, of all vports
hits() {
    ctl_on a -j rules |
        jq '[.[] | select(.name == "app/ping" and .direction == "in") | .packets] | add'
}
# The pings that check the VM's arrival count, too.
hits_from() {
    HITS=$(hits)
    ((HITS >= $1 && HITS <= $1 + ${2:-0}))
}
# move FROM TO: moves the second VM
move() {
    ctl_on "$1" migrate prepare vm2 --to "$2" >"$TMP/out" 2>&1 &&
        ip -n "${VM[2]}" link del eth0 && ctl_on "$1" migrate start vm2 >>"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    vm_cable "$2" 2 && in_vm 2 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 &&
        until_true 30 pings "$WIRE" "${VM_IP[2]}"
}
moved() {
    local before
    before=$(hits)
    ((before > 50)) || because "only $before" || return 1
    move b a && until_true 30 hits_from "$before" 40 || because "$before, then $HITS" || return 1
    before=$HITS
    move a b && until_true 30 hits_from "$before" 40 || because "$before, back again $HITS"
}
it "a rule's hits are those of all hosts that its VM has been on" moved
# Host b loses its kernel state, as in a reboot.
started_again() {
    local before
    before=$(hits)
    dfwd_end_on b TERM && rm -rf "/sys/fs/bpf/dfw/${HOST_INSTANCE[b]}" && dfwd_on b &&
        until_true 60 hits_from "$before" || because "$before, then $HITS"
}
it "...also when the other host starts again" started_again

silent() {
    pings "$WIRE" "${VM_IP[1]}" || return 1 # its earlier flows may have expired
    kill -STOP "${DFWD_PIDS[b]}"
    not said flow list --host all && says 'host b: ' && says '^a +vm1 +icmp'
    local r=$?
    [[ ! -S $TMP/tmux ]] || { shows 'host b: ' && shows '^a +vm1 ' || r=1; }
    kill -CONT "${DFWD_PIDS[b]}"
    return $r
}
it "a host that does not answer is named, and the others are shown" silent
down() {
    host_die b && until_true 90 sees a b dead || because "b is $(state_of a b)" || return 1
    refuses 4 'host b: is down' ctl_on a flow list --host all &&
        refuses 4 'host b: is down' ctl_on a drops
}
it "...and one that is down" down
[[ ! -S $TMP/tmux ]] || mux kill-server
