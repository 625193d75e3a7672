#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# iproute2 6.1.0 (Debian 12): read from `ip -j`, a route leads elsewhere, and a rule's `not` is
# gone.
#
# For a route with `encap ip`, the destination of the route and that of the tunnel are both called
# "dst" in the same object. Parsers of JSON keep the last one, so programs see a route to the
# tunnel's other end and none to the network. For a rule with `not`, the object has "not": null.
# That reads like a rule without `not`: `jq 'select(.not)'` and `if rule.get("not")` find none. The
# text of both commands is right.
#
# Output seen:
#   203.0.113.0/24 encap ip id 5 src 0.0.0.0 dst 192.0.2.3 ttl 0 tos 0 dev lo scope link
#   as JSON, the destination: "192.0.2.3"
#   100: not from 198.51.100.0/24 lookup main
#   as JSON, `not`: null
#
# Needs Debian 12 with jq, root and a kernel with lightweight tunnels. Exit status 1: ip behaves
# differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(iproute2=6.1.0-3)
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

unshare --net bash >out <<'END'
ip link set lo up
ip route add 203.0.113.0/24 encap ip id 5 dst 192.0.2.3 dev lo || exit 77
ip rule add not from 198.51.100.0/24 priority 100 lookup main || exit 77
ip route | xargs
echo "as JSON, the destination: $(ip -j route | jq '.[].dst')"
ip rule show priority 100 | xargs
echo "as JSON, \`not\`: $(ip -j rule show priority 100 | jq '.[].not')"
END
cat out
[[ $(grep -cE '^as JSON, .*("192.0.2.3"|null)$' out) == 2 ]] ||
    { echo "the JSON says the same as the text now"; exit 1; }
