# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2016,SC2034,SC2317
#
# The driver for Debian 13's Docker. See lib.sh. All three networks are Docker's own, where its IPAM
# takes the place of DHCP. Containers do not migrate, so there is one host.

PACKAGES=(docker.io docker-cli)
HOSTS=(a)
APP_TAG='"label:app"'
OUTSIDE=("${HOST_SPACE[a]}" "${HOST_SPACE[a]}" "${HOST_SPACE[a]}")

docker() { saying on a timeout 300 docker "$@"; }

before_boot() {
    BOOT_OPTIONS=()
    mkdir -p "$BED/$1/root/etc/docker" && echo '{"storage-driver": "vfs",
        "exec-opts": ["native.cgroupdriver=cgroupfs"]}' >"$BED/$1/root/etc/docker/daemon.json"
}
platform_start() {
    local network
    for network in 0 1 2; do
        docker network create --subnet "$(prefix_of $network).0/24" "net$network" || return 1
    done
    tar -C "$SHARED/rootfs" -cf "$SHARED/rootfs.tar" . &&
        docker import -c 'CMD ["/script"]' rootfs.tar guest
}
platform_follow() { saying on "$1" dfw-follow docker --setup; }

vm_create() {
    local networks=("${@:3}")
    docker create --name "$1" ${2:+--label "app=$2"} "${networks[@]/#/--network=net}" guest
}
vm_start() { docker start "$1"; }
vm_stop() { docker stop -t 0 "$1"; }
# The copy has its labels from the image.
vm_clone() {
    local networks
    docker inspect "$1" || return 1
    mapfile -t networks < <(jq -r '.[0].NetworkSettings.Networks | keys[]' "$TMP/out")
    docker commit "$1" "$2" && docker create --name "$2" "${networks[@]/#/--network=}" "$2"
}
nic_add() { docker network connect "net$2" "$1"; }
nic_remove() { docker network disconnect "net$2" "$1"; }
vm_shell() { on a docker exec "$1" sh -c "$2"; }
