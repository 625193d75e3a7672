#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nfdump 1.7.1 (Debian 12): IPFIX flows with times other than milliseconds begin in 1970, or end
# before they begin.
#
# RFC 7012 has a flow's start and end in seconds, milli-, micro- and nanoseconds, and relative to
# the exporter's start. nfcapd takes a template with any of them and warns of nothing. It knows
# milliseconds. With relative times (elements 22 and 21, with the start in 160) it swaps start and
# end, so that a flow has a negative duration. With the others each flow begins and ends in 1970,
# and no filter on time finds it.
#
# Output seen, start and end of a flow from 12:00:01 to 12:00:07 on 2026-01-01:
#   milliseconds: 2026-01-01 12:00:01.000 - 2026-01-01 12:00:07.000
#   relative: 2026-01-01 12:00:07.000 - 2026-01-01 12:00:01.000
#   seconds: 1970-01-01 00:00:00.000 - 1970-01-01 00:00:00.000
#   microseconds: 1970-01-01 00:00:00.000 - 1970-01-01 00:00:00.000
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
NTP = BOOT + 2208988800
TIMES = [
    {152: (8, (BOOT + 1) * 1000), 153: (8, (BOOT + 7) * 1000)},
    {22: (4, 1000), 21: (4, 7000), 160: (8, BOOT * 1000)},
    {150: (4, BOOT + 1), 151: (4, BOOT + 7)},
    {154: (8, (NTP + 1) << 32), 155: (8, (NTP + 7) << 32)},
]
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for number, times in enumerate(TIMES, 1):
    # Addresses, protocol, source port (the number of the try), packets, bytes.
    fields = {8: (4, 0xC0000201), 12: (4, 0xC0000202), 4: (1, 17), 7: (2, number)}
    fields.update({2: (8, 1), 1: (8, 99), **times})
    template = b"".join(struct.pack("!HH", i, n) for i, (n, _) in fields.items())
    record = b"".join(value.to_bytes(n, "big") for n, value in fields.values())
    sets = struct.pack("!HHHH", 2, 8 + len(template), 256, len(fields)) + template
    sets += struct.pack("!HH", 256, 4 + len(record)) + record
    header = struct.pack("!HHIII", 10, 16 + len(sets), BOOT + 9, 0, number)
    udp.sendto(header + sets, ("127.0.0.1", 2055))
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
TZ=UTC nfdump -q -o 'fmt:%sp %ts %te' -r flows/nfcapd.2* | sort -n |
    awk '{ print $2, $3, "-", $4, $5 }' |
    paste -d ' ' <(printf '%s:\n' milliseconds relative seconds microseconds) - >out
cat out
diff - out <<'END' || { echo "the times are understood otherwise now"; exit 1; }
milliseconds: 2026-01-01 12:00:01.000 - 2026-01-01 12:00:07.000
relative: 2026-01-01 12:00:07.000 - 2026-01-01 12:00:01.000
seconds: 1970-01-01 00:00:00.000 - 1970-01-01 00:00:00.000
microseconds: 1970-01-01 00:00:00.000 - 1970-01-01 00:00:00.000
END
