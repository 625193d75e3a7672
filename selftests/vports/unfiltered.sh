#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A NIC that Proxmox VE does not filter passes the same random frames as a bridge without dfw.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root

PVE=$TMP/pve
quiet() { "$@" >"$TMP/out" 2>&1 || because "$*: $(cat "$TMP/out")"; }
arrivals() { /usr/bin/python3 "$HERE/vports/unfiltered.py" "$WIRE" w0 "${VM[1]}" eth0 | sort; }
# follows DATACENTER NIC: with these two switches of the firewall
follows() {
    printf '[OPTIONS]\nenable: %s\n' "$1" >"$PVE/firewall/cluster.fw" &&
        printf 'name: router\nnet0: virtio=%s,bridge=br0,firewall=%s\n' "${VM_MAC[1]}" "$2" \
            >"$PVE/nodes/n1/qemu-server/100.conf" &&
        quiet nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" proxmox --once node=n1 \
            "folder=$PVE" rules=guests && quiet ctl vport on tap100i0 --wait 30
}
untouched() {
    arrivals | diff "$TMP/expected" - >"$TMP/diff" ||
        because "$(grep -c '^[<>]' "$TMP/diff") frames differ: $(ctl stats router)"
}

begin() {
    mkdir -p "$PVE/firewall" "$PVE/nodes/n1/qemu-server" &&
        printf '[OPTIONS]\nenable: 1\npolicy_in: ACCEPT\n' >"$PVE/firewall/100.fw" &&
        host_up && vm_up 1 && in_host sysctl -qew net.bridge.bridge-nf-call-{ip,ip6,arp}tables=0 &&
        ip -n "$HOST" link set tap1 down && ip -n "$HOST" link set tap1 name tap100i0 up &&
        pings "$WIRE" "${VM_IP[1]}" && arrivals >"$TMP/expected" &&
        (($(wc -l <"$TMP/expected") > 5000)) && dfwd_start
}
must "a bridge without dfw passes random frames" begin
filtered() { follows 1 1 && not untouched; }
it "a NIC with firewall=1 loses some" filtered
passes_all() { follows "$@" && untouched; }
it "one with firewall=0 passes them all" passes_all 1 0
it "so does any NIC while the datacenter's firewall is off" passes_all 0 1
with_uplink() { quiet ctl uplink add up0 && untouched; }
it "...also behind an uplink" with_uplink
blocks() {
    quiet ctl block "$WIRE_IP" && no_ping "$WIRE" "${VM_IP[1]}" && untouched &&
        quiet ctl unblock "$WIRE_IP"
}
it "a block stops its address, and nothing else" blocks
# A quarantine passes valid ARP, ND and DHCP, which a few frames happen to be.
quarantined() {
    quiet ctl quarantine router && arrivals >"$TMP/passed" && no_ping "$WIRE" "${VM_IP[1]}" &&
        not grep -Ev ' (0800|86dd) ' "$TMP/passed" && (($(wc -l <"$TMP/passed") < 20)) ||
        because "$(wc -l <"$TMP/passed") frames pass"
}
it "a quarantine stops them" quarantined
