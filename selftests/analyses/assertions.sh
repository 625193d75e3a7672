#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# assertions.sh [SEED]: a random assertion about a random policy holds exactly if real connections
# between three VMs agree with it. analyses/world_assert.c has far more cases, without a real
# kernel.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
RANDOM=${1:-1}
PORTS=(81 82 83)
TAGS=([1]=web web db)
declare -A MEMBERS=(['tag app=web']='1 2' ['tag app=db']=3 ['vport vm1']=1 ['vport vm2']=2)
OPERANDS=('tag app=web' 'tag app=db' 'vport vm1' 'vport vm2')
NR_HELD=0 NR_BROKEN=0
ROUND=100 # also the first digits of the source ports of misdirected SYNs

starts() {
    local n port
    host_up && dfwd_start || return 1
    for n in 1 2 3; do
        vm_up $n || return 1
        echo "vm$n --dev tap$n --mac ${VM_MAC[n]} --ip ${VM_IP[n]} --tag app=${TAGS[n]}" \
            >>"$TMP/vports"
        for port in "${PORTS[@]}"; do listen "${VM[n]}" "$port" || return 1; done
        background "seen$n" in_vm $n tcpdump -lnq --immediate-mode -Q in -i eth0 tcp
        until_true 60 grep -q listening "$TMP/seen$n" || return 1
    done
    saying ctl vport apply "$TMP/vports"
}
must "three VMs listen on three ports" starts

# Sets FROM, TO, FIRST and LAST_PORT to random traffic between VMs, and MATCH to its words.
draw_match() {
    FROM=${OPERANDS[RANDOM % 4]} TO=${OPERANDS[RANDOM % 4]}
    while [[ ${MEMBERS[$FROM]} == *["${MEMBERS[$TO]}"]* ]]; do TO=${OPERANDS[RANDOM % 4]}; done
    FIRST=${PORTS[RANDOM % 3]}
    LAST_PORT=$((FIRST + RANDOM % (PORTS[2] - FIRST + 1)))
    MATCH="from $FROM to $TO service tcp $FIRST-$LAST_PORT"
}
draw_policy() {
    local actions=(allow drop allow reject) directions=('' in out) n
    echo "default in ${actions[RANDOM % 3]}; default out ${actions[RANDOM % 3]}"
    for n in {1..8}; do
        draw_match
        echo "r$n: ${actions[RANDOM % 4]} ${directions[RANDOM % 3]} $MATCH"
    done
}
# Writes "allow" or "drop" into the file verdict-FROM-TO-PORT, for all connections.
probe_all() (
    for pair in 1-2 1-3 2-1 2-3 3-1 3-2; do
        for port in "${PORTS[@]}"; do
            { in_vm "${pair%-*}" nc -z -w 4 "${VM_IP[${pair#*-}]}" "$port" 2>/dev/null &&
                echo allow || echo drop; } >"$TMP/verdict-$pair-$port" &
        done
    done
    wait
)
# Sends SYNs to each receiver's MAC, for addresses that are not its own: the third VM's, and one
# that no vport lists.
misdirect_all() (
    for pair in 1-2 1-3 2-1 2-3 3-1 3-2; do
        from=${pair%-*} to=${pair#*-} digit=${pair#*-}
        for address in "${VM_IP[6 - from - to]}" "10.77.0.10$to"; do
            in_vm "$from" ip neighbour replace "$address" dev eth0 lladdr "${VM_MAC[to]}"
            for port in "${PORTS[@]}"; do
                in_vm "$from" nc -z -w 2 -p "$ROUND$digit${port: -1}" "$address" "$port" &
            done
            digit=$((to + 3)) # two clients cannot bind the same port
        done
    done
    wait
    for n in 1 2 3; do in_vm $n ip neighbour flush dev eth0 nud all; done
)
was_misdirected() { grep -q "IP ${VM_IP[$1]}\.${ROUND}[$2$(($2 + 3))]${3: -1} > " "$TMP/seen$2"; }
packets_agree() {
    local from to port
    for from in ${MEMBERS[$FROM]}; do
        for to in ${MEMBERS[$TO]}; do
            for ((port = FIRST; port <= LAST_PORT; port++)); do
                [[ $(<"$TMP/verdict-$from-$to-$port") == "$1" ]] || return 1
                # A denial covers every address at the receiver, an allowance only its own.
                [[ $1 == allow ]] || ! was_misdirected "$from" "$to" "$port" || return 1
            done
        done
    done
}
# The ports that the report shows open between two VMs are exactly those that connect.
report_agrees() {
    local shown
    saying ctl -j report --by vport || return 1
    shown=$(jq -r 'def names($port): [scan("tcp ([0-9]+)-?([0-9]*)") | map(tonumber?)] |
            any(first <= $port and $port <= last);
        def opens($port): startswith("any") != names($port);
        .cells[] | select(.from + .to | test("^vm.vm")) | (81, 82, 83) as $port |
        select(any(.services[].ports; opens($port))) |
        "verdict-\(.from[2:])-\(.to[2:])-\($port)"' "$TMP/out")
    [[ $shown == "$(cd "$TMP" && grep -l allow verdict-*)" ]] ||
        because "the report opens $shown under $(cat "$TMP/rules")"
}
round() {
    local verdict wanted
    ROUND=$((ROUND + 1))
    draw_policy >"$TMP/rules" && saying ctl policy apply --force=void-denial "$TMP/rules" &&
        probe_all && misdirect_all && report_agrees || return 1
    for verdict in {allow,drop}{,,,,}; do
        draw_match
        cat "$TMP/rules" - <<<"assert $verdict $MATCH" >"$TMP/asserted"
        packets_agree "$verdict"
        wanted=$?
        NR_HELD=$((NR_HELD + 1 - wanted)) NR_BROKEN=$((NR_BROKEN + wanted))
        ctl policy test "$TMP/asserted" --vports "$TMP/vports" &>"$TMP/out"
        (($? == wanted)) || because "$(cat "$TMP/asserted" "$TMP/out")" || return 1
    done
}
for n in {1..15}; do it "the report and ten assertions agree with policy $n" round; done
it "both outcomes are common: $NR_HELD held, $NR_BROKEN were broken" \
    test $((NR_HELD > 20 && NR_BROKEN > 20)) = 1
