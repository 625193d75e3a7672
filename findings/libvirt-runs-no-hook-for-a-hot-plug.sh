#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# libvirt 11.3.0 (Debian 13): a NIC that is plugged into a running guest on a host's bridge runs no
# hook, although its tap joins the bridge. The operation "attach" of the hook is for something else.
#
# A hook that prepares each tap, as for accounting or traffic shaping, therefore misses this one
# until the guest's next start. It takes a program that watches libvirt's files or events.
#
# Output seen, as the calls of the hooks "qemu" and "network", and the ports of the bridge:
#   start: prepare start started; vnet0
#   hot plug: ; vnet0 vnet1
#
# Needs root, mmdebstrap and systemd-container. Exit status 1: libvirt calls other hooks now. 77: it
# cannot run here.
set -euo pipefail
PACKAGES='libvirt-daemon (>= 11.3), libvirt-daemon (<< 11.4), libvirt-daemon-driver-qemu'
PACKAGES+=', libvirt-daemon-driver-network, libvirt-daemon-log, libvirt-clients, qemu-system-x86'
machine=$(cd "$(dirname "$0")/.." && pwd)/selftests/support/nspawn/machine.sh
folder=$(mktemp -d)
trap '"$machine" rm "$folder/host"; rm -rf "$folder"' EXIT
export DFW_BUILD=${DFW_BUILD:-$folder}
"$machine" need trixie "$PACKAGES" || exit 77
"$machine" new "$folder/host" trixie "$PACKAGES"
etc=$folder/host/root/etc/libvirt
printf '%s\n' 'cgroup_controllers = []' 'namespaces = []' 'max_core = 0' >"$etc/qemu.conf"
install -D /dev/stdin "$etc/hooks/qemu" <<'END'
#!/bin/sh
cat >/dev/null
echo "$2" >>/run/calls
END
cp "$etc"/hooks/{qemu,network}
"$machine" boot "$folder/host"

"$machine" in "$folder/host" bash -eu >"$folder/out" <<'END'
report() { echo "$1: $(xargs </run/calls);" $(ls /sys/class/net/br0/brif) && : >/run/calls; }
ip link add br0 up type bridge
echo "<interface type='bridge'><source bridge='br0'/><rom enabled='no'/></interface>" >/run/nic.xml
echo "<domain type='qemu'><name>web</name><memory>32768</memory><os><type>hvm</type></os>
    <features><acpi/></features><devices>$(</run/nic.xml)</devices></domain>" >/run/web.xml
virsh create --paused /run/web.xml >/dev/null
report start
virsh attach-device web /run/nic.xml >/dev/null
report "hot plug"
virsh destroy web >/dev/null
END
cat "$folder/out"
diff "$folder/out" - <<'END'
start: prepare start started; vnet0
hot plug: ; vnet0 vnet1
END
