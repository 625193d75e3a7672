#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Runs real resolvers and clients under `fqdn`, `server-name` and `guard-dns`, and checks that
# docs/how-to/names-and-schedules.md names each of them.
# DFW_CLIENTS=REGEX selects rows. musl and systemd-resolved are fetched from Debian 13; Go, c-ares
# and CoreDNS by micromamba.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
for tool in chromium dnsmasq git javac micromamba nginx npm unbound; do
    command -v "$tool" >/dev/null || skip_all "no $tool"
done
unset {http,https,all,no}_proxy {HTTP,HTTPS,ALL,NO}_PROXY
SOURCES=$HERE/names/name_clients
PAGE=$HERE/../docs/how-to/names-and-schedules.md
CONDA=$BUILD/name-clients
DEBIAN=$("$HERE/support/qemu/debian.sh" programs trixie systemd-resolved musl musl-dev) ||
    skip_all "$DEBIAN"
DEBIAN=${DEBIAN%/programs}/usr
[[ -x $CONDA/bin/coredns ]] ||
    "$ROOT/tools/conda.sh" "$CONDA" c-ares coredns go-nocgo >"$TMP/said" 2>&1 ||
    skip_all "micromamba: $(tail -n 1 "$TMP/said")"
ETC=/etc/netns/${VM[1]}
trap 'status=$?; rm -rf "$ETC"; (exit "$status"); cleanup' EXIT

compile() {
    local musl=$DEBIAN/lib/x86_64-linux-musl
    cc -o "$TMP/glibc" "$SOURCES/get.c" &&
        cc -o "$TMP/musl" -static -nostdlib -nostdinc -I"$DEBIAN/include/x86_64-linux-musl" \
            "$musl"/crt{1,i}.o "$SOURCES/get.c" "$musl"/{libc.a,crtn.o} &&
        cc -o "$TMP/ares" -DWITH_ARES -I"$CONDA/include" "$SOURCES/get.c" \
            "$CONDA/lib/libcares.so" -Wl,-rpath,"$CONDA/lib" &&
        GOCACHE=$CONDA/cache CGO_ENABLED=0 "$CONDA/bin/go" build -o "$TMP/go" "$SOURCES/get.go" &&
        javac -d "$TMP" "$SOURCES/Get.java"
}
must "the clients compile" compile

begin() {
    host_up && vm_up 1 && dfwd_start && vport_add 1 && mkdir -p "$ETC" &&
        echo "hosts: dns" >"$ETC/nsswitch.conf" &&
        ip -n "$WIRE" route add local 198.18.0.0/15 dev lo &&
        ip -n "${VM[1]}" route add default via "$WIRE_IP" &&
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=web \
            -keyout - >"$TMP/web.pem" 2>/dev/null || return 1
    background web in_wire /usr/bin/python3 -u "$SOURCES/server.py" "$TMP/web.pem"
    until_true 30 grep -q started "$TMP/web" || because "$(cat "$TMP/web")"
}
must "a VM, and a web server with many addresses" begin

stop() { [[ -z $1 ]] || { kill "$1" && wait "$1"; } 2>/dev/null || :; }

# ---- DNS ----

UNBOUND=(server: 'username: ""' 'chroot: ""' 'pidfile: ""' 'use-syslog: no'
    'module-config: iterator' 'access-control: 0.0.0.0/0 allow' 'log-queries: yes')
UPSTREAM=

# serve RECORD..: the trusted resolver starts anew, with these records as all of DNS.
serve() {
    stop "$UPSTREAM"
    printf '%s\n' '. 60 SOA ns. admin. 1 60 60 60 60' "$@" >"$TMP/zone"
    printf '%s\n' "${UNBOUND[@]}" "interface: $WIRE_IP" auth-zone: 'name: .' \
        "zonefile: $TMP/zone" 'for-downstream: no' >"$TMP/upstream.conf"
    background upstream in_wire unbound -d -c "$TMP/upstream.conf"
    UPSTREAM=$LAST
    until_true 120 grep -q 'start of service' "$TMP/upstream" ||
        because "unbound does not start: $(cat "$TMP/upstream")"
}

# move_alias [shared]: the allowed name's target gets a new ADDRESS. The forbidden name has another
# one, or the same.
MOVES=0
move_alias() {
    local other=198.19.0.1
    ADDRESS=198.18.0.$((++MOVES))
    [[ ${1:-} != shared ]] || other=$ADDRESS
    serve 'allowed.example.com. 3600 CNAME edge.example.net.' "edge.example.net. 1 A $ADDRESS" \
        '_http._tcp.allowed.example.com. 3600 SRV 0 0 80 edge.example.net.' \
        "forbidden.example.com. 1 A $other"
}

# A lost query makes the lookup fail, so that no retry can hide it.
use_resolver() {
    printf '%s\n' "nameserver $1" 'search shop.svc.cluster.local svc.cluster.local cluster.local' \
        'options ndots:5 attempts:1 timeout:20' >"$ETC/resolv.conf"
}

# ---- Daemons in the VM ----

DAEMON=

# daemon ADDRESS PORT COMMAND..
daemon() {
    background daemon in_vm 1 "${@:3}"
    DAEMON=$LAST
    until_true 30 in_vm 1 nc -z "$1" "$2" || because "$(tail -n 3 "$TMP/daemon")"
}
cache() { daemon "$1" 53 "${@:2}" && use_resolver "$1"; }

with_nothing() { :; }
with_dnsmasq() {
    cache 127.0.0.1 dnsmasq -d -C /dev/null --no-resolv --no-hosts --add-subnet --server="$WIRE_IP"
}
with_unbound() {
    printf '%s\n' "${UNBOUND[@]}" "$@" forward-zone: 'name: .' "forward-addr: $WIRE_IP" \
        >"$TMP/unbound.conf"
    cache 127.0.0.1 unbound -d -c "$TMP/unbound.conf"
}
with_coredns() {
    printf '%s\n' '. {' cache "forward . $WIRE_IP {" "$@" '}' '}' >"$TMP/Corefile"
    cache 127.0.0.1 "$CONDA/bin/coredns" -conf "$TMP/Corefile"
}
# `ip netns exec` gives it a mount namespace of its own.
with_resolved() {
    local libraries=$DEBIAN/lib/x86_64-linux-gnu
    printf '%s\n' '[Resolve]' "DNS=$WIRE_IP" Domains=~local LLMNR=no MulticastDNS=no \
        >"$TMP/resolved.conf"
    echo 'systemd-resolve:x:990:990::/:/bin/false' >"$TMP/passwd"
    cache 127.0.0.53 sh -ec 'mount -t tmpfs -o mode=755 none /run
        mount --bind "$0/passwd" /etc/passwd
        install -D "$0/resolved.conf" /run/systemd/resolved.conf.d/test.conf
        exec "$@"' "$TMP" "$libraries/ld-linux-x86-64.so.2" \
        --library-path "$libraries:$libraries/systemd" "$DEBIAN/lib/systemd/systemd-resolved"
}
# with_nginx [UPSTREAM]: nginx resolves a fixed name once, and a variable whenever its TTL ends.
with_nginx() {
    cat >"$TMP/nginx.conf" <<EOS
daemon off; master_process off; pid $TMP/nginx.pid; events {}
http {
    $(printf "%s_temp_path $TMP/nginx; " client_body proxy fastcgi uwsgi scgi)
    access_log off; resolver $WIRE_IP; proxy_ssl_server_name on;
    server { listen 127.0.0.1:81; location / { proxy_pass https://${1:-\$host}; } }
}
EOS
    daemon 127.0.0.1 81 nginx -e stderr -c "$TMP/nginx.conf"
}

# ---- Clients: each fetches from the host $1 ----

run() { in_vm 1 env -i PATH="$PATH" HOME="$TMP" timeout 120 "$@" >"$TMP/said" 2>&1; }
by_glibc() { run "$TMP/glibc" "$1"; }
by_musl() { run "$TMP/musl" "$1"; }
by_go() { run "$TMP/go" "$1"; }
by_ares() { run "$TMP/ares" "$1"; }
by_java() { run java -cp "$TMP" Get "$1"; }
by_git() { run git -c http.sslVerify=false ls-remote "https://$1/"; }
by_nginx() { run curl -fsS -H "Host: $1" http://127.0.0.1:81/; }
by_npm() {
    run npm ping --registry "https://$1/" --no-strict-ssl --fetch-retries 0 --no-update-notifier
}
by_apt() {
    rm -rf "$TMP/apt" && mkdir -p "$TMP"/apt/{lists/partial,apt.conf.d} &&
        echo "deb [trusted=yes] http://$1/ ./" >"$TMP/apt/sources.list" &&
        printf '%s "%s";\n' Dir::Etc "$TMP/apt" Dir::State "$TMP/apt" Dir::Cache "$TMP/apt" \
            Dir::State::status /dev/null APT::Sandbox::User root Acquire::Retries 0 \
            >"$TMP/apt/config" &&
        run env APT_CONFIG="$TMP/apt/config" apt-get update --error-on=any
}
by_chromium() {
    run chromium --headless --no-sandbox --disable-gpu --incognito --ignore-certificate-errors \
        --disable-background-networking --user-data-dir="$TMP/chromium" --dump-dom "https://$1/" &&
        grep -q '>welcome<' "$TMP/said"
}

# ---- The table ----

# enforce MODE [NAME [SETTING]]: a new vport, which knows no name, gets a rule for this one.
enforce() {
    local rule="to fqdn \"${2:-allowed.example.com}\" service http, https" guard=off
    case $1 in
    open) rule= ;;
    server-name) rule+=" server-name" ;;
    guard-dns) guard=on ;;
    all) guard=on rule+=" server-name" ;;
    esac
    stop "$DAEMON"
    DAEMON=
    use_resolver "$WIRE_IP"
    ctl vport del vm1 >/dev/null && apply <<<"default out reject
        profile default { guard-dns $guard; ${3:-} }
        dns: allow out to $WIRE_IP service dns
        web: allow out $rule" && vport_add 1 --adopt 0
}

fetches() { "$1" "$2" || because "$1 $2: $(tail -n 3 "$TMP/said") $(ctl stats vm1)"; }

# follows CLIENT: each try succeeds, until the client's cache has given way to the new address.
follows() {
    local _
    for _ in {1..60}; do
        fetches "$1" allowed.example.com || return 1
        ! grep -qx "allowed.example.com $ADDRESS" "$TMP/web" || return 0
        nap 0.5
    done
    because "$1 never connects to $ADDRESS"
}

# is_stopped CLIENT REASON
is_stopped() {
    local requests drops
    requests=$(grep -c ^forbidden "$TMP/web")
    drops=$(dropped vm1 "$2")
    ! "$1" forbidden.example.com && (($(grep -c ^forbidden "$TMP/web") == requests)) ||
        because "the forbidden name is reached" || return 1
    (($(dropped vm1 "$2") > drops)) || because "no drop as $2: $(ctl stats vm1)"
}

# cell MODE CLIENT DAEMON..
cell() {
    local shared=
    [[ $1 != server-name ]] || shared=shared
    enforce "$1" && move_alias && "${@:3}" && follows "$2" && move_alias "$shared" &&
        follows "$2" || return 1
    case $1 in
    fqdn) is_stopped "$2" rejected ;;
    server-name) is_stopped "$2" other-server-name ;;
    guard-dns) is_stopped "$2" dns-name && not grep -q forbidden "$TMP/upstream" ;;
    esac
}
unrestricted() { enforce open && move_alias && "${@:2}" && fetches "$1" forbidden.example.com; }

# row TITLE CLIENT DAEMON..
row() {
    local mode
    [[ $1 =~ ${DFW_CLIENTS:-.} ]] || return 0
    it "$1 reaches the forbidden name if all is allowed" unrestricted "${@:2}"
    for mode in fqdn server-name guard-dns; do
        it "$1 under $mode" cell "$mode" "${@:2}"
    done
    TRIED+=("${1%%,*}")
}

TRIED=()
row glibc by_glibc with_nothing
row musl by_musl with_nothing
row Go by_go with_nothing
row c-ares by_ares with_nothing
row Java by_java with_nothing
row systemd-resolved by_glibc with_resolved
row unbound by_glibc with_unbound
row "unbound, by TCP" by_glibc with_unbound 'tcp-upstream: yes'
row dnsmasq by_glibc with_dnsmasq
row CoreDNS by_glibc with_coredns
row "CoreDNS, by TCP" by_glibc with_coredns force_tcp
row apt by_apt with_nothing
row git by_git with_nothing
row npm by_npm with_nothing
row nginx by_nginx with_nginx
row Chromium by_chromium with_nothing

documented() {
    local program
    for program in "${TRIED[@]}"; do
        grep -qwF -- "$program" "$PAGE" || because "it lacks $program" || return 1
    done
}
[[ ${DFW_CLIENTS:-} ]] || it "the manual names these programs" documented

# ---- Further situations ----

short_names() {
    local client
    enforce all '*.svc.cluster.local' &&
        serve 'web.shop.svc.cluster.local. A 198.18.1.1' 'db.prod.svc.cluster.local. A 198.18.1.2' \
            'forbidden.example.com. A 198.18.1.2' && fetches by_glibc web &&
        enforce all db.prod.svc.cluster.local || return 1
    for client in by_glibc by_musl by_go by_ares; do fetches "$client" db.prod || return 1; done
    is_stopped by_glibc dns-name
}
it "short names work under guard-dns and server-name" short_names

# kept_connection MODE DAEMON..: asks only for IPv4 addresses, so that the 30 queries fit in one
# segment if they pile up. guard-dns refuses a query that is split, see docs/limits.md.
kept_connection() {
    local records=() i
    for i in {1..200}; do records+=("big.example.org. A 198.18.2.$i"); done
    for i in {1..30}; do records+=("n$i.example.org. A 198.18.3.$i"); done
    enforce "$1" '*.example.org' && serve "${records[@]}" && "${@:2}" &&
        in_wire ethtool -K w0 tso off gso off >/dev/null || return 1
    run /usr/bin/python3 -c '
import concurrent.futures, socket
def reach(name):
    found = socket.getaddrinfo(name + ".example.org.", 80, socket.AF_INET, socket.SOCK_STREAM)
    for *_, address in found:
        socket.create_connection(address).close()
    return len(found)
assert reach("big") == 200
pool = concurrent.futures.ThreadPoolExecutor(30)
assert sum(pool.map(reach, [f"n{i + 1}" for i in range(30)])) == 30' ||
        because "$(tail -n 1 "$TMP/said") $(ctl stats vm1)" || return 1
    (($(dropped vm1 dns-unreadable) == 0)) || because "queries had to wait: $(ctl stats vm1)" ||
        return 1
    refused "${VM[1]}" 198.18.3.31 80
}
for mode in fqdn guard-dns; do
    it "$mode: unbound gets 200 addresses, and then 30 names at once, by TCP" \
        kept_connection "$mode" with_unbound 'tcp-upstream: yes'
done

has_refreshed() { (($(grep -c ' allowed.example.com. A IN' "$TMP/upstream") > $1)); }
keeps_address() {
    enforce all allowed.example.com 'timeout other-replied 6s' && move_alias &&
        with_nginx allowed.example.com && dfwd_end TERM && dfwd_start &&
        until_true 60 has_refreshed 4 && fetches by_nginx any
}
it "nginx keeps the address that it got at its start, also across a restart of dfwd" keeps_address
