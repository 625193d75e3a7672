#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The console for the shop, for 300 vports in 15 more groups, and for 10,000 vports in 200 groups.
# One vport of each added group has a tap, and calls two other groups; the other VMs are off.
# DFW_VPORTS=2000 makes the last fleet smaller. The times are only printed, not checked.
# shellcheck source=selftests/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../console_lib.sh"
# shellcheck source=selftests/many_lib.sh
. "$HERE/many_lib.sh"
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 6000000)) || skip_all "needs 6 GB of memory"

must "the shop runs" shop_up
must "a browser opens the console" console_up
must "a person logs in" log_in ann --role operator

declare -A SHOP_MS=()
# The median of three loads of each view, from the request of the page to its last answer drawn.
measure() {
    local name ms times errors=
    for name in "${VIEWS[@]}"; do
        times=()
        for _ in 1 2 3; do
            view "$name" || return 1
            times+=("$SAID")
            holds "the('main .note.bad, .banner.bad')?.textContent ?? true" || return 1
            [[ $SAID == true ]] || errors+=" $name: $SAID"
        done
        ms=$(printf '%s\n' "${times[@]}" | sort -n | sed -n 2p)
        : "${SHOP_MS[$name]:=$ms}"
        echo "# $1, $name: $ms ms, $(jq -n "$ms / ${SHOP_MS[$name]} * 10 | round / 10") times"
        picture "$1-$name"
    done
    [[ -z $errors ]] || because "$errors"
}
must "each view shows the shop" measure shop

# grow VPORTS GROUPS: vport pN is in group N modulo GROUPS, and on host a, b or c by N modulo 3.
# The first 192 are on host a, which has the taps.
TAPS=0
grow() {
    local i
    many_taps "${HOST_SPACE[a]}" $((TAPS + 1)) "$2" || return 1
    TAPS=$2
    {
        seq "$2" | sed 's/.*/group app& { tag app=app& }/'
        echo "tier fleet {"
        seq "$2" | awk '{ print "r" $1 ": allow from app" int($1 / 2 + 0.5) " to app" $1 }'
        printf '}\ndefault in allow\ndefault out allow\n'
    } | apply_on a --wait 120 || return 1
    many_vports 1 "$1" | awk -v groups="$2" -v to="$TMP/vports" '{
        print $0, "--tag app=app" (NR - 1) % groups + 1 >(to (NR <= 192 ? 0 : NR % 3)) }'
    for i in 0 1 2; do
        ctl_on "${HOSTS[i]}" vport apply "$TMP/vports$i" >"$TMP/out" 2>&1 ||
            because "$(tail -n 3 "$TMP/out")" || return 1
    done
    until_true 300 listed $(($1 + 12)) && on a python3 "$HERE/netns/many_calls.py" "$2"
}
listed() { [[ $(ctl_on a -j vport list | jq length) == "$1" ]]; }

must "the fleet grows to 300 vports" grow 288 15
it "each view shows them" measure 300
VPORTS=${DFW_VPORTS:-10000}
must "the fleet grows to $VPORTS vports in 200 groups" grow $((VPORTS - 12)) 192
it "each view shows them" measure "$VPORTS"
finds() {
    view map && shows "lines: search" footer && holds "!overlaps()" && fill find app177 &&
        holds "card('app177') && card('app88')" && picture search &&
        view "vms?find=p$((VPORTS - 12))" && shows "p$((VPORTS - 12))" tbody
}
it "the map says that it draws a part, and a search finds any group or VM" finds
it "no script has failed" no_errors
