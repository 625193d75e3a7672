#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The console for the shop, for 300 vports in 15 more groups, and for 10,000 vports in 200 groups.
# One vport of each added group has a tap, and calls two other groups; the other VMs are off.
# DFW_VPORTS=2000 makes the last fleet smaller. The times are only printed, not checked; with
# DFW_LOADS=7 each is the median of seven.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 6000000)) || skip_all "needs 6 GB of memory"

# load VIEW: sets READY to the milliseconds from the page's request until its last answer is drawn,
# and BADGES to those until health and lint are drawn, too. Any error on the page fails.
load() {
    view "$1" && READY=$SAID &&
        holds "the('.me .badge') && !the('.badge', 'Lint is') && performance.now() | 0" &&
        BADGES=$SAID && holds "the('main .note.bad, .banner.bad')?.textContent ?? true" || return 1
    [[ $SAID == true ]] || because "$1: $SAID"
}
# A page that stayed would go on asking.
leave() { browse open "$API_URL/icon.svg"; }

# The script starts itself a second time. That shop does not grow, and loads views on request.
if [[ ${1:-} != reference ]]; then
    mkfifo "$TMP/times"
    exec {REQUESTS}> >(exec bash "$0" reference 3>"$TMP/times" >"$TMP/reference" 2>&1)
    REFERENCE=$!
    exec {TIMES}<"$TMP/times"
fi
must "the shop runs" shop_up
must "a browser opens the console" console_up
must "a user logs in" log_in ann --role operator
leave
if [[ ${1:-} == reference ]]; then
    while read -r name && [[ $name ]]; do
        load "$name" && leave && echo "$READY" >&3 ||
            echo "failed: ${FAIL_REASON//$'\n'/ }" >&3
    done
    exit
fi
# load_shop VIEW: sets READY
load_shop() {
    READY=
    echo "$1" >&"$REQUESTS" && read -r -u "$TIMES" READY && [[ $READY =~ ^[0-9]+$ ]] ||
        because "the second shop: $READY $(tail -n 3 "$TMP/reference")"
}

median() { printf '%s\n' "$@" | sort -n | sed -n "$(($# / 2 + 1))p"; }
# measure NAME LOADS: both consoles load each view in turns, so a busy machine slows them alike.
measure() {
    local name own shop ms shop_ms i
    for name in "${VIEWS[@]}"; do
        own=() shop=()
        for ((i = 1; i <= $2; i++)); do
            load_shop "$name" && shop+=("$READY") && load "$name" && own+=("$READY") || return 1
            ((i < $2)) || picture "$1-$name"
            leave
        done
        ms=$(median "${own[@]}") shop_ms=$(median "${shop[@]}")
        echo "# $1, $name: $ms ms, $(jq -n "$ms / $shop_ms * 10 | round / 10") times the shop's" \
            "$shop_ms ms; with its badges $BADGES ms"
    done
    browse scheme dark && view map && picture "$1-map-dark" && browse scheme light &&
        browse size 390 800 && view map && holds "fitsWidth() && !overlaps()" &&
        picture "$1-map-phone" && browse size 1440 800 && leave
}
must "each view shows the shop" measure shop 1

# grow VPORTS GROUPS: adds vports, and changes none: each change would be a revision of its own.
# p1 to p192 are the groups' first vports, on host a with the taps. The others follow from p193.
TAPS=0
grow() {
    local i
    many_taps "${HOST_SPACE[a]}" $((TAPS + 1)) "$2" || return 1
    TAPS=$2
    {
        seq "$2" | sed 's/.*/group app& { tag app=app& }/'
        many_profile
        echo "tier fleet {"
        echo "no: drop from app7 to app14"
        seq "$2" | awk '{ print "r" $1 ": allow from app" int($1 / 2 + 0.5) " to app" $1 }'
        printf '}\ndefault in allow\ndefault out allow\n'
    } | apply_on a --wait 120 || return 1
    { many_vports 1 "$2" && many_vports 193 $((192 + $1 - $2)); } | awk -v to="$TMP/vports" '{
        n = substr($1, 2) + 0
        group = (n - 1) % (n > 192 && n <= 465 ? 15 : 192) + 1
        print $0, "--tag app=app" group >(to (n <= 192 ? 0 : n % 3)) }'
    for i in 0 1 2; do
        ctl_on "${HOSTS[i]}" vport apply "$TMP/vports$i" >"$TMP/out" 2>&1 ||
            because "$(tail -n 3 "$TMP/out")" || return 1
    done
    until_true 300 listed $(($1 + 12)) && vms_call "$2"
}
# The VMs keep running, since addresses lose their tags with the carrier.
vms_call() {
    [[ -z ${VMS:-} ]] || { kill "$VMS" && wait "$VMS"; }
    background vms on a python3 "$HERE/support/many_calls.py" "$1" stay
    VMS=$LAST
    until_true 120 grep -q called "$TMP/vms"
}
listed() { [[ $(ask vport-list '{}' | jq length) == "$1" ]]; }
TOKEN=$(ctl_on a token add script --role viewer)
# ask OPERATION ARGUMENTS: prints the result
ask() {
    on a curl -sf --cacert "$TMP/ca-${HOST_INSTANCE[a]}.pem" --oauth2-bearer "$TOKEN" --json "$2" \
        "$API_URL/api/v1/operations/$1" | jq -e .result
}

must "the fleet grows to 300 vports" grow 288 15
it "each view shows them" measure 300 "${DFW_LOADS:-1}"
VPORTS=${DFW_VPORTS:-10000}
must "the fleet grows to $VPORTS vports in 200 groups" grow $((VPORTS - 12)) 192
# A new link begins with several requests for each vport. The question comes after them.
link_holds() {
    syncd_end_on c TERM && syncd_on c && cluster_whole &&
        until_true 120 ctl_on a flow history --most 1 || because "host c is silent" || return 1
    ! grep -m 1 "cannot tell dfw" "$TMP"/dfw*d-?.log >"$TMP/out" ||
        because "$(cat "$TMP/out")"
}
must "the daemons keep their link, also after a restart of dfwsyncd" link_holds
it "each view shows them" measure "$VPORTS" "${DFW_LOADS:-1}"
finds() {
    holds "delete sessionStorage.layouts" &&
        view map && shows "lines: search" footer && holds "!overlaps() && the('.node .more')" &&
        holds "crossings() < 2 && card('app14').getBoundingClientRect().height >= 36" &&
        holds "all('.directory option').length > 192 && the('.directory option.bad', 'app14')" &&
        click "the('.directory option', 'app60')" && holds "card('app30') && card('app121')" &&
        holds "!overlaps()" && picture chosen && browse key Escape && fill find app177 &&
        holds "card('app177') && card('app88')" && picture search &&
        view "vms?find=p$((VPORTS - 12))" && shows "p$((VPORTS - 12))" tbody &&
        view vms && press "Show more" && holds "all('tbody tr').length == 200"
}
it "the map lists all groups and draws a part, and a search finds any group or VM" finds
others() {
    local name
    for name in "$@"; do
        view "$name" && echo "# $name: $SAID ms" && holds "!the('main .note.bad, .banner.bad')" ||
            return 1
    done
}
it "the tabs and options of the views work" others "map?"{hosts=1,by=group,last=30d} \
    "flows?tab=history" "policy?tab="{edit,history} "vms?vm=p5000"
reviews() {
    view "map?focus=tag:app60" && press "Suggest rules" && shows "No active flow would end" &&
        shows "No past flow would have been blocked" && holds "performance.now() | 0" &&
        echo "# from the map to the review: $SAID ms" && picture review &&
        holds "inSight(the('.review h2')) && inSight(the('.cm-line', '# Generated'))" &&
        press "Discard the draft"
}
it "a suggestion for one group is reviewed" reviews
# same FILTER OPERATION ARGUMENTS ARGUMENTS
same() {
    ask "$2" "$3" | jq -e "$1" >"$TMP/one" && ask "$2" "$4" | jq -e "$1" >"$TMP/other" &&
        diff "$TMP/one" "$TMP/other" >"$TMP/out" || because "$2: $(head "$TMP/out")"
}
shortcuts() {
    same '.[:50]' vport-list '{}' '{"most": 50}' &&
        same '.[:9]' vport-list '{"match": "app=app7"}' '{"match": "app=app7", "most": 9}' &&
        same 'map(select(.name | startswith("fleet/")) | [.name, .packets, .flows])' rules '{}' \
            '{"only_hits": true}' && grep -q '[1-9][0-9],$' "$TMP/one"
}
it "a page of the vports, and the hits alone, agree with the whole lists" shortcuts
busiest() {
    ctl_on b -j flow list --addr 10.100.0.0/16 --sort rate --most 2 >"$TMP/out" 2>&1 &&
        jq -e 'map([.src_name, .dst_name]) == [["p49", "p99"], ["p49", "p99"]]' "$TMP/out" \
            >/dev/null || because "$(head -c 600 "$TMP/out")"
}
it "a host with more flows than fit into an answer sends its busiest" busiest
knows() { ctl_on a flow list --to "$1" >/dev/null 2>&1; }
journal() {
    knows p200 && ctl_on c vport del p200 >/dev/null && until_true 60 not knows p200 &&
        ctl_on c vport add new --mac 02:00:00:02:00:01 >/dev/null && until_true 60 knows new
}
it "the names follow the changes on another host" journal
editor() {
    { printf 'tier own applied-to tag app=app60 {\n}\n' && ctl_on a policy show; } |
        apply_on a --wait 120 && view audit && log_in_anew eve --role editor --tier own &&
        others map flows drops policy vms && holds "all('tbody tr').length < 100"
}
it "an editor gets his part" editor
it "no script has failed" no_errors
echo >&"$REQUESTS"
wait "$REFERENCE"
