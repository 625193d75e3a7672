#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nfdump 1.7.1 (Debian 12): the raw end time of a flow, %ter, loses its tenths of a second.
#
# The format %ter prints a flow's end in seconds since 1970, with three decimals. The first of them
# is always 0, so a short flow seems to end before it begins. The raw start %tsr and the formatted
# end %te are right.
#
# Output seen, %tsr, %ter and %te of a flow from 12:00:01.719 to 12:00:01.914 on 2026-01-01:
#   1767268801.719 1767268801.014 2026-01-01 12:00:01.914
#
# Needs Debian 12 with python3 and root. Exit status 1: nfdump behaves differently now. 77: it
# cannot run here.
set -euo pipefail
PACKAGES=(nfdump=1.7.1-2+deb12u1)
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

cat >send.py <<'END'
import socket
import struct

BOOT = 1767268800  # 2026-01-01 12:00:00 UTC
# Addresses, protocol, packets, bytes, start and end.
fields = {8: (4, 0xC0000201), 12: (4, 0xC0000202), 4: (1, 17), 2: (8, 1), 1: (8, 99),
          152: (8, BOOT * 1000 + 1719), 153: (8, BOOT * 1000 + 1914)}
template = b"".join(struct.pack("!HH", i, n) for i, (n, _) in fields.items())
record = b"".join(value.to_bytes(n, "big") for n, value in fields.values())
sets = struct.pack("!HHHH", 2, 8 + len(template), 256, len(fields)) + template
sets += struct.pack("!HH", 256, 4 + len(record)) + record
header = struct.pack("!HHIII", 10, 16 + len(sets), BOOT + 9, 0, 1)
socket.socket(type=socket.SOCK_DGRAM).sendto(header + sets, ("127.0.0.1", 2055))
END
mkdir flows
unshare --net bash <<'END'
ip link set lo up
nfcapd -w flows -b 127.0.0.1 -p 2055 >nfcapd.log 2>&1 &
for ((i = 0; i < 200; i++)); do ss -uln | grep -q :2055 && break; sleep 0.1; done
python3 send.py
sleep 1
kill $!
wait $!
END
TZ=UTC nfdump -q -o 'fmt:%tsr %ter %te' -r flows/nfcapd.2* | xargs >out
cat out
diff - out <<'END' || { echo "the end is printed otherwise now"; exit 1; }
1767268801.719 1767268801.014 2026-01-01 12:00:01.914
END
