# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2016,SC2034,SC2317
#
# The driver for a cluster of Debian 13's Incus, whose VMs run Linux in QEMU. See lib.sh.

PACKAGES=(incus-base qemu-system-x86 qemu-system-modules-spice qemu-utils ovmf gdisk dnsmasq-base
    python3-seccomp)

incus_on() { saying on "$1" timeout 600 incus -q "${@:2}"; }
incus() { incus_on a "$@" </dev/null; }

# Incus offers VMs only if it finds these devices, and can load a module.
incus_start() {
    local bin=$BED/$1/root/usr/local/bin
    install "$HERE/support/platforms/incus_tcg.py" "$bin/qemu-system-x86_64" &&
        install "$HERE/support/platforms/incus_tcg.py" "$bin/incusd" &&
        ln -s /bin/true "$bin/modprobe" && on "$1" touch /dev/{kvm,vsock,vhost-vsock} &&
        on "$1" mv /usr/share/qemu/linuxboot_dma.{bin,rom} &&
        write_on "$1" /etc/systemd/system/incus.service.d/tcg.conf <<END || return 1
[Service]
Environment="KERNEL_OPTIONS=$KERNEL_OPTIONS"
ExecStart=
ExecStart=env PATH=/usr/local/bin:\${PATH} incusd --group incus-admin
END
    saying on "$1" systemctl daemon-reload && saying on "$1" systemctl start incus
}
# This unit would start incusd before incus_start() has wrapped it.
before_boot() { BOOT_OPTIONS=(-- systemd.mask=incus-startup.service); }
platform_start() {
    each_host incus_start && incus_on a admin init --preseed <<END || return 1
config: {core.https_address: "${HOST_IP[a]}:8443", images.auto_update_interval: "0"}
cluster: {enabled: true, server_name: a}
storage_pools: [{name: default, driver: dir}]
networks: [{name: own, type: bridge, config: {ipv4.address: 10.79.0.1/24, ipv4.nat: "true",
    ipv6.address: none}}]
profiles:
- name: default
  config: {limits.memory: 192MiB, migration.stateful: "true", security.secureboot: "false"}
  devices: {root: {type: disk, pool: default, path: /, size: 8MiB, size.state: 256MiB}}
END
    incus cluster add b && incus_on b admin init --preseed <<END
cluster: {enabled: true, server_address: "${HOST_IP[b]}:8443", cluster_token: $(grep . "$TMP/out")}
END
}
platform_follow() { saying on "$1" dfw-follow incus --setup; }

vm_create() {
    local network
    incus create --empty --vm "$1" --target a ${2:+-c "user.dfw.tag=app=$2"} || return 1
    for network in "${@:3}"; do nic_add "$1" "$network" || return 1; done
}
vm_start() { incus start "$1"; }
vm_stop() { incus stop --force "$1"; }
vm_clone() { incus copy "$1" "$2" --target a; }
vm_retag() { incus config set "$1" "user.dfw.tag=app=$2"; }
vm_delete() { incus export "$1" "/shared/$1.backup" && incus delete "$1"; }
vm_restore() { incus import "/shared/$1.backup"; }
nic_add() {
    local source=(nictype=bridged "parent=br$2")
    (($2 != 2)) || source=(network=own)
    incus config device add "$1" "eth$2" nic "${source[@]}"
}
nic_remove() { incus config device remove "$1" "eth$2"; }
vm_migrate() { incus move "$1" --target "$2"; }
