#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# An upgrade in place, to maps with another layout and back: under traffic no connection is lost and
# no packet is decided wrongly. `make check-long` adds a build with one more drop reason, and
# begins with release 0.9.0, which is built from git unless DFW_RELEASE_BUILD names its folder.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v iperf3 >/dev/null || skip_all "needs iperf3"
OURS=$DFWD

# Builds a copy of this tree with one more drop reason, which its datapath gives instead of
# "default". To save time, only the files that depend on the number of reasons are compiled again.
reason_build() (
    local line='X(ONE_MORE, one_more, "one-more", "a test", "nothing")'
    mkdir -p "$TMP/tree/build" && cd "$TMP/tree" &&
        cp -a "$ROOT"/{Makefile,bpf,common,ctl,include,libdfw,loader,packaging,policy,sync} . &&
        cp -a "$ROOT"/{export,follow,import,ops,server,tools} . &&
        cp -a "$ROOT/selftests" . &&
        cp -a "$ROOT"/build/{bpf,obj,policy} build/ &&
        sed -i "/^#define DFW_REASONS/,/[^\\]\$/ s/[^\\]\$/& $line/" include/dfw/reason.h &&
        touch -r "$ROOT/include/dfw/reason.h" include/dfw/reason.h &&
        grep -rlE 'DFW_REASONS|DFW_REASON_COUNT' bpf ctl libdfw loader ops | xargs touch &&
        sed -i 's/DFW_REASON_DEFAULT/DFW_REASON_ONE_MORE/' bpf/*.[ch] bpf/*/*.h || return 1
    make -s -j 2 build/dfwd build/dfwctl >"$TMP/make" 2>&1 ||
        { tail -n 5 "$TMP/make" >&2; return 1; }
    echo "$PWD/build"
)

host_up
vm_up 1
vm_up 2

carried() { ctl -j flow list --vport vm1 --port 5201 | jq '[.[].bytes.orig] | add // 0'; }
streams() {
    local before
    before=$(carried)
    more() { (($(carried) > $1 + 1000000)); }
    until_true 30 more "$before" ||
        because "the stream stands still at $(carried): $(tail -n 2 "$TMP/client")"
}
# Drops of the vports, but for those that the closed port and the quarantine are meant to cause.
# A new VM repeats its MLD reports for a second, which its neighbours drop as for-others.
drops() {
    ctl -j stats | jq 'map(select(.vport != "vm4"))' |
        jq '[.. | objects | select(.reason? // "passed" |
            IN("passed", "default", "one-more", "for-others") | not) | .packets] | add // 0'
}

traffic() {
    listen "${VM[1]}" 7000 && talk old "${VM[2]}" "${VM_IP[1]}" 7000 &&
        talk wire "$WIRE" "${VM_IP[1]}" 7000 || return 1
    background pulse ip netns exec "${VM[1]}" /usr/bin/python3 "$HERE/support/peer.py" pulse 7002
    until_true 30 grep -q ready "$TMP/pulse" || return 1
    background hear ip netns exec "$WIRE" /usr/bin/python3 "$HERE/support/peer.py" hear \
        "${VM_IP[1]}" 7002
    background server in_vm 1 iperf3 -s -p 5201
    until_true 30 in_vm 1 bash -c 'ss -tln | grep -q :5201' || return 1
    background client in_vm 2 iperf3 -c "${VM_IP[1]}" -p 5201 -t 900 -b 200M
    streams && talks old && talks wire
}
flows_go_on() { talks old && talks wire && streams; }

# changes_to DFWD: switches to another dfwd while new flows keep starting.
changes_to() {
    local fresh before
    before=$(drops)
    leak_watch "$WIRE" "${VM[1]}" "${VM_IP[1]}" 7020 7021 trickle || return 1
    background fresh exec ip netns exec "$WIRE" /usr/bin/python3 "$HERE/support/peer.py" fresh \
        "${VM_IP[1]}" 7000
    fresh=$LAST
    background fresh-out exec ip netns exec "${VM[2]}" /usr/bin/python3 "$HERE/support/peer.py" \
        fresh "${VM_IP[1]}" 7000
    until_true 30 grep -q ready "$TMP/fresh-out" || return 1
    dfwd_end TERM || return 1
    DFWD=$1/dfwd DFWCTL=$1/dfwctl
    dfwd_start || return 1
    sleep 1
    kill "$fresh" "$LAST"
    until_true 30 grep -q udp "$TMP/fresh" && until_true 30 grep -q udp "$TMP/fresh-out" &&
        no_leak && flows_go_on || return 1
    sed 's/^/# /' <(grep -h udp "$TMP/fresh" "$TMP/fresh-out")
    grep -q " lost 0 .* resent 0 failed 0" "$TMP/fresh" &&
        grep -q " lost 0 .* resent 0 failed 0" "$TMP/fresh-out" ||
        because "flows that began meanwhile: $(grep -h udp "$TMP/fresh" "$TMP/fresh-out" |
            tr '\n' ' ')" ||
        return 1
    (($(drops) == before)) || because "drops: $before, then $(drops): $(ctl stats | grep -v ' 0 ')"
}

TREE=$(dirname "$OURS")
APPLY_FORCE=lost-denial # both releases know this check
begin() { dfwd_start && vport_add 1 && vport_add 2 && apply_open 5201 7000 7002 7020 && traffic; }
blocks() {
    ip -n "$WIRE" addr add 10.77.0.201/24 dev w0 && ip -n "$WIRE" addr add 10.77.0.202/24 dev w0 &&
        ctl block 10.77.0.201 >/dev/null
}
still_blocks() {
    closed "$WIRE" "${VM_IP[1]}" 7000 -s 10.77.0.201 &&
        in_wire nc -z -w 10 -s 10.77.0.202 "${VM_IP[1]}" 7000
}
# Prints the packets that the rule for pings has counted: of a vport, or of the host.
hits() {
    ctl -j rules "$@" | jq '[.. | objects | select(.name? == "test/ping-in") | .packets] | add'
}
# The second policy moves the hits so far into the vport's totals.
counts_hits() {
    pings "$WIRE" "${VM_IP[1]}" && apply_open 5201 7000 7002 7020 7030 &&
        pings "$WIRE" "${VM_IP[1]}" && HITS=$(hits vm1) && ((HITS > 0))
}
keeps_hits() {
    [[ "$(hits vm1) $(hits)" == "$HITS $HITS" ]] ||
        because "vm1 had $HITS; now it has $(hits vm1), and the host $(hits)"
}

# VM 3 resolves a name, and begins thousands of answered and unanswered flows. Only it has a rule
# with the name: dfwd would keep pinging the others to look it up, and their replies count as drops.
fills_tables() {
    vm_up 3 && vport_add 3 && listen "$WIRE" 8000 && apply <<END || return 1
profile default { timeout udp-new 1h; timeout udp-replied 1h; timeout other-replied 1h }
default drop
all: allow out applied-to vport vm1, vport vm2
servers: allow in service tcp 5201, tcp 7000, udp 7000, tcp 7002, udp 7002, tcp 7020, udp 7020
ask: allow out to $WIRE_IP service dns, udp 9000
named: allow out to fqdn "a.test" service tcp 8000 applied-to vport vm3
END
    closed "${VM[3]}" "$WIRE_IP" 8000 && /usr/bin/python3 - <<END
import ctypes, os, socket
def opens(space, address, port):
    assert ctypes.CDLL(None).setns(os.open("/run/netns/" + space, os.O_RDONLY), 0) == 0
    new = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    new.bind((address, port))
    new.settimeout(10)
    return new
def asks(port, server, question, answer):
    with opens("${VM[3]}", "${VM_IP[3]}", port) as vm:
        vm.sendto(question, server.getsockname())
        server.recv(99)
        if answer:
            server.sendto(answer, vm.getsockname())
            vm.recv(99)
name = b"\1a\4test\0\0\1\0\1"
record = bytes.fromhex("c00c 0001 0001 00000e10 0004") + socket.inet_aton("$WIRE_IP")
asks(5000, opens("$WIRE", "$WIRE_IP", 53), bytes.fromhex("0001 0100 0001 0000 0000 0000") + name,
     bytes.fromhex("0001 8180 0001 0001 0000 0000") + name + record)
server = opens("$WIRE", "$WIRE_IP", 9000)
for port in range(10000, 12500):
    asks(port, server, b"?", b"!" if port >= 10500 else None)
END
}
queries() {
    ctl -j flow list --vport vm3 --port 9000 | jq -c 'map([.sport, .state, .packets]) | sort'
}
from_release() {
    local before
    before=$(queries) && changes_to "$TREE" || return 1
    [[ $(queries) == "$before" && $(jq length <<<"$before") -gt 2400 ]] ||
        because "$(jq length <<<"$before") flows before, and $(queries | jq length) after"
}
quarantines() {
    vm_up 4 && vport_add 4 && listen "${VM[4]}" 7000 && opens "$WIRE" "${VM_IP[4]}" 7000 &&
        saying ctl quarantine vm4
}
releases() {
    closed "$WIRE" "${VM_IP[4]}" 7000 && saying ctl unquarantine vm4 &&
        opens "$WIRE" "${VM_IP[4]}" 7000 && saying ctl vport del vm4
}
takes_changes() { ctl vport del vm3 >/dev/null && apply_open 5201 7000 7002 7020; }

OLD=${DFW_RELEASE_BUILD:-}
if [[ -z $OLD && -n $(release 0.9.0) ]] && ! check_quickly; then
    OLD=$(build_of "$(release 0.9.0)" -O0) || { it "release 0.9.0 builds" false; exit 1; }
fi
[[ -z $OLD ]] || DFWD=$OLD/dfwd DFWCTL=$OLD/dfwctl
must "two vports, a policy, and traffic" begin
if [[ -n $OLD ]]; then
    must "0.9.0 has thousands of flows, and a resolved name" fills_tables
    must "it quarantines a VM" quarantines
    must "from 0.9.0: no flow is lost, no packet decided wrongly" from_release
    it "the name that was resolved under 0.9.0 still opens" opens "${VM[3]}" "$WIRE_IP" 8000
    must "the quarantine has lasted, until it is ended" releases
    must "the upgraded host takes changes of its vports and its policy" takes_changes
fi
LATER=$(later_build) || { it "the build of a later layout" false; exit 1; }
must "a block" blocks
must "hits of rules" counts_hits
it "to a later layout: no connection is lost, no packet decided wrongly" changes_to "$LATER"
it "the block holds, and only for its address" still_blocks
it "a vport keeps its hits, and the host has them once" keeps_hits
back_and_again() { changes_to "$TREE" && changes_to "$LATER" && changes_to "$TREE"; }
it "back, and both ways again: no connection is lost, no packet decided wrongly" back_and_again

flows_map() { bpftool -j map show pinned "$PINS/flows" | jq .id; }
one_more_reason() {
    local build map
    build=$(reason_build) || because "the build fails" || return 1
    map=$(flows_map)
    changes_to "$build" || return 1
    ctl -j stats | jq -e 'any(.. | objects; .reason == "one-more" and .packets > 0)' >/dev/null ||
        because "the new reason counts nothing: $(ctl stats | grep -v ' 0 ')" || return 1
    changes_to "$TREE" || return 1
    [[ $(flows_map) == "$map" ]] || because "dfwd has replaced the maps"
}
check_quickly ||
    it "to one more drop reason and back, on the same maps: nothing is lost or decided wrongly" \
        one_more_reason
