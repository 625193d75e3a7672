#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nfdump 1.7.1 (Debian 12): a flow's running total counts as new bytes in each of its records.
#
# IPFIX has a counter for the bytes since the last record (octetDeltaCount, element 1), and one for
# those since the flow's start (octetTotalCount, 85). nfcapd stores both as the record's bytes. If a
# template has both, the later one wins, so an exporter that adds the total to a correct record can
# multiply nfdump's sums.
#
# Output seen, the sum of three records of a flow that has carried 3000 bytes:
#   delta: 3000
#   total: 6000
#   delta, then total: 6000
#   total, then delta: 3000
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

NOON = 1767268800  # 2026-01-01 12:00:00 UTC
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)


def send(port, start, end, counters):
    """Sends a record with its own template. The source port tells the flows apart."""
    fields = {8: (4, 0xC0000201), 12: (4, 0xC0000202), 4: (1, 17), 7: (2, port),
              152: (8, (NOON + start) * 1000), 153: (8, (NOON + end) * 1000)}
    fields.update({element: (8, value) for element, value in counters.items()})
    template = b"".join(struct.pack("!HH", i, n) for i, (n, _) in fields.items())
    record = b"".join(value.to_bytes(n, "big") for n, value in fields.values())
    sets = struct.pack("!HHHH", 2, 8 + len(template), 256, len(fields)) + template
    sets += struct.pack("!HH", 256, 4 + len(record)) + record
    udp.sendto(struct.pack("!HHIII", 10, 16 + len(sets), NOON + 600, 0, port) + sets,
               ("127.0.0.1", 2055))


for minute in (1, 2, 3):
    delta, total = {1: 1000, 2: 10}, {85: 1000 * minute, 86: 10 * minute}
    for port, counters in enumerate((delta, total, delta | total, total | delta), 1):
        send(port, 60 * minute - 60, 60 * minute, counters)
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
nfdump -q -A srcport -o 'fmt:%sp %byt' -R flows | sort -n | awk '{ print $2 }' |
    paste -d ' ' <(printf '%s:\n' delta total 'delta, then total' 'total, then delta') - >out
cat out
diff - out <<'END' || { echo "the counters are added up otherwise now"; exit 1; }
delta: 3000
total: 6000
delta, then total: 6000
total, then delta: 3000
END
