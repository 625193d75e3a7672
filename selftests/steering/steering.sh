#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# `mirror` and `inspect` on real devices in a cluster: tags, offloads, outages of the inspector and
# of dfwd, an upgrade, a flooding neighbour, and migrations.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

ctl() { ctl_on a "$@"; }
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
PEER=(/usr/bin/python3 "$HERE/support/peer.py")
INSPECTOR=(/usr/bin/python3 "$HERE/steering/inspector.py")
declare -A INSPECTORS=()

# steers CLAUSES: the rule for port 7000 gets them
steers() {
    printf '%s\n' "default in drop" "default out allow" "${PROFILE-}" \
        "web: allow in service tcp 7000, udp 7000 $*" \
        "plain: allow in service tcp 7001, udp 7001" | apply_on a --wait 60
}
# veth HOST NAME PEER
veth() {
    on "$1" ip link add "$2" mtu 1600 type veth peer name "$3" mtu 1600 &&
        on "$1" sysctl -qw "net.ipv6.conf."{"$2","$3"}".disable_ipv6=1" &&
        on "$1" ip link set "$2" up && on "$1" ip link set "$3" up
}
inspector_devices() { veth "$1" ips-in ips0 && veth "$1" ips-out ips1; }
# holds HOST FILTER: waits until the host's status is so
status_is() { { ctl_on "$1" -j status --local || :; } | jq -e "$2"; }
holds() {
    until_true 30 status_is "$@" ||
        because "$1: not $2: $(ctl_on "$1" -j status --local | jq -c '.steering, .problems')"
}
has_problem() { holds "$1" "any(.problems[]; .name == \"$2\")"; }
is_green() {
    holds "$1" 'all(.problems[]; .subject // "" | test("^(ids|ips)") | not) and
        all(.steering[]; .fault == null)' && runs "$1" status --local
}
inspector_end() {
    [[ -z ${INSPECTORS[$1]-} ]] || pid_end "${INSPECTORS[$1]}" KILL
    INSPECTORS[$1]=
}
# inspector_on HOST [HABIT]
inspector_on() {
    inspector_end "$1"
    background "inspector-$1" on "$1" "${INSPECTOR[@]}" pass ips0 ips1 "${@:2}"
    INSPECTORS[$1]=$LAST
    until_true 30 grep -q ready "$TMP/inspector-$1"
}
tag_of() { ctl -j vport list | jq --arg n "$1" '.[] | select(.name == $n) | .steering_tag'; }
# hears TEXT ANSWER [ADDRESS [PORT]]
hears() {
    local answer
    answer=$(in_wire "${INSPECTOR[@]}" says "${3:-${VM_IP[1]}}" "${4:-7000}" "$1")
    [[ $answer == "$2" ]] || because "${1:0:20}: ${answer:0:80}"
}
inspected() { hears apple apple "$@" && hears banana silence "$@"; }
# pours MIB: a stream from the wire arrives whole
pours() {
    local sum
    background sink in_vm 2 "${PEER[@]}" sink 7000
    until_true 30 tcp_listens "${VM[2]}" 7000 &&
        sum=$(in_wire timeout 100 "${PEER[@]}" pour "${VM_IP[2]}" 7000 "$1") &&
        until_true 30 grep -qx "$sum" "$TMP/sink" || because "the stream: $(cat "$TMP/sink")"
}
counted() { ctl -j status --local | jq ".steering[0].$1" | as_number; }

begin() {
    cluster_up a b && vm_on a 1 && vm_on a 2 && listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001 &&
        steers && talk old "$WIRE" "${VM_IP[1]}" 7000 && talk plain "$WIRE" "${VM_IP6[1]}" 7001
}
must "two hosts, two VMs, and two open connections" begin

# ---- mirror --------------------------------------------------------------------------------------

missing() {
    steers mirror ids && has_problem a mirror-down && talks old && holds a '.steering[0].lost > 0'
}
it "a missing mirror is reported and counted, and no guest notices it" missing
mirrors() {
    veth a ids ids0 && background copies on a "${INSPECTOR[@]}" listen ids0 && READER=$LAST &&
        TAG=$(tag_of vm1 | as_number) && is_green a || return 1
    until_true 30 grep -q "^$TAG 7000 " "$TMP/copies" &&
        until_true 30 grep -Eq "^$TAG [0-9]+ 7000 " "$TMP/copies" ||
        because "not with $TAG: $(tail -n 3 "$TMP/copies")" || return 1
    talks plain && says_no " 7001 " cat "$TMP/copies"
}
it "an open connection is copied in both directions with the vport's tag, and no other" mirrors
apart() {
    local other
    other=$(tag_of vm2 | as_number) && ((other != TAG)) && pours 8 &&
        until_true 30 grep -Eq "^$other [0-9]+ 7000 [0-9]{5}\$" "$TMP/copies" ||
        because "no GSO frame with $other: $(tail -n 3 "$TMP/copies")"
}
it "another vport has another tag, and its GSO frames are copied whole" apart
listed() {
    ctl_on b vport list >"$TMP/out" && grep -q VLAN-TAG "$TMP/out" &&
        grep -Eq "^vm1 .* $TAG\$" "$TMP/out" || because "$(cat "$TMP/out")" || return 1
    grep -q "vport vm1: has the VLAN tag $TAG " "${HOST_LOG[a]}" || because "not logged"
}
it "any host lists the tag, and the vport's host has logged it" listed
stalled() { kill -STOP "$READER" && pours 32 && talks old && pid_end "$READER" KILL; }
it "a reader that has stopped does not stop a stream" stalled
unread() {
    has_problem a mirror-down && background copies on a "${INSPECTOR[@]}" listen ids0 &&
        READER=$LAST && is_green a
}
it "a mirror that no program reads is reported" unread
bridged() {
    on a ip link add side type bridge && on a ip link set ids master side &&
        has_problem a mirror-down
    local status=$?
    on a ip link del side && is_green a && pid_end "$READER" KILL && ((status == 0))
}
it "a port of a bridge is refused as a mirror" bridged
# vm3 has the address of vm2 in another tenant's network. Both get the same datagram.
twins() {
    local n tag
    VM_IP[3]=${VM_IP[2]} && vm_on a 3 --network other &&
        background twins on a "${INSPECTOR[@]}" listen ids0 &&
        until_true 30 grep -q ready "$TMP/twins" && (($(tag_of vm2) != $(tag_of vm3))) || return 1
    for n in 2 3; do
        tag=$(tag_of "vm$n" | as_number) &&
            ip -n "$WIRE" neigh replace "${VM_IP[2]}" lladdr "${VM_MAC[n]}" dev w0 &&
            in_wire nc -u -q 0 -p 40000 "${VM_IP[2]}" 7000 <<<apple
        until_true 30 grep -q "^$tag 40000 7000 " "$TMP/twins" ||
            because "no copy of vm$n" || return 1
    done
    pid_end "$LAST" KILL && on a ip link del tap3 && runs a vport del vm3 &&
        ip -n "$WIRE" neigh del "${VM_IP[2]}" dev w0
}
it "tenants with the same addresses and ports get different tags" twins

# ---- inspect -------------------------------------------------------------------------------------

is_down() { has_problem "$1" inspector-down && not runs "$1" status; }
closes() {
    steers inspect ips && is_down a && silent old && talks plain &&
        (($(dropped vm1 inspector-down) > 0))
}
it "without its devices, an inspector fails closed, and status is red" closes
inspects() {
    inspector_devices a && inspector_on a && is_green a && talks old && inspected &&
        inspected "${VM_IP6[1]}" && hears banana banana "${VM_IP[1]}" 7001
}
must "with them, the old connection goes on, and only this rule's banana is blocked" inspects
large() {
    local text
    printf -v text '%04000d' 0
    pours 4 && hears "$text" "$text"
}
it "a stream with offloads and a fragmented datagram pass" large
it "status counts what was sent and what has returned" \
    holds a '.steering[0] | .returned > 2000 and .sent > .returned'
first() {
    local before
    steers inspect ips first 64K && before=$(counted sent) && pours 32 && inspected || return 1
    # Without `first`, that is 23,000 packets.
    (($(counted sent) - before < 6000)) || because "$before, then $(counted sent)"
}
it "first 64K spares the inspector the rest of a stream" first
# A transparent vport would give this answer, which fails a check, to the rule `default out`.
answers_badly() {
    in_vm 1 /usr/bin/python3 -c 'import socket, struct, sys
tcp = struct.pack("!HHIIBBHHH", 7000, 40000, 1, 1, 0x50, 0x10, 512, 0, 0) + b"banana"
socket.socket(socket.AF_INET, socket.SOCK_RAW, 6).sendto(tcp, (sys.argv[1], 0))' "$WIRE_IP"
}
transparent() {
    local PROFILE="profile default { transparent on }"
    steers mirror ids && answers_badly && (($(dropped vm1 l4-checksum) == 0)) &&
        steers inspect ips && answers_badly && (($(dropped vm1 l4-checksum) == 1)) ||
        because "$(ctl stats vm1)"
}
it "inspect keeps the checks of a transparent vport, and mirror does not" transparent

flood() {
    steers inspect ips && inspector_on a slow && is_green a || return 1
    background flood in_wire "${PEER[@]}" flood "${VM_IP[2]}/7000"
    local flooder=$LAST answers
    is_limited() { (($(dropped vm2 inspector-busy) > 20000)); }
    until_true 60 is_limited && answers=$(in_wire "${PEER[@]}" udp "${VM_IP[1]}" 7000 3)
    pid_end "$flooder" KILL
    [[ ${answers-} == 3 ]] && (($(dropped vm1 inspector-busy) == 0)) ||
        because "answers: ${answers-none}; $(ctl stats)"
}
it "a flood at one vport costs its neighbour no packet" flood
tells_busy() {
    holds a '[.problems[] | select(.name == "inspector-busy") | .subject] == ["vm2"]' &&
        [[ $(ctl status) == *inspector-busy*vm2* ]] || because "${FAIL_REASON:-$(ctl status)}"
}
it "...and status names only the flooded vport" tells_busy
restarts() { dfwd_end_on a TERM && dfwd_on a; }
must "a new dfwd does not know of these drops, which would fail the status for a while" restarts

hangs() {
    inspector_on a && is_green a && kill -STOP "${INSPECTORS[a]}" && is_down a &&
        closed "$WIRE" "${VM_IP[1]}" 7000 && steers inspect ips fail open &&
        hears banana banana && is_down a && kill -CONT "${INSPECTORS[a]}" && is_green a &&
        inspected && talks old
}
it "an inspector that hangs stops its flows, or with fail open lets them pass" hangs
without_dfwd() {
    dfwd_end_on a KILL && inspected && inspector_end a && until_true 30 hears banana banana &&
        inspector_on a && until_true 30 inspected && talks old && dfwd_on a && is_green a &&
        [[ $(tag_of vm1) == "$TAG" ]]
}
it "without dfwd, an outage and its end are still noticed; a restart keeps the tag" without_dfwd
anew() {
    steers inspect ips && inspector_end a && on a ip link del ips-in && on a ip link del ips-out &&
        is_down a && inspector_devices a && inspector_on a && is_green a && inspected
}
it "dfwd follows devices that are made anew" anew
# The host's own vport filters all its devices, including those of mirrors and inspectors.
protected() {
    local status
    background protected on a "${INSPECTOR[@]}" listen ids0
    READER=$LAST
    until_true 30 grep -q ready "$TMP/protected" && steers mirror ids inspect ips &&
        runs a vport add hv --type host --confirm 0 --force=lockout && inspected &&
        pours 1 &&
        hears damsons damsons && until_true 30 grep -q "^$TAG [0-9]* 7000 53\$" "$TMP/protected" &&
        holds a 'all(.steering[]; .fault == null)'
    status=$?
    pid_end "$READER" KILL
    runs a vport del hv && steers inspect ips && ((status == 0))
}
it "both clauses work on a host that has its own firewall" protected
upgrades() {
    local later
    later=$(later_build) && dfwd_end_on a TERM &&
        DFWD=$later/dfwd DFWCTL=$later/dfwctl dfwd_on a && talks old && inspected &&
        dfwd_end_on a TERM && dfwd_on a && is_green a && talks old && inspected
}
it "inspection and connections outlast an upgrade to other maps" upgrades

# ---- migration -----------------------------------------------------------------------------------

# refuses_to_move CAUSE: as the target logs it
refuses_to_move() {
    refuses 1,2 "an inspector of its rules" ctl migrate prepare vm1 --to b &&
        grep -q "$1" "${HOST_LOG[b]}" && talks old
}
it "a host without the inspector is refused as a target" refuses_to_move "needs the inspector ips"
strict() {
    inspector_devices b && inspector_on b strict && has_problem b inspector-midstream &&
        refuses_to_move "stream.midstream" && not runs a doctor &&
        grep -q "drops connections whose start" "$TMP/out"
}
it "...and so is one whose inspector needs handshakes, which doctor finds" strict
# silently COMMAND..: runs it while host b's inspector misses its probes, and the rule fails open
silently() {
    local status=0
    steers inspect ips fail open && kill -STOP "${INSPECTORS[b]}" &&
        has_problem b inspector-down && "$@" || status=1
    kill -CONT "${INSPECTORS[b]}" && steers inspect ips && return "$status"
}
it "...also while it misses its probes" silently refuses_to_move "stream.midstream"
is_admitted() { runs a migrate prepare vm1 --to b && runs a migrate rollback vm1; }
lenient() { inspector_on b && is_green b && silently is_admitted; }
it "with fail open, any other inspector may be down at the target" lenient
is_active() {
    ctl_on "$1" -j vport list | jq -e "any(.name == \"vm1\" and .host == \"$1\" and (.held | not))"
}
# moves FROM TO
moves() {
    runs "$1" migrate prepare vm1 --to "$2" && ip -n "${VM[1]}" link del eth0 &&
        runs "$1" migrate start vm1 && vm_cable "$2" 1 && in_vm 1 "${PEER[@]}" announce eth0 &&
        until_true 30 is_active "$2" && talks old && inspected
}
there_and_back() {
    TAG=$(tag_of vm1) && inspector_on b && is_green b && moves a b && moves b a || return 1
    (($(tag_of vm1 | as_number) != TAG)) || because "the tag is $TAG again"
}
it "an inspected connection survives a migration there and back, with a new tag" there_and_back

# ---- the end -------------------------------------------------------------------------------------

# Debian 12's bpftool lists no tcx link, so their pins stand for them.
has_programs() {
    on a tc filter show dev ips-in ingress | grep -q dfw_ips_in ||
        compgen -G "/sys/fs/bpf/dfw/${HOST_INSTANCE[a]}/inspectors/*/link_in" >/dev/null
}
ends() {
    has_programs && steers && not has_programs && hears banana banana && talks old &&
        [[ $(tag_of vm1) == null ]] && holds a '.steering == null'
}
it "a policy without the clauses leaves no tag and no program behind" ends
with_clsact() {
    printf '[daemon]\nhook = clsact\n' >"$TMP/clsact.conf"
    dfwd_end_on a TERM && dfwd_on a -c "$TMP/clsact.conf" && steers inspect ips && is_green a &&
        has_programs && inspected && on a tc qdisc del dev ips-out clsact &&
        until_true 30 inspected
}
it "with clsact, the removed filters of a device are repaired" with_clsact
# has_filter DEVICE SIDE PROGRAM
has_filter() { on a tc filter show dev "$1" "$2" | grep -q "$3"; }
one_filter() {
    is_green a && on a tc filter del dev ips-in egress &&
        until_true 30 has_filter ips-in egress dfw_ips_out && pours 4
}
it "...and so is a single one, although dfwd's probes still return without it" one_filter
# A filter stands in for the policer, which vports/rate_limits.sh has. The wire is away until the
# new device is filtered, or the old connection might run ahead of its flow (see docs/limits.md).
# That connection is tried first: until the VM's ARP has found the wire again, it may drop answers.
limited() {
    dfwd_end_on a TERM && on a ip link set up0 nomaster && vm_cable a 1 &&
        on a tc qdisc add dev tap1 ingress &&
        on a tc filter add dev tap1 parent ffff: protocol all u32 match u32 0 0 flowid :1 &&
        dfwd_on a -c "$TMP/clsact.conf" && until_true 30 has_filter tap1 ingress dfw_enter &&
        on a ip link set up0 master br0 && talks old && inspected
}
it "a VM with a rate limit is inspected, and its answers arrive" limited
detaches() { runs a shutdown --detach && not has_programs; }
it "a shutdown takes the filters away" detaches
