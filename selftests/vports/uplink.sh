#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Uplinks: XDP drops what the vports would, and nothing else.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2

must "dfwd starts" dfwd_start
must "a vport" vport_add 1
must "another vport" vport_add 2
must "a policy" apply_open 7000
listen "${VM[1]}" 7000 && listen "${VM[2]}" 7000 && listen "$WIRE" 7000 || exit 1

# ---- the commands --------------------------------------------------------------------------------

it "no uplink: the list is empty" test "$(ctl -j uplink list)" == "[]"
it "a wrong mode is refused" unchanged refuses 2 "hook" ctl uplink add up0 --hook fast
it "a wrong name is refused" unchanged refuses 2 "not a valid device name" ctl uplink add up/0
it "an uplink that is not there cannot be changed" refuses 2 "no uplink" ctl uplink set up0 \
    --hook native
it "...nor removed" refuses 2 "no uplink" ctl uplink del up0
it "a vport's device cannot be an uplink" \
    unchanged refuses 2 "belongs to vport vm1" ctl uplink add tap1
it "uplink add" ctl uplink add up0
it "adding it twice is refused" refuses 2 "already" ctl uplink add up0
it "an uplink cannot be a vport's device" \
    unchanged refuses 2 "is an uplink" ctl vport add vm9 --dev up0 \
    --mac 02:00:00:00:77:99 --ip 10.77.0.99
it "on a veth pair auto does without XDP, and says why" test \
    "$(ctl -j uplink list | jq -r '.[0] | .hook + " " + .cause')" == "tc veth"
later() {
    ctl uplink add later0 >/dev/null && [[ $(hook_of later0) == none ]] ||
        because "$(ctl uplink list)" || return 1
    ip -n "$HOST" link add later0 type veth peer name later1 || return 1
    until_true 30 hooked later0 tc || because "$(ctl uplink list)" || return 1
    ip -n "$HOST" link del later0
    until_true 30 hooked later0 none || because "$(ctl uplink list)" || return 1
    ctl uplink del later0 >/dev/null && [[ -z $(hook_of later0) ]] || because "$(ctl uplink list)"
}
it "a device may come later, and go" later

talk in "$WIRE" "${VM_IP[1]}" 7000 && talk out "${VM[1]}" "$WIRE_IP" 7000 || exit 1
both_talk() { talks in && talks out; }
it "a packet that no rule allows stays out" closed "$WIRE" "${VM_IP[1]}" 7001
restarted() { dfwd_end KILL && both_talk && dfwd_start && hooked up0 tc; }
it "the uplink is known after a restart" restarted

# ---- XDP -----------------------------------------------------------------------------------------

# XDP sees whole sums when the sender makes them.
in_wire ethtool -K w0 tx off >/dev/null
program() { in_host ip -j link show up0 | jq '.[0].xdp.prog.id // 0'; }
strips() { in_host ethtool -k up0 | awk '$1 == "rx-vlan-offload:" { print $2 }'; }
native() {
    [[ $(strips) == on ]] || because "rx-vlan-offload: $(strips)" || return 1
    ctl uplink set up0 --hook native >/dev/null && hooked up0 native && (($(program) > 0)) ||
        because "$(ctl uplink list)" || return 1
    [[ $(strips) == off ]] || because "rx-vlan-offload: $(strips): tags that XDP does not see"
}
must "--hook native: a program at the driver, which sees VLAN tags" native
it "connections of all kinds go on" both_talk
flood() {
    in_wire /usr/bin/python3 -c '
import socket, sys, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for i in range(500): s.sendto(b"%d" % i, (sys.argv[1], 7001)); time.sleep(.0005)' \
        "${1:-${VM_IP[1]}}"
}
counts_flood() {
    local before after
    before=$(dropped vm1 default)
    grows up0 xdp dropped flood || return 1
    after=$(dropped vm1 default)
    ((after == before + 500)) || because "500 datagrams, $((after - before)) counted as dropped"
}
# The MLD reports of a new device are denied, too, so the count is exact only after them.
denied() { until_true 30 counts_flood; }
it "a packet that a rule denies is dropped at the driver, and counted by its vport" denied
partial() {
    in_wire ethtool -K w0 tx on >/dev/null
    soon_grows up0 xdp not-plain flood && both_talk && in_wire ethtool -K w0 tx off >/dev/null
}
it "a frame with a partial checksum is left to tc" partial
flooded() {
    local before
    apply <<<"default in drop
        default out allow
        profile default { guard-mac off }
        r: allow in service tcp 7000" &&
        ip -n "$WIRE" neigh add 10.77.0.77 lladdr 02:00:00:00:77:77 dev w0 || return 1
    before=$(dropped vm1 default)
    stays up0 xdp dropped flood 10.77.0.77 || return 1
    (($(dropped vm1 default) >= before + 500)) || because "the vport has not seen the frames"
}
it "frames for another station that the bridge floods to a vport are not dropped" flooded
blocker_is() { [[ $(ctl -j uplink list | jq -r '.[0].blocker') == "$1" ]]; }
suspended() { until_true 30 blocker_is "$1" && stays up0 xdp dropped flood; }
tracked() {
    in_host sysctl -qw net.bridge.bridge-nf-call-ip{,6}tables=0 &&
        in_host nft 'table ip t { chain c { type filter hook forward priority 0
            ct state new; }; }' &&
        ip -n "$HOST" link set br0 type bridge nf_call_iptables 1 && suspended br-netfilter &&
        ip -n "$HOST" link set br0 type bridge nf_call_iptables 0 && denied &&
        in_host sysctl -qw net.bridge.bridge-nf-call-iptables=1 && suspended br-netfilter &&
        in_host sysctl -qw net.bridge.bridge-nf-call-iptables=0 && denied
}
if [[ -d /proc/sys/net/bridge ]]; then
    it "XDP is suspended while conntrack sees the bridge's frames" tracked
else
    skip "XDP beside conntrack" "needs br_netfilter"
fi
native_kill() {
    dfwd_end KILL && suspended unwatched && both_talk && closed "$WIRE" "${VM_IP[1]}" 7001
}
it "dfwd killed beside XDP: connections go on, and denied ones stay out" native_kill
native_restart() {
    local before
    before=$(program)
    dfwd_start && hooked up0 native && talks in && talks out || return 1
    [[ $(program) != "$before" && $(program) != 0 ]] ||
        because "program $before, then $(program)" || return 1
    [[ $(in_host bpftool -j net show dev up0 | jq '[.[].xdp[]] | length') == 1 ]] ||
        because "$(in_host bpftool net show dev up0)"
}
it "a restart puts its own program in the place of the previous one" native_restart
returns() {
    ip -n "$HOST" link del up0 && until_true 30 hooked up0 none || because "$(ctl uplink list)" ||
        return 1
    ip link add w0 netns "$WIRE" address "$WIRE_MAC" type veth peer name up0 netns "$HOST"
    ip -n "$HOST" link set up0 master br0 up
    ip -n "$WIRE" addr add "$WIRE_IP/24" dev w0
    ip -n "$WIRE" link set w0 up
    in_wire ethtool -K w0 tx off >/dev/null
    until_true 30 hooked up0 native && soon_grows up0 xdp dropped flood
}
it "a device that goes and comes back gets the XDP program again" returns
generic() {
    ctl uplink set up0 --hook generic >/dev/null && hooked up0 generic && talks in && talks out &&
        denied
}
it "--hook generic: XDP works on skbs" generic
foreign() {
    ctl uplink set up0 --hook auto >/dev/null || return 1
    clang-19 -O2 -target bpf -x c -c -o "$TMP/pass.o" - \
        <<<'__attribute__((section("xdp"), used)) int pass(void *c) { return 2; }' &&
        in_host ip link set up0 xdpdrv obj "$TMP/pass.o" sec xdp ||
        because "cannot attach a program" || return 1
    refuses 1,2 "another XDP program" ctl uplink set up0 --hook native && hooked up0 tc &&
        talks in || return 1
    in_host ip link set up0 xdpdrv off
    ctl uplink set up0 --hook native >/dev/null && hooked up0 native && talks in
}
it "a foreign XDP program that does not share the device is left alone" foreign
deleted() {
    ctl uplink del up0 >/dev/null && both_talk || return 1
    [[ $(ctl -j uplink list) == "[]" && $(program) == 0 && $(strips) == on ]] ||
        because "$(ctl uplink list) program $(program), rx-vlan-offload $(strips)"
}
it "uplink del: connections go on, nothing stays" deleted
configured() {
    printf '[uplinks "up0"]\nmode = native\n[uplinks "eth77"]\n' >"$TMP/dfwd.conf"
    dfwd_end TERM && dfwd_start -c "$TMP/dfwd.conf" && hooked up0 native && hooked eth77 none &&
        soon_grows up0 xdp dropped flood &&
        refuses 2 "made by .*dfwd.conf" ctl uplink del up0 || return 1
    printf '[uplinks "up0"]\n' >"$TMP/dfwd.conf"
    kill -HUP "$DFWD_PID"
    until_true 30 hooked up0 tc && until_true 30 hooked eth77 "" &&
        both_talk || because "$FAIL_REASON $(ctl uplink list)"
}
it "the configuration makes uplinks, and takes them away again" configured
detached() {
    printf '[uplinks "up0"]\nmode = native\n' >"$TMP/dfwd.conf"
    kill -HUP "$DFWD_PID"
    until_true 30 hooked up0 native && dfwd_end KILL &&
        nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --detach >"$TMP/out" 2>&1 &&
        opens "$WIRE" "${VM_IP[1]}" 7000 && [[ ! -e $PINS && $(program) == 0 ]] ||
        because "$FAIL_REASON $(cat "$TMP/out") program $(program)"
}
it "dfwd --detach ends XDP, too" detached
