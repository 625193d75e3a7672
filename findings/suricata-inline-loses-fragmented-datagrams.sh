#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Suricata 7.0.10 (Debian 13): as an IPS between two devices, it loses every fragmented datagram if
# af-packet has `defrag: yes`, as in the stock file, and more than one thread.
#
# With several threads the sockets form a fanout group, and `defrag` lets the kernel reassemble
# datagrams for it. Suricata then sends the whole datagram, which exceeds the other device's MTU.
# With one thread there is no group, so a test on a small machine does not show the loss.
#
# Output seen, for UDP datagrams of 1,000 and of 4,000 bytes, without any signature:
#   defrag yes, threads 1: 1000 4000
#   defrag yes, threads 2: 1000
#   defrag no, threads 2: 1000 4000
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
import contextlib
import socket

udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("", 7000))
udp.settimeout(60)
open("listening", "w").close()
with contextlib.suppress(TimeoutError):
    while True:
        print("", len(udp.recv(9000)), end="")
        udp.settimeout(10)
END
cat >send.py <<'END'
import socket

udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for size in 1000, 4000:
    udp.sendto(bytes(size), ("192.0.2.2", 7000))
END
cat >try.sh <<'END'
# try.sh DEFRAG THREADS
mount -t tmpfs none /run
for n in 1 2; do
    ip netns add end$n
    ip link add ips$n up type veth peer name eth0 netns end$n
    ip -n end$n address add 192.0.2.$n/24 dev eth0
    ip -n end$n link set eth0 up
    ip -n end$n link set eth0 address 02:00:00:00:00:0$n
    ip netns exec end$n ethtool -K eth0 tx off >/dev/null
done
ip -n end1 neighbour add 192.0.2.2 lladdr 02:00:00:00:00:02 dev eth0
cat >suricata.yaml <<EOC
%YAML 1.1
---
af-packet:
  - { interface: ips1, copy-iface: ips2, cluster-id: 1 }
  - { interface: ips2, copy-iface: ips1, cluster-id: 2 }
  - { interface: default, copy-mode: ips, cluster-type: cluster_flow, defrag: $1, threads: $2 }
EOC
rm -f log listening
suricata --af-packet -c suricata.yaml -S /dev/null -l . >log 2>&1 &
timeout 60 sh -c 'until grep -qs "Engine started" log; do sleep 0.1; done' || exit 77
ip netns exec end2 python3 receive.py &
timeout 60 sh -c 'until [ -e listening ]; do sleep 0.1; done' || exit 77
ip netns exec end1 python3 send.py
wait $!
END
# A process namespace of its own, so that Suricata ends with it.
for settings in "yes 1" "yes 2" "no 2"; do
    read -r defrag threads <<<"$settings"
    sizes=$(unshare --net --mount --pid --fork --mount-proc bash -e try.sh "$defrag" "$threads")
    echo "defrag $defrag, threads $threads:$sizes"
done >out
cat out
[[ $(sed 's/.*: //' out | paste -sd,) == "1000 4000,1000,1000 4000" ]] ||
    { echo "Suricata treats fragments otherwise now"; exit 1; }
