#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests address ownership with guests that configure themselves by real software: DHCP clients,
# duplicate address detection, temporary addresses, keepalived.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
for program in dnsmasq dhclient dhcpcd keepalived; do
    command -v "$program" >/dev/null || skip_all "needs $program"
done
host_up

# guest N: a VM without addresses, as it boots; its device is a vport by the configuration
guest() {
    vm_space "$1"
    vm_plug "$1"
    ip -n "${VM[$1]}" addr flush dev eth0 scope global
    in_vm "$1" sysctl -qw net.ipv6.conf.eth0.accept_dad=1 net.ipv6.conf.eth0.accept_ra=0
}
learned() { ctl -j vport show "$1" | jq -r '.learned_ips | join(" ")'; }
has() {
    [[ " $(learned "$1") " == *" $2 "* ]] || because "$1 has learned \"$(learned "$1")\", not $2"
}
lacks() { [[ " $(learned "$1") " != *" $2 "* ]] || because "$1 has learned $2"; }
told() {
    until_true 30 grep -q "\"address\":\"$1\".*\"outcome\":\"$2\"" "$TMP/watch" ||
        because "no event $2 of $1: $(grep '"event":"address"' "$TMP/watch" | tail -n 3)"
}

cat >"$TMP/dfwd.conf" <<EOC
[vports "tap*"]
profile = vm
tag = app=web
EOC
policy() {
    apply <<EOP
profile vm { learn-addresses on; $1 }
group web { tag app=web }
default in drop
default out allow
tier test {
    ping-in: allow in to web service icmp-echo, icmp6-echo
    vrrp:    allow in from web to 224.0.0.18 service vrrp
}
EOP
}
begin() {
    guest 1
    guest 2
    guest 3
    dfwd_start -c "$TMP/dfwd.conf" && policy "learned-seconds 8" || return 1
    # The server sends its offer to the client's future address, unless the client asks for a
    # broadcast.
    background dnsmasq in_wire dnsmasq --no-daemon --conf-file=/dev/null --port=0 --interface=w0 \
        --bind-interfaces --no-ping \
        --dhcp-leasefile="$TMP/leases" --dhcp-authoritative \
        --dhcp-range=10.77.0.100,10.77.0.140,255.255.255.0,10m \
        --dhcp-range=fd77::1000,fd77::1fff,slaac,64,10m --enable-ra --ra-param=w0,60,0 --log-dhcp
    watch_events
}
must "taps that are vports by the configuration, learning, and a DHCP server" begin

# ---- DHCP ----------------------------------------------------------------------------------------

# This script sets the address as dhclient's own does, but leaves the machine's files alone.
cat >"$TMP/dhclient-script" <<'EOS'
#!/bin/sh
case $reason in
PREINIT) ip link set "$interface" up ;;
BOUND | RENEW | REBIND | REBOOT)
    ip addr replace "$new_ip_address/$new_subnet_mask" dev "$interface"
    ;;
PREINIT6) ip link set "$interface" up ;;
BOUND6) ip addr replace "$new_ip6_address/64" dev "$interface" ;;
esac
EOS
chmod +x "$TMP/dhclient-script"
address4() {
    ip -n "${VM[$1]}" -4 -o addr show dev eth0 | awk '{ sub("/.*", "", $4); print $4; exit }'
}
client_dhclient() {
    in_vm "$1" timeout 40 dhclient "${@:2}" -1 -d -sf "$TMP/dhclient-script" -lf "$TMP/lease$1" \
        -pf "$TMP/pid$1" eth0
}
boots() {
    local address
    background client client_dhclient "$1"
    until_true 30 leased "$1" || because "no lease: $(tail -n 3 "$TMP/client" "$TMP/dnsmasq")" ||
        return 1
    address=$(address4 "$1")
    kill "$LAST" 2>/dev/null
    until_true 10 pings_once "${VM[$1]}" "$WIRE_IP" && until_true 10 has "tap$1" "$address" &&
        until_true 10 pings_once "$WIRE" "$address" ||
        because "has $address; $FAIL_REASON $(tail -n 2 "$LOG")"
}
leased() { [[ -n $(address4 "$1") ]]; }
pings_once() {
    ip netns exec "$1" ping -n -q -c 1 -W 1 "$2" >/dev/null 2>&1 || because "$1 cannot ping $2"
}
it "a guest gets its lease at boot by dhclient, speaks and is reached" boots 1
# dhcpcd keeps leases and sockets in system folders, so it gets private mounts there.
client_dhcpcd() {
    # shellcheck disable=SC2016
    in_vm "$1" sh -c '
        for folder in /var/lib/dhcpcd /run/dhcpcd; do
            mkdir -p "$folder"; mount -t tmpfs none "$folder"
        done
        exec timeout 120 dhcpcd --nobackground --config /dev/null --script /bin/true "$@" eth0' \
        sh "${@:2}"
}
by_dhcpcd() {
    background dhcpcd client_dhcpcd 2 --ipv4only
    until_true 30 leased 2 || because "no lease: $(tail -n 3 "$TMP/dhcpcd")" || return 1
    until_true 10 pings_once "${VM[2]}" "$WIRE_IP" && has tap2 "$(address4 2)"
}
it "...likewise by dhcpcd" by_dhcpcd
unguarded() {
    apply <<EOP
profile vm { guard-mac off; guard-address off }
default in drop
default out allow
EOP
    background client client_dhclient 3
    until_true 30 leased 3 && pings "${VM[3]}" "$WIRE_IP" ||
        because "no lease: $(tail -n 3 "$TMP/client")" || return 1
    kill "$LAST"
    policy "learned-seconds 8" && until_true 10 pings_once "${VM[3]}" "$WIRE_IP"
}
it "...likewise with both guards off and nothing learned" unguarded

# ---- IPv6 ----------------------------------------------------------------------------------------

link_local() {
    ip -n "${VM[$1]}" -6 -o addr show dev eth0 scope link |
        awk '{ sub("/.*", "", $4); print $4; exit }'
}
addresses6() {
    ip -n "${VM[$1]}" -6 -o addr show dev eth0 scope global | awk '{ sub("/.*", "", $4); print $4 }'
}
ready6() {
    [[ $(addresses6 "$1" | wc -l) -ge $2 &&
        -z $(ip -n "${VM[$1]}" -6 -o addr show dev eth0 tentative) ]]
}
autoconfigures() {
    local address
    # The link-local address of RFC 7217, and temporary ones beside the stable one (RFC 8981), as
    # NetworkManager asks the kernel for.
    ip -n "${VM[1]}" link set eth0 down
    in_vm 1 sysctl -qw net.ipv6.conf.eth0.addr_gen_mode=3 net.ipv6.conf.eth0.use_tempaddr=2 \
        net.ipv6.conf.eth0.accept_ra=1 net.ipv6.conf.eth0.router_solicitations=5
    ip -n "${VM[1]}" link set eth0 up
    until_true 30 ready6 1 2 ||
        because "no two addresses: $(ip -n "${VM[1]}" -6 addr show dev eth0)" || return 1
    for address in $(addresses6 1); do
        in_vm 1 ping -n -q -c 1 -W 1 -I "$address" "$WIRE_IP6" >/dev/null ||
            because "$address cannot speak at once: $(grep '"drop"' "$TMP/watch" | tail -n 2)" ||
            return 1
        until_true 10 has tap1 "$address" && pings_once "$WIRE" "$address" || return 1
    done
    has tap1 "$(link_local 1)" && pings_once "$WIRE" "$(link_local 1)%w0"
}
it "a guest has its stable, private and temporary IPv6 addresses; the first packet of each passes" \
    autoconfigures
by_dhcpv6() {
    background client client_dhclient 2 -6
    until_true 30 test_address6 2 fd77::1 || because "no lease: $(tail -n 5 "$TMP/client")" ||
        return 1
    kill "$LAST"
    until_true 10 in_vm 2 ping -n -q -c 1 -W 1 -I "$(addresses6 2 | grep ^fd77::1)" "$WIRE_IP6" \
            >/dev/null ||
        because "it cannot speak"
}
test_address6() { addresses6 "$1" | grep -q "^$2"; }
it "...and one by DHCPv6" by_dhcpv6

# ---- Given addresses -----------------------------------------------------------------------------

given() {
    local address before
    ctl vport set tap3 --mac "${VM_MAC[3]}" --ip "${VM_IP[3]}" --ip fd77::3 --profile default \
            >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    ip -n "${VM[3]}" addr flush dev eth0
    ip -n "${VM[3]}" link set eth0 down
    in_vm 3 sysctl -qw net.ipv6.conf.eth0.addr_gen_mode=3 net.ipv6.conf.eth0.router_solicitations=5
    ip -n "${VM[3]}" addr add fd77::3/64 dev eth0
    # Skip earlier events: they belong to another configuration.
    before=$(wc -l <"$TMP/watch")
    ip -n "${VM[3]}" link set eth0 up
    until_true 30 ready6 3 1 || because "not ready" || return 1
    address=$(link_local 3)
    until_true 5 pings_once "${VM[3]}" "$WIRE_IP6" && until_true 5 has tap3 "$address" &&
        pings_once "$WIRE" "$address%w0" || return 1
    not grep -q '"vport":"tap3".*"src":"fe80.*"reason":"nd-spoof"' \
            <(tail -n "+$((before + 1))" "$TMP/watch") ||
        because "$(grep nd-spoof "$TMP/watch" | head -n 2)"
}
it "a guest with given addresses has its own link-local one (RFC 7217), and nothing of it drops" \
    given
router() {
    LL=$(ip -n "$WIRE" -6 -o addr show dev w0 scope link |
        awk '{ sub("/.*", "", $4); print $4; exit }')
    # This is the router's address. A VM that had it would get the others' outbound traffic.
    in_vm 3 "$HERE/support/neighbour.py" announce eth0 "$LL"
    sleep 1
    has tap3 "$(link_local 3)" && lacks tap3 "$LL"
}
it "...but not another machine's link-local address" router

# ---- Whose it is ---------------------------------------------------------------------------------

stranger() {
    ip -n "$WIRE" addr add 10.77.0.90/24 dev w0
    ip -n "${VM[2]}" addr add 10.77.0.90/24 dev eth0
    ip -n "${VM[2]}" neigh flush dev eth0
    no_ping "${VM[2]}" "$WIRE_IP" -c 3 -i 0.5 -I 10.77.0.90 || return 1
    told 10.77.0.90 in-use && lacks tap2 10.77.0.90 &&
        grep -q "\"used_by\":\"$WIRE_MAC\"" "$TMP/watch" || return 1
    ip -n "${VM[2]}" addr del 10.77.0.90/24 dev eth0
    pings_once "${VM[2]}" 10.77.0.90
}
it "a VM does not get the address of another host on the network by using it" stranger
second() {
    # The neighbours are already known, so only the packets themselves reveal the address.
    until_true 5 pings_once "${VM[2]}" "$WIRE_IP" &&
        ip -n "${VM[2]}" addr add 10.77.0.61/24 dev eth0 &&
        until_true 10 in_vm 2 ping -n -q -c 1 -W 1 -I 10.77.0.61 "$WIRE_IP" >/dev/null ||
        because "it stays mute"
}
it "an address that a VM takes without announcing it is learned from its packets" second
forwarded() {
    in_vm 2 /usr/bin/python3 - <<'EOS' || because "it sends nothing" || return 1
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
for i in range(5):
    packet = "4500001c00000000401100000808080%x0a4d00fe03e803e900080000" % i
    s.sendto(bytes.fromhex(packet), ("10.77.0.254", 0))
EOS
    sleep 1.5
    not grep -q 8.8.8 <<<"$(learned tap2)" || because "$(learned tap2)"
}
it "...but not the addresses of packets that it forwards" forwarded
ends() {
    ip -n "${VM[2]}" addr del 10.77.0.61/24 dev eth0
    told 10.77.0.61 ended && lacks tap2 10.77.0.61 && has tap2 "$(address4 2)"
}
it "a learned address expires if the VM does not answer for it; the others stay" ends

# ---- Two ports, one address ----------------------------------------------------------------------

master() { ip -n "${VM[$1]}" -4 addr show dev eth0 | grep -q 10.77.0.200; }
failover() {
    policy "learned-seconds 0" && keepalived_on 1 150 && until_true 20 master 1 &&
        until_true 20 pings_once "$WIRE" 10.77.0.200 && has tap1 10.77.0.200 ||
        because "${FAIL_REASON:-$(tail -n 3 "$TMP/keepalived1")}" || return 1
    keepalived_on 2 100
    sleep 1
    not master 2 || because "two masters" || return 1
    keepalived_end 1
    until_true 20 master 2 && until_true 10 pings_once "$WIRE" 10.77.0.200 &&
        has tap2 10.77.0.200 && lacks tap1 10.77.0.200 && told 10.77.0.200 moved
}
it "keepalived: the address goes over to the vport of the new master, with an event" failover
