#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A VM talks while it moves and while daemons and exporters restart, in a random order. What nfdump
# adds up must equal a capture, for each flow and each interval, and so must the flow history for
# each service. DFW_SEED repeats a run.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
command -v nfcapd >/dev/null || skip_all "needs nfdump"
SEED=${DFW_SEED:-$RANDOM}
RANDOM=$SEED
echo "# DFW_SEED=$SEED"
TOOL=(/usr/bin/python3 -S "$HERE/records/ipfix_moves.py")
declare -A EXPORTER OTHER=([a]=b [b]=a)
TALKERS=()
AT=a

daemon_on() { dfwd_on "$1" -c "$TMP/dfwd.conf"; }
is_exported() { on "$1" ss -Hx | grep -qF "/${HOST_INSTANCE[$1]}/exports.sock"; }
export_on() {
    background "export-$1" on "$1" "$BUILD/dfw-export" -i "${HOST_INSTANCE[$1]}" \
        ipfix 127.0.0.1:4739
    EXPORTER[$1]=$LAST
    until_true 30 is_exported "$1" || because "$(cat "$TMP/export-$1")"
}
collects() { [[ $(on "$1" ss -Hlun 'sport = :4739') ]]; }
collect_on() {
    mkdir -p "$TMP/flows/$1"
    background "nfcapd-$1" on "$1" nfcapd -b 127.0.0.1 -p 4739 -w "$TMP/flows/$1" -t 2
    until_true 30 collects "$1" || because "$(cat "$TMP/nfcapd-$1")"
}
# end_up NAME SPACE DEVICE ADDRESS: a server, and a capture of what arrives. A capture at the sender
# would include packets that the firewall drops.
end_up() {
    in_space "$2" ethtool -K "$3" tso off gso off >/dev/null || return 1
    background "$1" in_space "$2" tcpdump --immediate-mode -s 64 -B 8192 -Uni "$3" \
        -w "$TMP/$1.pcap" "dst host $4 and (tcp or udp)"
    background "serve-$1" in_space "$2" "${TOOL[@]}" serve
    until_true 30 grep -q "listening on" "$TMP/$1" && until_true 30 tcp_listens "$2" 7000
}
begin() {
    local host
    printf '[daemon]\nflow-interval = 2\n' >"$TMP/dfwd.conf"
    cluster_hosts a b
    for host in a b; do
        daemon_on $host && syncd_on $host && collect_on $host && export_on $host || return 1
    done
    cluster_init a && cluster_join a b && cluster_whole && apply_on a <<<"default allow" &&
        vm_on a 1 --adopt 0 && pings "${VM[1]}" "$WIRE_IP" &&
        end_up vm "${VM[1]}" eth0 "${VM_IP[1]}" && end_up wire "$WIRE" w0 "$WIRE_IP" || return 1
    background from-vm in_vm 1 "${TOOL[@]}" talk "$WIRE_IP" "$SEED" "$TMP/stop"
    TALKERS+=("$LAST")
    background to-vm in_wire "${TOOL[@]}" talk "${VM_IP[1]}" "-$SEED" "$TMP/stop"
    TALKERS+=("$LAST")
}
must "a VM talks on one of two hosts, which export to nfcapd" begin

# The talkers pause, since a device that goes away loses packets behind the firewall. It also takes
# its hooks along, so the old host would count the packets, too, until its dfwd has removed them.
replug() {
    local to=${OTHER[$AT]}
    kill -STOP "${TALKERS[@]}" && nap 0.5 &&
        ip -n "${HOST_SPACE[$AT]}" link set tap1 netns "${HOST_SPACE[$to]}" &&
        no_ipv6 "${HOST_SPACE[$to]}" tap1 && AT=$to
}
link_up() {
    ip -n "${HOST_SPACE[$AT]}" link set tap1 master br0 up &&
        until_true 30 pings "${VM[1]}" "$WIRE_IP" && kill -CONT "${TALKERS[@]}"
}
is_filtered() { ctl_on "$AT" -j vport show vm1 | jq -e .attached >/dev/null; }
is_unhooked() { ! test -e "/sys/fs/bpf/dfw/${HOST_INSTANCE[${OTHER[$AT]}]}/vports/vm1/link_in"; }
has_left() { ! test -e "/sys/fs/bpf/dfw/${HOST_INSTANCE[${OTHER[$AT]}]}/vports/vm1"; }
# The VM runs at its destination for a while before the migration ends.
migrates() {
    saying ctl_on "$AT" migrate prepare vm1 --to "${OTHER[$AT]}" &&
        saying ctl_on "$AT" migrate start vm1 && replug && until_true 30 is_filtered &&
        until_true 30 is_unhooked && link_up && nap "0.$((RANDOM % 10))" &&
        saying ctl_on "$AT" migrate activate vm1 && until_true 60 has_left
}
# The old host reports its part when its daemons are back. Young connections would have no copy.
fails_over() {
    touch "$TMP/stop-opening" && nap 4 && host_die "$AT" && replug && rm "$TMP/stop-opening" &&
        until_true 60 sees "$AT" "${OTHER[$AT]}" dead &&
        saying ctl_on "$AT" vport add vm1 --moved --dev tap1 --mac "${VM_MAC[1]}" &&
        daemon_on "${OTHER[$AT]}" && syncd_on "${OTHER[$AT]}" && cluster_whole &&
        until_true 60 has_left && link_up
}
dfwd_restarts() { dfwd_end_on "$AT" TERM && nap 1 && daemon_on "$AT"; }
dfwd_crashes() { dfwd_end_on "$AT" KILL && nap 1 && daemon_on "$AT"; }
exporter_restarts() { pid_end "${EXPORTER[$AT]}" TERM && nap 3 && export_on "$AT"; }
both_restart() { pid_end "${EXPORTER[$AT]}" TERM && dfwd_crashes && export_on "$AT"; }

STEPS=(migrates migrates fails_over dfwd_restarts dfwd_crashes exporter_restarts both_restart)
while ((${#STEPS[@]})); do
    nap "$((1 + RANDOM % 3)).$((RANDOM % 10))"
    pick=$((RANDOM % ${#STEPS[@]}))
    must "on host $AT: ${STEPS[pick]//_/ }" "${STEPS[pick]}"
    STEPS=("${STEPS[@]:0:pick}" "${STEPS[@]:pick+1}")
done

ends() {
    nap 3 && touch "$TMP/stop" && wait "${TALKERS[0]}" && wait "${TALKERS[1]}" ||
        because "$(cat "$TMP/from-vm" "$TMP/to-vm")"
}
it "all connections have survived" ends
# Dropped packets have the reason 4. nfdump 1.7.1 prints wrong milliseconds for %ter.
agrees() {
    nfdump -q -N -R "$TMP/flows" -o 'fmt:%pr %sa %sp %dp %tsr %td %pkt %byt %end' \
        'ipv4 and (proto tcp or proto udp)' | awk 'NF == 9 && $9 != 4' >"$TMP/records"
    "${TOOL[@]}" judge "$TMP/records" "$TMP/vm.pcap" "$TMP/wire.pcap" >"$TMP/verdict" 2>&1 ||
        not nap 1
}
adds_up() { until_true 20 agrees && sed 's/^/# /' "$TMP/verdict" || because "$(<"$TMP/verdict")"; }
it "nfdump has each byte once, in its interval, and each connection's end" adds_up
history_adds_up() {
    ctl_on a -j flow history >"$TMP/history" || return 1
    "${TOOL[@]}" history "$TMP/history" "$TMP/vm.pcap" "$TMP/wire.pcap" >"$TMP/sums" 2>&1 ||
        because "$(<"$TMP/sums")"
}
it "the flow history has each byte and each connection once" history_adds_up
