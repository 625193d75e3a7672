#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Suricata 7.0.10 (Debian 13): as an IPS, it needs far more memory for an idle connection that has
# carried 100 kB than for one that has carried 2 MB.
#
# A stream's buffer grows to hold the data in flight, and does not shrink when that is acknowledged.
# It is freed when the stream passes `stream.reassembly.depth`. So `stream.reassembly.memcap` must
# be sized for the short transfers over open connections, and not for the long ones.
#
# Output seen, for 100 open connections and a depth of 1 MiB; the first figure varies:
#   10494 KiB after 100 kB each, 424 KiB after 2 MB each
#
# Needs Debian with python3, ethtool and root. Exit status 1: Suricata behaves differently now. 77:
# it cannot run here.
set -euo pipefail
[[ $(id -u) == 0 ]] || { echo "needs root"; exit 77; }
debian=$(cd "$(dirname "$0")/.." && pwd)/selftests/support/qemu/debian.sh
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
programs=$(DFW_BUILD=${DFW_BUILD:-$folder} "$debian" programs trixie suricata) ||
    { echo "$programs"; exit 77; }
export PATH=$programs:$PATH

cat >receive.py <<'END'
import socket
import sys

server, clients = socket.create_server(("", 7000)), []
open("listening", "w").close()
while True:
    clients.append(server.accept()[0])
    clients[-1].recv(int(sys.argv[1]), socket.MSG_WAITALL)
    clients[-1].send(b"!")
END
cat >send.py <<'END'
import socket
import sys
import time

clients = []
for _ in range(100):
    clients.append(socket.create_connection(("192.0.2.2", 7000), 60))
    clients[-1].sendall(b"." * int(sys.argv[1]))
    clients[-1].recv(1)
time.sleep(5)
figures = [line.split()[-1] for line in open("stats.log") if "reassembly_memuse" in line]
print(int(figures[-1]) // 1024)
END
cat >suricata.yaml <<'END'
%YAML 1.1
---
af-packet:
  - { interface: ips1, copy-iface: ips2, cluster-id: 1 }
  - { interface: ips2, copy-iface: ips1, cluster-id: 2 }
  - { interface: default, copy-mode: ips, cluster-type: cluster_flow, threads: 1 }
livedev: { use-for-tracking: false }
stream: { inline: true, reassembly: { depth: 1mb } }
stats: { enabled: yes, interval: 1 }
outputs: [stats: { enabled: yes, filename: stats.log }]
END
echo 'alert tcp any any -> any any (content:"cherry"; sid:1;)' >rules
cat >try.sh <<'END'
mount -t tmpfs none /run
for n in 1 2; do
    ip netns add end$n
    ip link add ips$n up type veth peer name eth0 netns end$n
    ip -n end$n address add 192.0.2.$n/24 dev eth0
    ip -n end$n link set eth0 up
    ip netns exec end$n ethtool -K eth0 tx off >/dev/null
done
rm -f log listening stats.log
suricata --af-packet -c suricata.yaml -S rules -l . >log 2>&1 &
ip netns exec end2 python3 receive.py "$1" &
timeout 60 sh -c 'until grep -qs "Engine started" log && [ -e listening ]; do sleep 0.1; done' ||
    exit 77
ip netns exec end1 python3 send.py "$1"
END
# A process namespace of its own, so that Suricata ends with it.
kept() { unshare --net --mount --pid --fork --mount-proc bash -e try.sh "$1"; }
short=$(kept 100000)
long=$(kept 2000000)
echo "$short KiB after 100 kB each, $long KiB after 2 MB each"
((short > 4 * long)) || { echo "Suricata frees its buffers otherwise now"; exit 1; }
