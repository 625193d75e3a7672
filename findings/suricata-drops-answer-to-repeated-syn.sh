#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Suricata 7.0.10 (Debian 13): as an IPS, it drops a Linux server's SYN-ACK if it has seen a
# repeated SYN but not the first one, even with `stream.midstream: true`.
#
# Linux answers each repetition with the timestamp of the first SYN, and Suricata accepts only the
# echo of a SYN that it has seen. That happens when the path changes during a handshake. The script
# records a real server's answers to two SYNs, and lets Suricata read them from different points.
#
# Output seen, on Linux 7.3 and without any signature:
#   SYN with timestamp 1000: the server echoes 1000
#   SYN with timestamp 2000: the server echoes 1000
#   from the first SYN: 0 dropped
#   from the second SYN: 1 dropped
#   from the second SYN-ACK: 0 dropped
#
# Needs Debian with python3-scapy, jq and root. Exit status 1: Suricata or Linux behaves differently
# now. 77: it cannot run here.
set -euo pipefail
[[ $(id -u) == 0 ]] || { echo "needs root"; exit 77; }
/usr/bin/python3 -c 'import scapy' || { echo "needs python3-scapy"; exit 77; }
command -v jq >/dev/null || { echo "needs jq"; exit 77; }
script=$(realpath "$0")
debian=${script%/*}/../selftests/support/qemu/debian.sh
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
programs=$(DFW_BUILD=${DFW_BUILD:-$folder} "$debian" programs trixie suricata) ||
    { echo "$programs"; exit 77; }
export PATH=$programs:$PATH

cat >record.py <<'END'
import socket
import subprocess

from scapy.all import IP, TCP, Ether, TunTapInterface, wrpcap

tun = TunTapInterface("tun0")
subprocess.run("ip address add 192.0.2.2/24 dev tun0 && ip link set tun0 up", shell=True,
               check=True)
server = socket.create_server(("192.0.2.2", 7000))
packets = []
for timestamp in 1000, 2000:
    syn = IP(src="192.0.2.1", dst="192.0.2.2") / TCP(
        sport=40000, dport=7000, seq=1, options=[("Timestamp", (timestamp, 0))])
    tun.send(syn)
    while TCP not in (answer := tun.recv()):
        pass
    echo = dict(answer[TCP].options)["Timestamp"][1]
    print(f"SYN with timestamp {timestamp}: the server echoes {echo}")
    packets += [syn, answer[IP]]
frames = [Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / packet for packet in packets]
wrpcap("first SYN.pcap", frames)
wrpcap("second SYN.pcap", frames[2:])
wrpcap("second SYN-ACK.pcap", frames[3:])
END
cat >suricata.yaml <<'END'
%YAML 1.1
---
stream: { inline: true, midstream: true }
outputs:
  - eve-log: { enabled: true, filename: stats, types: [stats] }
END
timeout 60 unshare --net /usr/bin/python3 record.py >out
for start in "first SYN" "second SYN" "second SYN-ACK"; do
    rm -f stats
    suricata --simulate-ips --runmode single -c suricata.yaml -S /dev/null -l . \
        -r "$start.pcap" >log 2>&1 || { cat log; exit 77; }
    echo "from the $start: $(jq -s last.stats.ips.drop_reason.stream_error stats) dropped"
done >>out
cat out
sed -n 's/^#   //p' "$script" | cmp -s - out ||
    { echo "the repeated SYN is treated otherwise now"; exit 1; }
