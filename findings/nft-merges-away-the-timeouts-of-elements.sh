#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nftables 1.0.6 (Debian 12): with auto-merge, an element takes the timeout of a new neighbour.
#
# Two adjacent prefixes become one element, which has the timeout of the one that was added last.
# So an element without a timeout expires together with its neighbour, and in the other order a
# temporary one stays for good. nft prints no warning.
#
# Output seen, after the lower half of a /24 and then the upper half were added:
#   permanent, then for an hour: 192.0.2.0/24 timeout 1h
#   for an hour, then permanent: 192.0.2.0/24
#
# Needs Debian 12 and root. Exit status 1: nft behaves differently now. 77: it cannot run here.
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

# merged LOWER UPPER: adds the halves with these options, and prints the set's elements.
merged() {
    unshare --net bash -e <<END | sed -n 's/ expires [^ ]*//; s/.*elements = { \(.*\) }/\1/p'
nft 'add table t; add set t s { type ipv4_addr; flags interval, timeout; auto-merge; }'
nft 'add element t s { 192.0.2.0/25 $1 }'
nft 'add element t s { 192.0.2.128/25 $2 }'
nft list set t s
END
}
{
    echo "permanent, then for an hour: $(merged '' 'timeout 1h')"
    echo "for an hour, then permanent: $(merged 'timeout 1h' '')"
} | tee out
diff - out <<'END' || { echo "the elements are merged otherwise now"; exit 1; }
permanent, then for an hour: 192.0.2.0/24 timeout 1h
for an hour, then permanent: 192.0.2.0/24
END
