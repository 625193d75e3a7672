#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# netsniff-ng 0.6.8 (Debian 12): from a big-endian capture it writes a file that tcpdump refuses.
#
# Captures of many routers and switches are big-endian, and netsniff-ng reads them: it prints their
# packets, and filters work. With --out it keeps their byte order for all of the new file but one
# number, the link type. Ethernet, 1, becomes 16777216. From the usual little-endian capture the
# same command writes a good file.
#
# Output seen, tcpdump's view of the copies:
#   little-endian: link-type EN10MB (Ethernet)
#   big-endian: link-type 16777216
#
# Needs Debian 12 with python3 and root. Exit status 1: netsniff-ng behaves differently now. 77: it
# cannot run here.
set -euo pipefail
PACKAGES=(netsniff-ng=0.6.8-3 tcpdump=4.99.3-1 libpcap0.8=1.10.3-1)
[[ $(id -u) == 0 ]] || { echo "needs root"; exit 77; }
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

for name, order in ("little-endian", "<"), ("big-endian", ">"):
    with open(name, "wb") as out:
        out.write(struct.pack(order + "IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 65535, 1))
        out.write(struct.pack(order + "IIII", 1767268800, 0, 60, 60) + bytes(60))
END
python3 write.py
for order in little-endian big-endian; do
    mv "$order" "$order.pcap"
    timeout 20 netsniff-ng --in "$order.pcap" --out copy.pcap --silent >netsniff.log 2>&1
    echo "$order: $(tcpdump -Z root -nr copy.pcap 2>&1 | grep -o 'link-type [^,]*')"
done >out
cat out
diff - out <<'END' || { echo "both copies are right now, or otherwise wrong"; exit 1; }
little-endian: link-type EN10MB (Ethernet)
big-endian: link-type 16777216
END
