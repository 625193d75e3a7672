#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Tests groups by name with a real resolver. A VM reaches the addresses that it has resolved for the
# policy's names, at once, also on another host and under another policy. Other VMs do not.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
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
# A slow resolver may use up curl's second before it connects.
resolved_in_time() { fails "$1" || not grep -q "Resolving timed out" "$TMP/err"; }
other_name() { until_true 30 resolved_in_time evil.test && grep -qi "connect.*time" "$TMP/err"; }
it "other names open nothing" other_name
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

# ---- Names before their rules ----

# holds POLICY..: a connection to one.repo.test outlasts each policy.
holds() {
    local policy i=0 client
    ctl vport del vm1 >/dev/null && vport_add 1 &&
        apply <<<"ask: allow out to $WIRE_IP service dns; all: allow out" || return 1
    background client exec ip netns exec "${VM[1]}" /usr/bin/python3 -u -c '
import os, socket, sys, time
s = socket.create_connection((socket.gethostbyname("a.repo.test"), 8000), 20)
s.sendall(b"GET / HTTP/1.0\r\n")
print("open")
for i in range(int(sys.argv[2])):
    while not os.path.exists(f"{sys.argv[1]}/applied{i}"):
        time.sleep(0.02)
    s.sendall(b"X: y\r\n")
    socket.create_connection(s.getpeername(), 20).close()
    print("sent", i)
s.sendall(b"\r\n")
assert b"200" in s.recv(100)' "$TMP" "$#"
    client=$LAST
    until_true 30 grep -q open "$TMP/client" || because "$(cat "$TMP/client")" || return 1
    for policy; do
        echo "$policy" >"$TMP/next.dfw"
        ctl policy apply --dry-run "$TMP/next.dfw" >"$TMP/said" 2>&1 &&
            ! grep -q 10.77.0.201 "$TMP/said" || because "$(cat "$TMP/said")" || return 1
        apply <<<"$policy" && touch "$TMP/applied$i" &&
            until_true 30 grep -q "sent $i" "$TMP/client" || because "$(cat "$TMP/client")" ||
            return 1
        i=$((i + 1))
    done
    wait "$client" || because "$(cat "$TMP/client")"
}
only() {
    printf 'group repo { fqdn "%s" }\nask: allow out to 10.77.0.254 service dns\n' "$1"
    echo "get: allow out to repo service tcp 8000"
}
resolver "$WIRE_IP"
it "the first rule for a name, and wider ones, cut no connection" \
    holds "$(only a.repo.test)" "$(only '*.repo.test')" "$(only 'a.r*o.test')"
shown() {
    ctl group show repo | grep -q "10.77.0.201 .*a.repo.test, learned by vm1" ||
        because "$(ctl group show repo)" || return 1
    ctl -j trace --from vm1 --to 10.77.0.201 tcp 8000 >"$TMP/said"
    jq -e '.[0].frames[0] | .verdict == "pass" and .destination.groups == ["repo"] and
        .destination.names == ["a.repo.test"]' "$TMP/said" >/dev/null ||
        because "$(cat "$TMP/said")"
}
it "group show and trace know the address" shown
narrower() { apply <<<"$(only 'b*.repo.test')" && fails 10.77.0.201; }
it "a rule for other names does not allow it" narrower

# ---- Which names may be asked ----

guard() { apply <<<"profile default { guard-dns $1 }"$'\n'"$POLICY"; }
# digs PATTERN ARGUMENT..
digs() {
    ip netns exec "${VM[1]}" dig +tries=1 +time=20 "${@:2}" >"$TMP/said" 2>&1
    grep -q "$1" "$TMP/said" || because "dig ${*:2}: $(cat "$TMP/said") $(ctl stats vm1)"
}
every_way() {
    digs "$1" "@$WIRE_IP" "$3" && digs "$1" "@$WIRE_IP6" "$3" +noedns &&
        digs "$2" "@$WIRE_IP" "$3" +tcp
}
recorded() {
    ctl -j drops | jq -e 'any(.reason == "dns-name" and .name == "evil.test")' >/dev/null
}
refused() { every_way "status: NXDOMAIN" "status: NXDOMAIN" EVIL.test && until_true 30 recorded; }
traced() {
    ctl -j trace --from vm1 --to "$WIRE_IP" --query "$1" udp 53 >"$TMP/said"
    jq -e ".[0].frames[0].reason == \"$2\"" "$TMP/said" >/dev/null || because "$(cat "$TMP/said")"
}
traces() { traced evil.test dns-name && traced a.repo.test passed; }
searches() {
    resolver "$WIRE_IP" "ndots:5"$'\n'"search corp.example" && gets single.test &&
        resolver "$WIRE_IP" use-vc && gets a.repo.test
}
if command -v dig >/dev/null; then
    must "guard-dns off" guard off
    it "any name may be asked" every_way 10.77.0.204 10.77.0.204 evil.test
    must "guard-dns on" guard on
    it "a rule's name is answered, by UDP and TCP" every_way 10.77.0.201 10.77.0.201 A.Repo.test
    it "another name is refused, and recorded" refused
    it "an option with data is refused" \
        digs "status: REFUSED" "@$WIRE_IP" a.repo.test +ednsopt=65001:abcd
    it "a reverse lookup finds nothing" digs "status: NXDOMAIN" "@$WIRE_IP" -x 10.77.0.201
    it "getaddrinfo gets past a search domain, and asks by TCP" searches
    it "trace knows the guard" traces
else
    skip "guard-dns" "no dig"
fi
must "the first policy" apply <<<"$POLICY"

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
