#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nftables 1.0.6 (Debian 12): `meta hour` is local time, `meta day` is a day of UTC.
#
# nft turns the hours of a rule into UTC with the time zone of the shell that loads it, and back
# when it lists them. It hands the day to the kernel as it is, and the kernel counts days in UTC.
# nft(8) names the zone for neither. In New York `meta day "Monday" meta hour "20:00"-"23:00"`
# matches on Sunday evening, and `nft list` shows the rule as it was written.
#
# Output seen, packets (a datagram and its ICMP error) within the hour and on the day of each rule:
#   this hour, local time: 2
#   this day, local time: 0
#   this day, UTC: 2
#
# Needs Debian 12, root and a kernel with nf_tables. Exit status 1: nft behaves differently now. 77:
# it cannot run here.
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

unshare --net bash -e >out <<'END'
export LC_ALL=C
utc_day=$(date -u +%A)
# A zone where it is another day now, and midnight more than an hour away.
if (($(date -u +%-H) < 11)); then export TZ=WEST+12; else export TZ=EAST-14; fi
hours="\"$(date -d '1 hour ago' +%H:%M)\"-\"$(date -d '1 hour' +%H:%M)\""
nft -f - <<RULES || exit 77
table ip t {
    chain out {
        type filter hook output priority 0;
        meta hour $hours counter comment "this hour, local time"
        meta day "$(date +%A)" counter comment "this day, local time"
        meta day "$utc_day" counter comment "this day, UTC"
    }
}
RULES
ip link set lo up
echo >/dev/udp/127.0.0.1/9
nft list ruleset | sed -n 's/.*packets \([0-9]*\) .*comment "\(.*\)"/\2: \1/p'
END
cat out
[[ $(grep -o "[0-9]*$" out | tr "\n" " ") == "2 0 2 " ]] ||
    { echo "hours and days are of one zone now"; exit 1; }
