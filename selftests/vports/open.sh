#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The state of a vport comes from its device. Each command that shows an open vport says so.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2

link() { ip -n "$HOST" link "$@"; }
state() { ctl -j vport show "$1" | jq -r '[.state, .open // empty] | join(" ")'; }
is() { [[ $(state "$1") == "$2" ]] || because "$1 is \"$(state "$1")\", not \"$2\""; }
becomes() { until_true 30 is "$@" || is "$@"; }
says() {
    local pattern=$1
    shift
    "$@" >"$TMP/out" 2>&1 && grep -q "$pattern" "$TMP/out" || because "$*: $(cat "$TMP/out")"
}
sockets_on() {
    background sockets in_host /usr/bin/python3 -S "$HERE/vports/open.py" "$@"
    SOCKETS=$LAST
    until_true 30 grep -q ready "$TMP/sockets"
}
sockets_end() { kill "$SOCKETS" && until_true 30 not is_child "$SOCKETS"; }
served() { in_host curl -sSf --max-time 20 http://127.0.0.1:9479/metrics | grep -qxF "$1"; }
metric() { until_true 30 served "$1" || because "no metric $1"; }
event() { until_true 30 grep -q "$1" "$TMP/watch" || because "no event $1: $(cat "$TMP/watch")"; }
hook() {
    nsenter --net="/run/netns/$HOST" env DFW_HOOK_SETTINGS=/dev/null DFW_HOOK_LOG="$TMP/no-log" \
        DFW_HOOK_INSTANCE="$ID" DFW_HOOK_DFWCTL="$DFWCTL" \
        "$ROOT/contrib/hooks/libvirt" "vm$1" start begin - <<END
<domain><name>vm$1</name><devices>
  <interface type='${2:-bridge}'><mac address='${VM_MAC[$1]}'/><target dev='tap$1'/></interface>
</devices></domain>
END
}

begin() {
    dfwd_start && vport_add 1 && vport_add 2 && apply <<<"default in drop
default out drop" && watch_events || return 1
    background export exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" -i "$ID" metrics
    is vm1 enforcing && ctl status >/dev/null && hook 1 && metric 'dfw_vport_open{vport="vm1"} 0'
}
must "two vports are enforcing" begin

# ---- a switch in user space ----------------------------------------------------------------------

captures() {
    sockets_on tap1 && is vm1 enforcing && link set tap1 nomaster &&
        ip -n "$HOST" route add "${VM_IP[1]}" dev tap1 && is vm1 enforcing &&
        ip -n "$HOST" route del "${VM_IP[1]}" && sockets_end && is vm1 enforcing
}
it "a capture on a bridged or routed device opens nothing" captures
# The wire counts the requests. Its answers still drop.
echoes() { in_wire nstat -asz IcmpInEchos | awk '/IcmpInEchos/ { print $2 }'; }
leaks() { in_vm 1 ping -n -q -c 1 -W 0.2 "$WIRE_IP"; (($(echoes) > 0)); }
switched() {
    link set up0 nomaster && sockets_on tap1 up0 && until_true 30 leaks &&
        is vm1 "open packet-socket" && is vm2 enforcing
}
must "a switch in user space passes denied packets, and the vport is open" switched
stray_route() {
    ip -n "$HOST" tuntap add ovs-netdev mode tap && link set tap1 promisc on &&
        ip -n "$HOST" route add 169.254.0.0/16 dev tap1 && is vm1 "open packet-socket"
    local status=$?
    ip -n "$HOST" route del 169.254.0.0/16 && link set tap1 promisc off && link del ovs-netdev &&
        return $status
}
it "...also if a port of Open vSwitch has a route" stray_route

in_status() {
    ctl status >"$TMP/out"
    (($? == 1)) && grep -q '^open .*vport vm1 on tap1: a switch in user space' "$TMP/out" &&
        [[ $(ctl -j status | jq -c '[.ready, .attached, .open[].reason]') == \
            '[true,1,"packet-socket"]' ]] && ctl status --wait 5 >/dev/null ||
        because "$(cat "$TMP/out")"
}
it "status says so and exits with 1, but dfwd is ready" in_status
in_lists() {
    says '^vm1 .* open ' ctl vport list && says 'since .*a switch in user' ctl vport show vm1 &&
        refuses 1 "vport vm1 is open" ctl vport on tap1 && ctl vport on tap2 >/dev/null
}
it "...so do vport list, show and on" in_lists
it "...also from another network namespace" says '^vm1 .* open ' "$DFWCTL" -i "$ID" vport list
it "...and a trace" says 'the vport is open' ctl trace --from vm1 --to "$WIRE_IP" tcp 80
watched() {
    event '"vport":"vm1".*"change":"is open".*"reason":"packet-socket"' &&
        metric 'dfw_vport_open{vport="vm1",reason="packet-socket"} 1' &&
        metric 'dfw_vport_enforced{vport="vm1"} 0' && metric 'dfw_vport_enforced{vport="vm2"} 1'
}
it "...and an event, and the metrics" watched
changes() {
    echo "[]" >"$TMP/empty"
    says "vport vm1 is open" ctl policy apply "$TMP/policy.dfw" &&
        says "vport vm1 is open" ctl block 192.0.2.0/24 &&
        refuses 1 "vport vm1 is open" ctl flow kill --vport vm1 &&
        ctl flow kill --vport vm2 >/dev/null &&
        refuses 1 "vport vm1 is open" ctl vport set vm1 --tag a=b &&
        ctl vport set vm2 --tag a=b >/dev/null &&
        refuses 1 "vport vm1 is open" ctl vport apply "$TMP/empty"
}
it "commands that miss the vport say so" changes
it "an address within a blocked prefix cannot be unblocked" \
    refuses 2 "192.0.2.0/24" ctl unblock 192.0.2.7
starts() { refuses 1 "vport vm1 is open" hook 1 && hook 2; }
it "the hook refuses to start that VM, but starts the other" starts
unseen() { says "vm3 has a NIC of type vhostuser" hook 3 vhostuser; }
it "the hook names a NIC that has no device on the host" unseen
closes() {
    sockets_end && link set up0 master br0 && link set tap1 master br0 && is vm1 enforcing &&
        event '"change":"is no longer open"' && ctl status >/dev/null
}
it "back on the bridge the vport is enforcing" closes

# ---- other ways past the hooks -------------------------------------------------------------------

with_xdp() {
    echo '__attribute__((section("xdp"), used)) int pass(void *c) { return 2; }' |
        "$(command -v clang-19 || echo clang)" -O2 -target bpf -x c -c - -o "$TMP/xdp.o" &&
        link set tap1 xdpgeneric obj "$TMP/xdp.o" sec xdp && is vm1 "open xdp" &&
        link set tap1 xdpgeneric off && is vm1 enforcing
}
it "an XDP program on the device runs first, so the vport is open" with_xdp
unfit() {
    ctl vport add late --dev late0 --mac 02:00:00:00:88:01 >/dev/null 2>&1 &&
        is late "no device" && ip -n "$HOST" tuntap add late0 mode tun && becomes late blocked &&
        refuses 1 "late is blocked" ctl vport set late --tag a=b &&
        not saying ctl status && grep -q 'vport-closed: late' "$TMP/out" &&
        dfwd_end TERM && dfwd_start && is late blocked &&
        link del late0 && is late "no device"
}
it "a device that cannot be filtered is blocked, and dfwd becomes ready all the same" unfit

# ---- devices without a vport ---------------------------------------------------------------------

unguarded() { ctl -j status | jq -r '[.unguarded[] | "\(.device):\(.on // .bridge)"] | join(" ")'; }
named() {
    ip -n "$HOST" -batch - <<END || return 1
link add fwbr0 type bridge
link add fwln0 type veth peer name fwpr0
link set fwln0 master fwbr0
link set fwpr0 master br0
link add own0 type veth peer name own1
link set own0 master br0
link set own1 up
addr add 10.78.0.1/24 dev own1
link add wan0 up type veth peer name wan0 netns $WIRE
route add default dev wan0
tuntap add vpn0 mode tun
tuntap add behind0 mode tap
link set behind0 master fwbr0
tuntap add routed0 mode tap
link add box0 type veth peer name box0 netns ${VM[2]}
END
    [[ $(unguarded) == "up0:br0 behind0:fwbr0 routed0:routed box0:routed" ]] ||
        because "$(unguarded)" || return 1
    metric "dfw_unguarded_devices 4"
}
it "status names guests' devices without a vport, and none of the host's own" named
advertised() {
    in_host sysctl -qw net.ipv6.conf.box0.disable_ipv6=0 && link set box0 up &&
        ip -n "$HOST" -6 route add default dev box0 proto ra &&
        [[ $(unguarded) == *box0:routed ]] || because "$(unguarded)"
}
it "...also after a guest has advertised itself as the host's router" advertised

# ---- without dfwd --------------------------------------------------------------------------------

dead() {
    dfwd_end KILL && link set tap2 down && link set tap2 name other2 && is vm2 enforcing &&
        link set other2 netns "$WIRE" && is vm2 "no device"
}
it "without dfwd a renamed device stays enforced, and one in another namespace is gone" dead
returns() {
    link del tap1 && vm_plug 1 && not pings "$WIRE" "${VM_IP[1]}" &&
        in_host nft delete table bridge "dfw-$ID" && pings "$WIRE" "${VM_IP[1]}" &&
        is vm1 "open missing" &&
        refuses 3 "vport vm1 is open" ctl status &&
        metric 'dfw_vport_open{vport="vm1",reason="missing"} 1' &&
        ip -n "$HOST" tuntap add vnet5 mode tap && link set vnet5 address fe:00:00:00:88:01 &&
        is late "open missing" && dfwd_start && is vm1 enforcing && is late enforcing
}
it "...and without the guard, a new device is open until dfwd starts, by name or by MAC" returns
