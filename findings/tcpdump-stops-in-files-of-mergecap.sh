#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# libpcap 1.10.3 (Debian 12): tcpdump stops in the middle of a file from mergecap 4.0.17.
#
# mergecap keeps an interface for each of its files when they differ, for instance in the snapshot
# length (tcpdump -s). libpcap reads on only if the interfaces have the same snapshot length and
# link type, which neither tcpdump(8) nor pcap-savefile(5) says of pcapng. For raw IP, as captured
# on tun and WireGuard devices, it refuses any second interface: it compares the number in the file,
# 101, with its own number for the same type, 12. tcpdump prints the packets of the first file, then
# the error. `mergecap -F pcap` writes a file that both read.
#
# Output seen, messages of tcpdump for two merged files with 100 and 200 as snapshot length:
#   Ethernet: an interface has a snapshot length 200 different from the snapshot length [..]
#   raw IP: an interface has a type 101 different from the type of the first interface
#
# Needs Debian 12 with python3. Exit status 1: libpcap behaves differently now. 77: it cannot run
# here.
set -euo pipefail
PACKAGES=(tcpdump=4.99.3-1 libpcap0.8=1.10.3-1 wireshark-common=4.0.17-0+deb12u3)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir partial
# Download the packages and their missing dependencies. Nothing is installed.
apt-get install -qq -y --download-only --reinstall --allow-downgrades --no-install-recommends \
    -o Debug::NoLocking=1 -o APT::Sandbox::User=root -o "Dir::Cache::archives=$folder" \
    "${PACKAGES[@]}" >apt.log 2>&1 || { tail -n 1 apt.log; exit 77; }
for package in *.deb; do dpkg-deb -x "$package" .; done
machine=$(uname -m)-linux-gnu
export LD_LIBRARY_PATH=$folder/usr/lib/$machine:$folder/lib/$machine
export PATH=$folder/usr/sbin:$folder/usr/bin:$folder/sbin:$folder/bin:$PATH

cat >write.py <<'END'
import struct
import sys

link, snapshot = map(int, sys.argv[1:])
ip = bytes.fromhex("450000200001000040110000c0000201c000020204570009000c000061626364")
packet = ip if link == 101 else bytes.fromhex("0200000000010200000000020800") + ip
sys.stdout.buffer.write(struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, snapshot, link))
sys.stdout.buffer.write(struct.pack("<IIII", 1767268800, 0, len(packet), len(packet)) + packet)
END
for type in "1 Ethernet" "101 raw IP"; do
    python3 write.py "${type%% *}" 100 >a.pcap
    python3 write.py "${type%% *}" 200 >b.pcap
    mergecap -w both.pcapng a.pcap b.pcap
    echo "${type#* }: $(tcpdump -Z root -nr both.pcapng 2>&1 | sed -n 's/^tcpdump: pcap_loop: //p')"
done >out
cat out
[[ $(grep -c "different from the" out) == 2 ]] || { echo "tcpdump reads both now"; exit 1; }
