#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# dpkt 1.9.8 (Debian 12): in a pcapng file with two interfaces, packets are dated to the year 57972.
#
# Each interface of a pcapng file says in which unit its times are. mergecap keeps the unit of each
# file that it merges, so a capture in microseconds (tcpdump) with one in nanoseconds (tcpdump
# --nano) has both. dpkt.pcapng.Reader divides all times by the unit of the first interface. With
# the other order the packets in microseconds are dated January 1970. tcpdump and tshark show both
# right.
#
# Output seen, seconds since 1970 of two packets, 1767268801.5 and 1767268802.5:
#   microseconds first: [1767268801.5, 1767268802500.0]
#   nanoseconds first: [1767268802.5, 1767268.8015]
#
# Needs Debian 12 with python3. Exit status 1: dpkt behaves differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(python3-dpkt=1.9.8-1 wireshark-common=4.0.17-0+deb12u3)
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

for unit, magic, per_second, second in (
    ("microseconds", 0xA1B2C3D4, 10**6, 1767268801),
    ("nanoseconds", 0xA1B23C4D, 10**9, 1767268802),
):
    with open(unit, "wb") as out:
        out.write(struct.pack("<IHHiIII", magic, 2, 4, 0, 0, 262144, 1))
        out.write(struct.pack("<IIII", second, per_second // 2, 60, 60) + bytes(60))
END
cat >read.py <<'END'
import dpkt

print([time for time, packet in dpkt.pcapng.Reader(open("merged", "rb"))])
END
python3 write.py
for order in "microseconds nanoseconds" "nanoseconds microseconds"; do
    # shellcheck disable=SC2086
    mergecap -a -w merged $order
    echo "${order% *} first: $(PYTHONPATH=usr/lib/python3/dist-packages python3 read.py)"
done >out
cat out
diff - out <<'END' || { echo "dpkt minds the unit now"; exit 1; }
microseconds first: [1767268801.5, 1767268802500.0]
nanoseconds first: [1767268802.5, 1767268.8015]
END
