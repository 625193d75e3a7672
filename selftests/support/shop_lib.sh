# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2119
#
# A web shop of 12 VMs on the hosts a, b and c of cluster_lib.sh, under an open policy and steady
# traffic. The tag `app` tells each VM's role.
#
#   clients ──► lb1 ──► web1, web2 ──► app1 to app3 ──► db1 ◄── db2, its replica
#              nginx      nginx          shop.py    ├─► cache1: Redis
#   office ──► bastion1 ──► db1                     └─► api.payments.example, outside
#   dns1 is dnsmasq, mon1 scrapes all VMs, and a scanner tries the ports of lb1.
#
# shop_up starts it all. shop_requests and shop_failures print how many requests the clients, the
# scraper and the office have made, and how many of them have failed.

# shellcheck source=selftests/support/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster_lib.sh"

# The number of each VM, as in lib.sh, and its host. shop.py has the same numbers.
SHOP_VMS=(lb1:11:a web1:21:a web2:22:b app1:31:a app2:32:b app3:33:c db1:41:b db2:42:c cache1:45:c
    dns1:53:a bastion1:60:b mon1:70:c)
SHOP=$TMP/shop
SHOP_PIDS=()
POSTGRES=$(find /usr/lib/postgresql -maxdepth 2 -name bin 2>/dev/null | sort -V | tail -n 1)
# Outside Debian, its programs are among all others.
: "${POSTGRES:=/usr/bin}"

# Prints the first program of the shop that is not installed, or fails.
shop_lacks() {
    local program
    for program in nft nginx redis-check-rdb dnsmasq dropbear dropbearkey "$POSTGRES/postgres"; do
        PATH=$PATH:/usr/sbin command -v "$program" >/dev/null || { echo "$program"; return; }
    done
    /usr/bin/python3 -c 'import psycopg2' 2>/dev/null && return 1
    echo python3-psycopg2
}

shop_policy() {
    cat <<'EOP'
# The shop, before it is segmented: everything is allowed.
group office  { 192.0.2.0/28 }
group clients { 198.51.100.0/24 }

# Names of hosts are learned only from this resolver.
tier resolvers { dns: allow out to vport dns1 service dns }

default allow
EOP
}

shop_vms() {
    local vm name n host
    for vm in "${SHOP_VMS[@]}"; do
        IFS=: read -r name n host <<<"$vm"
        vm_space "$n"
        ip -n "${VM[n]}" link add eth0 address "${VM_MAC[n]}" type veth \
            peer name "tap$n" netns "${HOST_SPACE[$host]}" || return 1
        ip -n "${HOST_SPACE[$host]}" -batch - <<<"link set tap$n addrgenmode none
            link set tap$n master br0 up" || return 1
        ip -n "${VM[n]}" -batch - <<<"link set eth0 addrgenmode none
            addr add ${VM_IP[n]}/24 dev eth0
            link set eth0 up
            route add default via $WIRE_IP" || return 1
        ctl_on "$host" vport add "$name" --dev "tap$n" --mac "${VM_MAC[n]}" --ip "${VM_IP[n]}" \
            --tag "app=${name%[0-9]}" >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" || return 1
    done
    # The wire has the addresses of the office, the clients, the payment service and the scanner.
    ip -n "$WIRE" -batch - <<<"route add local 192.0.2.0/28 dev lo
        route add local 198.51.100.0/24 dev lo
        route add local 203.0.113.0/24 dev lo"
}

# shop_run NAME N command...: runs a program in VM n
shop_run() {
    PATH=$PATH:/usr/sbin background "shop-$1" in_vm "${@:2}"
    SHOP_PIDS+=("$LAST")
}

# shop_proxy NAME N BACKEND...: an nginx that passes requests on, and tries none twice
shop_proxy() {
    local folder=$SHOP/$1 kind
    mkdir "$folder"
    {
        echo "daemon off; master_process off; pid $folder/pid; events { } http { access_log off;"
        for kind in client_body proxy fastcgi uwsgi scgi; do
            echo "${kind}_temp_path $folder/$kind;"
        done
        echo "upstream behind {"
        printf 'server %s max_fails=0;\n' "${@:3}"
        echo "} server { listen 80; location / { proxy_pass http://behind; proxy_next_upstream off;"
        echo "} } }"
    } >"$folder/conf"
    shop_run "$1" "$2" nginx -e stderr -c "$folder/conf"
}

AS_POSTGRES=(setpriv --reuid postgres --regid postgres --clear-groups)
# shop_postgres NAME N: starts the server, and waits for it
shop_postgres() {
    shop_run "$1" "$2" "${AS_POSTGRES[@]}" "$POSTGRES/postgres" -D "$SHOP/db/$1" -F -h '*' -k '' \
        -c shared_buffers=4MB -c shared_memory_type=mmap -c dynamic_shared_memory_type=mmap
    until_true 60 in_vm "$2" "$POSTGRES/pg_isready" -h 127.0.0.1 ||
        because "$1 does not come up: $(tail -n 3 "$TMP/shop-$1")"
}

shop_databases() {
    install -d -o postgres "$SHOP/db"
    (cd / && "${AS_POSTGRES[@]}" "$POSTGRES/initdb" -N -A trust --no-locale --wal-segsize 1 \
        "$SHOP/db/db1") >"$TMP/out" 2>&1 || because "initdb: $(tail -n 3 "$TMP/out")" || return 1
    printf 'host %s all 10.77.0.0/24 trust\n' all replication >>"$SHOP/db/db1/pg_hba.conf"
    cp -a "$SHOP/db/db1" "$SHOP/db/db2"
    echo "primary_conninfo = 'host=${VM_IP[41]} user=postgres'" >>"$SHOP/db/db2/postgresql.conf"
    touch "$SHOP/db/db2/standby.signal"
    shop_postgres db1 41 && shop_postgres db2 42
}

shop_programs() {
    local n
    chmod a+x "$TMP"
    mkdir -p "$SHOP/ssh"
    shop_proxy lb1 11 "${VM_IP[21]}" "${VM_IP[22]}"
    for n in 1 2; do
        shop_proxy "web$n" "2$n" "${VM_IP[31]}:8080" "${VM_IP[32]}:8080" "${VM_IP[33]}:8080"
    done
    # This program is Redis' server, too. Its package brings no service.
    ln -s "$(command -v redis-check-rdb)" "$SHOP/redis-server"
    shop_run cache1 45 "$SHOP/redis-server" --protected-mode no --save '' --dir "$SHOP"
    shop_run dns1 53 dnsmasq -k -C /dev/null --no-resolv --no-hosts --pid-file= --local-ttl 60 \
        --address=/api.payments.example/203.0.113.80
    dropbearkey -t ed25519 -f "$SHOP/ssh/key" >/dev/null 2>&1
    shop_run bastion1 60 dropbear -F -E -s -r "$SHOP/ssh/key" -P "$SHOP/ssh/pid"
    shop_databases
}

shop_requests() { grep -c '' "$SHOP/requests"; }
shop_failures() { grep -c ^failed "$SHOP/requests" || (($? == 1)); }
shop_is_busy() { [[ -e $SHOP/busy ]]; }

# shop_open: the shop on the running cluster of a, b and c. Each path has been used when it returns.
shop_open() {
    shop_policy | apply_on a --wait 60 && shop_vms && shop_programs || return 1
    background shop-traffic /usr/bin/python3 "$HERE/support/demo/shop.py" "$ID" "$SHOP"
    SHOP_PIDS=("$LAST" "${SHOP_PIDS[@]}")
    until_true 90 shop_is_busy || because "no traffic: $(tail -n 5 "$TMP/shop-traffic")"
}

# Ends the traffic, and then the programs.
shop_close() {
    local pid signal
    for pid in "${SHOP_PIDS[@]}"; do
        # After SIGTERM, PostgreSQL waits for its clients, which a quarantine may have cut off.
        grep -qsx postgres "/proc/$pid/comm" && signal=QUIT || signal=TERM
        pid_end "$pid" "$signal" || return 1
    done
}

# Guards the hosts' devices and trusts their own cables, so that the health checks pass.
shop_guards() {
    local host
    for host in a b c; do
        { ctl_on $host bridge guard br0 --trust up0 &&
            ctl_on $host bridge guard --routed m0 --trust m0; } \
            >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" || return 1
    done
}

shop_up() { INVITE=--operator cluster_up a b c && shop_guards && shop_open; }

# shop_port_is_free ADDRESS: a server can listen there
shop_port_is_free() {
    python3 -c '
import socket, sys
host, _, port = sys.argv[1].rpartition(":")
family = socket.AF_INET6 if ":" in host else socket.AF_INET
socket.create_server((host.strip("[]"), int(port)), family=family)' "$1" 2>"$TMP/out" ||
        because "the console cannot listen at $1: $(tail -n 1 "$TMP/out")"
}

api_has_answered() { grep -qs "console are at" "$TMP/api"; }
api_has_settled() { api_has_answered || ! kill -0 "$CONSOLE_PID"; }

# shop_console ADDRESS: serves the console in the machine's own network namespace, where a browser
# can reach it, and prints a login link. Sets CONSOLE_PID.
shop_console() {
    local token
    background api "$DFWCTL" -i "${HOST_INSTANCE[a]}" api start --foreground "$1"
    CONSOLE_PID=$LAST
    until_true 60 api_has_settled && api_has_answered || because "$(cat "$TMP/api")" || return 1
    token=$(ctl_on a token add you --role operator 2>"$TMP/out") || because "$(cat "$TMP/out")" ||
        return 1
    cat <<END

    console       https://$1/#token=$token
    token         $token
END
    # The user cannot reach the files of a guest.
    [[ ${DFW_IN_GUEST:-} ]] || cat <<END
    CA            ${HOST_STATE[a]}/api/ca.pem; without it, the browser shows a warning
    command line  sudo $DFWCTL -i ${HOST_INSTANCE[a]} flow history --by tag --outside group
END
    echo
    # Other users can read a process's arguments, so the browser does not get the token this way.
    if [[ ${SUDO_USER:-} && ${DISPLAY:-} ]] && command -v xdg-open >/dev/null; then
        runuser -u "$SUDO_USER" -- setsid -f xdg-open "https://$1/" >/dev/null 2>&1
    fi
    return 0
}
