#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# pmacct 1.7.7 (Debian 12): nfacctd takes IPFIX counters of other lengths than 4 and 8 bytes for 0.
#
# RFC 7011, section 6.2, lets an exporter send a number in as few bytes as it needs, and the
# template says how many. nfacctd keeps the flow with its addresses and ports, with 0 bytes and 0
# packets, and logs nothing. A port in one byte is multiplied by 256. TCP flags in two bytes, the
# length that RFC 7125 gives them, are 0 too. nfdump 1.7.1 reads all of these right.
#
# Output seen for 5000 bytes, flags 27 and port 80, by the length of the element sent:
#   8 bytes of octetDeltaCount: 5000
#   4 bytes of octetDeltaCount: 5000
#   3 bytes of octetDeltaCount: 0
#   2 bytes of octetDeltaCount: 0
#   1 bytes of tcpControlBits: 27
#   2 bytes of tcpControlBits: 0
#   2 bytes of destinationTransportPort: 80
#   1 bytes of destinationTransportPort: 20480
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
plugins: print
aggregate: src_port, dst_port, tcpflags
print_output: json
print_output_file: $folder/flows
print_refresh_time: 2
END
cat >send.py <<'END'
import socket
import struct

NORMAL = {1: (8, 5000), 6: (1, 27), 11: (2, 80)}
TRIED = [(1, 8), (1, 4), (1, 3), (1, 2), (6, 1), (6, 2), (11, 2), (11, 1)]
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for number, (element, length) in enumerate(TRIED):
    # The flow's source port (7) is the number of the try.
    fields = {8: (4, 0xC0000201), 12: (4, 0xC0000202), 4: (1, 6), 7: (2, number + 1), **NORMAL}
    fields[element] = (length, NORMAL[element][1])
    template = b"".join(struct.pack("!HH", i, n) for i, (n, _) in fields.items())
    record = b"".join(value.to_bytes(n, "big") for n, value in fields.values())
    sets = struct.pack("!HHHH", 2, 8 + len(template), 256, len(fields)) + template
    sets += struct.pack("!HH", 256, 4 + len(record)) + record
    header = struct.pack("!HHIII", 10, 16 + len(sets), 1767225600, 0, number + 1)
    udp.sendto(header + sets, ("127.0.0.1", 2055))
END
# A process namespace of its own, so that nfacctd's helpers end with it.
unshare --net --pid --fork --mount-proc bash -s "$folder" <<'END'
ip link set lo up
nfacctd -f nfacctd.conf >nfacctd.log 2>&1 &
# The plugin that writes is ready later than the socket.
for ((i = 0; i < 200; i++)); do grep -q "Purging cache" nfacctd.log && break; sleep 0.1; done
python3 send.py
for ((i = 0; i < 200; i++)); do [[ $(wc -l 2>/dev/null <flows) == 8 ]] && break; sleep 0.1; done
END
[[ -s flows ]] || { echo "nfacctd has written no flows"; exit 77; }
jq -rs 'sort_by(.port_src) | (.[:4][].bytes, .[4:6][].tcp_flags, .[6:][].port_dst)' flows >values
paste -d ' ' - values >out <<'END'
8 bytes of octetDeltaCount:
4 bytes of octetDeltaCount:
3 bytes of octetDeltaCount:
2 bytes of octetDeltaCount:
1 bytes of tcpControlBits:
2 bytes of tcpControlBits:
2 bytes of destinationTransportPort:
1 bytes of destinationTransportPort:
END
cat out
[[ $(tr '\n"' '  ' <values | xargs) == "5000 5000 0 0 27 0 80 20480" ]] ||
    { echo "other lengths are understood now"; exit 1; }
