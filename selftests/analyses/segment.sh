#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Types the tutorial "From running VMs to an enforced policy", under the traffic of the test bed's
# monitor and the noise of real guests. `vport adopt` finds them in the files of Proxmox VE, with
# their addresses. analyses/bed_segment.sh has guests without any, and step 7 with systemd.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
for program in dnsmasq busybox; do
    command -v $program >/dev/null || skip_all "no $program"
done
PAGE=tutorial/segment.md
NAMES=("" web1 db1 dhcp1 lab1 db2)
SECOND=10.77.0.99
export DFW_HOOK_PVE=$TMP/pve
host_up
cd "$TMP" || exit 1

dfwctl() { ctl "$@"; }
# types STEP [LINES]: runs the commands of that step, or those that sed's address selects
types() {
    local lines line
    mapfile -t lines < <(sed -n "/^## $1\\./,/^## /s/^    # //p" "$ROOT/docs/$PAGE" |
        sed -n "${2-}p")
    ((${#lines[@]})) || because "step $1 has no commands" || return 1
    for line in "${lines[@]}"; do
        printf '%s\t%s\n' "$PAGE" "$line" >>"${DFW_TYPED:-/dev/null}"
        eval "$line" >out 2>&1 || because "$line: $(cat out)" || return 1
    done
}
# holds FILTER words of dfwctl..
holds() { ctl -j "${@:2}" | jq -e "$1" >/dev/null || because "$(ctl "${@:2}" 2>&1)"; }
states() {
    holds "[.applications[] | .name + \" \" + .state] | join(\", \") == \"$1\"" vport readiness
}

guest() {
    vm_up "$1" && ip -n "$HOST" link set "tap$1" down &&
        ip -n "$HOST" link set "tap$1" name "veth10$1i0" up || return 1
    printf 'hostname: %s\nnet0: name=eth0,bridge=br0,hwaddr=%s,ip=%s/24,ip6=%s/64\n' \
        "${NAMES[$1]}" "${VM_MAC[$1]}" "${VM_IP[$1]}" "${VM_IP6[$1]}" >"pve/local/lxc/10$1.conf"
}
gets_lease() { saying "$@" -fnq -t 10 -T 2 -s /bin/true; }
# Each guest joins and leaves multicast groups, and the wire looks for the VMs anew.
daily_work() {
    local n change
    for change in add del; do
        for n in 1 2 3 4 5; do
            ip -n "${VM[n]}" address $change 239.1.1.1/32 dev eth0 autojoin &&
                ip -n "${VM[n]}" address $change ff05::9/128 dev eth0 autojoin || return 1
        done
        ip -n "$WIRE" neigh flush all
        gets_lease in_wire busybox udhcpc -i w0 && gets_lease in_vm 4 busybox udhcpc -Bi eth0 &&
            opens "$WIRE" $SECOND 1433 && opens "$WIRE" "${VM_IP6[4]}" 443 || return 1
    done
}
node() { echo "${NAMES[$1]},${VM[$1]},${VM_IP[$1]},${VM_IP6[$1]}"; }
site() {
    local node=nodes/${HOSTNAME%%.*}
    mkdir -p "pve/$node/lxc" && ln -s "$node" pve/local && guest 1 && guest 2 && guest 3 &&
        guest 4 && guest 5 && ip -n "${VM[2]}" address add $SECOND/24 dev eth0 &&
        listen "${VM[2]}" 1433 && listen "${VM[4]}" 443 && dfwd_start || return 1
    background dnsmasq in_vm 3 dnsmasq -d -C /dev/null -p 0 --no-ping \
        --dhcp-host="${VM_MAC[4]},${VM_IP[4]}" \
        --dhcp-range=10.77.0.100,10.77.0.150,1h --dhcp-leasefile="$TMP/leases"
    daily_work || return 1
    background monitor /usr/bin/python3 "$HERE/support/nspawn/monitor.py" --late-probes 30 \
        "wire,$WIRE,$WIRE_IP,$WIRE_IP6" "$(node 1)" "$(node 2)"
    MONITOR=$LAST
    until_true 60 grep -qx ready monitor
}
must "five guests run without dfw" site

adopts() { types 1 && daily_work; }
must "they are adopted, and keep working" adopts
looks() {
    types 2 1,2 && grep -q "^db1 .* $SECOND " out && grep -q '^dhcp1  *dhcp-server' out ||
        because "$(cat out)" || return 1
    states "db-prod not ready, dhcp-prod not ready, web-prod ready, web-test ready"
}
it "only the second address and the DHCP server are not ready" looks
mends() {
    saying ctl vport set db1 --ip +$SECOND && types 2 '3,$' &&
        states "db-prod ready, dhcp-prod check, web-prod ready, web-test ready"
}
must "once they are declared, only the server's next lease is awaited" mends
# The wire must be allowed to the monitor's forbidden port, as the control of its probes.
suggests() {
    daily_work && types 3 &&
        echo "tier control { wire: allow in from $WIRE_IP, $WIRE_IP6 service ssh, udp 22 }" \
            >>site.dfw &&
        types 4 && daily_work
}
must "the suggestion is applied with an assertion" suggests
is_ready() { types 5 && states "db-prod ready, dhcp-prod ready, web-prod ready, web-test ready"; }
it "all are ready" is_ready
it "nothing has been dropped so far" holds '[.[] | .in.reasons[], .out.reasons[]] == []' stats
it "each guest has heard the others' noise" \
    holds 'all(any(.in.would_drop[]; .reason == "for-others"))' stats
# An adopted connection pays for its probe with the next segment, from whichever end that comes.
enforces() {
    types 6 1,2 && daily_work && types 6 '3,$' && holds 'all(.state == "enforcing")' vport list &&
        holds 'all(.would_drop)' drops && holds 'all(.in | .dropped.packets ==
            ([.reasons[] | select(.reason == "adopting").packets] | add // 0))' stats
}
it "they enforce, keep working, and report no drop" enforces
it "the test machine cannot reach the database" closed "${VM[4]}" $SECOND 1433
unharmed() {
    kill "$MONITOR" && wait "$MONITOR" &&
        [[ $(sort monitor | paste -sd,) == "now db1 filtered,now web1 filtered,ready" ]] ||
        because "$(cat monitor)"
}
it "the monitor has lost nothing, and finds its guests filtered" unharmed

# tag_in_proxmox N TAGS
tag_in_proxmox() {
    sed -i '/^tags:/d' "pve/local/lxc/10$1.conf" && echo "tags: $2" >>"pve/local/lxc/10$1.conf"
}
follows() {
    saying in_host "$BUILD/dfw-follow" -i "$ID" proxmox "folder=$TMP/pve" rules=none --once "$@"
}
overrides() { ctl -j status | grep -q setting-overridden; }
hands_over() {
    tag_in_proxmox 1 'app-web;env-prod' && tag_in_proxmox 2 'app-db;env-prod' &&
        tag_in_proxmox 3 'app-dhcp;env-prod' && tag_in_proxmox 4 'app-web;env-test' &&
        tag_in_proxmox 5 'app-db;env-prod' && follows --take-ownership && types 7 '/vm show/' &&
        grep -q '^profile  *dhcp-server  *operator' out && not overrides &&
        holds 'all(.[].settings[] | select(.setting | startswith("tags."));
            .source == "proxmox")' vm list
}
it "the follower takes the tags over, and no setting overrides the platform's" hands_over
warns() { ctl policy lint | grep -q "$1"; }
# The test's uplink is a veth, which status takes for a guest's device.
ends_without_warning() {
    warns "registered tags" && warns "rests on addresses" || because "$(ctl policy lint)" ||
        return 1
    echo 'user-tag-access: user-allow=none' >pve/datacenter.cfg && follows addresses=all &&
        types 8 && saying grep -q '<table' report.html && saying ctl policy lint --exit-code &&
        holds 'all(.problems[]?; tostring | test("unguarded.*up0|up0.*unguarded"))' status
}
it "with the tutorial's settings, its last step leaves no warning" ends_without_warning
retags() {
    tag_in_proxmox 1 'app-web;env-test' && follows && holds '.tags.env == "test"' vm show web1 &&
        not overrides && saying ctl vport set web1 --tag +env=prod && overrides
}
it "a tag then changes in Proxmox VE; only another value in dfw is an override" retags
