#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# `dfwctl import` of rates and numbers of connections: new flows well below a limit and well above
# it go through the original firewall, and through dfw with the policy made of it. About as many
# pass.
# shellcheck source=selftests/support/import_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/import_lib.sh"

# begin_flows PORT N PAUSE [SOURCE]: prints how long it took, in ms. It does not catch up after an
# overlong pause. Such a pause counts as half a second, after which the limit's bucket is full.
FLOWS='
import socket, sys, time
to, port, source = sys.argv[1], int(sys.argv[2]), sys.argv[5]
last, took = time.monotonic(), 0
for i in range(int(sys.argv[3])):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.bind((source, 20000 + i))
        s.sendto(b"x", (to, port))
    time.sleep(float(sys.argv[4]))
    now = time.monotonic()
    took += min(now - last, .5)
    last = now
print(round(1000 * took))'
# came SPACE: counts the flows that have arrived since the last call
came() {
    ip netns exec "$1" nft -j reset counters table inet came | jq '.nftables[1].counter.packets'
}
# through SPACE WIRE PORT N PAUSE [SOURCE]: "how many came through, in how many ms"
through() {
    forget_flows && came "$1" >/dev/null || return 1
    local ms
    ms=$(ip netns exec "$2" /usr/bin/python3 -c "$FLOWS" "${VM_IP[1]}" "$3" "$4" "$5" \
        "${6:-$WIRE_IP}")
    echo "$(came "$1") $ms"
}
# limited PORT: the limit is 20 a second, with a burst of 10. Below it all flows pass. When 200
# start within a second, between half and twice the limit's number must pass.
limited() {
    local side space wire nr ms right
    for side in "$ORIGINAL $WIRE2" "${VM[1]} $WIRE"; do
        read -r space wire <<<"$side"
        read -r nr ms <<<"$(through "$space" "$wire" "$1" 4 0.2)"
        ((nr == 4)) || because "$space, port $1, below: $nr of 4" || return 1
        read -r nr ms <<<"$(through "$space" "$wire" "$1" 200 0.002)"
        right=$((10 + 20 * ms / 1000))
        ((2 * nr >= right && nr <= 2 * right)) ||
            because "$space, port $1, above: $nr in $ms ms, not $right" || return 1
    done
}
counts() {
    local space
    for space in "$ORIGINAL" "${VM[1]}"; do
        ip netns exec "$space" nft -f - <<<"table inet came {
            counter flows { }
            chain last {
                type filter hook input priority 390
                udp dport 7000-7009 counter name flows
            }
        }" || return 1
    done
    # From here on the wires hear answers, too.
    for space in "$WIRE" "$WIRE2"; do
        ip -n "$space" addr add 10.77.0.253/24 dev w0 &&
            ip netns exec "$space" nft delete table inet seen || return 1
    done
}
# iptables-restore takes a rule a line.
words() { echo "$*"; }
cat >"$TMP/limits.v4" <<EOF
*filter
:INPUT DROP [0:0]
:FORWARD DROP [0:0]
:OUTPUT ACCEPT [0:0]
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p udp -m udp --dport 7001 -m limit --limit 20/sec --limit-burst 10 -j ACCEPT
$(words -A INPUT -p udp -m udp --dport 7002 -m hashlimit --hashlimit-above 20/sec \
    --hashlimit-burst 10 --hashlimit-mode srcip --hashlimit-name each -j DROP)
-A INPUT -p udp -m udp --dport 7002 -j ACCEPT
$(words -A INPUT -p tcp -m tcp --dport 7003 --tcp-flags FIN,SYN,RST,ACK SYN \
    -m connlimit --connlimit-above 3 --connlimit-mask 32 --connlimit-saddr -j DROP)
-A INPUT -p tcp -m tcp --dport 7003 -j ACCEPT
COMMIT
EOF
limits_of_iptables() {
    counts && in_original iptables-restore "$TMP/limits.v4" &&
        import iptables --vport '*' "$TMP/limits.v4"
}
it "a policy is made of limits of iptables" limits_of_iptables
it "-m limit: both firewalls admit about as many flows" limited 7001
# One source has used up its limit, which must not affect another.
by_source() {
    local side space wire nr
    limited 7002 || return 1
    for side in "$ORIGINAL $WIRE2" "${VM[1]} $WIRE"; do
        read -r space wire <<<"$side"
        through "$space" "$wire" 7002 100 0 >/dev/null
        read -r nr _ <<<"$(through "$space" "$wire" 7002 5 0 10.77.0.253)"
        ((nr == 5)) || because "$space: $nr of 5 of another source" || return 1
    done
}
it "-m hashlimit: both admit about as many flows from each source" by_source
# Says how many of six connections it gets, one after the other.
OPEN='
import socket, sys
held = []
for i in range(6):
    try: held.append(socket.create_connection((sys.argv[1], 7003), 3))
    except OSError: break
print(len(held))'
held() {
    local side space wire nr
    forget_flows
    for side in "$ORIGINAL $WIRE2" "${VM[1]} $WIRE"; do
        read -r space wire <<<"$side"
        listen "$space" 7003 || return 1
        nr=$(ip netns exec "$wire" /usr/bin/python3 -c "$OPEN" "${VM_IP[1]}")
        ((nr == 3)) || because "$space: $nr connections" || return 1
    done
}
it "-m connlimit: both admit as many connections" held
limits_of_nft() {
    cat >"$RULES" <<'EOF'
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        udp dport 7004 limit rate 20/second burst 10 packets accept
        udp dport 7005 limit rate over 20/second burst 10 packets drop
        udp dport 7005 accept
    }
}
EOF
    in_original nft delete table ip filter && in_original nft -f "$RULES" &&
        import nft --vport '*' "$RULES"
}
it "a policy is made of limits of nftables" limits_of_nft
it "limit rate: both admit about as many flows" limited 7004
it "limit rate over: both admit about as many flows" limited 7005
# ufw counts six in thirty seconds. No rate expresses that, but both let five begin at once.
limits_of_ufw() {
    echo "limit 7006/udp" >"$RULES"
    in_original nft delete table inet filter && ufw_imported
}
it "a policy is made of a limit of ufw" limits_of_ufw
few() {
    local side space wire first nr
    for side in "$ORIGINAL $WIRE2" "${VM[1]} $WIRE"; do
        read -r space wire <<<"$side"
        read -r first _ <<<"$(through "$space" "$wire" 7006 2 0.2)"
        read -r nr _ <<<"$(through "$space" "$wire" 7006 400 0.002)"
        ((first == 2 && first + nr < 12)) ||
            because "$space: $first of 2, then $nr of 400" || return 1
    done
}
it "ufw limit: the first flows pass, then only a few" few
