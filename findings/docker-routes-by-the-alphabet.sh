#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Docker 26.1.5 (Debian 13): `docker network connect` moves a running container's default route if
# the new network's name comes first in the alphabet. After a restart, that network is also eth0.
#
# So a network that is added for backups carries all outgoing traffic, from another source address,
# while one for storage does not. The name of an interface does not identify a NIC either.
#
# Output seen, for a container that began in the network "public", 192.0.2.0/24:
#   storage: default via 192.0.2.1 dev eth0
#   backup: default via 203.0.113.1 dev eth2
#   restart: default via 203.0.113.1 dev eth0
#
# Needs root, mmdebstrap and systemd-container. Exit status 1: Docker routes differently now. 77: it
# cannot run here.
set -euo pipefail
PACKAGES='docker.io (>= 26.1.5), docker.io (<< 26.1.6), docker-cli, busybox-static'
machine=$(cd "$(dirname "$0")/.." && pwd)/selftests/support/nspawn/machine.sh
folder=$(mktemp -d)
trap '"$machine" rm "$folder/host"; rm -rf "$folder"' EXIT
export DFW_BUILD=${DFW_BUILD:-$folder}
"$machine" need trixie "$PACKAGES" || exit 77
"$machine" new "$folder/host" trixie "$PACKAGES"
install -D /dev/stdin "$folder/host/root/etc/docker/daemon.json" <<'END'
{"storage-driver": "vfs", "exec-opts": ["native.cgroupdriver=cgroupfs"]}
END
"$machine" boot "$folder/host"

"$machine" in "$folder/host" bash -eu >"$folder/out" <<'END'
route() { echo "$1:" $(docker exec web /busybox ip route | grep default); }
{
    tar -C /usr/bin -c busybox | docker import - tiny
    docker network create --subnet 192.0.2.0/24 public
    docker network create --subnet 198.51.100.0/24 storage
    docker network create --subnet 203.0.113.0/24 backup
    docker run -d --stop-signal KILL --name web --network public tiny /busybox sleep 600
} >/dev/null
for network in storage backup; do
    docker network connect $network web
    route $network
done
docker restart web >/dev/null
route restart
END
cat "$folder/out"
diff "$folder/out" - <<'END'
storage: default via 192.0.2.1 dev eth0
backup: default via 203.0.113.1 dev eth2
restart: default via 203.0.113.1 dev eth0
END
