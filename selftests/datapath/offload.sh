#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Offload metadata on a real tap. All frames belong to allowed flows, and the wrong metadata only
# point into their payload. datapath/offload_guests.sh runs this script on Linux 6.1, too.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -c /dev/net/tun ]] || skip_all "no /dev/net/tun"
PATH=$BUILD/selftests:$PATH
host_up
ip -n "$HOST" tuntap add tap1 mode tap vnet_hdr && ip -n "$HOST" link set tap1 master br0 up ||
    exit 1
start() { dfwd_start && vport_add 1 && apply_open; }
must "a tap has a vport that may send anything" start

# The GSO types of virtio-net.
NONE=0 TCP4=1 UDP_FRAGMENTS=3 TCP6=4 UDP_SEGMENTS=5 IN_TUNNEL=32

# Frames from this port take the fast path, because their flow has been answered.
ANSWERED=40000
answer() {
    in_host offloads tap1 $ANSWERED udp 34 6 $NONE || return 1
    # The tap has no carrier, so the frame is lost behind the vport.
    in_host frame tap1 020000007701 0200000077fe 0800 4500001c0000000040116539 0a4d00fe 0a4d0001 \
        1b589c4000080000 2>/dev/null
    ctl -j flow list | jq -e '.[0].packets.reply == 1' >/dev/null || because "$(ctl flow list)"
}
must "a flow is established" answer

# packets REASON: prints how many packets have had that verdict
packets() {
    if [[ $1 == passed ]]; then
        ctl -j stats vm1 | jq '.[0].out.passed.packets' | as_number
    else
        dropped vm1 "$1"
    fi
}
# counted REASON NAME ARGUMENT..: sends a frame of a new flow, and one of the established flow
new_port=$ANSWERED
counted() {
    local reason=$1 name=$2 port before after missed=
    after=$(packets "$reason")
    for port in $((++new_port)) $ANSWERED; do
        before=$after
        in_host offloads tap1 "$port" "${@:3}" 2>"$TMP/out"
        if (($? == 77)); then
            echo "# this kernel refuses by itself: $name"
            return
        fi
        after=$(packets "$reason")
        ((after > before)) || missed+=" $port"
    done
    it "$reason: $name" test -z "$missed"
}

counted passed "the UDP checksum" udp 34 6 $NONE
counted passed "the UDP checksum over IPv6" udp6 54 6 $NONE
counted passed "the checksum of a padded frame" padded 34 6 $NONE
counted passed "UDP fragmentation" udp 34 6 $UDP_FRAGMENTS
counted passed "UDP segmentation" udp 34 6 $UDP_SEGMENTS
counted passed "the outer checksum of a tunnel" vxlan 34 6 $NONE
counted passed "the inner checksum of a tunnel" vxlan 84 16 $NONE
counted passed "TCP segmentation in a tunnel" vxlan 84 16 $((TCP4 | IN_TUNNEL)) 34 64
counted passed "the GRE checksum" gre 34 4 $NONE

counted offload "a checksum that starts early and is stored in the payload" udp6 40 200 $NONE
counted offload "segmentation of a padded frame" padded 34 6 $UDP_FRAGMENTS
# Linux 6.1 in lockdown shows no more than that, see security.md.
! grep -q 'hides offload metadata' "$LOG" || exit 0
counted offload "a checksum that starts in the payload" udp 200 6 $NONE
counted offload "the same over IPv6" udp6 200 6 $NONE
counted offload "a checksum that is stored in the payload" udp 34 200 $NONE
counted offload "a checksum in the payload of a tunneled packet" vxlan 200 16 $NONE
counted offload "a tunnel with the GSO type of plain TCP" vxlan 84 16 $TCP4
counted offload "a tunnel with the wrong inner family" vxlan 84 16 $((TCP6 | IN_TUNNEL)) 34 44
counted offload "an outer header in the payload" vxlan 84 16 $((TCP4 | IN_TUNNEL)) 42 64
counted offload "an inner header in the wrong place" vxlan 84 16 $((TCP4 | IN_TUNNEL)) 34 60
