#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs every command block of the manual, most of them on a booted machine with the packages. It
# fails if the manual has a command that was not run and is not listed in support/nspawn/elsewhere.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=/dev/null
SUITE=$(. /etc/os-release && [[ $ID == debian ]] && echo "${VERSION_CODENAME-}")
[[ $SUITE ]] || skip_all "needs a release of Debian"
PACKAGES=("${DFW_PACKAGES:-$BUILD/deb}"/dfw*.deb)
[[ -f ${PACKAGES[0]} ]] || skip_all "needs make deb"
export DFW_BUILD=$BUILD DFW_TYPED=$TMP/typed
reason=$("$HERE/support/nspawn/machine.sh" need "$SUITE") || skip_all "$reason"
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"

# page NAME [SECTION]
page() { typed --loosely "$ROOT/docs/$1.md" "${2:-}"; }
# given DESCRIPTION SCRIPT: sets up what the next page assumes
given() { must "$1" saying on bash -ec "cd /root; $2"; }

# The files of tor-geoipdb are only unpacked, since the package would start Tor.
installed() {
    machine_new "$SUITE" && cp "${PACKAGES[@]}" "$M/root/root/" && sudo_on "$M/root" &&
        echo "127.0.0.1 hv1" >>"$M/root/etc/hosts" && touch "$M/root/var/log/auth.log" &&
        saying "$MACHINE" run "$M" sh -c "export DEBIAN_FRONTEND=noninteractive
            apt-get update -qq && apt-get install -y -qq --no-install-recommends /root/*.deb \
                bpftool curl fail2ban ipset iptables jq nfdump nftables python3-systemd \
                libvirt-clients libvirt-daemon-system qemu-system-x86 &&
            cd /tmp && apt-get download -qq tor-geoipdb && dpkg -x tor-geoipdb_*.deb /" && boots
}
must "a machine of $SUITE with the packages" installed
given "the state after the README" 'hostname hv1
    echo "web: allow in service http" | dfwctl policy apply -
    dfwctl vport add web1 --dev tap1 --mac 52:54:00:12:00:0b --ip 10.0.0.11'

must "a VM of libvirt" libvirt_vm web1 52:54:00:12:00:0b
must "two VMs, a router and an office" readme_network
readme "First rule"
must "they talk" readme_traffic
readme "See it work"

must "clients that try forbidden connections" operating_network
given "a blocklist" 'echo "192.0.2.0/24 ; SBL1" >drop.txt'
for name in how-to/{troubleshoot,addresses,change-policy,test-policy}; do
    page "$name"
done
given "a group for a country" 'dfwctl policy show >active.dfw
    echo "group unwanted { }" >>active.dfw; dfwctl policy apply active.dfw'
for name in how-to/{block,monitor-mode,incident} \
    concepts/defaults reference/pinned-maps how-to/{export,report,suggest-policy}; do
    page "$name"
done
given "an uplink" 'ip link add eth0 type veth peer name eno1; ip link set eth0 master br0 up'
page how-to/xdp
given "rules of another firewall" 'nft flush ruleset; rm site.dfw
    nft "table inet old { chain f { type filter hook forward priority 0; tcp dport 23 drop; }; }"'
page how-to/import "Import from a hypervisor or router"
given "rules of a VM" 'nft delete table inet old
    for tool in iptables ip6tables; do $tool -A INPUT -p tcp --dport 23 -j DROP; done'
page how-to/import "Import from a VM"
page how-to/import "Verify the result"

page how-to/api "Start the server"
given "a client's files" 'umask 077; cp /var/lib/dfw/default/api/ca.pem .
    dfwctl token add desk --role operator >.dfw-token; echo secret >/etc/dfw/oidc-secret
    echo "tier shop applied-to tag app=web { web: allow in service http }" >shop.dfw
    echo fail >.curlrc'
HOME=/root page how-to/api "Run dfwctl remotely"
HOME=/root TOKEN=$(on cat /root/.dfw-token) page reference/api Operations
page how-to/console
page how-to/api "Log in with OpenID Connect"
page how-to/protect-the-host
page how-to/turn-off

given "a running domain without hook or vport" 'dfwctl vport del hv1; dfwctl vport del web1
    printf "cgroup_controllers = []\nnamespaces = []\nmax_core = 0\n" >>/etc/libvirt/qemu.conf
    systemctl restart libvirtd; virsh start web1'
page how-to/libvirt "Set up a host"
given "a vport of a cloud's VM" 'dfwctl vport add one-42 --mac 02:00:0a:00:00:2a'
page how-to/libvirt "OpenNebula and CloudStack"
"$MACHINE" rm "$M"

# These pages need a cluster or a fresh machine.
for script in follow/bed_proxmox_tutorial steering/bed_suricata packaging/{readme,repo} \
    cluster/{recipes,sites} analyses/{segment,second_day} inventory/{inventory,leave_vmware}; do
    bash "$HERE/$script.sh" || ((++FAILED))
done
for platform in libvirt proxmox; do
    DFW_PLATFORM=$platform bash "$HERE/analyses/bed_segment.sh" || ((++FAILED))
done

untested() { /usr/bin/python3 "$HERE/support/nspawn/typed.py" --untested "$1"; }
complete() { untested "$DFW_TYPED" 2>"$TMP/out" || because "$(cat "$TMP/out")"; }
it "every command of the manual has been run" complete
grep -v "dfwctl doctor" "$DFW_TYPED" >"$TMP/fewer"
it "a command that has not been run is reported" \
    refuses 1 "no test runs .*dfwctl doctor" untested "$TMP/fewer"
