#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# softflowd 1.1.0 with nfdump 1.7.1 (Debian 12): flows of a capture file are dated seven weeks
# ahead.
#
# NetFlow gives a flow's times in milliseconds since the exporter's start. `softflowd -r FILE` says
# that it has started when it opens the file, so each flow is older than its exporter, and the 32
# bits for its times wrap. Read by nfdump, flows of NetFlow 9 are 2^32 ms (49.7 days) late. Those of
# NetFlow 5 are right for captures of the last 49 days, and weeks late for older ones. softflowd(8)
# offers -r as a way to export old captures and says nothing of it.
#
# Output seen, days from the capture to the date in nfdump:
#   NetFlow 5, captured an hour ago: 0.0
#   NetFlow 9, captured an hour ago: 49.7
#   NetFlow 5, captured 60 days ago: 49.7
#
# Needs Debian 12 with python3 and root. Exit status 1: softflowd or nfdump behaves differently now.
# 77: it cannot run here.
set -euo pipefail
PACKAGES=(softflowd=1.1.0-1+b1 nfdump=1.7.1-2+deb12u1)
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
import sys

# A datagram from 192.0.2.1 to 192.0.2.2, port 9.
packet = bytes.fromhex("450000200001000040110000c0000201c000020204570009000c000061626364")
sys.stdout.buffer.write(struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 65535, 101))
sys.stdout.buffer.write(struct.pack("<IIII", int(sys.argv[1]), 0, 32, 32) + packet)
END
cat >try.sh <<'END'
# try.sh VERSION SECONDS TEXT: shows the date given to a packet captured SECONDS ago
captured=$(($(date +%s) - $2))
python3 write.py "$captured" >capture
rm -rf flows && mkdir flows
nfcapd -w flows -b 127.0.0.1 -p 2055 >nfcapd.log 2>&1 &
for ((i = 0; i < 200; i++)); do ss -uln | grep -q :2055 && break; sleep 0.1; done
softflowd -r capture -n 127.0.0.1:2055 -v "$1" -d -c none -p "$PWD/pid" >softflowd.log 2>&1
sleep 1
kill $!
wait $!
shown=$(date -u -d "$(TZ=UTC nfdump -q -o 'fmt:%ts' -r flows/nfcapd.2*)" +%s)
echo "$3: $(awk "BEGIN { printf \"%.1f\", ($shown - $captured) / 86400 + 0.001 }")"
END
unshare --net bash >out <<'END'
ip link set lo up
bash try.sh 5 3600 "NetFlow 5, captured an hour ago"
bash try.sh 9 3600 "NetFlow 9, captured an hour ago"
bash try.sh 5 $((60 * 86400)) "NetFlow 5, captured 60 days ago"
END
cat out
[[ $(sed 's/.*: //' out | xargs) == "0.0 49.7 49.7" ]] ||
    { echo "the dates are others now"; exit 1; }
