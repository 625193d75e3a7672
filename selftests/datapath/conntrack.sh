#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# conntrack.sh [SEED [CONNECTIONS [FIRST_SERIES]]]: a connection that completes behind the kernel's
# conntrack completes behind dfw, and one that is reset there does not hang here. connections.c runs
# them, and prints the packets of each difference. `conntrack.sh SEED 1 N` repeats series N.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
SEED=${1:-1}
CONNECTIONS=${2:-100000}
FIRST=${3:-1}
REFERENCE=${ID}c
[[ -c /dev/net/tun ]] || skip_all "no /dev/net/tun"
[[ -d /proc/sys/net/bridge ]] || skip_all "needs the module br_netfilter"
ulimit -n 16384 || skip_all "needs 16,384 file descriptors"

# machine SPACE PREFIX PREFIX6. Keep-alives let an end that only waits notice a lost peer.
machine() {
    space_add "$1"
    ip netns exec "$1" sysctl -qew net.ipv4.tcp_{keepalive_time=3,keepalive_intvl=1} \
        net.ipv4.tcp_{keepalive_probes=20,no_metrics_save=1,rto_max_ms=3000}
    ip -n "$1" -batch - <<END
tuntap add tun0 mode tun
link set tun0 txqueuelen 20000 up
route add local $2 dev lo
route add local $3 dev lo
route add 10.0.0.0/8 dev tun0
route add fd00::/8 dev tun0
END
}
# bridges SPACE NETFILTER: a bridge for each VM
bridges() {
    local n
    space_add "$1"
    ip netns exec "$1" sysctl -qw net.ipv6.conf.default.disable_ipv6=1 \
        net.bridge.bridge-nf-call-{ip,ip6}tables="$2"
    for n in 1 2; do
        echo "link add br$n up type bridge mcast_snooping 0"
        printf 'tuntap add %s mode tap\n' {up,tap}$n
        printf "link set %s master br$n up\n" {up,tap}$n
    done | ip -n "$1" -batch -
}
machines() {
    machine "$WIRE" 10.128.0.0/9 fd78::/64 && machine "${VM[1]}" 10.77.0.200 fd77::c8 &&
        machine "${VM[2]}" 10.77.0.200 fd77::c8
}
with_conntrack() {
    bridges "$REFERENCE" 1 && ip netns exec "$REFERENCE" nft -f - <<END
table inet firewall {
    chain zones {
        type filter hook prerouting priority raw
        iifname br2 ct zone set 2
    }
    chain forward {
        type filter hook forward priority filter; policy drop
        ct state established accept
        ct state new tcp dport 7000 accept
    }
}
END
}
# The two vports stand for thousands, so they may send more resets.
with_dfw() {
    local shared=(--shared-ip 10.77.0.200 --shared-ip fd77::c8 --adopt 0)
    bridges "$HOST" 0 && dfwd_start && vport_add 1 "${shared[@]}" && vport_add 2 "${shared[@]}" &&
        apply <<END
profile default { reject-per-second 10000 }
default in drop
default out drop
echo: allow service tcp 7000
END
}
must "a wire, and two VMs with one address" machines
must "a host with conntrack" with_conntrack
must "a host with dfw" with_dfw

it "seed $SEED: $CONNECTIONS connections end as well as behind conntrack" \
    "$BUILD/selftests/connections" "$SEED" "$FIRST" "$CONNECTIONS" \
    /run/netns/{"$WIRE","${VM[1]}","${VM[2]}","$REFERENCE","$HOST"}
ctl stats | sed 's/^/# /'
