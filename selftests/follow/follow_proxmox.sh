#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Two nodes follow one /etc/pve, without a hookscript. The test plays Proxmox VE in the order of its
# source: the target's tap comes first, and the configuration moves last.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

PVE=$TMP/pve
declare -A FOLLOWERS=()
follow_on() { on "$1" "$BUILD/dfw-follow" -i "${HOST_INSTANCE[$1]}" proxmox "node=$1" "${@:2}"; }
# follower_on HOST [FOLDER]
follower_on() {
    background "follower-$1" follow_on "$1" -v --confined "folder=${2:-$PVE}" rules=guests
    FOLLOWERS[$1]=$LAST
}
rules() {
    printf '%s\n' "[OPTIONS]" "enable: 1" "[RULES]" "IN ACCEPT -p tcp -dport $1" >"$TMP/new" &&
        mv "$TMP/new" "$PVE/firewall/100.fw"
}
# becomes HOST FILTER COMMAND..: the filter of jq soon holds for the answer of dfwctl
becomes() {
    answers() { { ctl_on "$1" -j "${@:3}" || :; } | jq -e "$2"; }
    until_true 60 answers "$@" ||
        because "not $2: $(ctl_on "$1" "${@:3}" 2>&1; tail -n 4 "$TMP"/follower-?)"
}
has_port() { becomes "$1" "tostring | test(\"$2\")" policy show; }
no_generation() { (($(generation_of a) == BEFORE)) || because "$(ctl_on a policy history)"; }
# The VM has one NIC, which is a bridge of its cables to both hosts.
cable_to() {
    ip link add "to-$1" netns "${VM[1]}" type veth peer name tap100i0 netns "${HOST_SPACE[$1]}" &&
        no_ipv6 "${HOST_SPACE[$1]}" tap100i0 && no_ipv6 "${VM[1]}" "to-$1" &&
        on "$1" ip link set tap100i0 master br0 up
}
runs_on() { ip -n "${VM[1]}" link set "to-$1" master eth0 up; }
announces() { in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth0; }

begin() {
    mkdir -p "$PVE"/nodes/{a,b}/qemu-server "$PVE/firewall" && rules 7001 &&
        printf '[OPTIONS]\nenable: 1\n' >"$PVE/firewall/cluster.fw" &&
        printf '%s\n' "name: web" "net0: virtio=${VM_MAC[1]},bridge=br0,firewall=1" \
            >"$PVE/nodes/a/qemu-server/100.conf" && INVITE=--operator cluster_up a b &&
        vm_space 1 && ip -n "${VM[1]}" link add eth0 up address "${VM_MAC[1]}" type bridge &&
        ip -n "${VM[1]}" addr add "${VM_IP[1]}/24" dev eth0 && cable_to a && runs_on a &&
        listen "${VM[1]}" 7001 && BEFORE=$(generation_of a) && follower_on a && follower_on b &&
        becomes b 'map([.name, .host, .state]) == [["web", "a", "enforcing"]]' vport list &&
        opens "$WIRE" "${VM_IP[1]}" 7001
}
must "two nodes follow, and the guest has its vport where it runs" begin
# as_follower COMMAND..: with the user of host a's follower, which has no capability
as_follower() {
    local status
    status=/proc/$(cat "/run/dfw/${HOST_INSTANCE[a]}"/follow/*proxmox.lock)/status
    grep -qE '^CapPrm:.0{16}$' "$status" &&
        setpriv --reuid "$(awk '/^Uid/ { print $2 }' "$status")" --clear-groups \
            --regid "$(awk '/^Gid/ { print $2 }' "$status")" "$@"
}
confined() {
    local file report=${HOST_STATE[a]}/follow/proxmox.json
    until_true 60 as_follower test -r "$report" || return 1
    while read -r file; do
        not as_follower test -r "$file" -o -w "$file" || because "it can open $file" || return 1
    done < <(find "${HOST_STATE[a]}" "/run/dfw/${HOST_INSTANCE[a]}" ! -type d ! -path "$report*")
}
it "the follower's user can open its report, but no key, store or socket" confined
changes() {
    for port in 7002 7003 7004; do
        rules "7001,$port" && has_port b $port || return 1
    done
    becomes a '.followers[0].why == null' status && becomes b '.followers[0].why == null' status &&
        no_generation
}
it "a change makes no generation" changes

role_is() { becomes b ".role == \"$1\"" migrate status web; }
aborted() {
    talk first "$WIRE" "${VM_IP[1]}" 7001 && cable_to b && role_is prepared &&
        on b ip link del tap100i0 && becomes b 'length == 0' vport list --local && talks first
}
it "a migration that fails leaves the vport on its source" aborted
# seen_on_b VPORTS: the follower of b, which has so many vports, has made a whole round since
seen_on_b() {
    echo "net0: virtio=${VM_MAC[5]},bridge=br0" >"$PVE/nodes/b/qemu-server/105.conf" &&
        becomes b "length > $1" vport list --local && rm "$PVE/nodes/b/qemu-server/105.conf" &&
        becomes b "length == $1" vport list --local &&
        becomes b 'tostring | test("105.net0") | not' policy show &&
        becomes a '.followers[0].why == null' status
}
# The hookscript prepares the vport before the tap comes.
hooked() {
    follow_on b --guest 100 "folder=$PVE" rules=guests && role_is prepared && cable_to b &&
        becomes b '.[0].attached' vport list --local && seen_on_b 1 &&
        on b ip link del tap100i0 && becomes b 'length == 0' vport list --local && talks first
}
it "so does one that a hookscript has begun" hooked
migrates() {
    cable_to b && role_is prepared && ip -n "${VM[1]}" link set to-a nomaster && runs_on b &&
        announces && talks first && mv "$PVE"/nodes/{a,b}/qemu-server/100.conf &&
        on a ip link del tap100i0 && role_is active &&
        becomes a 'length == 0' vport list --local && talks first &&
        closed "$WIRE" "${VM_IP[1]}" 7009 && no_generation
}
must "a live migration keeps its connection, and makes no generation" migrates
# The guest speaks when it has booted. The guard would drop an earlier announcement.
cold() {
    on b ip link del tap100i0 && mv "$PVE"/nodes/{b,a}/qemu-server/100.conf && cable_to a &&
        runs_on a &&
        becomes b 'map([.name, .host, .state]) == [["web", "a", "enforcing"]]' vport list &&
        until_true 60 is_found && opens "$WIRE" "${VM_IP[1]}" 7001
}
is_found() { announces && in_wire nc -z -w 1 "${VM_IP[1]}" 7001; }
it "a guest that starts on another node has its vport there" cold

# dfwd of b remembers the vport, and is first to see the tap.
comes_back() {
    seen_on_b 0 || return 1
    kill -STOP "${FOLLOWERS[b]}" && cable_to b && becomes b '.[0].held' vport list --local
    local status=$?
    kill -CONT "${FOLLOWERS[b]}" && role_is prepared && on b ip link del tap100i0 &&
        becomes b 'length == 0' vport list --local &&
        becomes a '.phase == "none"' migrate status web && return $status
}
it "a migration back to an earlier node is prepared, too" comes_back
# Each node makes the first round of a follower that has just started.
new_rounds() {
    for host in a b; do
        follow_on $host --once "folder=$PVE" rules=guests >"$TMP/out" 2>&1 ||
            because "$host: $(cat "$TMP/out")" || return 1
    done
}
# moves FROM TO: the guest resumes after its configuration has moved, and its old tap goes last
moves() {
    cable_to "$2" && becomes "$2" '.role == "prepared"' migrate status web && new_rounds &&
        talks second && mv "$PVE"/nodes/{"$1","$2"}/qemu-server/100.conf && new_rounds &&
        talks second && ip -n "${VM[1]}" link set "to-$1" nomaster && runs_on "$2" && announces &&
        talks second && new_rounds && talks second && on "$1" ip link del tap100i0 &&
        becomes "$2" '.role == "active"' migrate status web && new_rounds &&
        becomes "$1" 'length == 0' vport list --local && talks second
}
there_and_back() { talk second "$WIRE" "${VM_IP[1]}" 7001 && moves a b && moves b a; }
it "followers that start anew at each step of a migration keep its connection" there_and_back

squatter() {
    printf '%s\n' "name: squat" "net0: virtio=${VM_MAC[1]},bridge=br0" \
        >"$TMP/new" && mv "$TMP/new" "$PVE/nodes/b/qemu-server/101.conf" &&
        becomes b '[.macs, .tags["dfw-quarantine"]] == [[], "fault"]' vport show squat &&
        becomes a '.followers[0].warnings | any(.object == "guest 100")' status &&
        cable_to b && role_is prepared && on b ip link del tap100i0 &&
        becomes b 'map(.name) == ["squat"]' vport list --local
    local status=$?
    rm "$PVE/nodes/b/qemu-server/101.conf" && becomes a 'length == 1' vport list &&
        becomes b 'tostring | test("101.net0") | not' policy show && return $status
}
it "a guest of another node cannot take a running guest's MAC, or stop its migration" squatter
# Host a has made the cluster, so it stores the policy.
writer_away() {
    syncd_end_on a KILL && rules 7001,7011 &&
        echo "tags: late" >>"$PVE/nodes/a/qemu-server/100.conf" &&
        has_port a 7011 && has_port b 7011 &&
        becomes a '.[0].tags.late' vport list --local && opens "$WIRE" "${VM_IP[1]}" 7001 &&
        syncd_on a &&
        becomes a '.followers[0].why == null' status && becomes b '.followers[0].why == null' status
}
it "the rules follow while the policy's writer is away" writer_away

lags() {
    cp -r "$PVE" "$TMP/old" && pid_end "${FOLLOWERS[b]}" KILL && rules 7005 && has_port a 7005 &&
        becomes a '.problems | any(.name == "follower-down" and .host == "b")' status &&
        refuses 1 "host b lacks the platform's rules" follow_on b --guest 100
}
it "status names a node whose follower is dead, and its hookscript refuses a migration" lags
old_copy() {
    follower_on b "$TMP/old" && becomes b '.followers[0].running' status && sleep 2 &&
        rules 7006 && has_port a 7006 &&
        becomes a '.problems | any(.name == "follower-lag" and .host == "b")' status &&
        no_generation
}
it "status names a node that sees old files" old_copy
