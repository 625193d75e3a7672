#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The commands of docs/reference/pinned-maps.md print what dfwctl does, while dfwd is dead. They run
# with the bpftool and jq of this machine, and of Debian 12 and 13.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v bpftool >/dev/null && type -P jq >/dev/null || skip_all "needs bpftool and jq"
FILTERS=$ROOT/contrib/bpftool
host_up
vm_up 1
vm_up 2
ulimit -n 8192

# policy RULE: the test's policy, with one more rule
policy() {
    apply <<END
group web { $WIRE_IP, $WIRE_IP6 }
group db { vport vm1 }
profile default {
    timeout udp-new 1h
    timeout tcp-syn-sent 2h
    timeout icmp-replied 3h
    timeout other-new 4h
    timeout icmp-new 1s
}
default out allow
tier shop {
    $1
    sql: allow in from web to db service tcp 5432
    long: allow in service tcp $(seq -s ', ' 1000 1200)
    note: allow in service tcp 1 comment "grün"
    other: allow in service tcp 2 applied-to vport vm2
    boot: allow out service tftp
}
END
}

# Python opens 1,000 connections of each family to the VM, and keeps them.
connections() {
    background server in_vm 1 /usr/bin/python3 -uc '
import socket
server = socket.create_server(("::", 5432), family=socket.AF_INET6, dualstack_ipv6=True,
                              backlog=2000)
print("ready")
kept = [server.accept() for _ in range(2001)]'
    until_true 30 grep -q ready "$TMP/server" || return 1
    background client in_wire /usr/bin/python3 -uc '
import signal, socket, sys
kept = [socket.create_connection((to, 5432)) for to in sys.argv[1:] * 1000]
print("ready")
signal.pause()' "${VM_IP[1]}" "${VM_IP6[1]}"
    until_true 60 grep -q ready "$TMP/client" || because "$(cat "$TMP/client")"
}

# The VM sends datagrams to IPv6 addresses with every pattern of zero groups, a SYN, GRE, and a TFTP
# request, whose expectation is stored among the flows. Nobody answers.
half_open() {
    in_vm 1 ip route add default via "$WIRE_IP" && in_vm 1 ip route add ::/0 via "$WIRE_IP6" &&
        pings "${VM[1]}" "$WIRE_IP" && pings "${VM[1]}" "$WIRE_IP6" &&
        in_vm 1 /usr/bin/python3 -c '
import itertools
from socket import *
for groups in itertools.product(("0", "a0f"), repeat=7):
    for port in 4000, 4001, 4002:
        socket(AF_INET6, SOCK_DGRAM).sendto(b"x", (":".join(("fd00", *groups)), port))
socket(AF_INET, SOCK_DGRAM).sendto(b"\0\1file\0octet\0", ("192.0.2.1", 69))
socket(AF_INET, SOCK_RAW, IPPROTO_GRE).sendto(b"\0\0\x08\0" + bytes(20), ("192.0.2.1", 0))' &&
        knocks_at "${VM[1]}" 192.0.2.1 80
}

no_echo_flow() { [[ $(flows --addr 192.0.2.2) == 0 ]]; }
begin() {
    dfwd_start && vport_add 1 && vport_add 2 && policy '' && connections &&
        policy 'new: drop in service tcp 23' && half_open && closed "$WIRE" "${VM_IP[1]}" 22 &&
        ctl flow kill --vport vm1 --proto udp --port 4002 >/dev/null && dfwd_end KILL || return 1
    # Without dfwd, this flow stays in its table after it has expired.
    in_vm 1 ping -c 1 -W 1 192.0.2.2 >/dev/null
    in_host ip link set tap1 down && until_true 30 no_echo_flow
}
must "a vport has thousands of flows, some killed or expired, and dfwd is dead" begin

# guide SECTION [VPORT]: runs the command of that section, and saves its sample output.
guide() {
    sed -n "/^## $1/,/^## /p" "$ROOT/docs/reference/pinned-maps.md" >"$TMP/section"
    sed -n 's/^    \([a-z]\)/\1/p' "$TMP/section" >"$TMP/sample"
    (cd "$PINS" && bash -o pipefail -c "$(sed -n "s/db1/${2:-vm1}/; s|/usr/share/dfw|$FILTERS|
        s/^    [# ] //p" "$TMP/section")")
}
# like_sample: each line of the sample is in the output, except for its numbers
like_sample() {
    [[ -s $TMP/sample ]] &&
        not grep -vxFf <(sed 's/[0-9]\+/N/g' "$TMP/shown") <(sed 's/[0-9]\+/N/g' "$TMP/sample")
}
same() { diff "$@" >"$TMP/diff" || because "$(head -n 8 "$TMP/diff")"; }

# The time that is left is compared in hours.
same_flows() {
    guide Flows >"$TMP/shown" && like_sample && (($(wc -l <"$TMP/shown") >= 2261)) &&
        ctl -j flow list --vport vm1 | jq -r '.[] | [.proto, (.expires_ms / 3600000 | floor),
            .state, .initiator, "src=\(.src) dst=\(.dst)",
            if .icmp_id then "type=\(.icmp_type) id=\(.icmp_id)"
            else select(.dport > 0) | "sport=\(.sport) dport=\(.dport)" end,
            "packets=\(.packets.orig)/\(.packets.reply) bytes=\(.bytes.orig)/\(.bytes.reply)",
            "rule=\(.rule)"] | join(" ")' | sort >"$TMP/wanted" &&
        same "$TMP/wanted" <(awk '{ $2 = ""; $3 = int($3 / 3600); print }' "$TMP/shown" |
            tr -s ' ' | sort)
}
same_rules() {
    guide Rules >"$TMP/shown" && like_sample &&
        same <(ctl -j rules vm1 | jq -r '.[] |
            "\(.direction) packets=\(.packets) bytes=\(.bytes) flows=\(.flows) \(.name)"') \
            <(cut -d : -f 1 "$TMP/shown") &&
        grep -q 'shop/long: allow in service tcp 1000, .*\.\.\.$' "$TMP/shown" &&
        grep -q 'shop/note: .* comment "gr??n"$' "$TMP/shown" &&
        not grep -q shop/other "$TMP/shown" && guide Rules vm2 | grep -q shop/other
}
same_counters() {
    guide Counters >"$TMP/shown" && like_sample &&
        same <(sort "$TMP/shown") <(ctl -j stats vm1 | jq -r '("in", "out") as $direction |
            .[0][$direction] | .reasons[], .passed |
            "\($direction) \(.reason // "passed") packets=\(.packets) bytes=\(.bytes)"' | sort)
}
compare() {
    it "$1: the flows are those of flow list" same_flows
    it "$1: the rules and their hits are those of dfwctl rules" same_rules
    it "$1: the counters are those of dfwctl stats" same_counters
    it "$1: an unknown vport is an error" refuses 5 'bpftool: .*No such file' guide Flows nobody
}

compare "this machine"
for suite in bookworm trixie; do
    grep -qx "VERSION_CODENAME=$suite" /etc/os-release && continue
    if programs=$("$HERE/support/qemu/debian.sh" programs $suite bpftool jq); then
        PATH=$programs:$PATH compare $suite
    else
        skip $suite "$programs"
    fi
done

same_states() {
    same <(sed -n 's/^\tX([A-Z_]*, "\([^"]*\)".*/\1/p' "$ROOT/include/dfw/flow.h") \
        <(command jq -nr -L "$FILTERS" 'include "dfw"; flow_states[]')
}
it "the filter knows the states in the datapath's order" same_states
