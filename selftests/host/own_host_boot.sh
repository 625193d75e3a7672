#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The host's own firewall under the packages' units, on a machine that systemd boots: it holds
# before the network is up, without dfwd, and across a reload of nftables.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=/dev/null
SUITE=$(. /etc/os-release && [[ $ID == debian ]] && echo "${VERSION_CODENAME-}")
[[ $SUITE ]] || skip_all "this is not a release of Debian, which the packages could be for"
PACKAGES=("${DFW_PACKAGES:-$BUILD/deb}"/dfw_*.deb)
[[ -f ${PACKAGES[0]} ]] || skip_all "needs make deb"
export DFW_BUILD=$BUILD
reason=$("$HERE/support/nspawn/machine.sh" need "$SUITE") || skip_all "$reason"
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"

# Replaces the script that runs as soon as the network may come up. `open-ports` lists the ports of
# the host that a neighbour reaches.
install_neighbour() {
    cat >"$M/root/usr/local/sbin/open-ports" <<'END'
#!/bin/sh
ip netns exec wire nc -z -w 30 10.0.0.254 22 && printf '22'
ip netns exec wire nc -z -w 3 10.0.0.254 23 && printf ' 23'
echo
END
    cat >"$M/root/usr/local/sbin/vm" <<'END'
#!/bin/bash
for port in 22 23; do
    busybox nc -ll -p $port -e true &
    until ss -Hltn | grep -q ":$port "; do sleep 0.1; done
done
ip netns add wire
ip link add up0 up type veth peer name eth0 netns wire
ip addr add 10.0.0.254/24 dev up0
ip -n wire addr add 10.0.0.1/24 dev eth0
ip -n wire link set eth0 up
open-ports >/run/early
END
    chmod +x "$M/root/usr/local/sbin/open-ports"
}
# prints TEXT COMMAND..
prints() { saying on "${@:2}" && [[ $(<"$TMP/out") == "$1" ]] || because "$2: $(<"$TMP/out")"; }
reboots() { "$MACHINE" off "$M" && boots; }

begin() {
    machine_new "$SUITE" && install_neighbour && cp "${PACKAGES[0]}" "$M/root/root/dfw.deb" &&
        saying "$MACHINE" run "$M" sh -c "apt-get update -qq && DEBIAN_FRONTEND=noninteractive \
            apt-get install -y --no-install-recommends /root/dfw.deb nftables" &&
        boots && ready && prints "22 23" cat /run/early
}
must "a machine with dfw and no vport is open" begin
protected() {
    printf '%s\n' "default in drop" "default out allow" "ssh: allow in service ssh" \
        >"$M/root/root/site.dfw" && saying on dfwctl policy apply /root/site.dfw &&
        saying on dfwctl vport add me --type host --confirm 0 && prints 22 open-ports
}
must "the host's vport filters it" protected
has_vport() { on dfwctl vport list | grep -q "^$1 "; }
unconfirmed() {
    mkdir -p "$M/root/root/libvirt/qemu" && echo "<domain><name>one</name><devices><interface>
        <mac address='52:54:00:12:01:01'/></interface></devices></domain>" \
        >"$M/root/root/libvirt/qemu/one.xml" &&
        saying on dfw-follow libvirt etc=/root/libvirt --setup --confirm 1m && has_vport one
}
must "a follower is set up with other settings than its service has" unconfirmed

without_dfwd() {
    saying on systemctl enable nftables && saying on systemctl mask dfwd && reboots &&
        not on systemctl --quiet is-active dfwd && prints 22 cat /run/early
}
must "in a boot without dfwd, the rules hold when the network comes up" without_dfwd
after() { saying on systemctl "$1" nftables && until_true 30 prints 22 open-ports; }
it "...and after a reload of nftables" after reload
it "...and after its restart" after restart
flushed() {
    saying on rm -f /run/dfw/default/guard.pid && saying on nft flush ruleset &&
        prints "22 23" open-ports
}
it "control: without these rules the host is open" flushed
included() {
    echo 'include "/var/lib/dfw/*/guard.nft"' >>"$M/root/etc/nftables.conf" &&
        saying on nft -f /etc/nftables.conf && prints 22 open-ports
}
it "nftables.conf can load them in its own transaction" included

with_dfwd() {
    on test -e /var/lib/dfw/default/setup-libvirt.json && saying on systemctl unmask dfwd &&
        reboots && prints 22 cat /run/early && prints 22 open-ports
}
must "the rules hold in a boot with dfwd, too" with_dfwd
undone() {
    until_true 180 on test ! -e /var/lib/dfw/default/setup-libvirt.json && has_vport me &&
        not has_vport one || because "$(on journalctl -q -n 4 -u dfw-follow-confirm)"
}
it "the follower's setup, which was never confirmed, is undone" undone
