#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The records of VMs, while two nodes of Proxmox VE are upgraded from release 0.9.0.
# A long list, an override, a quarantine and machines outside are in place, and a connection to each
# host is busy.
# DFW_RELEASE_BUILD names a build folder of that release; otherwise it is built from git.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
OLD=${DFW_RELEASE_BUILD:-}
if [[ -z $OLD ]]; then
    [[ -n $(release 0.9.0) ]] || skip_all "needs the repository's history, or DFW_RELEASE_BUILD"
    OLD=$(build_of "$(release 0.9.0)" -O0) || { it "release 0.9.0 builds" false; exit 1; }
fi

GONE=(--mac 02:00:00:00:00:99 --ip 10.20.0.9)
CLASS= # the platform's value of that tag
declare -A BUILDS=([a]=$OLD [b]=$OLD) FOLLOWER=()
ctl_on() { on "$1" "${BUILDS[$1]}/dfwctl" -i "${HOST_INSTANCE[$1]}" "${@:2}"; }
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
rises() { DFWD=${BUILDS[$1]}/dfwd DFWSYNCD=${BUILDS[$1]}/dfwsyncd host_rise "$1"; }
follower() {
    on "$1" "${BUILDS[$1]}/dfw-follow" -i "${HOST_INSTANCE[$1]}" proxmox "folder=$TMP/pve" \
        "node=$1" rules=none "${@:2}"
}
follows() { background "follower-$1" follower "$1" && FOLLOWER[$1]=$LAST; }
upgrades() {
    kill "${FOLLOWER[$1]}" && syncd_end_on "$1" TERM && dfwd_end_on "$1" TERM &&
        BUILDS[$1]=$BUILD && rises "$1" && follows "$1" && cluster_whole
}

# Guest 10N is VM N. These take its number and a host.
file_of() { echo "$TMP/pve/nodes/$2/qemu-server/10$1.conf"; }
defines() {
    printf '%s\n' "name: vm$1" "net0: virtio=${VM_MAC[$1]},bridge=br0" \
        "ipconfig0: ip=${VM_IP[$1]}/24" "tags: env-${3:-prod}${CLASS:+;class-$CLASS}" >"$TMP/new" &&
        mv "$TMP/new" "$(file_of "$@")"
}
starts() {
    vm_cable "$2" "$1" && ip -n "${HOST_SPACE[$2]}" -b - <<END
link set tap$1 down
link set tap$1 name tap10$1i0 up
END
}
# moves NUMBER FROM TO
moves() {
    ip -n "${VM[$1]}" link del eth0 && mv "$(file_of "$1" "$2")" "$(file_of "$1" "$3")" &&
        starts "$1" "$3" && until_true 60 lists "$3" "$1" ".host == \"$3\" and (.held | not)"
}
# lists HOST NUMBER CONDITION: the VM's vport meets the condition. The VM sends first.
lists() {
    in_vm "$2" /usr/bin/python3 "$HERE/support/peer.py" announce eth0
    ctl_on "$1" -j vport list >"$TMP/out" &&
        jq -e "any(.name == \"vm$2\" and ($3))" "$TMP/out" >/dev/null
}
# serves NUMBER PORT: the VM has the role for that port, and not the other
serves() {
    until_true 30 opens "$WIRE" "${VM_IP[$1]}" "$2" &&
        until_true 30 closed "$WIRE" "${VM_IP[$1]}" $(($2 == 7000 ? 7001 : 7000))
}
# keeps NUMBER HOST PORT ENV: its follower has written a new tag, and has left the role alone
keeps() {
    defines "$1" "$2" "$4" && until_true 60 lists "$2" "$1" ".tags.env == \"$4\"" ||
        because "$(cat "$TMP/out")" || return 1
    serves "$1" "$3"
}

# adopts NUMBER HOST: as in the tutorial, an operator tags the vport before the follower takes it
adopts() {
    mkdir -p "$TMP/pve/nodes/$2/qemu-server" && vm_space "$1" && starts "$@" && defines "$@" &&
        runs "$2" vport add "vm$1" --dev "tap10$1i0" --mac "${VM_MAC[$1]}" \
            --tag role=web,class=own &&
        saying follower "$2" --once --take-ownership && follows "$2" &&
        listen "${VM[$1]}" 7000 && listen "${VM[$1]}" 7001
}
begin() {
    local INVITE=--operator
    cluster_hosts a b && rises a && rises b && cluster_init a && cluster_join a b &&
        cluster_whole && apply_on a --wait 60 <<END || return 1
group partners { }
web: allow in from partners service tcp 7000 applied-to tag role=web
db: allow in from partners service tcp 7001 applied-to tag role=db
END
    awk -v last="$WIRE_IP" 'BEGIN { for (i = 0; i < 20000; i += 2)
        printf "100.%d.%d.0/24\n", 64 + i / 256, i % 256; print last }' >"$TMP/list"
    runs a group add partners --file "$TMP/list" && adopts 1 a && adopts 2 b && serves 1 7000 &&
        serves 2 7000 && CLASS=gold && keeps 1 a 7000 new &&
        lists a 1 '.tags.class == "own"' && runs a machine add nas --ip 10.20.0.1 --tag a=1 &&
        runs b machine add old --ip 10.20.0.2 && runs b vport add gone "${GONE[@]}" --tag x=1,y=1 &&
        until_true 30 runs a vm show gone && runs b vport del gone &&
        vm_on a 3 --tag role=web && listen "${VM[3]}" 7000 && serves 3 7000 &&
        runs a quarantine vm3 && talk one "$WIRE" "${VM_IP[1]}" 7000 &&
        talk two "$WIRE" "${VM_IP[2]}" 7000
}
must "under 0.9.0, two followed guests have a tag of an operator" begin

converts() {
    upgrades a && talks one && talks two && keeps 1 a 7000 lab && runs a -j vm show vm1 &&
        jq -e '.by_operator == {"tags.role": "web", "tags.class": "own"}' "$TMP/out" >/dev/null
}
must "an upgrade keeps the operator's tags" converts
warns() {
    ctl_on a status >"$TMP/out" 2>&1
    grep -q "VM vm1: tag class is own.*says $CLASS" "$TMP/out" || because "$(cat "$TMP/out")"
}
it "status still names the override" warns
# shows HOST CONDITION COMMAND..: the command's result meets the condition
shows() { runs "$1" -j "${@:3}" && jq -e "$2" "$TMP/out" >/dev/null; }
has_machines() { until_true 30 shows "$1" "map({(.name): .tags}) | add == $2" machine list; }
share_machines() {
    runs a machine set nas --tag +b=2 && shows b '.tags == {"a": "1", "b": "2"}' machine show nas &&
        runs b machine set nas --tag -a && runs b machine del old &&
        has_machines a '{"nas": {"b": "2"}}' && has_machines b '{"nas": {"b": "2"}}'
}
it "either host changes the machines outside of both" share_machines
# The old host must decode the entry of a VM that has moved in, and its edit must leave the wave.
moves_in() {
    runs a machine add moving --ip 10.20.0.4 --mac 02:00:00:00:00:44 --tag d=4 &&
        runs a wave add first moving && runs a vport add copy --mac 02:00:00:00:00:44 &&
        runs b machine set moving --tag +e=5 &&
        until_true 30 shows b 'any(.name == "copy" and .tags.d == "4" and .tags.e == "5")' \
            vport list &&
        runs a vport del copy && runs a machine del moving && has_machines b '{"nas": {"b": "2"}}'
}
it "the old host knows the tags of a VM that is a machine outside" moves_in
has_left() { shows "$1" 'all(.name != "gone")' vport list; }
changes_gone() {
    runs a vport add gone "${GONE[@]}" && shows a '.tags == {"x": "1", "y": "1"}' vm show gone &&
        syncd_end_on b TERM && runs a vport set gone --tag -x && runs a vport del gone &&
        DFWSYNCD=$OLD/dfwsyncd syncd_on b && cluster_whole && until_true 60 has_left b
}
it "a VM that was deleted under 0.9.0 returns with its tags, and loses one" changes_gone
sets() { runs "$1" vport set "vm$2" --tag "+role=$3"; }
from_old() { sets b 1 db && keeps 1 a 7001 test; }
it "the old host changes the record of a guest on the new one" from_old
to_old() { sets a 2 db && keeps 2 b 7001 test; }
it "the new host changes the tag of a guest on the old one" to_old
based() {
    local seen
    runs a -j vm show vm2 && seen=$(jq .version "$TMP/out") &&
        runs a vport set vm2 --tag +turn=1 --base "$seen" &&
        not ctl_on a vport set vm2 --tag +turn=2 --base "$seen" 2>"$TMP/out" &&
        grep -q "in the meantime" "$TMP/out" && runs a vport set vm2 --tag -turn
}
it "it checks the base of such a change" based
releases_based() {
    runs a quarantine vm2 --comment miner &&
        refuses 1,2 "in the meantime" ctl_on a unquarantine vm2 --base '' &&
        runs a unquarantine vm2 --base miner && serves 2 7001
}
it "...and that of a release" releases_based
leaves() { moves 1 a b && keeps 1 b 7001 prod; }
must "a guest moves to the old host, whose follower keeps the operator's tag" leaves
returns() { moves 1 b a && keeps 1 a 7001 lab && moves 2 b a && keeps 2 a 7001 lab; }
must "both guests move to the new host with that tag" returns

is_gone() { ctl_on "$1" -j vport list | jq -e 'all(.name != "vm1")' >/dev/null; }
restores() {
    upgrades b && closed "$WIRE" "${VM_IP[3]}" 7000 &&
        ip -n "${VM[1]}" link del eth0 && rm "$(file_of 1 a)" &&
        until_true 60 is_gone b && defines 1 b && starts 1 b &&
        until_true 60 lists b 1 '.held | not' && serves 1 7001
}
it "after the last upgrade, a deleted guest is restored on that host with its tag" restores

releases() { runs b unquarantine vm3 && serves 3 7000; }
it "the quarantine has lasted, until it is ended" releases

keeps_inventory() {
    has_machines a '{"nas": {"b": "2"}}' && has_machines b '{"nas": {"b": "2"}}' &&
        runs b vport add gone "${GONE[@]}" && shows b '.tags == {"y": "1"}' vm show gone &&
        { ctl_on a status >"$TMP/out" 2>&1; not grep "has lost to" "$TMP/out"; }
}
it "the last host's older copies of the records count for nothing" keeps_inventory
