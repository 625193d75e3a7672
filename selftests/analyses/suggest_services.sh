#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Real keepalived, dnsmasq and FTP run in monitor mode, and then behind the suggested policy.
# VMs 1 and 2 share an address, 3 is their backend and serves DHCP and FTP, 4 and 5 are desktops.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
for program in keepalived dnsmasq busybox curl; do
    command -v $program >/dev/null || skip_all "no $program"
done
/usr/bin/python3 -c 'import pyftpdlib' 2>/dev/null || skip_all "no python3-pyftpdlib"
host_up
VIRTUAL=10.77.0.200
SERVER=${VM_IP[3]}

is_master() { [[ $(ip -n "${VM[$1]}" -o addr show to $VIRTUAL) ]]; }
# A backup takes over after three missing advertisements.
only_master() { until_true 60 is_master "$1" && ! until_true 9 is_master $((3 - $1)); }
# balancer N PRIORITY
balancer() {
    printf '%s\n' "vrrp_instance test {" "interface eth0" "virtual_router_id 51" "priority $2" \
        "advert_int 2" "virtual_ipaddress {" "$VIRTUAL/24" "}" "}" >"$TMP/vrrp$1.conf"
    background "keepalived$1" in_vm "$1" keepalived -nlPG -f "$TMP/vrrp$1.conf" \
        -p "$TMP/main$1.pid" -r "$TMP/vrrp$1.pid"
}
has_leases() { (($(grep -c "lease of .* obtained" "$TMP/client$1") >= $2)); }
# desktop N [option of `vport add`]...: it has an address only by DHCP
desktop() {
    vm_up "$1" && ip -4 -n "${VM[$1]}" addr flush dev eth0 &&
        ctl vport add "vm$1" --dev "tap$1" --mac "${VM_MAC[$1]}" --tag app=desktop \
            --profile desktop "${@:2}" >/dev/null &&
        background "client$1" in_vm "$1" busybox udhcpc -f -i eth0 -s "$TMP/bound" &&
        CLIENT=$LAST && until_true 60 has_leases "$1" 1 &&
        until_true 60 opens "${VM[$1]}" $VIRTUAL 443
}
downloads() { in_vm "$1" curl -sSf -m 30 -o /dev/null "${@:2}" "ftp://$SERVER/file"; }

servers() {
    for n in 1 2 3; do vm_up "$n"; done
    mkdir "$TMP/ftp" && echo data >"$TMP/ftp/file"
    printf '#!/bin/sh\n[ $1 != bound ] || ip addr replace $ip/24 dev eth0\n' >"$TMP/bound"
    chmod +x "$TMP/bound"
    dfwd_start && printf '%s\n' "profile dhcpd { guard-dhcp off }" \
        "profile desktop { learn-addresses on }" "default drop" | apply || return 1
    for n in 1 2; do
        vport_add "$n" --tag app=lb --shared-ip $VIRTUAL --mode monitor && listen "${VM[n]}" 443 ||
            return 1
    done
    vport_add 3 --tag app=server --profile dhcpd --mode monitor || return 1
    background dnsmasq in_vm 3 dnsmasq -d -C /dev/null -p 0 --no-ping \
        --dhcp-range=10.77.0.100,10.77.0.150,1h --dhcp-leasefile="$TMP/leases"
    background ftpd in_vm 3 /usr/bin/python3 -m pyftpdlib -i "$SERVER" -p 21 -d "$TMP/ftp"
    listen "${VM[3]}" 8080 && until_true 60 tcp_listens "${VM[3]}" 21 &&
        balancer 1 150 && MASTER=$LAST && until_true 60 is_master 1 && balancer 2 100
}
must "the servers run in monitor mode" servers
first_day() {
    desktop 4 --mode monitor && only_master 1 && opens "${VM[4]}" $VIRTUAL 443 &&
        opens "${VM[1]}" "$SERVER" 8080 && downloads 4 && downloads 4 --ftp-port -
}
must "a desktop uses them" first_day
one_row() {
    ctl -j flow history --proto vrrp | jq -e '.rows | length == 1' >/dev/null &&
        ctl -j drops --proto vrrp | jq -e '.[0].also_at | length == 2' >/dev/null ||
        because "$(ctl flow history --proto vrrp; ctl drops --proto vrrp)"
}
it "an advertisement is one row of the history, and one of the drops" one_row
enforce() {
    ctl policy suggest >"$TMP/suggested" && apply <"$TMP/suggested" || return 1
    for n in 1 2 3 4; do ctl vport set "vm$n" --mode enforce >/dev/null || return 1; done
    (($(grep -c '^[^#]*: allow' "$TMP/suggested") == 6)) || because "$(cat "$TMP/suggested")"
}
must "the suggestion has six rules, and is enforced" enforce

it "the pair keeps one master" only_master 1
renews() {
    kill -USR1 "$CLIENT" && until_true 30 has_leases 4 2 && not grep -q lost "$TMP/client4"
}
it "a lease is renewed" renews
it "a new desktop gets a lease, and reaches the virtual address" desktop 5
transfers() { downloads 5 && downloads 5 --ftp-port - && closed "${VM[5]}" "$SERVER" 50000; }
it "passive and active FTP work, and no port range is open" transfers
it "a balancer's own address is closed" closed "${VM[4]}" "${VM_IP[1]}" 443
fails_over() {
    kill "$MASTER" && wait "$MASTER"
    until_true 60 is_master 2 && until_true 60 opens "${VM[4]}" $VIRTUAL 443 &&
        opens "${VM[2]}" "$SERVER" 8080 && balancer 1 50 && only_master 2
}
it "the backup takes over, reaches the backend, and stays the only master" fails_over
