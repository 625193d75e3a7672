#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nftables 1.0.6 (Debian 12) on Linux 7.3: a set of protocols and ports is refused as soon as it has
# a range, if the protocol is written as `meta l4proto`.
#
# Ranges are compared in network byte order, so nft converts each part of the key that is in host
# order. It does so even for the protocol, which has one byte, and asks for a swap of two bytes in a
# field of one. Debian's Linux 6.1 accepts that rule, and its Linux 7.3 does not. `ip protocol`
# needs no conversion, but matches no IPv6.
#
# Output seen:
#   meta l4proto . th dport { udp . 53 }: loaded
#   ip protocol . th dport { udp . 50-60 }: loaded
#   meta l4proto . th dport { udp . 50-60 }: Operation not supported, hton(reg 1, 2, 1)
#
# Needs Debian 12, root and a kernel with nf_tables. Exit status 1: nft or the kernel behaves
# differently. 77: it cannot run here.
set -euo pipefail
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
export LC_ALL=C

load() {
    if unshare --net nft --debug netlink "table inet t { chain c { $1 accept; }; }" >log 2>&1; then
        echo "$1: loaded"
    else
        echo "$1: $(sed -n 's/^Error:.*: //p' log), $(grep -o 'hton(.*)' log)"
    fi
}
{
    load 'meta l4proto . th dport { udp . 53 }'
    load 'ip protocol . th dport { udp . 50-60 }'
    load 'meta l4proto . th dport { udp . 50-60 }'
} | tee out
[[ $(head -n 2 out | grep -c ': loaded$') == 2 ]] || exit 77
grep -qF 'not supported, hton(reg 1, 2, 1)' out || { echo "the result has changed"; exit 1; }
