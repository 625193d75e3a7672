#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Fifty VMs of two hosts get their leases at once, also while the daemons restart. One of them goes
# through more temporary addresses than a vport can hold.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
command -v dnsmasq >/dev/null || skip_all "needs package dnsmasq-base"
[[ $(busybox --list 2>&1) == *udhcpc* ]] || skip_all "needs busybox with udhcpc"
GUESTS=({1..50})
SERVER=${VM_IP[1]} SECRET=${VM_IP[2]}

mac_of() { printf '02:00:00:00:79:%02x' "$1"; }
in_guest() { in_space "${ID}g$1" "${@:2}"; }
# guest HOST N
guest() {
    space_add "${ID}g$2"
    ip -n "${HOST_SPACE[$1]}" link add "guest$2" master br0 up type veth \
        peer eth0 address "$(mac_of "$2")" netns "${ID}g$2"
    echo "g$2 --dev guest$2 --mac $(mac_of "$2") --tag env=test" >>"$TMP/vports-$1"
}
begin() {
    local n
    cluster_up a b && vm_on a 1 --tag app=server && vm_on b 2 --tag app=secret || return 1
    for n in "${GUESTS[@]}"; do guest "${HOSTS[n % 2]}" "$n"; done
    ctl_on a vport apply "$TMP/vports-a" >"$TMP/out" &&
        ctl_on b vport apply "$TMP/vports-b" >"$TMP/out" && apply_on a --wait 60 <<END
default allow
drop in from tag env=test to tag app=secret
allow in from tag env=test to tag app=server
drop in to tag app=server
END
}
must "two hosts with fifty VMs that have only a tag" begin

cat >"$TMP/bound" <<'END'
#!/bin/sh
[ "$1" = bound ] || exit 0
ip -4 addr flush dev eth0 && ip addr add "$ip/24" dev eth0
END
chmod +x "$TMP/bound"
# serve_leases OFFSET: guest N gets the address OFFSET + N
serve_leases() {
    local n
    OFFSET=$1
    [[ -z ${DHCP:-} ]] || pid_end "$DHCP" TERM
    for n in "${GUESTS[@]}"; do echo "$(mac_of "$n"),10.77.0.$((OFFSET + n))"; done >"$TMP/hosts"
    background dhcp in_wire dnsmasq --no-daemon --conf-file=/dev/null --port=0 --leasefile-ro \
        --dhcp-range=10.77.0.0,static --dhcp-hostsfile="$TMP/hosts" --no-ping
    DHCP=$LAST
    until_true 30 grep -q "read $TMP/hosts" "$TMP/dhcp"
}
# boots N: takes a lease, and tries both servers until the allowed one answers
boots() {
    local since attacker status
    ip -n "${ID}g$1" link set eth0 up
    in_guest "$1" busybox udhcpc -f -q -n -t 60 -T 1 -i eth0 -s "$TMP/bound" || return 1
    since=${EPOCHREALTIME/./}
    nsenter --net="/run/netns/${ID}g$1" ping -n -q -i 0.1 -w 90 "$SECRET" &
    attacker=$!
    until_true 60 in_guest "$1" ping -n -q -c 1 -i 0.1 -w 5 "$SERVER"
    status=$?
    echo $(((${EPOCHREALTIME/./} - since) / 1000)) >>"$TMP/waits"
    kill $attacker
    return $status
}
echoes() { in_vm 2 nstat -asz IcmpInEchos | awk '{ n += $2 } END { print n }'; }
# all_boot OFFSET [COMMAND]: runs the command meanwhile
all_boot() {
    local n pids=() before
    before=$(echoes)
    serve_leases "$1" && : >"$TMP/waits" || return 1
    for n in "${GUESTS[@]}"; do
        boots "$n" &>"$TMP/boot-$n" &
        pids[n]=$!
    done
    PIDS+=("${pids[@]}")
    "${@:2}" || return 1
    for n in "${GUESTS[@]}"; do
        wait "${pids[n]}" || because "g$n: $(grep -h "g$n:" "$TMP"/dfwd-?.log | tail -n 3)" ||
            return 1
    done
    echo "# the slowest VM was served $(sort -n "$TMP/waits" | tail -n 1) ms after its lease"
    [[ $(echoes) == "$before" ]] || because "$(($(echoes) - before)) denied packets have passed"
}
# The daemon dies when it has learned the first of the new leases.
restarts() {
    until_true 60 grep -q "learned address 10.77.0.$2" "${HOST_LOG[$1]}" &&
        dfwd_end_on "$1" KILL && dfwd_on "$1"
}
is_green() { until_true 60 ctl_on a status; }
it "the denied server answers others" pings "$WIRE" "$SECRET"
it "each VM gets its allowance with its lease, and no denied packet passes" all_boot 10
it "...also with new leases, while the dfwd of the sending host restarts" \
    all_boot 100 restarts a '1[0-5][0-9]'
it "...and when each VM gets the lease of one on the other host" all_boot 101
it "the cluster is healthy afterwards" is_green

# ---- temporary addresses -------------------------------------------------------------------------

serves6() { until_true 30 in_guest 1 ping -n -q -c 1 -i 0.1 -w 1 -I "$1" "${VM_IP6[1]}"; }
address6() { ip -n "${ID}g1" addr "$1" "fd77::$2/64" dev eth0; }
# By default, Linux makes a temporary address each day, and keeps it for a week.
weeks() {
    local day
    in_guest 1 sysctl -qw net.ipv6.conf.eth0.accept_dad=1
    for day in {1..28}; do
        ((day <= 7)) || address6 del "1:$((day - 7))"
        address6 add "1:$day" && serves6 "fd77::1:$day" || return 1
    done
}
it "the temporary addresses of four weeks work" weeks
is_decided() {
    in_guest 1 ping -n -q -c 1 -W 0.2 -I "$1" "${VM_IP6[1]}" || is_refused "$1"
}
is_refused() { grep -q "$1 is not learned: it has" "${HOST_LOG[b]}"; }
after_limit() {
    local n
    for n in {1..40}; do
        address6 add "2:$n" && until_true 30 is_decided "fd77::2:$n" || return 1
        is_refused "fd77::2:$n" || continue
        address6 del 1:28 && serves6 "fd77::2:$n"
        return
    done
    because "no address was refused"
}
it "an address that was refused at the limit is learned once there is room" after_limit

# ---- a host that lags ----------------------------------------------------------------------------

# Host a misses the gossip, and the repair is too large for a datagram.
misses_changes() {
    syncd_end_on a TERM && sed -i 's/env=test/env=lab/' "$TMP/vports-b" &&
        ctl_on b --local vport apply "$TMP/vports-b" --force=lost-denial >"$TMP/out" &&
        syncd_end_on b TERM &&
        on a nft 'table ip silence { chain in { type filter hook input priority 0
            tcp dport 7473 drop; }; }' && syncd_on b && nap 5 && syncd_on a && cluster_whole
}
reports_lag() { [[ $(ctl_on "$1" status 2>&1) == *"lacks changes of other hosts' vports"* ]]; }
must "a host lacks changes of the other's vports" misses_changes
for host in a b; do it "status on $host says so" until_true 30 reports_lag $host; done
heal
it "...until it has caught up" is_green
