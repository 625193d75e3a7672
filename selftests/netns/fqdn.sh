#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Tests groups by name with a real resolver. A VM reaches the addresses that it has resolved for the
# policy's names, at once, also on another host and under another policy. Other VMs do not.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root
DNSMASQ=$(command -v dnsmasq || echo /usr/sbin/dnsmasq)
[[ -x $DNSMASQ ]] || skip_all "no dnsmasq"

POLICY='group repo { fqdn "*.repo.test", fqdn "single.test" }
tier t {
    ask: allow out to 10.77.0.254, 10.77.0.202/31, fd77::fe service dns
    get: allow out to repo service tcp 8000
}'

begin() {
    host_up && vm_up 1 && vm_up 2 && dfwd_start && vport_add 1 && vport_add 2 &&
        apply <<<"$POLICY" || return 1
    for address in 10.77.0.{201..204}/24 fd77::201/64; do
        ip -n "$WIRE" addr add "$address" dev w0 nodad 2>/dev/null || return 1
    done
    background dnsmasq exec ip netns exec "$WIRE" "$DNSMASQ" -k -u root -C /dev/null \
        --no-resolv --no-hosts --log-facility=- \
        --pid-file= --host-record=a.repo.test,10.77.0.201,fd77::201 \
        --host-record=single.test,10.77.0.202 \
        --host-record=cdn.test,10.77.0.203 --cname=alias.repo.test,cdn.test \
        --host-record=evil.test,10.77.0.204
    DNS=$LAST
    until_true 30 grep -q started "$TMP/dnsmasq" || because "$(cat "$TMP/dnsmasq")" || return 1
    background web exec ip netns exec "$WIRE" /usr/bin/python3 -u -m http.server 8000 --bind :: \
        --directory "$TMP"
    until_true 30 ip netns exec "$WIRE" curl -s -o /dev/null http://10.77.0.254:8000/ ||
        because "no web server"
}
must "a vport that may ask for names, and reach those of a group" begin

# glibc in the VM finds its name server in this folder.
mkdir -p "/etc/netns/${VM[1]}" && MADE=/etc/netns/${VM[1]}
trap 'status=$?; rm -rf "$MADE"; (exit "$status"); cleanup' EXIT
resolver() { printf 'nameserver %s\noptions timeout:5 %s\n' "$1" "${2:-}" >"$MADE/resolv.conf"; }

gets() {
    ip netns exec "${VM[1]}" curl -sS "${@:2}" -m 20 -o /dev/null "http://$1:8000/" 2>"$TMP/said" ||
        because "$(cat "$TMP/said") $(ctl stats vm1)"
}
# fails HOST [N]: the connection of VM n times out. The name, if it is one, is resolved.
fails() {
    refuses 28 "connect.*time" ip netns exec "${VM[${2:-1}]}" curl -sS -m 1 "http://$1:8000/"
}

resolver "$WIRE_IP"
it "no address of a name is reached before the VM has asked" fails 10.77.0.201
it "the first packet to an address passes as soon as the VM has its answer" gets a.repo.test -4
it "...by IPv6" gets a.repo.test -6
it "...of a single name" gets single.test
it "an alias gives the name that was asked for" gets alias.repo.test
it "other names open nothing" fails evil.test
# A browser asks by itself, for HTTPS records, too. A new vport knows nothing.
browses() {
    ctl vport del vm1 >/dev/null && vport_add 1 && fails 10.77.0.201 || return 1
    ip netns exec "${VM[1]}" env HOME="$TMP" timeout 120 chromium --headless --no-sandbox \
        --disable-gpu --user-data-dir="$TMP/chromium" --dump-dom http://a.repo.test:8000/ \
        >"$TMP/page" 2>"$TMP/said"
    grep -q "Directory listing" "$TMP/page" || because "$(tail -n 2 "$TMP/said")"
}
if command -v chromium >/dev/null; then
    it "a browser shows a page of such a name" browses
else
    skip "a browser shows a page of such a name" "no chromium"
fi
resolver "$WIRE_IP6"
it "a resolver is asked by IPv6" gets a.repo.test -4

others() { fails 10.77.0.201 2; }
it "one VM's answers open nothing for another" others

# 40 addresses, each of which is this machine: more than an answer by UDP has space for.
MANY=()
for i in {1..40}; do MANY+=("--host-record=many.repo.test,10.77.8.$i"); done
many_begin() {
    kill "$DNS" && wait "$DNS" 2>/dev/null
    ip -n "$WIRE" route add local 10.77.8.0/24 dev lo &&
        ip -n "${VM[1]}" route add 10.77.8.0/24 via "$WIRE_IP" || return 1
    background dnsmasq exec ip netns exec "$WIRE" "$DNSMASQ" -k -u root -C /dev/null \
        --no-resolv --no-hosts --log-facility=- \
        --pid-file= --listen-address=10.77.0.254 --bind-interfaces "${MANY[@]}"
    until_true 30 grep -q started "$TMP/dnsmasq" || because "$(cat "$TMP/dnsmasq")"
}
must "a name with 40 addresses" many_begin
reaches_all() {
    ip netns exec "${VM[1]}" /usr/bin/python3 - >"$TMP/said" 2>&1 <<'EOS' ||
import socket
answers = socket.getaddrinfo("many.repo.test", 8000, socket.AF_INET, socket.SOCK_STREAM)
found = {a[4] for a in answers}
assert len(found) == 40, found
for address in found:
    socket.create_connection(address, 10).close()
EOS
        because "$(tail -n 1 "$TMP/said") $(ctl stats vm1)"
}
# asked ADDRESS: by UDP, then by TCP as the answer was cut; and by TCP alone. A new vport knows
# nothing.
asked() {
    local how
    for how in "" use-vc; do
        ctl vport del vm1 >/dev/null && vport_add 1 && resolver "$1" "$how" &&
            reaches_all || return 1
    done
}
it "all addresses of an answer that was cut, and came again by TCP, are reached" asked "$WIRE_IP"

unbound_answers() {
    cat >"$TMP/unbound.conf" <<EOS
server:
    interface: 10.77.0.202
    access-control: 0.0.0.0/0 allow
    username: ""
    chroot: ""
    pidfile: ""
    do-daemonize: no
    use-syslog: no
    module-config: iterator
    do-not-query-localhost: no
    local-zone: test. nodefault
remote-control:
    control-enable: no
forward-zone:
    name: "."
    forward-addr: $WIRE_IP
EOS
    background unbound exec ip netns exec "$WIRE" unbound -d -c "$TMP/unbound.conf"
    answers 10.77.0.202 || because "$(cat "$TMP/unbound")" || return 1
    asked 10.77.0.202
}
kresd_answers() {
    mkdir "$TMP/kresd" && printf '%s\n' "net.listen('10.77.0.203', 53)" \
        "policy.add(policy.all(policy.STUB('$WIRE_IP')))" "trust_anchors.remove('.')" \
        "cache.size = 10 * MB" >"$TMP/kresd.conf"
    background kresd.out exec ip netns exec "$WIRE" kresd -n -c "$TMP/kresd.conf" "$TMP/kresd"
    answers 10.77.0.203 || because "$(cat "$TMP/kresd.out")" || return 1
    asked 10.77.0.203
}
answers() { until_true 30 listens "$1"; }
listens() { ip netns exec "$WIRE" ss -Hltn "src $1:53" | grep -q .; }
for server in unbound kresd; do
    title="...and so from $server"
    if command -v "$server" >/dev/null; then
        it "$title" "${server}_answers"
    else
        skip "$title" "no $server"
    fi
done
