#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nwfilter.sh DEVICE,MAC,ADDRESS[,ADDRESS].. ..: has libvirt's nwfilter filter these bridge ports of
# the current network namespace, with `clean-traffic` and the <rule> elements on standard input.
# A libvirtd with private folders loads the rules, and they stay in the kernel after its end.
set -euo pipefail
[[ ${DFW_OWN_MOUNTS-} == nwfilter ]] || DFW_OWN_MOUNTS=nwfilter exec unshare --mount "$0" "$@"
FILTERS=/usr/share/libvirt/nwfilter
[[ -d $FILTERS ]] || { echo "needs the package libvirt-daemon-config-nwfilter" >&2 && exit 77; }

for folder in /run /etc/libvirt /var/{lib,log,cache}; do mount -t tmpfs private "$folder"; done
cd /run
cp -r $FILTERS /etc/libvirt/
echo "<filter name='guest'><filterref filter='clean-traffic'/>$(cat)</filter>" \
    >/etc/libvirt/nwfilter/guest.xml
echo 'auth_unix_rw = "none"' >/etc/libvirt/libvirtd.conf
mkdir drivers
ln -s /usr/lib/*/libvirt/connection-driver/libvirt_driver_nwfilter.so drivers/
sysctl -qw net.bridge.bridge-nf-call-iptables=1

LIBVIRT_DRIVER_DIR=/run/drivers libvirtd >&2 &
daemon=$!
trap 'kill "$daemon" && wait "$daemon"' EXIT
until [[ -S /run/libvirt/libvirt-sock ]]; do
    kill -0 "$daemon"
    sleep 0.1
done
for nic; do
    IFS=, read -r -a words <<<"$nic"
    cat >binding.xml <<END
<filterbinding>
  <owner><name>${words[0]}</name><uuid>$(</proc/sys/kernel/random/uuid)</uuid></owner>
  <portdev name='${words[0]}'/>
  <mac address='${words[1]}'/>
  <filterref filter='guest'>
    <parameter name='MAC' value='${words[1]}'/>
    $(printf "<parameter name='IP' value='%s'/>" "${words[@]:2}")
  </filterref>
</filterbinding>
END
    virsh --quiet --connect nwfilter:///system nwfilter-binding-create binding.xml
done
