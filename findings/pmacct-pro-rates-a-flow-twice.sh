#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# pmacct 1.7.7 (Debian 12): pro-rating counts a flow twice if it begins on the full minute.
#
# With nfacctd_pro_rating, nfacctd spreads a record's counters over the time bins that it spans. A
# flow that begins exactly where a bin does is also booked, in full, in the bin before that, in
# which it had not begun. Nor do the packets add up: each bin gets at least one.
#
# Output seen, the sums over all bins of a minute for records of 1000 bytes in 2 packets:
#   12:00:10 to 12:00:40: 1000 bytes, 2 packets
#   12:00:00 to 12:00:30: 2000 bytes, 4 packets
#   12:00:30 to 12:01:00: 1000 bytes, 2 packets
#   12:00:30 to 12:09:50: 998 bytes, 10 packets
#
# Needs Debian 12 with python3, jq and root. Exit status 1: nfacctd behaves differently now. 77: it
# cannot run here.
set -euo pipefail
PACKAGES=(pmacct=1.7.7-1+b1)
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

cat >nfacctd.conf <<END
nfacctd_ip: 127.0.0.1
nfacctd_port: 2055
nfacctd_pro_rating: true
plugins: print
aggregate: src_port
print_history: 1m
print_output: json
print_output_file: $folder/flows
print_output_file_append: true
print_refresh_time: 2
END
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


for port, (start, end) in enumerate(((10, 40), (0, 30), (30, 60), (30, 590)), 1):
    send(port, start, end, {1: 1000, 2: 2})
END
# A process namespace of its own, so that nfacctd's helpers end with it.
unshare --net --pid --fork --mount-proc bash <<'END'
ip link set lo up
nfacctd -f nfacctd.conf >nfacctd.log 2>&1 &
for ((i = 0; i < 200; i++)); do grep -q "Purging cache" nfacctd.log && break; sleep 0.1; done
python3 send.py
for ((i = 0; i < 200; i++)); do [[ -s flows ]] && break; sleep 0.1; done
sleep 5
END
[[ -s flows ]] || { echo "nfacctd has written no flows"; exit 77; }
jq -rs 'group_by(.port_src)[] | "\(map(.bytes) | add) bytes, \(map(.packets) | add) packets"' \
    flows >sums
paste -d ' ' - sums >out <<'END'
12:00:10 to 12:00:40:
12:00:00 to 12:00:30:
12:00:30 to 12:01:00:
12:00:30 to 12:09:50:
END
cat out
diff - out <<'END' || { echo "the counters are spread otherwise now"; exit 1; }
12:00:10 to 12:00:40: 1000 bytes, 2 packets
12:00:00 to 12:00:30: 2000 bytes, 4 packets
12:00:30 to 12:01:00: 1000 bytes, 2 packets
12:00:30 to 12:09:50: 998 bytes, 10 packets
END
