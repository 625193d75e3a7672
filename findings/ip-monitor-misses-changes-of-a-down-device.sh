#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# iproute2 6.1.0 (Debian 12) on Linux 7.3: `ip monitor link` is not told when the group or the
# alias of a device changes while the device is down.
#
# A change of the MTU is announced in either state, and all three are announced on a device that is
# up. So a program that keeps its view of the devices by rtnetlink's events has a stale group until
# the device's next event. That matters where rules match `meta iifgroup`, since a VM's tap is
# usually prepared while it is down.
#
# Output seen, the number of events for one change:
#   down: group 0, alias 0, mtu 1
#   up: group 1, alias 1, mtu 1
#
# Needs root, and Debian with apt-get, dpkg-deb and iproute2's libraries. Exit status 1: the kernel
# announces other changes now.
set -euo pipefail
VERSION=6.1.0-3
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "iproute2=$VERSION" >/dev/null
dpkg-deb -x ./*.deb .

unshare --net bash -eu >out <<'EOS'
bin/ip link add port0 type veth peer name peer0
bin/ip -oneline monitor link dev port0 >events &
trap "kill $!" EXIT
value=1400
events_of() {
    local before
    before=$(wc -l <events)
    bin/ip link set port0 "$1" "$value"
    sleep 1
    echo "$1 $(($(wc -l <events) - before))"
}
for state in down up; do
    bin/ip link set port0 "$state"
    sleep 2
    value=$((value + 1))
    echo "$state: $(events_of group), $(events_of alias), $(events_of mtu)"
done
EOS
cat out
diff out - <<'EOO'
down: group 0, alias 0, mtu 1
up: group 1, alias 1, mtu 1
EOO
