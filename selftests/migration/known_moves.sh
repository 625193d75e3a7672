#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# A VM's expectations move with it: the addresses that it has resolved by DNS, an unused data port
# that its FTP server has named, and the stream port of a SIP call. A running file transfer moves,
# too. The servers use non-standard ports.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/sip_lib.sh
. "$HERE/support/sip_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"
DNSMASQ=$(command -v dnsmasq || echo /usr/sbin/dnsmasq)
[[ -x $DNSMASQ ]] || skip_all "no dnsmasq"
command -v sipp >/dev/null || skip_all "no sip-tester"
/usr/bin/python3 -c 'import pyftpdlib' 2>/dev/null || skip_all "no python3-pyftpdlib"

serves() { ip netns exec "$WIRE" ss -Hltn "sport = :$1" | grep -q .; }
# A client that connects to the port that the server has named when it is told to.
fetch() {
    exec ip netns exec "${VM[1]}" /usr/bin/python3 -u - "$WIRE_IP" "$TMP/go" <<'EOS'
import ftplib, os, socket, sys, time
def session():
    ftp = ftplib.FTP()
    ftp.connect(sys.argv[1], 2121, timeout=60)
    ftp.login()
    return ftp
other = session()
coming = other.transfercmd("RETR large")
first = coming.recv(1000)
ftp = session()
port = ftp.makepasv()[1]
print("named", flush=True)
while not os.path.exists(sys.argv[2]):
    time.sleep(0.1)
data = socket.create_connection((sys.argv[1], port), timeout=60)
ftp.sendcmd("RETR data")
print("got", data.makefile().read())
print("and", len(first) + len(coming.makefile("rb").read()))
EOS
}

begin() {
    mkdir "$TMP/files" && printf whole >"$TMP/files/data" &&
        truncate -s 30M "$TMP/files/large" && mkdir -p "/etc/netns/${VM[1]}" ||
        return 1
    printf 'nameserver %s\n' "$WIRE_IP" >"/etc/netns/${VM[1]}/resolv.conf"
    vm_on a 1 && apply_on a --wait 60 <<<'group repo { fqdn "*.repo.test" }
profile default { timeout tcp-syn-sent 1h }
tier t {
    ask: allow out to 10.77.0.254 service dns, tcp 2121 helper ftp, udp 5080 helper sip
    get: allow out to repo service tcp 8000
}' || return 1
    ip -n "$WIRE" addr add 10.77.0.201/24 dev w0
    background dnsmasq exec ip netns exec "$WIRE" "$DNSMASQ" -k -u root -C /dev/null \
        --no-resolv --no-hosts --log-facility=- \
        --pid-file= --host-record=a.repo.test,10.77.0.201
    DNS=$LAST
    background web exec ip netns exec "$WIRE" /usr/bin/python3 -m http.server 8000 \
        --directory "$TMP/files"
    background ftp exec ip netns exec "$WIRE" /usr/bin/python3 -m pyftpdlib -p 2121 -d "$TMP/files"
    answers "$WIRE_IP" 5080 && until_true 30 serves 8000 && until_true 30 serves 2121 &&
        until_true 30 grep -q started "$TMP/dnsmasq" || because "$(cat "$TMP/"{dnsmasq,web,ftp})"
}
trap 'status=$?; rm -rf "/etc/netns/${VM[1]}"; (exit "$status"); cleanup' EXIT
must "two hosts" cluster_up a b
must "a VM on one of them, whose policy has a group by name" begin

gets() {
    ip netns exec "${VM[1]}" curl -sS -m "$1" -o /dev/null "http://$2:8000/" 2>"$TMP/said" ||
        because "$(cat "$TMP/said")"
}
asks() {
    closed "${VM[1]}" 10.77.0.201 8000 && gets 20 a.repo.test && background fetch fetch &&
        until_true 60 grep -q named "$TMP/fetch" || because "$(cat "$TMP/fetch")"
}
it "the VM resolves a name, and an FTP server names a data port" asks

rings() { no_stream "$WIRE_IP" && calls "$WIRE_IP" 5080 "${VM_IP[1]}"; }
it "it makes a call, and the callee names a port for the stream" rings

active_on_b() { [[ $(ctl_on b -j vport list | jq -r '.[] | "\(.host) \(.held)"') == "b false" ]]; }
moves() {
    ctl_on a migrate prepare vm1 --to b >"$TMP/out" 2>&1 && ip -n "${VM[1]}" link del eth0 &&
        ctl_on a migrate start vm1 >"$TMP/out" 2>&1 &&
        vm_cable b 1 && in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 &&
        until_true 60 active_on_b || because "$(cat "$TMP/out")"
}
it "it moves to the other host" moves
# The name server is stopped, so the VM cannot ask again.
still_known() { kill "$DNS" && gets 20 10.77.0.201; }
it "...where the address still has its name, without a DNS query" still_known
still_expected() {
    touch "$TMP/go" && until_true 60 grep -q "got whole" "$TMP/fetch" ||
        because "$(cat "$TMP/fetch") $(ctl_on b stats vm1)"
}
it "...and the data connection is still expected" still_expected
it "...and the other end of the call hears it" stream "$WIRE_IP"
arrives() {
    until_true 60 grep -q "and 31457280" "$TMP/fetch" ||
        because "$(cat "$TMP/fetch") $(ctl_on b stats vm1)"
}
it "...and a file that was on its way arrives" arrives
