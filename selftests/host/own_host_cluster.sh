#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The hosts' own firewalls in a cluster. They filter the card that dfwsyncd uses, from before the
# cluster exists.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

A=${HOST_SPACE[a]} B=${HOST_SPACE[b]}
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
# says FILTER HOST arguments of dfwctl
says() {
    ctl_on "$2" -j "${@:3}" >"$TMP/out" 2>"$TMP/said"
    [[ -s $TMP/out ]] && jq -e "$1" "$TMP/out" >/dev/null ||
        because "${*:3}: $(cat "$TMP/said" "$TMP/out")"
}
policy() {
    cat <<END
default in drop
default out drop
group hosts { tag role=host }
guests: allow in to vport vm1 service tcp 7000
tries: allow out from hosts service tcp 22-23
${1-ssh: allow in from hosts to hosts service tcp 22}
END
}

begin() {
    local host
    cluster_hosts a b
    ip -n "$SWITCH" addr add 10.99.0.200/24 dev mgmt
    for host in a b; do
        dfwd_on "$host" && syncd_on "$host" && apply_on "$host" < <(policy) &&
            runs "$host" vport add "host-$host" --type host --dev m0 --tag role=host --confirm 0 &&
            listen "${HOST_SPACE[$host]}" 22 || return 1
    done
    closed "$A" "${HOST_ADDRESS[b]}" 22
}
must "two lone hosts protect themselves" begin
join() {
    cluster_init a && INVITE=--operator cluster_join a b && cluster_whole &&
        says '.host_vports[0] | .enforcing and .confirm_left_s == 0' b status
}
must "they make a cluster, although no rule allows it" join

by_tag() {
    until_true 30 opens "$A" "${HOST_ADDRESS[b]}" 22 && opens "$B" "${HOST_ADDRESS[a]}" 22 &&
        closed "$A" "${HOST_ADDRESS[b]}" 23 && closed "$SWITCH" "${HOST_ADDRESS[b]}" 22
}
it "a host is in its groups on the other one" by_tag
etcd_ports() {
    listen "$B" 2379 && opens "$A" "${HOST_ADDRESS[b]}" 2379 &&
        closed "$SWITCH" "${HOST_ADDRESS[b]}" 2379
}
it "etcd's port is open to members alone" etcd_ports
closed_port() {
    refuses 2 "risk of a lockout" ctl_on b cluster address "${HOST_ADDRESS[b]}:9000" &&
        runs b cluster address "${HOST_ADDRESS[b]}:7472" && cluster_whole
}
it "a host does not move dfwsyncd to a port that the policy closes" closed_port

block_bans() { ctl_on a block --follow <"$TMP/bans"; }
blocks() {
    printf '%s\n' 198.51.100.7 "${HOST_ADDRESS[b]}" 198.51.100.8 >"$TMP/bans"
    refuses 1 "risk of a lockout" block_bans &&
        says 'map(.member) == ["198.51.100.7", "198.51.100.8"]' b group show dfw-blocked &&
        runs a block --force=lockout,covered-vport 10.0.0.0/8 &&
        closed "$A" "${HOST_ADDRESS[b]}" 22 &&
        opens "$A" "${HOST_ADDRESS[b]}" 2379 &&
        says 'any(.name == "host-blocked")' b doctor &&
        runs a unblock 10.0.0.0/8 && opens "$A" "${HOST_ADDRESS[b]}" 22
}
it "a block of a member is left out, and a forced one can be undone from another host" blocks

tools() {
    policy '' >"$TMP/next.dfw"
    talk ssh "$A" "${HOST_ADDRESS[b]}" 22 &&
        says 'length == 2 and all(.frames[0].verdict == "pass")' \
            b trace --from host-a --to host-b 22 &&
        says '[.changes[].vports[]] | unique == ["host-a", "host-b"]' \
            a policy diff active "$TMP/next.dfw" &&
        says '.flows | length > 0 and all(.vport == "host-b" and .dport == 22)' \
            a policy apply --dry-run "$TMP/next.dfw" &&
        runs a policy stage "$TMP/next.dfw" &&
        until_true 30 says 'any(.flows[]; .vport == "host-b")' a stage report &&
        runs a stage discard && says 'all(.drifted == [])' a status --drift && talks ssh
}
it "trace, diff, the dry run and staging reach the other host's vport" tools

is_active() { says 'any(.name == "vm1" and .host == "b" and (.held | not))' b vport list; }
moves() {
    vm_on a 1 && listen "${VM[1]}" 7000 && talk guest "$WIRE" "${VM_IP[1]}" 7000 &&
        runs b migrate prepare vm1 --to b && ip -n "${VM[1]}" link del eth0 &&
        runs a migrate start vm1 && vm_cable b 1 &&
        in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 && until_true 30 is_active &&
        talks guest && refuses 1,2 "host" ctl_on a migrate prepare host-a --to b
}
it "a VM moves with its connection, and a host's vport does not" moves

shut_out() {
    apply_on a --wait 60 --confirm 10 <<<'all: drop' && closed "$A" "${HOST_ADDRESS[b]}" 22 &&
        all_alive a b && until_true 60 opens "$A" "${HOST_ADDRESS[b]}" 22 &&
        until_true 30 opens "$B" "${HOST_ADDRESS[a]}" 22
}
it "a policy that drops everything spares the cluster, and goes back on both hosts" shut_out

confirms() {
    runs b vport set host-b --confirm 600 && runs a vport confirm host-b &&
        says '.host_vports[0] | .enforcing and .confirm_left_s == 0' b status
}
it "an operator confirms from another host" confirms

reboots() {
    host_die b && rm -r "/sys/fs/bpf/dfw/${HOST_INSTANCE[b]}" &&
        apply_on a --force=lockout < <(policy "more: allow in from hosts service tcp 23") &&
        host_rise b && cluster_whole && listen "$B" 23 &&
        until_true 30 opens "$A" "${HOST_ADDRESS[b]}" 23 &&
        closed "$A" "${HOST_ADDRESS[b]}" 22
}
it "after a boot a host comes back, and takes the policy that it has missed" reboots
