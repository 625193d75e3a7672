#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# VMs on macvtaps of the host's NIC. The egress of such a device comes from the VM.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
ip -n "$HOST" link del br0
ip -n "$HOST" link add probe0 link up0 type macvtap 2>/dev/null || skip_all "no macvtap"
ip -n "$HOST" link del probe0

# plug N DEVICE: VM N gets a NIC, and the host a macvtap with the NIC's MAC, as with libvirt
RELAY=()
plug() {
    local n=$1 node
    [[ -e /run/netns/${VM[n]} ]] || vm_space "$n"
    ip -n "$HOST" link add "$2" link up0 address "${VM_MAC[n]}" type macvtap mode bridge &&
        in_host sysctl -qw "net.ipv6.conf.$2.disable_ipv6=1" && ip -n "$HOST" link set "$2" up &&
        node=$(macvtap_node "$2") || return 1
    background "relay$n" in_vm "$n" /usr/bin/python3 -S "$HERE/vports/macvtap.py" "$node"
    RELAY[n]=$LAST
    until_true 30 grep -q ready "$TMP/relay$n" || because "$(cat "$TMP/relay$n")" || return 1
    ip -n "${VM[n]}" -batch - <<END
link set eth0 address ${VM_MAC[n]} up
addr add ${VM_IP[n]}/24 dev eth0
addr add ${VM_IP6[n]}/64 dev eth0 nodad
END
}
unplug() {
    kill "${RELAY[$1]}" && until_true 30 not is_child "${RELAY[$1]}" && ip -n "$HOST" link del "$2"
}
hook() {
    nsenter --net="/run/netns/$HOST" env DFW_HOOK_SETTINGS=/dev/null DFW_HOOK_LOG="$TMP/no-log" \
        DFW_HOOK_INSTANCE="$ID" DFW_HOOK_DFWCTL="$DFWCTL" \
        "$ROOT/contrib/hooks/libvirt" "vm$1" start begin - <<END
<domain><name>vm$1</name>
  <metadata><vport xmlns='urn:dfw' ip='${VM_IP[$1]},${VM_IP6[$1]}'/></metadata>
  <devices><interface type='direct'>
    <mac address='${VM_MAC[$1]}'/><source dev='up0' mode='bridge'/><target dev='$2'/>
  </interface></devices></domain>
END
}
is_on() { [[ $(ctl -j vport on "$2" | jq -r '.[0].vport') == "$1" ]]; }
on() { until_true 30 is_on "$@" || because "$(ctl vport list)"; }

begin() {
    plug 1 macvtap0 && plug 2 macvtap1 && listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001 &&
        listen "${VM[2]}" 7000 && listen "${VM[2]}" 7001 && listen "$WIRE" 7000 &&
        listen "$WIRE" 7001 && dfwd_start && apply <<'END'
profile learns { learn-addresses on; learned-seconds 4 }
profile narrow { max-half-open 16 }
default in drop
default out drop
inwards:  allow in service tcp 7000, ping
outwards: allow out service tcp 7001, ping
between:  allow from 10.77.0.1 to 10.77.0.2 service tcp 7000
refusal:  reject service tcp 7002
END
}
must "two VMs on macvtaps" begin
named() {
    opens "$WIRE" "${VM_IP[1]}" 7001 && opens "${VM[1]}" "$WIRE_IP" 7000 &&
        opens "${VM[1]}" "${VM_IP[2]}" 7001 || return 1
    [[ $(ctl -j status | jq -c '[.unguarded[] | select(.on == "macvtap").device]') == \
        '["macvtap0","macvtap1"]' ]] || because "$(ctl status)"
}
it "without vports all passes, and status names both devices" named

by_mac() {
    ctl vport add vm1 --mac "${VM_MAC[1]}" --ip "${VM_IP[1]}" --ip "${VM_IP6[1]}" &>"$TMP/out" &&
        grep -q enforcing "$TMP/out" && on vm1 macvtap0 || because "$(cat "$TMP/out")"
}
must "a vport finds its macvtap by the MAC" by_mac
by_hook() { hook 2 macvtap1 2>"$TMP/out" && on vm2 macvtap1 || because "$(cat "$TMP/out")"; }
must "libvirt's hook makes the vport of an interface of type direct" by_hook

# counted DIRECTION REASON: the packets that vm1 has dropped
counted() {
    ctl -j stats vm1 | jq --arg d "$1" --arg r "$2" \
        '[.. | objects | .[$d]?.reasons[]? | select(.reason == $r).packets] | add // 0'
}
directions() {
    local in out
    in=$(counted in default) out=$(counted out default)
    opens "$WIRE" "${VM_IP[1]}" 7000 && opens "${VM[1]}" "$WIRE_IP6" 7001 &&
        closed "$WIRE" "${VM_IP6[1]}" 7001 && (($(counted in default) > in)) &&
        (($(counted out default) == out)) && closed "${VM[1]}" "$WIRE_IP" 7000 ||
        because "$FAIL_REASON $(ctl stats vm1)"
}
it "rules hold in their own direction" directions
neighbours() { opens "${VM[1]}" "${VM_IP[2]}" 7000 && closed "${VM[1]}" "${VM_IP[2]}" 7001; }
it "...also between two macvtaps of one NIC" neighbours
counts_forged() { (($(counted out source-address) + $(counted out arp-spoof) > 0)); }
forged() {
    ip -n "${VM[1]}" addr add 10.77.0.99/24 dev eth0 &&
        no_ping "${VM[1]}" "$WIRE_IP" -I 10.77.0.99 && until_true 30 counts_forged &&
        ip -n "${VM[1]}" addr del 10.77.0.99/24 dev eth0 || because "$(ctl stats vm1)"
}
it "a forged source drops" forged
# Nothing listens at that port. So the counter shows that the answer was dfw's.
rejects() {
    local in out
    in=$(counted in rejected) out=$(counted out rejected)
    refused "$WIRE" "${VM_IP[1]}" 7002 && refused "${VM[1]}" "$WIRE_IP6" 7002 &&
        (($(counted in rejected) > in && $(counted out rejected) > out))
}
it "a reject reaches the sender on either side" rejects

learned() { ctl -j vport show vm3 | jq -e --arg a "$1" 'any(.learned_ips[]; . == $a)' >/dev/null; }
asked() { ip -n "${VM[3]}" neigh show 192.0.0.8 | grep -q "fe${VM_MAC[3]#??}"; }
outcome() { grep -q "\"address\":\"$1\".*\"outcome\":\"$2\"" "$TMP/watch"; }
learns() {
    watch_events && ctl vport add vm3 --mac "${VM_MAC[3]}" --profile learns &>/dev/null &&
        plug 3 macvtap2 && on vm3 macvtap2 &&
        until_true 30 in_vm 3 ping -n -q -c 1 -W 1 "$WIRE_IP" &&
        until_true 30 learned "${VM_IP[3]}" &&
        until_true 30 asked || because "$(ctl vport show vm3; ip -n "${VM[3]}" neigh)" || return 1
    ip -n "$WIRE" addr add 10.77.0.98/24 dev w0 && ip -n "${VM[3]}" addr add 10.77.0.98/24 dev eth0
    in_vm 3 ping -n -q -c 1 -W 1 -I 10.77.0.98 "$WIRE_IP" >/dev/null
    until_true 30 outcome 10.77.0.98 in-use &&
        not learned 10.77.0.98 || because "$(cat "$TMP/watch")"
}
it "a vport that learns asks its VM, and asks the network" learns

# With space for 16 half-open flows, unanswered SYNs of a new address bring challenges.
challenges() {
    ip -n "$WIRE" addr add 10.77.0.97/24 dev w0 || return 1
    ctl vport set vm2 --profile narrow >/dev/null && in_vm 2 nft -f - <<<"table ip t {
chain c { type filter hook input priority 0; tcp sport 30000-30099 drop; }
}" || return 1
    in_wire /usr/bin/python3 -S -c "
import socket, time
for port in range(30000, 30100):
    with socket.socket() as s:
        s.setblocking(False); s.bind(('10.77.0.97', port))
        s.connect_ex(('${VM_IP[2]}', 7000))
        time.sleep(0.005)"
    (($(dropped vm2 syn-challenge) > 0 && $(dropped vm2 syn-proven) > 0)) ||
        because "$(ctl stats vm2)" || return 1
    ctl vport set vm2 --profile default >/dev/null
}
it "a challenge reaches the sender of a SYN" challenges

goes_on() {
    talk kept "$WIRE" "${VM_IP[1]}" 7000 && "$@" && talks kept && kill "$LAST" && directions
}
restart() { dfwd_end KILL && dfwd_start && on vm1 macvtap0; }
it "a restart keeps connections and rules" goes_on restart
takes_over() { dfwd_takes_over && on vm1 macvtap0 && rejects; }
it "...and so does an upgrade to other maps" goes_on takes_over

with_clsact() {
    printf '[daemon]\nhook = clsact\n' >"$TMP/clsact.conf"
    dfwd_end TERM && unplug 1 macvtap0 && plug 1 macvtap7 &&
        dfwd_start -c "$TMP/clsact.conf" && on vm1 macvtap7 && directions && rejects
}
it "the VM returns with another device name, here with the clsact hook" with_clsact
