#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Machines without a disk boot by network through a strict vport: nothing may come in but answers.
# iPXE, and EDK2 (UEFI) on its own, by TFTP and HTTP, IPv4 and IPv6.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -c /dev/net/tun ]] || skip_all "no /dev/net/tun"
IPXE=/usr/lib/ipxe/ipxe.lkrn
EDK2=/usr/share/ovmf/OVMF.fd
for needed in "$IPXE ipxe" "$EDK2 ovmf" "/usr/sbin/dnsmasq dnsmasq-base" \
    "/usr/bin/qemu-system-x86_64 qemu-system-x86"; do
    [[ -e ${needed% *} ]] || skip_all "needs package ${needed#* }"
done
host_up
LEASES=fd77::b:0/112 # EDK2 wants an address for its card, and another for each way to boot

# ---- the server on the wire ----------------------------------------------------------------------

files() {
    local file
    mkdir "$TMP/boot" && chmod 755 "$TMP" "$TMP/boot"
    # These files are not programs. EDK2 loads each completely, then tries its next way to boot.
    for file in edk2-tftp4 edk2-tftp6 edk2-http4.efi edk2-http6.efi; do head -c 200000 \
        /dev/urandom >"$TMP/boot/$file"
    done
    cat >"$TMP/boot/ipxe-tftp4" <<EOS
#!ipxe
imgfetch http://$WIRE_IP:8000/ipxe-http4 || goto end
imgfree
ifconf -c ipv6 || goto end
imgfetch tftp://[$WIRE_IP6]/ipxe-tftp6 || goto end
imgfree
imgfetch http://[$WIRE_IP6]:8000/ipxe-http6 || goto end
:end
imgfetch http://$WIRE_IP:8000/ipxe-end ||
reboot
EOS
    for file in ipxe-http4 ipxe-tftp6 ipxe-http6; do head -c 300000 /dev/urandom >"$TMP/boot/$file"
    done
    echo end >"$TMP/boot/ipxe-end"
}
# Option 16 is a number of four bytes, then strings with their lengths. dnsmasq writes nothing but
# such strings: the first one is the number, which EDK2 does not look at.
server() {
    cat >"$TMP/dnsmasq.conf" <<EOS
port=0
interface=w0
bind-interfaces
dhcp-range=10.77.0.0,static
dhcp-range=fd77::b:1,fd77::b:ffff
dhcp-host=${VM_MAC[1]},${VM_IP[1]}
enable-ra
dhcp-leasefile=$TMP/leases
enable-tftp
tftp-root=$TMP/boot
dhcp-match=set:ipxe,175
dhcp-boot=tag:ipxe,ipxe-tftp4
dhcp-vendorclass=set:http,HTTPClient
dhcp-boot=tag:http,http://$WIRE_IP:8000/edk2-http4.efi
dhcp-option-force=tag:http,60,HTTPClient
dhcp-boot=tag:!ipxe,tag:!http,edk2-tftp4
dhcp-vendorclass=set:http6,enterprise:343,HTTPClient
dhcp-option=tag:http6,option6:59,http://[$WIRE_IP6]:8000/edk2-http6.efi
dhcp-option=tag:http6,option6:16,ab,HTTPClient
dhcp-option=tag:!http6,option6:59,tftp://[$WIRE_IP6]/edk2-tftp6
EOS
    background dnsmasq exec ip netns exec "$WIRE" /usr/sbin/dnsmasq -k -C "$TMP/dnsmasq.conf" \
        -u root --log-facility=- --log-dhcp
    DNSMASQ=$LAST
    until_true 30 grep -q started "$TMP/dnsmasq" || because "$(cat "$TMP/dnsmasq")"
}
begin() {
    dfwd_start && apply <<<"tier boot { out: allow out service tftp, http, tcp 8000 }
default in drop
default out drop" && vport_add 1 --ip $LEASES && files && server || return 1
    background web exec ip netns exec "$WIRE" /usr/bin/python3 -u -m http.server 8000 --bind :: \
        --directory "$TMP/boot"
}
must "a vport that lets out TFTP and HTTP, and a server for both" begin

# machine OPTION..: a machine at tap1, until it ends or is ended
machine() {
    ip -n "$HOST" link del tap1 2>/dev/null
    ip -n "$HOST" tuntap add tap1 mode tap vnet_hdr || because "no tap" || return 1
    in_host sysctl -qw net.ipv6.conf.tap1.disable_ipv6=1
    ip -n "$HOST" link set tap1 master br0 up
    until_true 30 enforced_ || because "tap1 is not enforced" || return 1
    background machine in_host qemu-system-x86_64 -M q35 -cpu max -m 256 \
        -accel "$("$HERE/support/qemu/guest.sh" accel)" -nodefaults -no-user-config -display none \
        -no-reboot -netdev tap,id=net,ifname=tap1,script=no,downscript=no "$@"
}
enforced_() { ctl vport show vm1 | grep -q enforcing; }
# served FILE: the whole file was sent
served() {
    grep -q "sent .*/$1 to" "$TMP/dnsmasq" || grep -q "GET /$1 HTTP.* 200" "$TMP/web"
}
loads() {
    until_true "$2" served "$1" ||
        because "$(tail -n 4 "$TMP/dnsmasq" | tr '\n' ';') $(tail -n 2 "$TMP/web") $(ctl stats vm1)"
}

ipxe() {
    machine -kernel "$IPXE" -device "virtio-net-pci,netdev=net,mac=${VM_MAC[1]},romfile=" &&
        loads ipxe-tftp4 200
}
it "iPXE gets its address and a script by TFTP" ipxe
it "...a file by HTTP" loads ipxe-http4 60
it "...by TFTP over IPv6" loads ipxe-tftp6 100
it "...and by HTTP over IPv6" loads ipxe-http6 60
kill "$LAST" 2>/dev/null

# EDK2 tries one way after the other. To the server it is another client, for which the address must
# be free.
edk2() {
    kill "$DNSMASQ" && until_true 30 not is_child "$DNSMASQ" && rm -f "$TMP/leases" && server ||
        return 1
    machine -bios "$EDK2" -device virtio-rng-pci \
        -device "virtio-net-pci,netdev=net,mac=${VM_MAC[1]},romfile=,bootindex=1" &&
        loads edk2-tftp4 400
}
it "EDK2 boots by TFTP" edk2
it "...by HTTP" loads edk2-http4.efi 200
it "...by TFTP over IPv6" loads edk2-tftp6 200
it "...and by HTTP over IPv6" loads edk2-http6.efi 200
