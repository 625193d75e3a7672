#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Under five busy guests, dfw refuses nothing that conntrack accepts with the same limit. That limit
# is a setting of the whole machine, so the test shows instead that conntrack stays below it.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v conntrack >/dev/null || skip_all "needs conntrack"
LIMIT=1000
ORACLE=${ID}ct
space_add "$HOST"
space_add "$ORACLE"

begin() {
    local n space
    dfwd_start && apply <<END || return 1
profile default { max-flows $LIMIT }
allow in service tcp 443, udp 443
allow out service udp 53, udp 161
default drop
END
    for n in {1..5}; do
        for space in "$HOST" "$ORACLE"; do
            /usr/bin/python3 "$HERE/support/guest_load.py" "$space" "$n" plug || return 1
        done
        saying ctl vport add "vm$n" --dev "tap$n" --mac "02:00:00:62:00:0$n" --ip "10.62.0.$n" \
            --adopt 0 || return 1
    done
    modprobe -q br_netfilter 2>/dev/null
    ip netns exec "$ORACLE" sysctl -qw net.bridge.bridge-nf-call-iptables=1 &&
        ip netns exec "$ORACLE" nft 'table ip t { chain c {
            type filter hook forward priority 0; policy drop
            ct state established accept; ct state new th dport { 53, 161, 443 } accept; }; }'
}
must "five guests behind dfw, and behind conntrack" begin

plays() {
    dfwd_end KILL &&
        /usr/bin/python3 -B "$HERE/datapath/busy_guests.py" "$HOST" "$ORACLE" 370 >"$TMP/results"
}
must "they are busy for six minutes, with dfwd dead" plays

as_conntrack() {
    local by_dfw by_conntrack entries
    read -r _ by_dfw by_conntrack entries < <(grep "^$1 " "$TMP/results")
    ((by_dfw == 0 && by_conntrack == 0 && entries > LIMIT / 2 && entries <= LIMIT)) ||
        because "dfw refused $by_dfw, and conntrack $by_conntrack with $entries entries"
}
for load in resolver quic_server poller proxy vanishing_clients; do
    it "${load/_/ }: nothing is refused" as_conntrack "$load"
done

# check_names_guest FIRST COUNT: opens further connections behind conntrack alone
check_names_guest() {
    mkdir -p "$TMP"/pve/{firewall,nodes/n1/qemu-server} &&
        printf '%s\n' 'name: proxy' 'net0: virtio=02:00:00:62:00:04,bridge=sw4' \
            'ipconfig0: ip=10.62.0.4/24' >"$TMP/pve/nodes/n1/qemu-server/104.conf" &&
        /usr/bin/python3 "$HERE/support/guest_load.py" "$ORACLE" 4 connect "$@" >/dev/null
    nsenter --net="/run/netns/$ORACLE" "$BUILD/dfw-follow" -i "$ID" proxmox --check \
        "folder=$TMP/pve" node=n1 >"$TMP/check" 2>&1
    grep -q '^Busy: guest proxy.*max-flows' "$TMP/check" || because "$(cat "$TMP/check")"
}
it "Proxmox VE's --check is silent on a guest with 50,000 connections" \
    not check_names_guest 30000 50000
it "...and names it at 80 % of the default limit" check_names_guest 80000 3000
