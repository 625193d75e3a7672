#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-follow at dfw's limits, beside an operator's work, and across a restart of dfwd.
# Guest 101 is innocent, and each change of its rules must hold.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2031,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root

PVE=$TMP/pve
CONFIGURATIONS=$PVE/nodes/n1/qemu-server
PORT=7000
follow() {
    $EXEC nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" "$@" proxmox "folder=$PVE" \
        node=n1 rules=guests "max-nics=${NICS:-}"
}
follower_end() { kill "$FOLLOWER" 2>/dev/null && wait "$FOLLOWER" || :; }
# guest N: VM 100+N. The first two are the test's VMs.
guest() {
    printf 'name: g%d\nnet0: virtio=%s,bridge=vmbr0,firewall=1\n' "$1" \
        "${VM_MAC[$1]:-02:00:00:00:99:$1}" >"$TMP/new" &&
        mv "$TMP/new" "$CONFIGURATIONS/$((100 + $1)).conf"
}
# rules N: the lines of standard input follow a rule for port 80
rules() {
    { printf '[OPTIONS]\nenable: 1\n[RULES]\nIN HTTP(ACCEPT)\n' && cat; } >"$TMP/new" &&
        mv "$TMP/new" "$PVE/firewall/$((100 + $1)).fw"
}
# becomes FILTER COMMAND..: the filter of jq soon holds for the answer of dfwctl
becomes() {
    answers() { { ctl -j "${@:2}" || :; } | jq -e "$1"; }
    until_true 120 answers "$@" ||
        because "not $1: $(ctl "${@:2}" 2>&1 | tail -n 20) $(tail -n 3 "$TMP/follower")"
}
change() { listen "${VM[1]}" $((++PORT)) && rules 1 <<<"IN ACCEPT -p tcp -dport $PORT"; }
holds() {
    until_true 120 in_wire nc -z -w 1 "${VM_IP[1]}" $PORT ||
        because "port $PORT stays closed: $(tail -n 3 "$TMP/follower")" || return 1
    becomes '.followers[0].why == null' status && closed "$WIRE" "${VM_IP[1]}" $((PORT - 1))
}
# denied WORDS OBJECTS: just these have a warning with the words
denied() {
    becomes ".followers[0].warnings | map(select(.text | test(\"$1\")).object) | sort == $2" \
        status
}

begin() {
    host_up && mkdir -p "$CONFIGURATIONS" "$PVE/firewall" && ln -s "$CONFIGURATIONS" "$PVE" ||
        return 1
    for n in 1 2; do
        vm_up $n && ip -n "$HOST" link set "tap$n" down name "tap10${n}i0" up && guest $n &&
            rules $n </dev/null && listen "${VM[n]}" 80 || return 1
    done
    printf '[OPTIONS]\nenable: 1\n' >"$PVE/firewall/cluster.fw" && dfwd_start &&
        apply <<<"own-a: allow in service tcp 1" && background follower follow && FOLLOWER=$LAST &&
        becomes 'map(select(.state == "enforcing")) | length == 2' vport list && change && holds
}
must "two guests are followed" begin

# ---- The operator --------------------------------------------------------------------------------

has() { becomes "tostring | test(\"$1\")" policy show; }
staged() {
    echo "own-b: allow in service tcp 1" >"$TMP/b.dfw" &&
        ctl policy stage "$TMP/b.dfw" >/dev/null &&
        change && holds && becomes '.staged_policy' status && kill -STOP "$FOLLOWER" &&
        ctl stage promote >/dev/null && has own-b && opens "$WIRE" "${VM_IP[1]}" $PORT
    local status=$?
    kill -CONT "$FOLLOWER"
    return $status
}
it "a staged policy stays, and its promotion keeps the platform's newest rules" staged
try() {
    echo "own-$1: allow in service tcp 1" >"$TMP/c.dfw" &&
        ctl policy apply --confirm "$2" "$TMP/c.dfw" >/dev/null 2>&1 && change
}
confirmed() {
    try c 600 && holds && becomes '.confirm_left_s > 0' status && ctl policy confirm >/dev/null &&
        holds && has own-c
}
it "a change neither confirms nor ends a commit-confirm, and holds at once" confirmed
expired() { try d 3 && has own-c && holds; }
it "a change outlasts a commit-confirm that expires" expired
rolled_back() { try e 600 && ctl policy rollback >/dev/null 2>&1 && holds && has own-c; }
it "a change outlasts a commit-confirm that is rolled back" rolled_back
# The follower's part does not build while the operator has a name that it needs.
same_number() {
    local configuration=$CONFIGURATIONS/102.conf
    opens "$WIRE" "${VM_IP[2]}" 80 && apply <<<"group pve-registered-tags { }" &&
        echo "registered-tags: a" >"$PVE/datacenter.cfg" &&
        becomes '.followers[0].why // "" | test("pve-registered-tags")' status && change &&
        rules 2 <<<"IN SSH(ACCEPT)" &&
        sed -i "s/${VM_MAC[2]}/${VM_MAC[8]}/" "$configuration" &&
        denied "earlier NIC" '["guest 102"]' && becomes '.quarantined == ["g2"]' status
    local status=$?
    ctl policy rollback >/dev/null && holds && becomes '.quarantined == []' status && guest 2 &&
        becomes ".macs == [\"${VM_MAC[2]}\"]" vport show g2 && return $status
}
it "while the rules wait, a guest does not get those of an earlier one with its number" same_number
restarted() {
    dfwd_end KILL && change && guest 3 &&
        until_true 30 grep -q dfwd "$STATE/follow/proxmox.json" &&
        dfwd_start && holds && becomes 'any(.name == "g3")' vport list
}
it "the changes that dfwd has missed follow its start" restarted

operators_vport() {
    ctl vport add g4 --dev tap104i0 --mac "${VM_MAC[4]}" >/dev/null && guest 4 &&
        denied take-ownership '["guest 104"]' && follow --once --take-ownership 2>/dev/null &&
        becomes '.tags["dfw-id"] == "104.net0"' vport show g4 && denied take-ownership '[]'
}
it "an operator's vport with a guest's MAC is named, and followed on request" operators_vport

inspected() {
    printf '[OPTIONS]\nips: 1\n' | rules 2 &&
        becomes 'any(.[]; .text | test("inspect ips fail open"))' rules g2 &&
        opens "$WIRE" "${VM_IP[2]}" 80 && closed "$WIRE" "${VM_IP[2]}" 81
    local status=$?
    rules 2 </dev/null && follower_end
    return $status
}
it "a guest with ips gets an inspector, and fails open without it" inspected
# dfwd changes the kernel and its database one after the other. The first round makes all changes,
# so dfwd does not write meanwhile.
half_made() {
    local where="WHERE handle = 'g3'"
    follow --once 2>/dev/null && sqlite3 "$STATE/state.db" "UPDATE vports SET remote = 2 $where" &&
        follow --once 2>"$TMP/out"
    sqlite3 "$STATE/state.db" "UPDATE vports SET remote = 0 $where" &&
        grep -q "adding or removing vport g3" "$TMP/out" ||
        because "$(cat "$TMP/out")"
}
it "a vport that dfwd is removing is not taken for an operator's" half_made

# ---- Limits --------------------------------------------------------------------------------------

tap() { ip -n "$HOST" tuntap add "tap$((100 + $1))i0" mode tap; }
rule_sets() {
    bpftool -j map dump pinned "$PINS/vports/$1/config" | jq -ce '.[0].formatted.value.ruleset'
}
# The guests 101 and 102 run, and 103 and 104 are stopped.
full() {
    guest 4 && NICS=4 background follower follow && FOLLOWER=$LAST && guest 5 && guest 6 &&
        guest 7 && guest 8 && denied "no vport yet" '[range(105; 109) | "guest \(.)"]' &&
        tap 5 && tap 6 && becomes 'map(.name) == ["g1", "g2", "g5", "g6"]' vport list &&
        tap 7 && tap 8 && becomes '.quarantined | sort == ["g7", "g8"]' status &&
        [[ $(rule_sets g7) == "$(rule_sets g8)" && $(rule_sets g7) != "$(rule_sets g6)" ]] &&
        change && holds && ip -n "$HOST" link del tap105i0 && ip -n "$HOST" link del tap106i0 &&
        becomes '.quarantined == []' status
    local status=$?
    follower_end && background follower follow && FOLLOWER=$LAST && return $status
}
it "on a full host, NICs that run displace stopped ones, and further ones share a denial" full

# large N COUNT: a set of so many addresses. Each takes 54 bytes of the budget.
large() {
    awk -v n="$1" -v count="$2" 'BEGIN {
        print "[IPSET large]"
        for (i = 0; i < count; i++)
            printf "fd%02d:1111:2222:3333:4444:5555:%x:%x\n", n, 4096 + i / 9999,
                4096 + i % 9999 * 2
        print "[RULES]\nIN DROP -source +large -p tcp -dport 81\nIN SSH(ACCEPT)" }' | rules "$1"
}
# The guests from 110 on are on another node, so only their text counts here.
far() { guest "$1" && mv "$CONFIGURATIONS/$((100 + $1)).conf" "$PVE/nodes/n2/qemu-server"; }
too_large() {
    mkdir -p "$PVE/nodes/n2/qemu-server" && kill -STOP "$FOLLOWER" && large 2 100000 || return 1
    for n in 10 11 12 13; do
        far $n && large $n $((83000 + n)) || return 1
    done
    change && kill -CONT "$FOLLOWER" && holds &&
        denied text-bytes '["guest 102", "guest 113"]' &&
        closed "$WIRE" "${VM_IP[2]}" 80
}
it "guests that are too large together: the largest are denied, and the others go on" too_large
mended() {
    rm "$PVE"/nodes/n2/qemu-server/11[123].conf && denied text-bytes '[]' &&
        becomes '.followers[0].why == null' status && opens "$WIRE" "${VM_IP[2]}" 80
}
it "a denied guest has its rules again when they fit" mended
crowded() {
    rules 2 </dev/null && change && holds || return 1
    { seq -f "# %0998.0f" 11000 &&
        echo "own-f: allow in service tcp 1"; } | apply &&
        large 2 100000 && change && holds && denied refuses '["guest 102"]' &&
        closed "$WIRE" "${VM_IP[2]}" 80 && apply <<<"own-g: allow in service tcp 1" &&
        denied refuses '[]' && opens "$WIRE" "${VM_IP[2]}" 80
}
it "beside a large policy of the operator, the guest that does not fit is denied" crowded
ranges() {
    rm "$PVE"/nodes/n2/qemu-server/110.conf || return 1
    for n in 2 3; do
        seq 1000 3999 |
            sed "s/.*/IN DROP -p udp -source fd0$n:&::1-fd0$n:&:ffff:ffff:ffff:ffff:ffff:fffe/" |
            rules $n
    done
    change && holds && denied "ranges" '["guest 102", "guest 103"]'
}
it "the same holds for ranges of addresses" ranges
endless() {
    { echo "[group many]" &&
        seq -f "IN DROP -p tcp -dport %g" 1000 1999; } >>"$PVE/firewall/cluster.fw" &&
        seq -f "GROUP many # %g" 100000 | rules 2 &&
        seq -f "IN WRONG%g" 1000 | rules 3 &&
        change && holds && denied "102.net0 is denied" '["guest 102"]' &&
        becomes '.followers[0].nr_warnings < 20' status
}
it "a guest can neither keep the follower busy nor hide the warnings of others" endless
