# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2016,SC2034,SC2317
#
# The driver for the files of Proxmox VE. See lib.sh. No program of Proxmox VE runs: the functions
# make files and devices in the order of qemu-server. A guest is a set of namespaces. Its NICs are
# bridges, so that each can have a device on two nodes while the guest migrates.

# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
PACKAGES=(python3)
declare -A GUEST_PROCESS=()

platform_start() {
    ln -s nodes/a "$PVE/local" && cp -a /dev/{null,urandom} "$SHARED/rootfs/dev/" &&
        pve_rules cluster "$PVE_OPENS_DFW" "IN ACCEPT -p udp -dport 67" &&
        beside a ip link add br2 up address 02:00:00:00:79:01 type bridge &&
        beside a ip address add 10.79.0.1/24 dev br2 && dhcp_server "${HOST_SPACE[a]}" 2
}
platform_follow() { saying on "$1" dfw-follow proxmox --setup --confirm 0; }

# Each of these takes NAME NETWORK, and some a HOST.
nic_mac() { printf 'BC:24:11:00:%02X:%02X' "${GUEST_NUMBER[$1]}" "$2"; }
nic_define() { qm_set "$1" "net$2" "virtio=$(nic_mac "$1" "$2"),bridge=br$2,firewall=1"; }
nic_plug() {
    local tap
    tap=tap$(qm_id "$1")i$2
    guest_ip "$1" link add "to-$3-$2" type veth peer name "$tap" netns "${HOST_SPACE[$3]}" &&
        in_vm "${GUEST_NUMBER[$1]}" sysctl -qw "net.ipv6.conf.to-$3-$2.disable_ipv6=1" &&
        guest_ip "$1" link set "to-$3-$2" arp off up &&
        beside "$3" ip link set "$tap" up master "br$2"
}
nic_unplug() { guest_ip "$1" link del "to-$3-$2"; }
nic_pause() { in_vm "${GUEST_NUMBER[$1]}" bridge link set dev "to-$3-$2" state 0; }
nic_resume() {
    guest_ip "$1" link set "to-$3-$2" master "eth$2" &&
        in_vm "${GUEST_NUMBER[$1]}" /usr/bin/python3 "$HERE/support/peer.py" announce "eth$2"
}
nic_start() {
    nic_plug "$@" && guest_ip "$1" link add "eth$2" address "$(nic_mac "$1" "$2")" \
        type bridge mcast_snooping 0 && guest_ip "$1" link set "to-$3-$2" master "eth$2"
}
nic_stop() { nic_unplug "$@" && guest_ip "$1" link del "eth$2"; }
nic_add() { nic_start "$@" "$(host_of "$1")" && nic_define "$@"; }
nic_remove() { nic_stop "$@" "$(host_of "$1")" && qm_set "$1" "net$2"; }
# each_nic FUNCTION NAME [HOST]
each_nic() {
    local network networks
    mapfile -t networks < <(sed -n 's/^net\([0-9]\):.*/\1/p' "$(qm_file "$2")" | sort)
    for network in "${networks[@]}"; do "$1" "$2" "$network" "${3:-$(host_of "$2")}" || return 1
    done
}

vm_create() {
    local number=$((${#GUEST_NUMBER[@]} + 1)) network
    GUEST_NUMBER[$1]=$number
    vm_space $number
    in_vm $number sysctl -qw net.ipv6.conf.default.{accept_dad=1,router_solicitations=-1}
    pve_write "nodes/a/qemu-server/$(qm_id "$1").conf" "name: $1" ${2:+"tags: app-$2"} \
        "smbios1: uuid=$(</proc/sys/kernel/random/uuid)" || return 1
    for network in "${@:3}"; do nic_define "$1" "$network" || return 1; done
}
vm_start() {
    each_nic nic_start "$1" || return 1
    background "guest-$1" in_vm "${GUEST_NUMBER[$1]}" unshare --pid --kill-child --mount-proc \
        --root="$SHARED/rootfs" /bin/sh -c 'trap exit TERM; export PATH=/bin
            mount -t sysfs sys /sys && mount -t tmpfs tmp /tmp && mount -t tmpfs run /run
            /script & wait'
    until_true 30 pgrep -P "$LAST" && GUEST_PROCESS[$1]=$(pgrep -P "$LAST")
}
vm_stop() { kill "${GUEST_PROCESS[$1]}" && each_nic nic_stop "$1"; }
vm_clone() {
    local networks
    mapfile -t networks < <(sed -n 's/^net\([0-9]\):.*/\1/p' "$(qm_file "$1")")
    vm_create "$2" "$(sed -n 's/^tags: app-//p' "$(qm_file "$1")")" "${networks[@]}"
}
vm_retag() { qm_set "$1" tags "app-$2"; }
vm_delete() { mv "$(qm_file "$1")" "$TMP/$1.backup"; }
vm_restore() { pve_write "nodes/a/qemu-server/$(qm_id "$1").conf" "$(<"$TMP/$1.backup")"; }
vm_migrate() {
    qm_set "$1" lock migrate && each_nic nic_plug "$@" && nap 3 && each_nic nic_pause "$1" &&
        qm_move_file "$@" && each_nic nic_resume "$@" && each_nic nic_unplug "$1" &&
        qm_set "$1" lock
}
vm_shell() { nsenter -t "${GUEST_PROCESS[$1]}" -m -n -p -r -w /bin/env PATH=/bin sh -c "$2"; }
