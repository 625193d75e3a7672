#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# BIG TCP inside VXLAN, between real stacks. Linux gives such frames the UDP length 0.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1

# allow_big SPACE DEVICE...: the ip(8) of Debian 12 cannot set the limit for IPv4
allow_big() {
    ip netns exec "$1" /usr/bin/python3 - "${@:2}" <<'END'
import socket, struct, sys
RTM_SETLINK, REQUEST_WITH_ACK, GSO_MAX_SIZE, GSO_IPV4_MAX_SIZE, LIMIT = 19, 5, 41, 63, 150000
message = struct.Struct("IHH8x 4xi8x HHI HHI")
with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM) as kernel:
    for index in map(socket.if_nametoindex, sys.argv[1:]):
        kernel.send(message.pack(message.size, RTM_SETLINK, REQUEST_WITH_ACK, index,
                                 8, GSO_MAX_SIZE, LIMIT, 8, GSO_IPV4_MAX_SIZE, LIMIT))
        if any(kernel.recv(4096)[16:20]):
            sys.exit(1)
END
}
# tunnel_end SPACE HOST REMOTE4 REMOTE6 DEVICE: 10.78.4.HOST is over IPv4, 10.78.6.HOST over IPv6
tunnel_end() {
    ip -n "$1" -batch - <<END && allow_big "$1" "$5" over4 over6
link add over4 up type vxlan id 4 remote $3 dstport 4789 dev $5
link add over6 up type vxlan id 6 remote $4 dstport 4789 dev $5
addr add 10.78.4.$2/24 dev over4
addr add 10.78.6.$2/24 dev over6
END
}
allow_big "$HOST" tap1 up0 && tunnel_end "${VM[1]}" 1 "$WIRE_IP" "$WIRE_IP6" eth0 &&
    tunnel_end "$WIRE" 2 "${VM_IP[1]}" "${VM_IP6[1]}" w0 ||
    skip_all "this kernel has no BIG TCP in tunnels"

serves() {
    background server exec ip netns exec "$WIRE" iperf3 -s && until_true 30 tcp_listens "$WIRE" 5201
}
must "a server listens" serves
# Linux 6.18 accepts the limits, but loses such frames.
in_vm 1 timeout 30 iperf3 -c 10.78.6.2 -n 200M >/dev/null 2>&1 ||
    skip_all "this kernel has no BIG TCP in tunnels, even without dfw"

begin() { dfwd_start && vport_add 1 && apply <<<"overlay: allow service vxlan"; }
must "a vport allows only VXLAN" begin

# carries ADDRESS SPACE DEVICE [OPTION]: a stream gets through, and that device receives a big frame
carries() {
    local capture=capture-$1-$3
    background "$capture" exec ip netns exec "$2" tcpdump -n -s 64 -c 1 -i "$3" greater 66000
    until_true 30 grep -q listening "$TMP/$capture" || because "tcpdump does not start" || return 1
    in_vm 1 timeout 30 iperf3 -c "$1" -n 200M "${@:4}" >"$TMP/out" 2>&1 ||
        because "$(tail -n 1 "$TMP/out"); $(ctl stats vm1)" || return 1
    until_true 10 grep -q "1 packet captured" "$TMP/$capture" || because "no big frame has arrived"
}
for version in 4 6; do
    it "over IPv$version, from the VM" carries "10.78.$version.2" "$WIRE" w0
    it "over IPv$version, to the VM" carries "10.78.$version.2" "${VM[1]}" eth0 --reverse
done
it "the same server is closed outside the tunnel" closed "${VM[1]}" "$WIRE_IP" 5201
