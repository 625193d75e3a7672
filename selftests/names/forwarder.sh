#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A guest's unbound forwards dnsperf's queries from random ports, for longer than its vport could
# keep their flows. Usage: forwarder.sh [DIVISOR], by which the rate, the ports and max-flows are
# scaled down from 1,000 queries a second and the defaults.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v unbound >/dev/null && command -v dnsperf >/dev/null ||
    skip_all "needs unbound and dnsperf"
DIVISOR=${1:-1}
RATE=$((1000 / DIVISOR))
QUERIES=$((RATE * 420))
UPSTREAMS=(10.77.0.53 10.77.0.54)
host_up
vm_up 1

# resolver NAME SPACE: runs unbound with the further settings on the standard input
resolver() {
    printf '%s\n' server: 'username: ""' 'chroot: ""' 'pidfile: ""' 'use-syslog: no' 'do-ip6: no' \
        'module-config: "iterator"' 'access-control: 10.0.0.0/8 allow' "$(cat)" >"$TMP/$1.conf"
    background "$1" ip netns exec "$2" unbound -d -c "$TMP/$1.conf"
    until_true 30 grep -q 'start of service' "$TMP/$1" || because "$(cat "$TMP/$1")"
}
begin() {
    dfwd_start && apply <<END && vport_add 1 --adopt 0 && listen "${VM[1]}" 22 || return 1
profile default { max-flows $((65536 / DIVISOR)) }
allow in service dns, ssh
allow out service dns
default drop
END
    printf 'addr add %s/24 dev w0\n' "${UPSTREAMS[@]}" | ip -n "$WIRE" -batch - &&
        resolver upstream "$WIRE" <<END || return 1
$(printf 'interface: %s\n' "${UPSTREAMS[@]}")
local-zone: "example.org." redirect
local-data: "example.org. A 192.0.2.1"
END
    resolver forwarder "${VM[1]}" <<END
interface: ${VM_IP[1]}
outgoing-port-avoid: 0-$((65535 - 64512 / DIVISOR))
forward-zone:
name: "."
$(printf 'forward-addr: %s\n' "${UPSTREAMS[@]}")
END
}
must "a forwarder with two upstream servers" begin

answers_all() {
    seq -f 'n%.0f.example.org A' "$QUERIES" >"$TMP/queries"
    in_wire dnsperf -s "${VM_IP[1]}" -d "$TMP/queries" -n 1 -Q "$RATE" -t 30 >"$TMP/report" 2>&1
    grep -q "NOERROR $QUERIES " "$TMP/report" || because "$(tail -n 20 "$TMP/report")"
}
it "all queries of seven minutes are answered" answers_all
it "a login opens" opens "$WIRE" "${VM_IP[1]}" 22
none_refused() { (($(dropped vm1 flow-limit) == 0)) || because "$(ctl stats vm1)"; }
it "no packet was dropped for want of room" none_refused
it "status has no error" saying ctl status
