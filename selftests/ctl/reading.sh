#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The reading commands answer for every vport on every host, by names, and without dfwsyncd.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
must "three hosts" cluster_up a b c

fleet() {
    vm_on a 1 --tag app=web && vm_on b 2 --tag app=db,site=x && vm_on c 3 --tag app=web &&
        apply_on a <<EOP || return 1
service shop { tcp 7000 }
default in drop
default out allow
tier app {
    open: allow in service shop, https, ping
}
EOP
    listen "${VM[2]}" 7000 && listen "${VM[3]}" 443 &&
        until_true 30 pings "${VM[1]}" "${VM_IP[2]}" &&
        until_true 30 pings "${VM[1]}" "${VM_IP[3]}" &&
        talk db "${VM[1]}" "${VM_IP[2]}" 7000 && talk db3 "${VM[3]}" "${VM_IP[2]}" 7000 &&
        talk web "$WIRE" "${VM_IP[3]}" 443 && closed "${VM[1]}" "${VM_IP[2]}" 22
}
must "three VMs with connections and drops" fleet

# says HOST PATTERN COMMAND...
says() {
    ctl_on "$1" "${@:3}" >"$TMP/out" 2>&1 && grep -Eq -- "$2" "$TMP/out" ||
        because "on $1, ${*:3}: $(cat "$TMP/out")"
}
everywhere() {
    local host
    for host in a b c; do
        until_true 30 says "$host" "$@" || says "$host" "$@" || return 1
    done
}
it "vport show knows another host's vport" everywhere '^device +tap2' vport show vm2
it "flow list has its flows, by name" everywhere '^vm2 +tcp +in +vm1:[0-9]+ +vm2:shop ' \
    flow list --vport vm2
it "...and by number with -n" everywhere " ${VM_IP[1]}:[0-9]+ +${VM_IP[2]}:7000 " flow list -n
it "flow list --pairs joins the ends" \
    everywhere 'vm1:[0-9]+ +vm2:shop +vm1@a .* vm2@b ' flow list --pairs
it "drops has names" everywhere '^b .* vm1:[0-9]+ +vm2:ssh +default' drops --from vm1 --port ssh
it "trace follows a packet over two other hosts" everywhere '^vm2@b, to the VM' \
    trace --from vm3 --to vm2 shop
it "rules reads its rules" everywhere '^in +0 +app/open +allow +[1-9]' rules vm2
uplinks() {
    ctl_on b uplink add up0 >/dev/null && says a '^b +up0 +attached' uplink list &&
        says a '"host":"b"' -j uplink list --counters up0 &&
        refuses 2 "no uplink" ctl_on a uplink list --counters up1
}
it "uplink list and stats show the uplinks of other hosts" uplinks

# selects "VPORT:DPORT ..." OPTION...: the TCP flows that host c lists
selects() {
    local got
    got=$(ctl_on c -j flow list --proto tcp --state tcp-established "${@:2}" |
        jq -r 'map("\(.vport):\(.dport)") | sort | join(" ")')
    [[ $got == "$1" ]] || because "${*:2}: $got"
}
filters() {
    selects "vm1:7000 vm2:7000 vm2:7000 vm3:443 vm3:7000" &&
        selects "vm3:443 vm3:7000" --local && selects "vm1:7000" --host a &&
        selects "vm1:7000 vm2:7000" --addr vm1 && selects "vm2:7000 vm3:7000" --from vm3 &&
        selects "vm3:443" --to vm3 && selects "vm3:443" --from "$WIRE_IP" &&
        selects "vm3:443" --port https && selects "vm3:443" --service "tcp 400-500" &&
        selects "" --service "udp 443" && selects "vm1:7000 vm2:7000" --from vm1 --service shop &&
        selects "vm1:7000 vm2:7000 vm2:7000 vm3:7000" --tag app=db,site=x &&
        selects "vm2:7000 vm3:7000" --tag app=db --addr "${VM_IP[3]}"
}
it "filters take names of VMs and services, and tags" filters
unknown() {
    refuses 2 'no vport "vm9"' ctl_on a flow kill --addr vm9 &&
        refuses 2 'no vport has "app=db,site=y"' ctl_on a flow kill --tag app=db,site=y &&
        refuses 2 "at most 256 tags" ctl_on a drops --tag "$(printf 's=x,%.0s' {1..256})app=db" &&
        refuses 2 "did you mean 'https'" ctl_on a drops --port htps &&
        refuses 2 "no vport" ctl_on a flow list --vport vm9 && talks db
}
it "an unknown name is wrong input" unknown

heard() {
    closed "${VM[1]}" "${VM_IP[3]}" 23 && closed "${VM[1]}" "${VM_IP[2]}" 23 &&
        grep -q 'drop .* vm1:[0-9]* > vm2:telnet .* host=b' "$TMP/watch"
}
watches() {
    background watch ctl_on a watch --drops --to vm2
    until_true 30 heard && ! grep -q vm3 "$TMP/watch" || because "$(cat "$TMP/watch")"
    kill "$LAST"
}
it "watch hears another host" watches

top_of() { mux_runs "$1" "nsenter --net=/run/netns/${HOST_SPACE[a]} $DFWCTL -i ${ID}a top ${*:2}"; }
top_fits() {
    top_of 80 -n --port shop &&
        shows "^b +vm2 +tcp +${VM_IP[1]}:[0-9]{5} ${VM_IP[2]}:7000 +[a-z-]+~ " &&
        mux send-keys 1 && shows '^HOST VPORT ' && mux send-keys h && shows '^VPORT '
}
if command -v tmux >/dev/null; then
    it "top shows all hosts, keeps addresses whole, and marks texts that it cuts" top_fits
    mux kill-server
fi

kills() { says a '^2 flows killed' flow kill --from vm3 --service shop && silent db3 && talks db; }
it "flow kill ends the flows of a VM at both ends" kills

alone() {
    says a ready status && ! grep -q dfwsyncd "$TMP/out" && syncd_end_on a KILL &&
        ! ctl_on a status >"$TMP/out" && grep -q 'dfwsyncd-down: .*does not run' "$TMP/out" &&
        says a '^vm1 .* vm2:shop ' flow list --vport vm1 || return 1
    for command in "vport list" "flow list" "flow list --pairs" "drops --all" rules \
        "status --drift" "trace --from vm1 --to vm2 shop"; do
        # shellcheck disable=SC2086
        refuses 4 "other hosts are missing" ctl_on a $command && [[ -s $TMP/out ]] ||
            because "$command: $(cat "$TMP/err")" || return 1
    done
    refuses 4 "host a" ctl_on b flow list && grep -q '^vm3 ' "$TMP/out"
}
it "without dfwsyncd a host says so, and answers for itself" alone
no_daemon() {
    dfwd_end_on a KILL && says a '^vm1 .* vm2:shop ' flow list --local --to vm2 &&
        says a enforcing vport show vm1 && says a app/open rules vm1
}
it "...even without dfwd" no_daemon
