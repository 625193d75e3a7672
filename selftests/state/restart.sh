#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Restart and upgrade adopt pins: no packet is decided wrongly, no connection is lost.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v iperf3 >/dev/null || skip_all "needs iperf3"
host_up
vm_up 1
vm_up 2

begin() {
    dfwd_start && vport_add 1 && vport_add 2 && apply_open 5201 7000 && listen "${VM[1]}" 7000 &&
        listen "${VM[1]}" 7001
}
must "two vports and a policy" begin
stream() {
    local before
    before=$(carried)
    background server in_vm 1 iperf3 -s -1 -p 5201
    SERVER=$LAST
    until_true 30 in_vm 1 bash -c 'ss -tln | grep -q :5201' || return 1
    background client in_vm 2 iperf3 -c "${VM_IP[1]}" -p 5201 -t 600
    CLIENT=$LAST
    streams "$before"
}
# The bytes that iperf3's connections have carried. The number stops growing if they are cut.
carried() { ctl -j flow list --vport vm1 --port 5201 | jq '[.[].bytes.orig] | add // 0'; }
streams() {
    more() { (($(carried) > $1 + 1000000)); }
    until_true 30 more "$1" ||
        because "the stream stands still at $(carried): $(tail -n 2 "$TMP/client")"
}
survived() {
    streams "$(carried)" || return 1
    kill "$CLIENT"
    wait "$CLIENT" "$SERVER" 2>/dev/null
    return 0
}
ids() { bpftool map show pinned "$PINS/vports/vm1/flows" 2>/dev/null | sed -n 1p; }
restart() {
    local before
    stream && before=$(ids) || return 1
    for how in TERM KILL TERM; do
        dfwd_end "$how" && closed "${VM[2]}" "${VM_IP[1]}" 7001 && dfwd_start &&
            opens "${VM[2]}" "${VM_IP[1]}" 7000 || return 1
    done
    [[ $before == "$(ids)" ]] || { because "another map: $before, then $(ids)"; return 1; }
    survived
}
it "three restarts under iperf3: the stream goes on, the maps are the same" restart

# Another build of the same version: the programs are loaded again and exchanged under the pinned
# links.
upgrade() {
    local old new program
    stream || return 1
    program=$PINS/programs/in
    old=$(bpftool prog show pinned "$program" 2>/dev/null | sed -n 1p)
    dfwd_end TERM || return 1
    # A build records its version in the pins. Pins of an older build are upgraded at start.
    pretend_other_build || return 1
    dfwd_start || return 1
    new=$(bpftool prog show pinned "$program" | sed -n 1p)
    [[ $old != "$new" ]] ||
        { because "the programs are still those of the old build: $new"; return 1; }
    says_no 0.0.0 bpftool map dump pinned "$PINS/layout" ||
        because "the layout still names build 0.0.0" || return 1
    opens "${VM[2]}" "${VM_IP[1]}" 7000 && closed "${VM[2]}" "${VM_IP[1]}" 7001 && survived
}
it "upgrade from another build under iperf3: new programs, the same links, no connection lost" \
    upgrade

program_id() { bpftool -j prog show pinned "$PINS/programs/in" | jq .id; }
decides() { opens "${VM[2]}" "${VM_IP[1]}" 7000 && closed "${VM[2]}" "${VM_IP[1]}" 7001; }
same_build() {
    local old
    old=$(program_id)
    dfwd_end KILL && dfwd_start && decides || return 1
    [[ $(program_id) == "$old" ]] || because "the programs were loaded again"
}
it "a restart of the same build keeps its programs" same_build
half_attached() {
    local pins=$PINS/vports/vm1
    dfwd_end KILL && bpftool link detach pinned "$pins/link_in" && rm "$pins/link_in" &&
        dfwd_start && decides || return 1
    dfwd_end KILL && mv "$pins/link_in" "$pins/link_in_new" && dfwd_start && dfwd_end KILL &&
        [[ -e $pins/link_in ]] && decides && dfwd_start
}
if [[ -e $PINS/vports/vm1/link_in ]]; then
    it "...and completes a device that a crash has left with one link" half_attached
else
    skip "a start completes a device that has one link" "this kernel has no tcx"
fi
other_programs() {
    local old
    old=$(program_id)
    stream && dfwd_end TERM && mv "$PINS"/builds/* "$PINS/builds/other" && dfwd_start || return 1
    [[ $(program_id) != "$old" && ! -e $PINS/builds/other ]] ||
        because "the previous programs stay: $(ls "$PINS/builds")" || return 1
    dfwd_end KILL && decides && dfwd_start && survived
}
it "a build with other programs replaces them on the same maps, and they work without dfwd" \
    other_programs
unpinned() {
    dfwd_end TERM && rm "$PINS"/builds/*/slow_path &&
        until_true 30 closed "${VM[2]}" "${VM_IP[1]}" 7000 && dfwd_start && decides
}
it "without the pin of the slow path no new flow passes, and a start mends that" unpinned

leak() {
    apply_open 7020 && leak_watch "$WIRE" "${VM[1]}" "${VM_IP[1]}" 7020 7021 || return 1
    for how in TERM KILL TERM KILL; do
        dfwd_end "$how" && dfwd_start || return 1
    done
    no_leak
}
it "four restarts under a flood to a closed port: nothing comes through" leak

# Device names and indices are local to a namespace. Here they are equal on purpose.
OTHER=${ID}o
space_add "$OTHER"
ip -n "$OTHER" link add tap2 index "$(in_host cat /sys/class/net/tap2/ifindex)" type veth peer \
    name other2
in_other() { nsenter --net="/run/netns/$OTHER" timeout 60 "$@"; }
in_force() { opens "$WIRE" "${VM_IP[2]}" 7020 && closed "$WIRE" "${VM_IP[2]}" 7001; }
refused_there() {
    refuses 1 "another network namespace" in_other "$DFWD" -i "$ID" "$@" && in_force
}
elsewhere() {
    listen "${VM[2]}" 7020 && listen "${VM[2]}" 7001 && dfwd_end KILL && refused_there || return 1
    ip -n "$OTHER" link del tap2 && refused_there && refused_there --detach
}
it "started or detached in another network namespace dfwd refuses, and enforcement goes on" \
    elsewhere
detach_here() {
    nsenter --net="/run/netns/$HOST" timeout 60 "$DFWD" -i "$ID" --detach >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")"
}
filters() {
    printf '[daemon]\nhook = clsact\n' >"$TMP/clsact.conf"
    detach_here && dfwd_start -c "$TMP/clsact.conf" && dfwd_end KILL && refused_there --detach &&
        detach_here && opens "$WIRE" "${VM_IP[2]}" 7001
}
it "...also with the filters of the older hook" filters
# Only the host's pins and state are left. The other namespace becomes the host.
moved_in() {
    dfwd_start && dfwd_end KILL && ip netns del "$HOST" && until_true 30 lost_device 1 &&
        until_true 30 lost_device 2 || because "the devices stay" || return 1
    HOST=$OTHER
    ip -n "${VM[2]}" link add eth0 address "${VM_MAC[2]}" type veth peer name tap2 netns \
            "$HOST" &&
        ip -n "$HOST" addr add "$WIRE_IP/24" dev tap2 &&
        ip -n "$HOST" link set tap2 up && ip -n "${VM[2]}" addr add "${VM_IP[2]}/24" dev eth0 &&
        ip -n "${VM[2]}" link set eth0 up || return 1
    dfwd_start && opens "$HOST" "${VM_IP[2]}" 7020 && closed "$HOST" "${VM_IP[2]}" 7001 &&
        dfwd_end TERM && dfwd_start
}
# The kernel destroys a deleted namespace in the background. A veth goes together with its peer.
lost_device() { ! ip -n "${VM[$1]}" link show eth0; }
it "when that namespace has gone with its devices, the pins are taken over" moved_in
