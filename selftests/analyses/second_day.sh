#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Types docs/how-to/second-day.md at a site that enforces a suggested policy. The real dfw-follow
# reads the guests from the files of Proxmox VE. analyses/world_second_day.c has random sites.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
PAGE=how-to/second-day.md
NAMES=("" web1 db1 lab1 wiki1 web3 gw1 behind)
WEB=1 DB=2 LAB=3 WIKI=4 CLONE=5 ROUTER=6 BEHIND=7
BEHIND_IP=10.78.0.7
GUESTS=$TMP/pve/nodes/a/qemu-server
host_up
cd "$TMP" || exit 1

dfwctl() { ctl "$@"; }
# types HEADING [LINES]: runs the commands below that heading, or those that sed's address selects
types() {
    local lines line
    mapfile -t lines < <(sed -n "/^## $1/,/^## /s/^    # //p" "$ROOT/docs/$PAGE" | sed -n "${2-}p")
    ((${#lines[@]})) || because "\"$1\" has no commands" || return 1
    for line in "${lines[@]}"; do
        printf '%s\t%s\n' "$PAGE" "$line" >>"${DFW_TYPED:-/dev/null}"
        eval "$line" >typed 2>&1 || because "$line: $(cat typed)" || return 1
    done
}
printed() { grep -q -- "$1" typed || because "\"$1\" is not in: $(cat typed)"; }
# soon_prints HEADING LINE PATTERN: the flow log takes a few seconds
soon_prints() { until_true 30 prints "$@" || prints "$@"; }
prints() { types "$1" "$2" && printed "$3"; }
is_so() { ctl -j "${@:2}" | jq -e "$1" >/dev/null; }
# holds FILTER words of dfwctl..
holds() { until_true 30 is_so "$@" || because "$(ctl "${@:2}" 2>&1)"; }
# The test's uplinks are veths, which status takes for the devices of guests.
has_no_warning() {
    holds 'all(.problems[]?; .name == "unguarded" and (tostring | test("up[01]")))' status
}
calls() { opens "${VM[$1]}" "${VM_IP[$2]}" "$3"; }
cannot_call() { closed "${VM[$1]}" "${VM_IP[$2]}" "$3"; }

# ---- the platform --------------------------------------------------------------------------------

# nic N INDEX MAC ADDRESS: on the bridge with that index
nic() {
    local tap=tap10$1i$2
    printf '%s\n' "net$2: virtio=$3,bridge=br$2" "ipconfig$2: ip=$4/24" >>"$GUESTS/10$1.conf"
    ip -n "${VM[$1]}" link add "eth$2" address "$3" type veth peer name "$tap" netns "$HOST" &&
        in_host sysctl -qw "net.ipv6.conf.$tap.disable_ipv6=1" &&
        in_vm "$1" sysctl -qw "net.ipv6.conf.eth$2.disable_ipv6=1" &&
        ip -n "$HOST" link set "$tap" master "br$2" up &&
        ip -n "${VM[$1]}" address add "$4/24" dev "eth$2" &&
        ip -n "${VM[$1]}" link set "eth$2" up &&
        holds "any(.dev == \"$tap\" and (.state | test(\"enforcing|monitoring\")))" vport list
}
# creates N [MAC]
creates() {
    echo "name: ${NAMES[$1]}" >"$GUESTS/10$1.conf" &&
        nic "$1" 0 "${2:-${VM_MAC[$1]}}" "${VM_IP[$1]}"
}
destroys() {
    ip -n "${VM[$1]}" link del eth0 && rm "$GUESTS/10$1.conf" &&
        holds "all(.name != \"${NAMES[$1]}\")" vport list
}

daily_work() {
    calls $WEB $DB 5432 && opens "$WIRE" "${VM_IP[WEB]}" 443 &&
        opens "$WIRE" "${VM_IP[LAB]}" 443
}
first_day() {
    local n
    for n in "${!NAMES[@]}"; do ((n == 0)) || vm_space "$n" || return 1; done
    mkdir -p "$GUESTS" && echo 'user-tag-access: user-allow=none' >pve/datacenter.cfg &&
        printf 'profile default { monitor on }\ndefault allow\n' >open.dfw && dfwd_start &&
        saying ctl policy apply open.dfw || return 1
    background follower nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" proxmox \
        "folder=$TMP/pve" node=a rules=none addresses=all
    creates $WEB && creates $DB && creates $LAB &&
        saying ctl vport set web1 --tag app=web,env=prod &&
        saying ctl vport set db1 --tag app=db,env=prod &&
        saying ctl vport set lab1 --tag app=web,env=test &&
        listen "${VM[WEB]}" 443 && listen "${VM[LAB]}" 443 && listen "${VM[DB]}" 5432 &&
        listen "$WIRE" 25 && daily_work && holds '.flows >= 3' policy suggest &&
        ctl policy suggest | sed 's/monitor on/monitor off/' >site.dfw &&
        echo 'assert drop from tag env=test to tag app=db' >>site.dfw &&
        saying ctl policy apply site.dfw && daily_work
}
must "three guests enforce a suggested policy" first_day

# ---- the page ------------------------------------------------------------------------------------

wiki_works() { calls $WIKI $DB 5432 && opens "${VM[WIKI]}" "$WIRE_IP" 25; }
offers() {
    creates $WIKI && listen "${VM[WIKI]}" 443 && types "Add an application" 1 &&
        opens "$WIRE" "${VM_IP[WIKI]}" 443 && opens "${VM[WIKI]}" "$WIRE_IP" 25 &&
        cannot_call $LAB $WIKI 443 && cannot_call $WIKI $DB 5432 &&
        soon_prints "Add an application" 2 "wiki-prod-to-db-prod" && printed "lab1 to wiki1"
}
must "a new application is offered the rules that it lacks" offers
adds() {
    types "Add an application" 3,4 && printed "wiki-prod  *ready" &&
        types "Add an application" '5,$' && holds 'all(.state == "enforcing")' vport list &&
        wiki_works && opens "$WIRE" "${VM_IP[WIKI]}" 443 && cannot_call $LAB $WIKI 443
}
must "it gets the chosen ones, and enforces" adds

clones() {
    creates $CLONE && cannot_call $CLONE $DB 5432 && prints Clone 1 "app.*web" && types Clone 2 &&
        calls $CLONE $DB 5432
}
must "a clone is closed until it has the original's tags" clones
retags() {
    types Retag 1 && calls $CLONE $DB 5432 && types Retag 2 && cannot_call $CLONE $DB 5432
}
it "a retagged VM loses its former rights" retags

restores() { destroys $WIKI && creates $WIKI && prints Restore 1 "app.*wiki" && wiki_works; }
it "a restored VM works at once" restores
asks_to_settle() { ! types Restore 2 && printed "vm settle --same"; }
restores_with_new_mac() {
    destroys $WIKI && creates $WIKI "${VM_MAC[44]}" && ip -n "$WIRE" neigh flush all &&
        ip -n "${VM[DB]}" neigh flush all && cannot_call $WIKI $DB 5432 &&
        until_true 30 asks_to_settle && types Restore 3 && wiki_works &&
        has_no_warning
}
it "with a new MAC, a VM is doubtful until it is settled" restores_with_new_mac

retires() {
    destroys $WIKI && types Retire && says_no wiki cat site.dfw && creates $WIKI "${VM_MAC[44]}" &&
        saying ctl vport set wiki1 --tag app=wiki,env=prod && cannot_call $WIKI $DB 5432 &&
        destroys $WIKI && daily_work
}
it "a retired application leaves no rights behind" retires

network_behind() {
    ip -n "$HOST" link add br1 up type bridge && creates $ROUTER &&
        nic $ROUTER 1 "${VM_MAC[66]}" 10.78.0.1 && in_vm $ROUTER sysctl -qw net.ipv4.ip_forward=1 &&
        ip -n "${VM[BEHIND]}" link add eth0 up type veth peer name up1 netns "$HOST" &&
        ip -n "$HOST" link set up1 master br1 up &&
        ip -n "${VM[BEHIND]}" address add $BEHIND_IP/24 dev eth0 &&
        ip -n "${VM[BEHIND]}" route add default via 10.78.0.1 &&
        ip -n "$WIRE" route add 10.78.0.0/24 via "${VM_IP[ROUTER]}" &&
        listen "${VM[BEHIND]}" 443 && listen "${VM[ROUTER]}" 443
}
routes() {
    network_behind && types "Add a router" 1,3 && opens "$WIRE" $BEHIND_IP 443 &&
        soon_prints "Add a router" 4 "Added" && types "Add a router" 5,6 &&
        printed "gateway-prod  *ready" && types "Add a router" '7,$' &&
        holds 'all(.state == "enforcing")' vport list && opens "$WIRE" $BEHIND_IP 443 &&
        closed "$WIRE" $BEHIND_IP 22 && closed "$WIRE" "${VM_IP[ROUTER]}" 443
}
it "a router forwards what it has forwarded, and its own port stays closed" routes
is_tidy() {
    daily_work && saying ctl policy test --strict && saying ctl policy lint --exit-code &&
        has_no_warning
}
it "the assertions hold, and no warning stands" is_tidy
