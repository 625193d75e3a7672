#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# iproute2 6.1.0 (Debian 12) on Linux 7.3: `ip link set DEV type bridge_slave state 0` succeeds, but
# the port goes on forwarding.
#
# ip-link(8) and bridge(8) both offer the port state 0, disabled, so one expects the same effect
# from both. On a bridge without STP, only the state that `bridge link set` gives lasts. Whoever
# disables one of two redundant ports with `ip` still has a loop.
#
# Output seen:
#   ip: forwarding
#   bridge: disabled
#
# Needs root, and Debian with apt-get, dpkg-deb and iproute2's libraries. Exit status 1: the two
# behave differently now.
set -euo pipefail
VERSION=6.1.0-3
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "iproute2=$VERSION" >/dev/null
dpkg-deb -x ./*.deb .

unshare --net bash -eu >out <<'EOS'
state() { sbin/bridge link show dev port0 | sed 's/.* state \([a-z]*\) .*/\1/'; }
bin/ip link add br0 up type bridge
bin/ip link add port0 up master br0 type veth peer name peer0
bin/ip link set peer0 up
sleep 2
bin/ip link set port0 type bridge_slave state 0
echo "ip: $(state)"
sbin/bridge link set dev port0 state 0
echo "bridge: $(state)"
EOS
cat out
diff out - <<'EOO'
ip: forwarding
bridge: disabled
EOO
