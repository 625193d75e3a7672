# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2016,SC2034,SC2317
#
# The driver for Debian 13's libvirt, whose guests run Linux in QEMU. See lib.sh.

PACKAGES=(libvirt-daemon libvirt-daemon-driver-{qemu,network} libvirt-daemon-log libvirt-clients
    qemu-system-x86 dnsmasq-base python3)

virsh_on() { on "$1" timeout 600 virsh -q "${@:2}"; }
# domain COMMAND NAME [ARGUMENT..]
domain() { saying virsh_on "$(host_of "$2")" "$@"; }

# The hosts are containers: they share a DMI id, and have no cgroup controllers.
libvirt_start() {
    printf '%s\n' 'auth_tcp = "none"' 'host_uuid_source = "machine-id"' |
        write_on "$1" /etc/libvirt/libvirtd.conf &&
        printf '%s\n' 'cgroup_controllers = []' 'namespaces = []' 'max_core = 0' \
            'security_driver = "none"' 'remember_owner = 0' |
        write_on "$1" /etc/libvirt/qemu.conf &&
        saying on "$1" systemctl stop libvirtd &&
        saying on "$1" systemctl start libvirtd-tcp.socket libvirtd
}
platform_start() {
    each_host libvirt_start && saying virsh_on a net-create /dev/stdin <<END
<network>
  <name>own</name><forward mode='nat'/><bridge name='virbr2' stp='off'/>
  <ip address='10.79.0.1' prefix='24'>
    <dhcp><range start='10.79.0.100' end='10.79.0.199'/></dhcp>
  </ip>
</network>
END
}
platform_follow() {
    saying on "$1" dfw-follow libvirt --setup && saying on "$1" systemctl restart libvirtd
}

interface_xml() {
    local source="type='bridge'><source bridge='br$1'/>"
    (($1 != 2)) || source="type='network'><source network='own'/>"
    echo "<interface $source<model type='virtio'/><rom enabled='no'/></interface>"
}
vm_create() {
    local network
    saying virsh_on a define /dev/stdin <<END
<domain type='qemu'>
  <name>$1</name><memory unit='MiB'>192</memory>
  ${2:+<metadata><dfw:vport xmlns:dfw='urn:dfw' tag='app=$2'/></metadata>}
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
    <kernel>/shared/vmlinuz</kernel><initrd>/shared/initrd</initrd>
    <cmdline>$KERNEL_OPTIONS</cmdline>
  </os>
  <features><acpi/></features>
  <devices>
    $(for network in "${@:3}"; do interface_xml "$network"; done)
    <serial type='file'><source path='/var/log/$1.console'/></serial>
    <serial type='unix'><source mode='bind' path='/run/$1.serial'/></serial>
    <controller type='usb' model='none'/><memballoon model='none'/>
  </devices>
</domain>
END
}
vm_start() { domain start "$1"; }
vm_stop() { domain destroy "$1"; }
vm_clone() {
    domain dumpxml "$1" && sed "/<uuid>/d; /<mac /d; s/$1/$2/" "$TMP/out" >"$SHARED/clone.xml" &&
        saying virsh_on a define clone.xml
}
vm_retag() { domain metadata "$1" urn:dfw --key dfw --set "<vport tag='app=$2'/>" --live --config; }
vm_delete() { domain dumpxml "$1" && cp "$TMP/out" "$SHARED/$1.backup" && domain undefine "$1"; }
vm_restore() { saying virsh_on a define "$1.backup"; }
nic_add() {
    interface_xml "$2" >"$SHARED/nic.xml" && domain attach-device "$1" nic.xml --live --config
}
nic_remove() { domain detach-interface "$1" network --live --config; }
vm_migrate() {
    domain migrate "$1" "qemu+tcp://$2/system" --live --persistent --undefinesource
}
