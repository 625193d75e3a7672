#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Debian 13's Suricata with the shipped settings and devices: signatures with `reject`, a VM that
# floods it with connections or data, and a sensor that is a VM. bed_suricata.sh has the manual's
# steps.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
DEBIAN=$("$HERE/support/qemu/debian.sh" programs trixie suricata) || skip_all "$DEBIAN"

ctl() { ctl_on a "$@"; }
status_is() { { ctl -j status || :; } | jq -e "$1"; }
holds() { until_true 30 status_is "$1" || because "not $1: $(ctl status)"; }
is_ready() { holds '.steering | length > 0 and all(.fault == null)'; }
counted() { { ctl -j status || :; } | jq ".steering[0].$1" | as_number; }
# unit Start|Stop mirror|inspector NAME: runs these commands of the unit
unit() { sed -n "s/%i/$3/g; s/^Exec$1=-\?//p" "$ROOT/loader/dfw-$2@.service.in" | on a sh -e; }
# suricata_in SPACE mirror|inline [OPTION]..: replaces the running one
suricata_in() {
    local etc=$DEBIAN/../etc/suricata
    [[ -z ${SURICATA-} ]] || pid_end "$SURICATA" KILL
    rm -f "$TMP"/{fast,stats}.log
    sed "s|/etc/suricata|$etc|; \$a include: $ROOT/contrib/suricata/$2.yaml" "$etc/suricata.yaml" \
        >"$TMP/yaml"
    background suricata in_space "$1" "$DEBIAN/suricata" --af-packet -c "$TMP/yaml" -l "$TMP" \
        -S "$TMP/rules" --set unix-command.enabled=no "${@:3}"
    SURICATA=$LAST
    until_true 120 grep -q "Engine started" "$TMP/suricata" || because "$(cat "$TMP/suricata")"
}
# gets OUTCOME SPACE PROTOCOL ADDRESS LINE: see say.py
gets() {
    local said
    said=$(in_space "$2" /usr/bin/python3 "$HERE/support/nspawn/say.py" "$3" "$4" 7000 <<<"$5" 2>&1)
    [[ $said == *"$1"* ]] || because "${*:2}: not $1, but ${said##*$'\n'}"
}
has_alerts() { (($(grep -c . "$TMP/fast.log") >= $1)); }

begin() {
    cat >"$TMP/rules" <<END
reject ip any any -> any any (flow:to_server; content:"cherry"; sid:1;)
rejectdst tcp any any -> any any (flow:to_client; content:"damson"; sid:2;)
alert ip any any -> any any (flow:to_server; content:"elder"; sid:3;)
END
    cluster_hosts a && dfwd_on a && vm_on a 1 && vm_on a 2 && listen "${VM[2]}" 7000 &&
        on a ip addr add fd99::1/64 dev m0 nodad && on a ip route add default dev m0 &&
        on a ip -6 route add default dev m0 && on a nft -f - <<END
table inet routes {
    counter guests { }
    chain out {
        type filter hook postrouting priority 0
        oifname m0 ip saddr 10.77.0.0/24 counter name guests
        oifname m0 ip6 saddr fd77::/64 counter name guests
    }
}
END
}
must "a host with two VMs and default routes" begin
none_routed() {
    on a nft reset counter inet routes guests >"$TMP/out" && grep -q "packets 0 " "$TMP/out" ||
        because "$(xargs <"$TMP/out")"
}

# ---- An inspector --------------------------------------------------------------------------------

inspects() {
    unit Start inspector ips && suricata_in "${HOST_SPACE[a]}" inline &&
        apply_on a <<<"all: allow inspect ips" && is_ready
}
must "Suricata inspects all traffic" inspects
resets() {
    gets echoed "${VM[1]}" tcp "$1" "30 0 apple" && gets Reset "${VM[1]}" tcp "$1" "9 0 cherry" &&
        gets Reset "$WIRE" tcp "$1" "9 0 cherry" && gets Reset "$WIRE" tcp "$1" "9 0 damson" &&
        gets silent "$WIRE" udp "$1" "1 0 cherry"
}
for address in "${VM_IP[2]}" "${VM_IP6[2]}"; do
    it "reject resets the TCP clients of $address, and drops UDP" resets "$address"
    it "...and nothing leaves by the host's routes" none_routed
done

# calls NUMBER: VM 1 sends so many SYNs, which nobody answers
calls() { in_vm 1 /usr/bin/python3 "$HERE/steering/inspector.py" calls eth0 "$1"; }
floods() {
    calls 300000 && gets echoed "${VM[2]}" tcp "$WIRE_IP" "30 0 apple" && is_ready &&
        (($(counted sent) - $(counted returned) < 100 && $(dropped vm1 inspector-busy) > 0)) ||
        because "$(ctl status; ctl stats)"
}
listen "$WIRE" 7000
it "300,000 calls of one VM leave room for its neighbour" floods

# uploads NUMBER BYTES: VM 1 keeps these connections open. UPLOADED tells how many it has got.
uploads() {
    background uploads exec ip netns exec "${VM[1]}" /usr/bin/python3 \
        "$HERE/steering/inspector.py" uploads "$WIRE_IP" 7001 "$@"
    UPLOADER=$LAST
    until_true 900 grep -q . "$TMP/uploads" &&
        UPLOADED=$(grep -oP '^uploaded \K\d+' "$TMP/uploads") || because "$(cat "$TMP/uploads")"
}
reassembly_figures() { awk '$1 == "tcp.reassembly_memuse" { print $NF }' "$TMP/stats.log"; }
has_figures() { (($(reassembly_figures | wc -l) >= $1)); }
# keeps LEAST MOST: Suricata's next statistics show so many MiB for reassembly
keeps() {
    local mib
    until_true 60 has_figures $(($(reassembly_figures | wc -l) + 2)) || return 1
    mib=$(($(reassembly_figures | tail -n 1) >> 20))
    echo "# after $UPLOADED uploads, Suricata keeps $mib MiB"
    ((mib >= $1 && mib <= $2))
}
long_uploads() {
    background stores exec ip netns exec "$WIRE" /usr/bin/python3 "$HERE/steering/inspector.py" \
        stores 7001
    until_true 30 grep -q ready "$TMP/stores" && apply_on a <<<"all: allow inspect ips first 1M" &&
        uploads 200 2000000 && ((UPLOADED == 200)) && keeps 0 3
}
it "Suricata keeps no data of a stream that has passed 'first 1M'" long_uploads
pid_end "$UPLOADER" KILL
tells_busy() { [[ $(ctl status) == *inspector-busy* ]]; }
# Three quarters of the quota hold 12,000 of these, and 10,400 if the 200 above were still charged.
hoards() {
    local busy
    busy=$(dropped vm1 inspector-busy)
    uploads 19000 120000 && keeps 500 1536 && ((UPLOADED > 11000 && UPLOADED < 13000)) &&
        closed "${VM[1]}" "$WIRE_IP" 7000 && (($(dropped vm1 inspector-busy) > busy)) &&
        until_true 10 tells_busy ||
        because "$(ctl status; ctl stats)"
}
it "a VM's open connections take no more of its memory than the quota" hoards
serves_neighbour() {
    gets echoed "${VM[2]}" tcp "$WIRE_IP" "30 0 apple" &&
        gets Reset "${VM[2]}" tcp "$WIRE_IP" "9 0 cherry" && is_ready
}
it "...and the neighbour's are still inspected" serves_neighbour
lifts() {
    apply_on a <<<"all: allow limit 2001/second inspect ips" && opens "${VM[1]}" "$WIRE_IP" 7000 &&
        apply_on a <<<"all: allow limit 9000/minute inspect ips" &&
        closed "${VM[1]}" "$WIRE_IP" 7000
}
it "only a limit above the default rate lifts the quota" lifts
# The charges end over several sweeps, since not all FINs fit into the vport's window at once.
has_few_sessions() {
    local map=/sys/fs/bpf/dfw/${ID}a/inspected_sessions
    sleep 3 # a dump takes a second
    (($(bpftool -j map dump pinned "$map" | jq length) < 500))
}
frees() {
    apply_on a <<<"all: allow inspect ips" && pid_end "$UPLOADER" KILL &&
        until_true 120 has_few_sessions && keeps 0 50 && uploads 1000 120000 && ((UPLOADED == 1000))
}
it "the VM has room again after it has closed them" frees
pid_end "$UPLOADER" KILL

is_down() {
    holds 'any(.problems[]; .name == "inspector-down" and (.text | test("no new flows")))'
}
visits() { in_vm 1 /usr/bin/python3 "$HERE/steering/inspector.py" visits "$WIRE_IP" 7000 "$1"; }
cannot_reassemble() {
    suricata_in "${HOST_SPACE[a]}" inline --set stream.reassembly.memcap=4mb && is_ready &&
        visits 100 && is_ready && ! visits 5000 2>/dev/null && is_down
}
it "a Suricata without memory for reassembly is down" cannot_reassemble
is_full() {
    suricata_in "${HOST_SPACE[a]}" inline --set stream.memcap=2mb &&
        apply_on a <<<"all: allow limit 100000/second inspect ips" && is_ready &&
        talk old "${VM[2]}" "$WIRE_IP" 7000 && calls 20000 && is_down &&
        closed "${VM[2]}" "$WIRE_IP" 7000 && (($(dropped vm2 inspector-down) > 0)) && talks old
}
it "a Suricata whose memory is full is down, but keeps its connections" is_full
fails_open() {
    apply_on a <<<"all: allow inspect ips fail open" && opens "${VM[2]}" "$WIRE_IP" 7000 &&
        suricata_in "${HOST_SPACE[a]}" inline && is_ready &&
        gets Reset "$WIRE" tcp "${VM_IP[2]}" "9 0 cherry"
}
it "with fail open, new connections pass until it has room again" fails_open

# ---- A mirror ------------------------------------------------------------------------------------

only_alerts() {
    apply_on a <<<"all: allow in mirror ids" && unit Start mirror ids && unit Stop inspector ips &&
        suricata_in "${HOST_SPACE[a]}" mirror && is_ready &&
        gets echoed "$WIRE" udp "${VM_IP[2]}" "30 0 cherry" &&
        gets echoed "$WIRE" udp "${VM_IP6[2]}" "30 0 cherry" && until_true 30 has_alerts 2 &&
        none_routed
}
it "neither do the rejects of an IDS leave by the host's routes" only_alerts
# Until dfwd misses the device, the next test would read this one's counters.
stops() { unit Stop mirror ids && says_no oif on a ip -6 rule && holds '.steering[0].fault'; }
it "the units leave no routing rule behind" stops

# copies NUMBER BYTES: a datagram of this size and its echo make so many. A harmless datagram of the
# same host follows the copies to the sensor.
copies() {
    local before
    before=$(counted sent) && gets echoed "$WIRE" udp "${VM_IP[2]}" "30 $2 elder" &&
        gets echoed "${HOST_SPACE[a]}" udp "$SENSOR" "30 0 apple" &&
        (($(counted sent) - before == $1 + 2)) || because "$before, then $(counted sent)"
}
# sensor_at ADDRESS PORT NUMBER BYTES: at first nothing listens, so the VM answers with ICMP errors
sensor_at() {
    SENSOR=$1
    on a ip link add ids mtu 9228 arp off type vxlan id 1 remote "$1" dstport "$2" &&
        no_ipv6 "${HOST_SPACE[a]}" ids && on a ip link set ids up && is_ready && copies 2 0 &&
        in_vm 1 ip link add ids0 mtu 9228 up type vxlan id 1 local "$1" dstport "$2" &&
        suricata_in "${VM[1]}" mirror && copies "$3" "$4" && until_true 30 has_alerts 1
    local status=$?
    on a ip link del ids && in_vm 1 ip link del ids0 && holds '.steering[0].fault' && return $status
}
# The copies reach the sensor through the switch, and lose their mark there as on a wire.
to_the_guests() {
    listen "${VM[1]}" 7000 && ip -n "$SWITCH" link set dev ma master fabric &&
        on a sysctl -qw net.ipv4.conf.all.arp_ignore=1 && on a ip addr add 10.77.0.201/24 dev m0 &&
        on a ip addr add fd77::c9/64 dev m0 nodad &&
        apply_on a <<<"all: allow service udp mirror ids"
}
must "the host has an address in the guests' network" to_the_guests
it "a sensor that is a VM gets each packet once" sensor_at "${VM_IP[1]}" 4789 4 2000
it "...also by IPv6 and on another port" sensor_at "${VM_IP6[1]}" 8472 2 0
no_remote() {
    on a ip link add ids up type vxlan id 1 dstport 4789 &&
        holds '.steering[0].fault | test("without a remote")'
}
it "a tunnel without a remote address is refused" no_remote
