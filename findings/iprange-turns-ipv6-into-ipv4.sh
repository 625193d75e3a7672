#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# iprange 1.0.4 (Debian 12): an IPv6 prefix in a list becomes an unrelated IPv4 address.
#
# iprange merges block lists, and knows only IPv4. It takes the first group of an IPv6 prefix for a
# host name, and the resolver reads that as a decimal address: 2001 is 0.0.7.209. It warns that it
# ignores the rest of the line, puts that address into its output, and exits with 0.
#
# Output seen, for a list of 192.0.2.0/24 and 2001:db8::/32:
#   0.0.7.209
#   192.0.2.0/24
#
# Needs Debian 12 and root. Exit status 1: iprange behaves differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(iprange=1.0.4+ds-2)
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

printf '%s\n' 192.0.2.0/24 2001:db8::/32 >list
unshare --net iprange list >out || { echo "the list is refused now"; exit 1; }
cat out
diff - out <<'END' || { echo "the prefix is read otherwise now"; exit 1; }
0.0.7.209
192.0.2.0/24
END
