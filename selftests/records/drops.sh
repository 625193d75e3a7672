#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests that dropped packets can be listed afterwards, with the rule, the reason and a remedy.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2

policy() {
    apply <<EOP
default in drop
default out allow
tier app {
    web: allow in service tcp 80
    no-ssh: drop in service tcp 22
    logged: drop in service tcp 23 log
}
EOP
}
up() { dfwd_start && vport_add 1 && vport_add 2 && policy; }
must "two VMs behind a policy" up

# knock PORT: a SYN from the wire to the first VM
knock() { closed "$WIRE" "${VM_IP[1]}" "$1"; }
drops() { ctl -j drops "$@"; }
# found JQ OPTIONS...: the newest drop that the options select satisfies the expression
found() {
    local expression=$1
    shift
    until_true 20 drop_is "$expression" "$@" ||
        because "$expression: $(drops "$@" | tail -n 40 | tr -d '\n ')"
}
drop_is() { drops "${@:2}" | jq -e "last | $1" >/dev/null; }

by_rule() {
    knock 22
    found ".vport == \"vm1\" and .direction == \"in\" and .dport == 22 and .src == \"$WIRE_IP\" and
        .reason == \"rule\" and .rule == \"app/no-ssh\"" \
        --port 22
}
it "a packet that a rule drops is listed, with the rule" by_rule
by_default() { knock 81 && found '.reason == "default" and .rule == "default in"' --port 81; }
it "...and one that no rule allows" by_default
by_log() { knock 23 && found '.reason == "rule" and .rule == "app/logged"' --port 23; }
it "...and one that a rule with log drops" by_log
spoofed() {
    in_vm 1 ip addr add 10.99.99.99/32 dev lo
    in_vm 1 ping -c 1 -W 0.2 -I 10.99.99.99 "$WIRE_IP" >/dev/null
    found '.direction == "out" and .src == "10.99.99.99" and .reason == "source-address" and
        .rule == ""' \
        --reason source-address
}
it "...and one that drops before the rules" spoofed

chosen() {
    [[ $(drops --port 22 | jq 'map(.dport) | unique == [22]') == true ]] || because "--port" ||
        return 1
    [[ $(drops --rule no-ssh | jq 'map(.rule) | unique == ["app/no-ssh"]') == true ]] ||
        because "--rule" || return 1
    [[ $(drops --addr 10.99.0.0/16 | jq 'map(.src) | unique == ["10.99.99.99"]') == true ]] ||
        because "--addr" || return 1
    [[ $(drops --vport vm2 --reason rule | jq length) == 0 ]] || because "--vport" || return 1
    [[ $(drops --last 2 | jq length) == 2 ]] || because "--last" || return 1
    nap 1.2
    [[ $(drops --since 1s --port 22 | jq length) == 0 &&
            $(drops --since 10m --port 22 | jq length) -gt 0 ]] ||
        because "--since"
}
it "options choose by vport, address, port, rule, reason, time and number" chosen
# advised REASON: runs the command that -v advises for the last drop
advised() {
    local words
    # shellcheck disable=SC2016
    read -ra words < <(ctl drops -v --last 1 --reason "$1" |
        sed -n 's/.*Advice: .*`dfwctl \(vport set [^`]*\)`.*/\1/p')
    ((${#words[@]})) && ctl "${words[@]}" >/dev/null || because "$(ctl drops -v --reason "$1")"
}
words() {
    local before mac=02:aa:00:00:00:09
    advised source-address && before=$(dropped vm1 source-address) || return 1
    in_vm 1 ping -c 1 -W 0.2 -I 10.99.99.99 "$WIRE_IP" >/dev/null
    [[ $(dropped vm1 source-address) == "$before" ]] || because "still dropped" || return 1
    ip -n "${VM[2]}" link set eth0 down && ip -n "${VM[2]}" link set eth0 address $mac up &&
        no_ping "${VM[2]}" "$WIRE_IP" && found ".mac == \"$mac\"" --reason source-mac &&
        advised source-mac && pings "${VM[2]}" "$WIRE_IP"
}
it "-v describes the packet and gives a command that really allows it" words
wrong() {
    not ctl drops --reason nonsense 2>"$TMP/said" &&
        grep -q "is not a reason for a drop" "$TMP/said" || because "$(cat "$TMP/said")"
}
it "an unknown reason is an error" wrong

# VM 3 has no IPv6 address in its vport, and starts IPv6 all the same.
starts_up() {
    vm_space 3 && ctl vport add vm3 --dev tap3 --mac "${VM_MAC[3]}" --ip "${VM_IP[3]}" >/dev/null &&
        vm_plug 3 addr flush dev eth0 scope global && ctl vport on tap3 --wait 30 >/dev/null &&
        in_vm 3 sysctl -qw net.ipv6.conf.eth0.{accept_dad=1,disable_ipv6=1,disable_ipv6=0} &&
        in_wire sysctl -qw net.ipv6.conf.w0.{accept_dad=1,disable_ipv6=1,disable_ipv6=0} || return 1
    heard() { drops --all --since 1h --vport vm3 | jq -e "any(.harmless and $1)"; }
    until_true 30 heard '.direction == "out" and .src != "::"' &&
        until_true 30 heard '.direction == "in"' || because "$(ctl drops --all)" || return 1
    [[ $(drops --vport vm3 2>/dev/null | jq 'any(.ethertype == 34525)') == false ]] &&
        ctl drops --vport vm3 | grep -Eq '^[0-9]+ hidden .*--all' || because "$(ctl drops)"
}
it "IPv6's start-up of a VM and of its neighbours is hidden and counted; --all lists it" starts_up
claims() {
    forge() { in_vm 3 /usr/bin/python3 -S "$HERE/support/neighbour.py" "$1" eth0 "$2" >/dev/null; }
    forge announce fe80::1 && found '.src == "fe80::1" and .reason == "nd-spoof"' --vport vm3 &&
        forge probe "${VM_LL[1]}" && found '.src == "::" and .reason == "nd-spoof"' --vport vm3
}
it "...but not its claim to a router's address, or to another vport's" claims

pcap() {
    ctl drops --port 22 --output "$TMP/drops.pcapng" || return 1
    tcpdump -nr "$TMP/drops.pcapng" >"$TMP/dump" 2>&1
    grep -q "$WIRE_IP.* > ${VM_IP[1]}.22: Flags \[S\]" "$TMP/dump" || because "$(cat "$TMP/dump")"
}
it "--output writes the packets for Wireshark and tcpdump" pcap

again() {
    local before
    before=$(drops --last 1000 | jq length)
    dfwd_end KILL && [[ $(drops --last 1000 | jq length) -ge $before ]] || because "without dfwd" ||
        return 1
    dfwd_start && [[ $(drops --last 1000 | jq length) -ge $before ]] && knock 24 &&
        found '.dport == 24' --port 24
}
it "the record is kept while dfwd is away, and goes on when dfwd is back" again

flood() {
    local r
    background flood in_wire /usr/bin/python3 -c "
import socket, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
end = time.time() + 3
while time.time() < end:
    for _ in range(200):
        s.sendto(b'x', ('${VM_IP[1]}', 999))
"
    nap 1
    closed "$WIRE" "${VM_IP[2]}" 25 && found '.dport == 25' --vport vm2 --port 25
    r=$?
    wait "$LAST"
    ((r == 0)) && (($(drops --port 999 --since 1m | jq 'map(.suppressed) | add') > 0)) ||
        because "no omitted drops are reported"
}
it "a flood at one vport does not hide another's drops, and omitted drops are counted" flood

watched() {
    watch_events --drops --seconds 120
    # watch misses the events from before it has subscribed.
    heard() { knock "$1" && grep -q "\"dport\":$1" "$TMP/watch"; }
    until_true 30 heard 22 && until_true 30 heard 23 || because "$(cat "$TMP/watch")"
}
it "watch --drops shows the drops of rules, with and without log" watched
