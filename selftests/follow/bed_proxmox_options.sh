#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# On nodes of Proxmox VE: rules by tag, the options of host.fw, foreign devices, and the log.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
pve_up

LOG=/var/log/pve-firewall.log
# calls SPACE ADDRESS PORT
calls() { ip netns exec "$1" nc -z -w 2 "$2" "$3"; }
soon() { until_true 60 "$@" || because "not so: $*"; }
host_options() { pve_write nodes/a/host.fw "[OPTIONS]" "$@"; }

# The guests' servers greet on the ports 21, 80 and 40000, and announce the last as FTP would.
serve() {
    background "server$1" in_vm "$1" /usr/bin/python3 -c '
import socket, socketserver, sys, threading
class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 hello\r\n")
        for _ in self.rfile:
            self.wfile.write(b"227 Passive (%s,156,64).\r\n" % sys.argv[1].encode())
for port in 21, 80, 40000:
    threading.Thread(target=Server(("::", port), Handler).serve_forever).start()
' "${VM_IP[$1]//./,}"
}
set_up() {
    serve 1 && serve 2 && qm_rules db1 "IN ACCEPT -p tcp -dport 80" &&
        qm_rules web1 "IN ACCEPT -p tcp -dport 21" && types "Create the cluster" 1 5 &&
        each_host holds '[.hosts[].state] == ["alive", "alive", "alive"]' cluster status &&
        types "Create the cluster" 6 && each_host pve_setup
}
must "dfw takes over" set_up

# ---- rules by tag --------------------------------------------------------------------------------

reaches_db() { calls "${VM[1]}" "${VM_IP[2]}" 80 && calls "${VM[1]}" "${VM_IP6[2]}" 80; }
is_isolated() {
    ! calls "${VM[1]}" "${VM_IP[2]}" 80 && ! calls "${VM[1]}" "${VM_IP6[2]}" 80 &&
        calls "$WIRE" "${VM_IP[2]}" 80
}
by_tag() {
    printf '%s\n' "tier isolate {" "no-test: drop from tag env=test to tag env=prod service http" \
        "}" 'include "/dfw-follow/proxmox"' "default drop" >"$SHARED/site.dfw"
    qm_set web1 tags env-test && qm_set db1 tags env-prod && soon reaches_db &&
        runs a policy apply site.dfw && soon is_isolated
}
scenario "a rule by tag separates two VMs whose configurations have no address" by_tag
migrates() { qm_migrate db1 c && is_isolated; }
scenario "they stay separated after a migration" migrates

unknown() {
    qm_create mute 3 a "tags: env-test" && qm_plug mute a &&
        holds a 'any(.problems[]; .name == "no-address" and .subject == "mute")' status &&
        not saying ctl_on a status && grep -q "no-address.*mute" "$TMP/out" &&
        holds b 'any(.findings[]; .kind == "no-address" and (.text | test("^mute")))' policy lint &&
        guest_resume mute a && qm_answers mute &&
        holds a 'all(.problems[]; .name != "no-address")' status && qm_stop mute
}
scenario "status and lint name a member without an address, until it speaks" unknown
pending() {
    qm_create later 4 a "ipconfig0: ip=10.77.0.44/24" "" "[special:cloudinit]" \
        "ipconfig0: ip=${VM_IP[4]}/24" &&
        holds a "any(.ips[]; . == \"${VM_IP[4]}\")" vport show later
}
scenario "a VM keeps its address while another is pending" pending

VIP=10.77.0.50
# floats_to NUMBER NAME: that guest takes the address and uses it, until its vport has it
floats_to() { in_vm "$1" ip address add $VIP/32 dev lo && soon has_announced "$@"; }
has_announced() {
    in_vm "$1" ip neigh flush all
    in_vm "$1" ping -q -c 1 -w 1 -I $VIP "$WIRE_IP" >/dev/null
    says "$VIP" ctl_on "${GUEST_HOST[$2]}" vport show "$2"
}
fails_over() { floats_to 1 web1 && in_vm 1 ip address del $VIP/32 dev lo && floats_to 2 db1; }
scenario "a floating address follows its guest to another node" fails_over
filtered() {
    pve_write firewall/102.fw "$(cat "$PVE/firewall/102.fw")" "[IPSET ipfilter-net0]" \
        "${VM_IP[2]}" "${VM_IP6[2]}" && soon not has_announced 2 db1 &&
        not in_vm 2 ping -q -c 1 -w 1 -I $VIP "$WIRE_IP" >/dev/null &&
        in_vm 2 ip address del $VIP/32 dev lo && qm_answers db1
}
scenario "a new ipfilter does not pass the addresses that were learned before" filtered

# ---- options -------------------------------------------------------------------------------------

fetches() {
    in_vm 2 /usr/bin/python3 -c 'import ftplib, socket, sys
ftp = ftplib.FTP(sys.argv[1], timeout=3)
socket.create_connection(ftp.makepasv(), 3)' "${VM_IP[1]}" 2>/dev/null
}
helper() {
    soon calls "${VM[2]}" "${VM_IP[1]}" 21 && not fetches &&
        host_options "nf_conntrack_helpers: ftp" && soon fetches &&
        not calls "${VM[2]}" "${VM_IP[1]}" 40000
}
scenario "passive FTP works once the node has that helper" helper

named() {
    local text
    declares '^warning: (a: .*nf_conntrack_allow_invalid|.: .*resolve b-link)'
    host_options "nf_conntrack_allow_invalid: 1" "nf_conntrack_max: 999999" &&
        pve_write corosync.conf "node {" "name: b" "ring0_addr: b-link" "}" &&
        beside a ip route add 10.0.0.0/8 via 10.99.0.254 || return 1
    for text in allow_invalid conntrack_max "resolve b-link" "local_network.* 10.0.0.0/8"; do
        says "$text" on a dfw-follow proxmox --check || return 1
    done
    says_no "nf_conntrack\|local_network" on b dfw-follow proxmox --check &&
        holds a 'any(.problems[]; .text | test("allow_invalid"))' status && host_options &&
        pve_write corosync.conf ""
}
scenario "--check names the options and derived values that differ on its node" named

# ---- devices -------------------------------------------------------------------------------------

# passes DEVICE: a new port of that name carries traffic on a bridge of node b
passes() {
    local status=0
    beside b ip link add "$1" up master br0 type veth peer name eth0 address 02:00:00:00:55:01 \
        netns "${ID}other" && ip -n "${ID}other" address add 10.77.0.99/24 dev eth0 &&
        ip -n "${ID}other" link set eth0 up || return 2
    ip netns exec "${ID}other" ping -q -c 1 -w 3 "$WIRE_IP" >/dev/null || status=1
    beside b ip link del "$1"
    return "$status"
}
only_guests_wait() {
    local name
    for name in veth1a2b3c4 veth1234567 veth1AiB2c tap0 tap1-wifi; do
        passes "$name" || because "$name is blocked" || return 1
    done
    for name in tap900i0 veth12345i31 veth999999999i0; do
        not passes "$name" || because "$name is open" || return 1
    done
}
foreign() {
    declares '^warning: b: .*(dfwd|i[0-9]+\>)'
    space_add "${ID}other"
    only_guests_wait && on b systemctl stop dfwd && only_guests_wait && on b systemctl start dfwd
}
scenario "only devices with Proxmox VE's names wait for a vport, also without dfwd" foreign

# ---- the log -------------------------------------------------------------------------------------

TIME='[0-9]{2}/[A-Z][a-z]{2}/[0-9:]{13} [-+][0-9]{4}'
# logs SPACE ADDRESS PORT HEAD VERDICT
logs() {
    calls "${@:1:3}"
    on a grep -Eq "^$4 $TIME $5: .* DST=$2 .* DPT=$3 " $LOG
}
logged() {
    qm_rules web1 "IN REJECT -p tcp -dport 81 -log info" "IN ACCEPT -p tcp -dport 80 -log info" &&
        host_options "log_level_in: info" &&
        soon logs "$WIRE" "${VM_IP[1]}" 81 "101 6 tap101i0-IN" REJECT &&
        soon logs "$WIRE" "${VM_IP[1]}" 80 "101 6 tap101i0-IN" ACCEPT &&
        says_no "DPT=22 " on a cat $LOG && on a mv $LOG $LOG.1 &&
        on a install -m 640 -g adm /dev/null $LOG &&
        soon logs "$WIRE" "${HOST_IP[a]}" 82 "0 6 PVEFW-HOST-IN" "policy DROP"
}
scenario "logged verdicts appear in Proxmox VE's log, also after its rotation" logged
