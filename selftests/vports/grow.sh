#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# An idle vport is small. Its table grows without dfwd, keeps its flows in new maps, and shrinks.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
FLOWS=12000
FIRST=20000

# policy SETTINGS [TIMEOUT]
policy() { apply <<<"profile tested { timeout udp-replied ${2-1h}; timeout udp-stream ${2-1h}
$1 }
default in drop
default out allow"; }
begin() { dfwd_start && policy "" && vport_add 1 --profile tested && pings "${VM[1]}" "$WIRE_IP"; }
must "a vport with the default sizes" begin

# Prints the KiB of the vport's maps, except the two whose size depends on the number of CPUs.
locked() {
    find "$PINS/vports/vm1" -type f ! -name 'link_*' ! -name counters ! -name hits \
        -exec bpftool -j map show pinned {} \; | jq -s 'map(.bytes_memlock) | add / 1024 | floor'
}
small() { (($(locked) <= 2560)) || because "$(locked) KiB"; }
if printf '6.4\n%s\n' "$(uname -r)" | sort -CV; then
    it "an idle vport locks at most 2.5 MiB beside its counters" small
else
    skip "an idle vport locks at most 2.5 MiB" "Linux reports a map's real memory since 6.4"
fi

# exchange ask|answer: for each flow the VM asks, if told so, and the wire answers.
exchange() {
    local came
    came=$(/usr/bin/python3 - "$1" <<EOP
import ctypes, os, socket, sys
def enter(space):
    assert ctypes.CDLL(None).setns(os.open("/run/netns/" + space, os.O_RDONLY), 0) == 0
enter("${VM[1]}")
vm = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
vm.bind(("${VM_IP[1]}", 5000))
vm.settimeout(10)
enter("$WIRE")
for port in range($FIRST, $FIRST + $FLOWS):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as wire:
        wire.bind(("$WIRE_IP", port))
        wire.settimeout(10)
        if sys.argv[1] == "ask":
            vm.sendto(b"?", wire.getsockname())
            wire.recv(1)
        for _ in range(3):
            wire.sendto(b"!", vm.getsockname())
            vm.recv(1)
print("all")
EOP
    )
    [[ $came == all && $(flows --vport vm1 --proto udp) == "$FLOWS" ]] ||
        because "$(flows --vport vm1 --proto udp) flows; $(ctl stats vm1)"
}
grows() { dfwd_end KILL && exchange ask && exchange answer && dfwd_start; }
it "with dfwd dead, 12,000 flows begin, pass and are listed" grows

traced() {
    ctl -j trace --from "$WIRE_IP" --to vm1 "udp 5000 sport $((FIRST + FLOWS - 1))" \
        >"$TMP/trace" 2>&1
    jq -e '[.. | .flow_before? | objects] | length > 0' "$TMP/trace" >/dev/null ||
        because "$(head -c 600 "$TMP/trace")"
}
it "a trace finds the last of them" traced

upgraded() { dfwd_takes_over && exchange answer; }
it "an upgrade into new maps keeps them all" upgraded

capacity() { bpftool -j map show pinned "$PINS/vports/vm1/flows" | jq .max_entries; }
# resize SETTINGS
resize() {
    ctl vport set vm1 --dev nowhere --force=running-vm >/dev/null && policy "$1" &&
        ctl vport set vm1 --dev tap1 >/dev/null
}
too_small() {
    local before
    before=$(capacity)
    resize "max-flows 100" || return 1
    [[ $(capacity) == "$before" ]] || because "the map has $(capacity) entries, and had $before"
}
it "the map keeps its size if the flows do not fit the profile's" too_small
resized() {
    local before
    before=$(capacity)
    bpftool map pin pinned "$PINS/vports/vm1/state" "$PINS/vports/vm1/before" &&
        resize "max-flows 13000; max-half-open 64" || return 1
    (($(capacity) < before / 2)) || because "the map has $(capacity) entries" || return 1
    exchange answer
}
it "maps of other sizes keep them all" resized

# Simulates a crash before the state, the last of the four maps, is replaced.
half_resized() {
    local pins=$PINS/vports/vm1
    dfwd_end KILL && mv "$pins/state" "$pins/state%next" && mv "$pins/before" "$pins/state" &&
        bpftool map update pinned "$PINS/states" key 0 0 0 0 value pinned "$pins/state" &&
        dfwd_start && exchange answer
}
it "a start finishes a change of sizes that a crash has interrupted" half_resized

# questions PORT COUNT: the VM sends datagrams from COUNT sockets, which nobody answers.
questions() {
    in_vm 1 /usr/bin/python3 -c "
import socket
for port in range(10000, 10000 + $2):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as vm:
        vm.bind(('', port))
        vm.sendto(b'?', ('10.77.0.199', $1))"
}
own_kind() {
    local waiting
    ip -n "${VM[1]}" neigh replace 10.77.0.199 lladdr 02:00:00:00:77:c7 dev eth0 &&
        dfwd_end KILL && questions 53 64 && questions 9 3000 || return 1
    waiting="$(flows --vport vm1 --port 53) $(flows --vport vm1 --port 9)"
    [[ $waiting == "64 80" ]] || because "DNS queries and others: $waiting" || return 1
    dfwd_start
}
it "with dfwd dead, one-way traffic keeps to the new max-half-open, and evicts no query" own_kind

is_empty() { not bpftool map getnext pinned "$PINS/vports/vm1/flows" >/dev/null 2>&1; }
# The first sweeps see that the vport has no traffic, and that no flow is due for a long time.
shrinks() {
    printf '[daemon]\nsweep-interval = 1\n' >"$TMP/dfwd.conf"
    dfwd_end TERM && dfwd_start --config "$TMP/dfwd.conf" && sleep 3 && not is_empty &&
        policy "max-flows 13000; max-half-open 64; timeout udp-new 5s
            timeout icmp-replied 5s" 5s && until_true 60 is_empty ||
        because "${FAIL_REASON:-$(bpftool map getnext pinned "$PINS/vports/vm1/flows" 2>&1)}"
}
it "dfwd frees the memory of a silent vport's flows when they expire" shrinks
