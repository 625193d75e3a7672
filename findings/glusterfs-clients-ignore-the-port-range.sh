#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# GlusterFS 10.3 (Debian 12): a client ignores ip_local_port_range, and connects from port 49151.
#
# It binds its sockets itself, counting down from just below the ports of the bricks, which begin at
# 49152. So on a connection to a brick the client has the lower port, and a tool that takes the
# lower port for the server's shows the connection backwards.
#
# Output seen, the source ports of three clients where the kernel's range is 55000-60000:
#   49151 49150 49149
#
# Needs Debian 12, root, python3 and overlayfs. Exit status 1: GlusterFS behaves differently now.
# 77: it cannot run here.
set -euo pipefail
PACKAGES=({glusterfs-client,glusterfs-common,libglusterfs0,libgfrpc0,libgfxdr0}"=10.3-5")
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

unshare --net --mount --pid --fork bash -e >out <<'END'
# GlusterFS loads its modules from a fixed path.
mount -n -t overlay overlay -o "lowerdir=$PWD/usr:/usr" /usr || exit 77
mount -n -t tmpfs run /run
ip link set lo up
echo 55000 60000 >/proc/sys/net/ipv4/ip_local_port_range
python3 -c 'import socket, subprocess
server = socket.create_server(("127.0.0.1", 24007))
server.settimeout(60)
clients = []
for _ in range(3):
    subprocess.Popen("/usr/sbin/glusterfs -N -l /run/log -s 127.0.0.1 --volfile-id any".split())
    clients.append(server.accept())
print(*(port for _, (_, port) in clients))'
END
cat out
[[ $(<out) == "49151 49150 49149" ]] || { echo "the clients choose other ports now"; exit 1; }
