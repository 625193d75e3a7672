#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# DHCP clients behind strict vports get an address, renew it with the server that gave it, and
# rebind it with anybody when that one is silent. Takes three minutes, since the shortest lease of
# dnsmasq lasts two.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
for needed in "dnsmasq dnsmasq-base" "dhclient isc-dhcp-client" "dhcpcd dhcpcd-base" \
    "busybox busybox-static" "nft nftables"; do
    command -v "${needed% *}" >/dev/null || skip_all "needs package ${needed#* }"
done
NETWORKD=/lib/systemd/systemd-networkd
[[ -x $NETWORKD ]] || skip_all "needs systemd-networkd"
host_up
CLIENTS=("" dhclient dhcpcd udhcpc networkd)

# vm N: with no address yet
vm() {
    vm_up "$1" && ip -n "${VM[$1]}" addr flush dev eth0 && vport_add "$1"
}
server() {
    local n
    {
        printf '%s\n' port=0 interface=w0 bind-interfaces dhcp-range=10.77.0.0,static,120 \
            "dhcp-leasefile=$TMP/leases"
        for n in 1 2 3 4; do echo "dhcp-host=${VM_MAC[n]},${VM_IP[n]},120"; done
    } >"$TMP/dnsmasq.conf"
    background dnsmasq exec ip netns exec "$WIRE" dnsmasq -k -C "$TMP/dnsmasq.conf" -u root \
        --log-facility=-
    until_true 30 grep -q "static leases" "$TMP/dnsmasq" || because "$(cat "$TMP/dnsmasq")"
}
begin() {
    dfwd_start && apply <<<"default in drop
default out drop" && vm 1 && vm 2 && vm 3 && vm 4 && server
}
must "four VMs whose vports let only address configuration through" begin

# The script that dhclient and udhcpc run when they have an address.
cat >"$TMP/bound" <<'EOS'
#!/bin/sh
address=${new_ip_address:-$ip}
[ -z "$address" ] || ip addr replace "$address/24" dev eth0
EOS
chmod +x "$TMP/bound"
# client N command...: runs it with a private /run and /var/lib
client() {
    local n=$1
    shift
    # shellcheck disable=SC2016
    background "client$n" exec ip netns exec "${VM[n]}" unshare -m bash -c \
        'mount -t tmpfs none /run && mount -t tmpfs none /var/lib && exec "$@"' client "$@"
}
# Where /sys is read-only, networkd does not wait for udev, which knows nothing of a namespace's
# devices.
cat >"$TMP/networkd" <<EOS
#!/bin/sh -e
mount -o remount,ro /sys
mkdir -p /run/systemd/network /run/systemd/netif
printf '%s\\n' '[Match]' Name=eth0 '[Network]' DHCP=ipv4 LinkLocalAddressing=no IPv6AcceptRA=no \
    >/run/systemd/network/eth0.network
chmod -R a+rX /run
chown -R systemd-network /run/systemd/netif
exec $NETWORKD
EOS
chmod +x "$TMP/networkd"
clients() {
    client 1 dhclient -d -sf "$TMP/bound" -cf /dev/null -lf /run/leases -pf /run/pid eth0
    client 2 dhcpcd -4 -B -c /bin/true eth0
    client 3 busybox udhcpc -f -i eth0 -s "$TMP/bound"
    client 4 "$TMP/networkd"
}
# acknowledged N TIMES: the server has given VM N its address at least TIMES times
acknowledged() { (($(grep -c "DHCPACK(w0) ${VM_IP[$1]} " "$TMP/dnsmasq") >= $2)); }
all_acknowledged() {
    local n
    for n in 1 2 3 4; do
        until_true "$2" acknowledged $n "$1" ||
            because "${CLIENTS[n]}: $(tail -n 3 "$TMP/client$n"); $(ctl stats "vm$n")" || return 1
    done
}
leased() { clients && all_acknowledged 1 60; }
it "dhclient, dhcpcd, udhcpc and systemd-networkd get their addresses" leased
it "...renew them after a minute" all_acknowledged 2 90
deaf() {
    ip netns exec "$WIRE" nft \
        "table ip deaf { chain arrive {
             type filter hook input priority 0; ip daddr $WIRE_IP udp dport 67 drop; }; }" &&
        all_acknowledged 3 150
}
it "...and rebind them when the server does not hear unicast requests" deaf
