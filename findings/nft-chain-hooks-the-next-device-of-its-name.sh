#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Linux 7.3 with nftables 1.0.6: a netdev chain outlives its device, and hooks the next device that
# gets the same name.
#
# A qdisc, a tc filter and a tcx program belong to one device, and end with it. A chain at a
# device's egress belongs to the name. So the rules that were written for one VM's tap apply to
# whichever tap has that name next, although its index differs.
#
# Output seen, with a chain that counts the datagrams that leave by tap0:
#   first device: packets 1
#   another name: packets 1
#   the same name: packets 2
#
# Needs Debian 12, root and Linux 7.3 or later with nf_tables. Exit status 1: the kernel behaves
# differently now. 77: it cannot run here.
set -euo pipefail
printf '%s\n' 7.3 "$(uname -r)" | sort -VC || { echo "needs Linux 7.3"; exit 77; }
[[ -e /etc/protocols ]] || { echo "needs the package netbase"; exit 77; }
PACKAGES=(nftables=1.0.6-2+deb12u2 libnftables1=1.0.6-2+deb12u2)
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

cat >devices.sh <<'END'
plug() {
    ip link add "$1" up arp off type veth peer name guest && ip link set guest up &&
        ip address add 192.0.2.1/24 dev "$1" || exit 77
}
# use DEVICE LABEL: sends one datagram, and deletes the device
use() {
    echo >/dev/udp/192.0.2.2/9
    echo "$2: $(nft list ruleset | grep -o 'packets [0-9]*')"
    ip link delete "$1"
}
plug tap0
nft 'table netdev t { chain c { type filter hook egress device tap0 priority 0;
    udp dport 9 counter; }; }' || exit 77
use tap0 "first device"
plug tap1 && use tap1 "another name"
plug tap0 && use tap0 "the same name"
END
unshare --net bash devices.sh | tee out
[[ $(sed 's/.* //' out | xargs) == "1 1 2" ]] || { echo "chains bind otherwise now"; exit 1; }
