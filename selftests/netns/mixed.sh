#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A cluster in the middle of an upgrade: one host runs an earlier build, and the other runs this
# tree. A VM moves both ways with its connections. The earlier build is release 0.2.0, or the commit
# that DFW_FORMER names.
# shellcheck source=selftests/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../cluster_lib.sh"
need_root
commit=${DFW_FORMER:-$(first_release)}
[[ $commit ]] || skip_all "needs the repository's history (git fetch --unshallow)"
FORMER=$(build_of "$commit" -O0) || { it "the build of $commit" false; exit 1; }

# Each host is operated with the dfwctl of its own build.
declare -A BUILDS=([a]=$FORMER [b]=$FORMER [c]=$BUILD)
ctl_on() { on "$1" "${BUILDS[$1]}/dfwctl" -i "${HOST_INSTANCE[$1]}" "${@:2}"; }
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }

# policy PORT: the tag and the addresses must be understood on both hosts.
policy() {
    apply_on a --wait 60 <<END
group web { tag app=web }
group clients { tag app=client }
default in drop
default out allow
tier mixed {
    web: allow in to web service tcp $1
    clients: allow in from clients service tcp 7000
}
END
}
# decides OPEN CLOSED
decides() {
    talks wire && talks neighbour && opens "${VM[2]}" "${VM_IP[1]}" 7000 &&
        opens "$WIRE" "${VM_IP[1]}" "$1" && closed "$WIRE" "${VM_IP[1]}" "$2"
}
is_active() {
    ctl_on "$1" -j vport list |
        jq -e --arg host "$1" 'any(.name == "vm1" and .host == $host and (.held | not))'
}
arrives() {
    vm_cable "$1" 1 && in_vm 1 /usr/bin/python3 "$HERE/netns/peer.py" announce eth0 &&
        until_true 30 is_active "$1" || because "$(ctl_on "$1" migrate status vm1 2>&1)"
}
# moves FROM TO OPEN CLOSED: the destination asks, as the hook for libvirt does.
moves() {
    runs "$2" migrate prepare vm1 --to "$2" && ip -n "${VM[1]}" link del eth0 &&
        runs "$1" migrate start vm1 && arrives "$2" && decides "$3" "$4"
}
upgrades() {
    syncd_end_on "$1" TERM && dfwd_end_on "$1" TERM && BUILDS[$1]=$BUILD && host_rise "$1" &&
        cluster_whole && decides "$2" "$3"
}

begin() {
    local port
    local DFWD=$FORMER/dfwd DFWSYNCD=$FORMER/dfwsyncd INVITE=--operator
    cluster_hosts a b c && HOSTS=(a b) && host_rise a && host_rise b && cluster_init a &&
        cluster_join a b && cluster_whole && vm_on a 1 --tag app=web &&
        vm_on b 2 --tag app=client && policy 7001 && listen "$WIRE" 7000 || return 1
    for port in 7000 7001 7002; do
        listen "${VM[1]}" "$port" || return 1
    done
    talk wire "${VM[1]}" "$WIRE_IP" 7000 && talk neighbour "${VM[2]}" "${VM_IP[1]}" 7000 &&
        decides 7001 7002
}
must "two hosts run $commit, and a VM has connections" begin
must "one host is upgraded, and stays in the cluster" upgrades b 7001 7002
# asks HOST VPORT: HOST asks the other one, which has VPORT.
asks() {
    runs "$1" rules "$2" && grep -q mixed/ "$TMP/out" && runs "$1" rules --hits &&
        runs "$1" flow find --port 7000 && grep -q "$2" "$TMP/out" && runs "$1" drops &&
        runs "$1" trace --from vm2 --to vm1 7000 && runs "$1" status --drift &&
        runs "$1" cluster status && runs "$1" migrate status "$2" &&
        runs "$1" flow kill --everywhere --port 9 && runs "$1" policy stage "$TMP/policy-a.dfw" &&
        runs "$1" stage report && runs "$1" stage discard &&
        runs "$1" block --everywhere 192.0.2.1 && blocks a 1 && blocks b 1 &&
        runs "$1" unblock --everywhere 192.0.2.1 && blocks a 0 && blocks b 0
}
blocks() { (($(ctl_on "$1" -j group show dfw-blocked 2>/dev/null | jq length) == $2)); }
it "the earlier build asks this one" asks a vm2
it "this build asks the earlier one" asks b vm1
too_old() {
    refuses 4 "host a: runs an older version" ctl_on b stats && grep -q vm2 "$TMP/out" &&
        refuses 4 "host a: runs an older version" ctl_on b vport set vm1 --tag app=other
}
[[ ${DFW_FORMER:-} ]] || it "...and names it where it lacks an operation" too_old
quarantined() {
    runs b vport add bad --dev none1 --mac 02:00:00:00:99:98 &&
        until_true 30 runs b quarantine bad &&
        refuses 2 "quarantine.*upgrade it first" ctl_on b migrate prepare bad --to a &&
        runs b vport del bad
}
[[ ${DFW_FORMER:-} ]] || it "...or would end a quarantine" quarantined
# A tenant's client has the address of the wire. The earlier build must not take it for the wire's.
hidden() {
    runs b vport add tenant --dev none2 --mac 02:00:00:00:99:97 --ip "$WIRE_IP" --tag app=client \
        --network acme && until_true 30 lists tenant && closed "$WIRE" "${VM_IP[1]}" 7000 &&
        refuses 2 "network.*upgrade it first" ctl_on b migrate prepare tenant --to a &&
        not runs a migrate prepare tenant --to a --wait 3 && runs b vport del tenant
}
lists() { ctl_on a -j vport list | jq -e --arg name "$1" 'any(.name == $name)'; }
# No release 0.2 knows networks, monitor mode or a host's vport.
is_later() { "$FORMER/dfwctl" --man | grep -q '^.SH NETWORKS'; }
is_later || it "...or mix a tenant's addresses with its own" hidden
# It would ignore the filter, and end all flows.
refuses_names() { refuses 4 "host a" ctl_on b flow kill --service "tcp 9" && talks wire; }
[[ ${DFW_FORMER:-} ]] || it "...or a filter" refuses_names
warns() { [[ $(ctl_on b status 2>&1) == *"trunks with networks"* ]]; }
sees_dmz() { ctl_on a -j vport list | grep 192.0.2.77 >/dev/null; }
default_space() {
    runs b vport add dmz --dev none2 --mac 02:00:00:00:99:96 --ip 192.0.2.77 \
        --network default/dmz && until_true 30 sees_dmz && not warns &&
        runs b vport set dmz --vlan 10 --network 10=acme && until_true 30 warns &&
        until_true 30 not sees_dmz && runs b vport del dmz
}
is_later || it "it sees the default space; status warns of a trunk" default_space
watched() {
    runs b vport add watched --dev none2 --mac 02:00:00:00:99:95 --mode monitor &&
        refuses 2 "monitor.*upgrade it first" ctl_on b migrate prepare watched --to a &&
        runs b vport del watched
}
is_later || it "no VM in monitor mode moves to it" watched
# The vport stays, so all later steps run through it.
protected() {
    runs b vport add host-b --type host --dev m0 --tag role=host --confirm 0 &&
        closed "${HOST_SPACE[a]}" "${HOST_ADDRESS[b]}" 22 && cluster_whole &&
        until_true 30 lists host-b && runs a status --drift
}
[[ -z ${DFW_FORMER:-} ]] || it "the upgraded host protects itself, and stays a member" protected
must "the VM moves from the earlier build to this one" moves a b 7001 7002
applies() { policy 7002 && decides 7002 7001; }
must "a policy from the earlier build becomes active on this one" applies
wide() {
    runs b vport set vm1 --vlan 2-4094 || return 1
    if ! ctl_on a vport add wide --dev none0 --mac 02:00:00:00:99:99 --vlan 2-4094 &>/dev/null; then
        ! ctl_on a migrate prepare vm1 --to a >"$TMP/out" 2>&1 && grep -q upgrade "$TMP/out" ||
            because "the move: $(cat "$TMP/out")" || return 1
    fi
    decides 7002 7001 && runs b vport set vm1 --vlan 10,20
}
must "a wide trunk does not move to a build that would lose its VLANs" wide
tags() {
    local before
    before=$(ctl_on b -j vport show vm1 | jq -c .tags)
    if ! ctl_on a vport add tags --dev none1 --mac 02:00:00:00:99:98 --tag empty= &>/dev/null; then
        refuses 2 "host a cannot read: upgrade" ctl_on b vport set vm1 --tag +empty= || return 1
    fi
    runs b vport set vm1 --tag +empty=no || return 1
    decides 7002 7001 && runs b vport set vm1 --tag -empty &&
        [[ $(ctl_on b -j vport show vm1 | jq -c .tags) == "$before" ]]
}
must "tags that the other build cannot read are refused" tags
if [[ $commit == "$(first_release)" ]]; then
    echo "r: drop from tag app=w*" >"$TMP/pattern"
    must "a pattern is refused, since release 0.2.0 would take it for a plain value" \
        refuses 2 "host a: .* lacks wildcards in tags" ctl_on b policy apply "$TMP/pattern"
fi
marked() {
    printf 'default out allow\nvoice: allow in service tcp 7002 dscp ef\n' >"$TMP/voice"
    talk marked "$WIRE" "${VM_IP[1]}" 7002 46 0 &&
        { [[ $commit != "$(first_release)" ]] ||
            refuses 2 "voice:2:34: unexpected 'dscp'" ctl_on a policy apply "$TMP/voice"; }
}
must "a connection begins with a DSCP, which release 0.2.0 refuses in a policy" marked
must "the VM moves from this build to the previous one" moves b a 7002 7001
by_number() {
    runs b cluster status && grep -Eq '^a .* \? ' "$TMP/out" && grep -Eq '^b .* 0 ' "$TMP/out" &&
        runs b cluster takeover && echo '# again' >>"$TMP/policy-a.dfw" &&
        runs b policy apply "$TMP/policy-a.dfw" --wait 60 &&
        grep -q "host a runs release 0.2" "$TMP/out" && not grep -q "host b runs" "$TMP/out" ||
        because "$(cat "$TMP/out")"
}
[[ ${DFW_FORMER:-} ]] || it "LAG and --wait say that 0.2.0 tells only its policy's number" by_number
visits() {
    host_rise c && cluster_join a c && until_true 60 all_alive a b c && runs c cluster leave &&
        until_true 30 sees a c left && cluster_whole && decides 7002 7001
}
it "a third host of this build joins by the earlier one's invitation, and leaves" visits
finishes() { upgrades a 7002 7001 && moves a b 7002 7001; }
it "the other host is upgraded under the VM, and the VM moves again" finishes
kept() { apply_on a --wait 60 <"$TMP/voice" && talks marked && talks wire; }
it "the connection has kept its first DSCP on the way" kept
upgraded() {
    policy 7002 && closed "$WIRE" "${VM_IP[1]}" 7001 &&
        runs a vport set vm2 --network acme && until_true 30 closed "${VM[2]}" "${VM_IP[1]}" 7000 &&
        runs a vport set vm1 --network acme && until_true 30 opens "${VM[2]}" "${VM_IP[1]}" 7000 &&
        runs a vport set vm1 --mode monitor && opens "$WIRE" "${VM_IP[1]}" 7001
}
[[ -z ${DFW_FORMER:-} ]] || it "the upgraded vports take a network and monitor mode" upgraded
