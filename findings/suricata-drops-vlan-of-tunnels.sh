#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Suricata 7.0.10 (Debian 13): `vlan.use-for-tracking` does not reach into a tunnel. Equal VXLAN
# packets in two VLANs are two flows, but their contents are one flow, which has no VLAN.
#
# Where VLANs keep tenants with equal addresses apart, their overlay networks are therefore counted
# together, and the log does not tell whose an inner flow is.
#
# Output seen, as the destination port, VLAN and packets of each flow:
#   [4789,[10],1] [4789,[20],1] [7000,null,2]
#
# Needs Debian with python3, jq and root. Exit status 1: Suricata behaves differently now. 77: it
# cannot run here.
set -euo pipefail
[[ $(id -u) == 0 ]] || { echo "needs root"; exit 77; }
debian=$(cd "$(dirname "$0")/.." && pwd)/selftests/support/qemu/debian.sh
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
programs=$(DFW_BUILD=${DFW_BUILD:-$folder} "$debian" programs trixie suricata) ||
    { echo "$programs"; exit 77; }
export PATH=$programs:$PATH

python3 - >two.pcap <<'END'
import socket
import struct
import sys


def frame(tag, network, port, payload):
    ends = socket.inet_aton(network + ".1") + socket.inet_aton(network + ".2")
    ip = struct.pack("!BBHIBB", 0x45, 0, 28 + len(payload), 0, 64, socket.IPPROTO_UDP)
    checksum = struct.pack("!H", 0xFFFF - int.from_bytes(ip + ends, "big") % 0xFFFF)
    udp = struct.pack("!HHHH", 40000, port, 8 + len(payload), 0)
    ethernet = bytes.fromhex("020000000002020000000001") + tag + b"\x08\x00"
    return ethernet + ip + checksum + ends + udp + payload


sys.stdout.buffer.write(struct.pack("<IHHQII", 0xA1B2C3D4, 2, 4, 0, 65535, 1))
vxlan = bytes.fromhex("0800000000000100") + frame(b"", "198.51.100", 7000, b"apple")
for vlan in 10, 20:
    outer = frame(struct.pack("!HH", 0x8100, vlan), "192.0.2", 4789, vxlan)
    sys.stdout.buffer.write(struct.pack("<IIII", 1000, vlan, len(outer), len(outer)) + outer)
END
cat >suricata.yaml <<'END'
%YAML 1.1
---
vlan: { use-for-tracking: true }
outputs: [eve-log: { enabled: yes, filename: eve.json, types: [flow] }]
END
suricata -c suricata.yaml -S /dev/null -l . --runmode single -r two.pcap >log 2>&1
seen=$(jq -c '[.dest_port, .vlan, .flow.pkts_toserver]' eve.json | sort | xargs)
echo "$seen"
[[ $seen == '[4789,[10],1] [4789,[20],1] [7000,null,2]' ]] ||
    { echo "Suricata tracks tunnels otherwise now"; exit 1; }
