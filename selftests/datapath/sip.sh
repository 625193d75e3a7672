#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# `helper sip`: a real caller in a VM calls a real server, which echoes the stream.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/sip_lib.sh
. "$HERE/support/sip_lib.sh"
need_root
command -v sipp >/dev/null || skip_all "no sip-tester"

BY_TCP=10.77.0.201
PHONE='service pbx { udp 5080 helper sip; tcp 5090 helper sip }
phone: allow out service sip, pbx'

begin() {
    host_up && vm_up 1 && dfwd_start && vport_add 1 && apply <<<"$PHONE" &&
        ip -n "$WIRE" addr add "$BY_TCP/24" dev w0 &&
        answers "$WIRE_IP" 5060 && answers "$WIRE_IP6" 5080 && answers "$BY_TCP" 5090 -t t1
}
must "a vport that may call, and a server that answers" begin

for address in "$WIRE_IP 5060 ${VM_IP[1]}" "$WIRE_IP6 5080 ${VM_IP6[1]}" \
    "$BY_TCP 5090 ${VM_IP[1]} -t t1"; do
    read -r to port own how <<<"$address"
    it "$to: no stream passes before a call" no_stream "$to"
    # shellcheck disable=SC2086
    it "...a call to port $port${how:+ by TCP}" calls "$to" "$port" "$own" $how
    it "...and its stream, both ways" stream "$to"
done
