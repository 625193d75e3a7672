#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# FRR's vrrpd on VMs whose vports learn. Its backup answers ARP for the virtual address from its own
# MAC, and the address must follow the master all the same, on one host and between two.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"
[[ -x /usr/lib/frr/vrrpd ]] || skip_all "needs package frr"
VIRTUAL=10.77.0.200
VIRTUAL_MAC=00:00:5e:00:01:33
HOST_OF=([1]=a [2]=a [3]=b)

begin() {
    local n
    cluster_up a b && apply_on a --wait 60 <<END || return 1
profile learns { learn-addresses on }
default in drop
default out allow
allow in to 224.0.0.18 service vrrp
allow in to tag app=routers service icmp-echo
END
    for n in 1 2 3; do
        vm_on "${HOST_OF[n]}" $n --tag app=routers --profile learns --mac $VIRTUAL_MAC || return 1
    done
}
must "two hosts with three routers that have one virtual MAC" begin

# router_on N PRIORITY: FRR gets a private /run and /etc/frr
router_on() {
    mkdir "$TMP/frr$1" &&
        printf 'interface eth0\n vrrp 51 version 3\n vrrp 51 priority %s\n vrrp 51 ip %s\n' \
            "$2" $VIRTUAL >"$TMP/frr$1/frr.conf" && : >"$TMP/frr$1/vtysh.conf" &&
        in_vm "$1" sysctl -qw net.ipv4.conf.all.arp_ignore=0 \
            net.ipv4.conf.all.ignore_routes_with_linkdown=1 &&
        ip -n "${VM[$1]}" link add vrrp4 link eth0 address $VIRTUAL_MAC type macvlan mode bridge &&
        ip -n "${VM[$1]}" addr add $VIRTUAL/24 dev vrrp4 metric 9 &&
        ip -n "${VM[$1]}" link set vrrp4 up || return 1
    # shellcheck disable=SC2016
    background "vrrpd$1" in_vm "$1" unshare --mount --pid --kill-child sh -ec '
        mount --bind "$0" /etc/frr; mount -t tmpfs none /run; mount -t tmpfs none /var/tmp
        install -d -o frr /run/frr
        /usr/lib/frr/zebra -d; /usr/lib/frr/vrrpd --log stdout &
        until [ -S /run/frr/vrrpd.vty ]; do sleep 0.1; done
        vtysh -b; wait' "$TMP/frr$1"
}
holders() {
    local n
    for n in 1 2 3; do
        ctl_on "${HOST_OF[n]}" -j vport show vm$n |
            jq -j --arg ip $VIRTUAL 'select(.learned_ips | index($ip)) | .name'
    done
}
# Each request makes the backups answer.
has_alone() {
    in_wire busybox arping -qb -c 1 -w 1 -I w0 $VIRTUAL
    [[ $(holders) == "vm$1" ]]
}
serves() {
    until_true 30 has_alone "$1" || because "the address is with '$(holders)'" || return 1
    until_true 30 in_wire ping -nq -c 1 -W 1 $VIRTUAL >/dev/null || because "it is not reached"
}
preempts() {
    router_on "$1" "$2" && until_true 30 grep -q 'Backup -> Master' "$TMP/vrrpd$1" ||
        because "vm$1 is not master: $(tail -n 3 "$TMP/vrrpd$1")" || return 1
    serves "$1"
}
it "the first router gets the address" preempts 1 100
it "a better one on the same host takes it" preempts 2 150
it "a better one on another host takes it" preempts 3 200

is_no_conflict() {
    local round
    for ((round = 0; round < 6; round++)); do
        has_alone 3 || because "the address is with '$(holders)'" || return 1
        nap 1
    done
    ! ctl_on a status | grep -F $VIRTUAL >"$TMP/out" || because "$(cat "$TMP/out")"
}
it "the answers of the backups neither move it nor count as a conflict" is_no_conflict

# The switch would see this announcement if another router took itself for the master.
is_defended() {
    local before
    before=$(grep -c "$VIRTUAL has ended" "${HOST_LOG[b]}")
    in_wire python3 -c 'import socket, sys
mac, ip = bytes.fromhex(sys.argv[1].replace(":", "")), socket.inet_aton(sys.argv[2])
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
link.bind(("w0", 0))
link.send(b"\xff" * 6 + mac + bytes.fromhex("08060001080006040001") + mac + ip + bytes(6) + ip)' \
        $VIRTUAL_MAC $VIRTUAL && nap 2 &&
        [[ $(grep -c "$VIRTUAL has ended" "${HOST_LOG[b]}") == "$before" ]] && serves 3
}
it "the master keeps it although the virtual MAC is heard elsewhere" is_defended

leaves_quarantine() {
    ctl_on b quarantine vm3 >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" || return 1
    serves 2
}
it "a quarantined master loses it to the next router" leaves_quarantine
returns() {
    ctl_on b unquarantine vm3 >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" || return 1
    serves 3
}
it "...and has it again after the quarantine" returns
