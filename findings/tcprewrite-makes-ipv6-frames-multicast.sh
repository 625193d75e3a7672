#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# tcpreplay 4.4.3 (Debian 12): tcprewrite gives unicast IPv6 packets multicast MAC addresses.
#
# It does so with any option, and with none: both addresses begin with 33:33 then. As a source that
# is a group address, which no station may have, so switches drop the frame. IPv4 packets keep their
# addresses. tcprewrite(1) says of some options that they change addresses that are multicast, and
# of none that it makes unicast ones multicast. If you change a port in a capture and replay it,
# IPv4 arrives and IPv6 vanishes.
#
# Output seen, before and after `tcprewrite --infile=FILE --outfile=COPY`:
#   IPv4 02:00:00:00:00:01 > 02:00:00:00:00:02
#   IPv6 02:00:00:00:00:01 > 02:00:00:00:00:02
#   IPv4 02:00:00:00:00:01 > 02:00:00:00:00:02
#   IPv6 33:33:00:00:00:01 > 33:33:00:00:00:02
#
# Needs Debian 12 with python3. Exit status 1: tcprewrite behaves differently now. 77: it cannot run
# here.
set -euo pipefail
PACKAGES=(tcpreplay=4.4.3-1 tcpdump=4.99.3-1)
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

# From port 1111 to port 9, no bytes, from 192.0.2.1 and 2001:db8::1 to 192.0.2.2 and 2001:db8::2.
UDP = "0457000900080000"
IPV4 = "0800" "4500001c0001000040110000c0000201c0000202"
IPV6 = "86dd" "6000000000081140" "20010db8" + "0" * 23 + "1" "20010db8" + "0" * 23 + "2"
out = sys.stdout.buffer
out.write(struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 65535, 1))
for network in IPV4, IPV6:
    frame = bytes.fromhex("020000000002" "020000000001" + network + UDP)
    out.write(struct.pack("<IIII", 1767268800, 0, len(frame), len(frame)) + frame)
END
python3 write.py >capture
tcprewrite --infile=capture --outfile=copy
for file in capture copy; do
    tcpdump -Z root -tenr "$file" 2>/dev/null | sed 's/\(.*\), ethertype \(IPv.\).*/\2 \1/'
done >out
cat out
[[ $(tail -n 1 out) == "IPv6 33:33:00:00:00:01 > 33:33:00:00:00:02" ]] ||
    { echo "tcprewrite keeps the addresses now"; exit 1; }
