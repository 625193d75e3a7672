#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# ipset 7.17 with nftables 1.0.6 (Debian 12): entries without an end expire after ipset-translate.
#
# In a set with a default timeout, "timeout 0" marks an entry that stays for good: an own address in
# a list of bans, for instance. ipset-translate writes `timeout 0s`. nft takes that for no timeout
# given, and the entry gets the set's default. Nothing warns. Another number is translated without
# its meaning too: `icmp:echo-request` becomes port 2048 of ICMP, which no packet has.
#
# Output seen, three seconds after both were loaded, default timeout 2 s:
#   ipset: 192.0.2.1 timeout 0
#   nft: no entry
#
# Needs Debian 12, root and a kernel with ip_set and nf_tables. Exit status 1: ipset-translate or
# nft behaves differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(ipset=7.17-1 libipset13=7.17-1 nftables=1.0.6-2+deb12u2 libnftables1=1.0.6-2+deb12u2)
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

cat >own.set <<'END'
create own hash:ip timeout 2
add own 192.0.2.1 timeout 0
END
unshare --net bash >out <<'END'
ipset restore <own.set || exit 77
ipset-translate restore <own.set >own.nft
nft -f own.nft || exit 77
nft list ruleset | grep -q 192.0.2.1 || echo "nft: not loaded"
sleep 3
echo "ipset: $(ipset list own | tail -n 1)"
echo "nft: $(nft list ruleset | grep -o 192.0.2.1 || echo "no entry")"
END
cat out
diff - out <<'END' || { echo "both keep the entry now"; exit 1; }
ipset: 192.0.2.1 timeout 0
nft: no entry
END
