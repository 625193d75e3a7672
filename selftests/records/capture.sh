#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfwctl capture, on host a, of VMs on hosts b and c. tcpdump reads the files.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"
need_root
[[ -x $DFWSYNCD && -x $BUILD/dfw-api ]] || skip_all "dfwsyncd and dfw-api are not built in $BUILD"
command -v tcpdump >/dev/null || skip_all "needs tcpdump"
mkdir -m 1777 "$TMP/files" && cd "$TMP/files" || exit 1

HELPER=(/usr/bin/python3 -S "$HERE/records/capture.py")
declare -A CAPTURES=()

begin() {
    cluster_up a b c && vm_on b 1 --tag team=acme && vm_on b 2 --tag team=zeta &&
        apply_on a --wait 60 <<EOP
default in drop
default out allow
tier infra {
    echo: allow in service udp 7000, udp 7009, tcp 7000, ping
    no:   reject in service udp 7001
}
tier guard applied-to vport vm1 { secret: drop in service udp 7003 }
tier acme applied-to tag team=acme { own: allow in service udp 7004 }
tier zeta applied-to tag team=zeta { own: allow in service udp 7004 }
EOP
}
must "a cluster of three hosts, with two VMs on b" begin

near() { ctl_on a "$@"; }
far() { desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" "$@"; }
# starts NAME near|far OPTIONS..: captures into the file NAME. Its messages are in $TMP/NAME.
starts() {
    background "$1" "$2" capture -w "$1" "${@:3}"
    CAPTURES[$1]=$LAST
    until_true 30 grep -q '^Capturing' "$TMP/$1" || because "$(cat "$TMP/$1")"
}
# ends NAME [STATUS [PATTERN]]: it ends by itself, with this status and message
ends() {
    local status=0
    until_true 60 not is_child "${CAPTURES[$1]}" || because "it runs: $(cat "$TMP/$1")" || return 1
    wait "${CAPTURES[$1]}" || status=$?
    ((status == ${2:-0})) && grep -q -- "${3:-}" "$TMP/$1" ||
        because "status $status: $(cat "$TMP/$1")"
}
stops() { kill -INT "${CAPTURES[$1]}" && ends "$@"; }
sends() { in_wire "${HELPER[@]}" send sent "$@"; }
dump() { tcpdump -tnr - "${@:2}" <"$1" 2>/dev/null; }
packets() { dump "$@" | wc -l; }
has_packets() { (($(packets "$1") == $2)) || because "not $2 packets: $(dump "$1" | head -n 5)"; }
same_as_sent() {
    [[ $(dump sent -xx) && $(dump sent -xx) == "$(dump "$1" -xx)" ]] || because "$(dump "$1" -e)"
}
comments() { grep -aoE 'vport=[ -~]* host=[abc]' "$1"; }
says() { [[ $(comments "$1") == "$(cat)" ]] || because "$(comments "$1")"; }
# Prints the host's number of rings, and whether vm1 is off the fast path there.
traces() {
    local pins=/sys/fs/bpf/dfw/${HOST_INSTANCE[$1]}
    bpftool -j map dump pinned "$pins/capture_rings" | jq 'map(select(.inner_map_id // (.value |
        arrays))) | length'
    bpftool -j map dump pinned "$pins/vports/vm1/config" |
        jq '.[0].formatted.value | .captures > 0 or .flags / 33554432 % 2 == 1'
}
is_clean() { [[ $(traces "$1" | xargs) == "0 false" ]] || because "left: $(traces "$1" | xargs)"; }

# ---- Packets -------------------------------------------------------------------------------------

whole() {
    echo old >whole && starts whole near --vport vm1 -c 4 'udp dst portrange 7000-7002 or vlan' &&
        sends 7000 7001 7002 7000/5 && ends whole 0 "^4 packets captured, 0 lost" &&
        same_as_sent whole && says whole <<EOC
vport=vm1 direction=in verdict=pass reason=passed rule="infra/echo" host=b
vport=vm1 direction=in verdict=reject reason=rejected rule="infra/no" host=b
vport=vm1 direction=in verdict=drop reason=default rule="default in" host=b
vport=vm1 direction=in verdict=drop reason=vlan rule="" host=b
EOC
}
it "passed, rejected, dropped and tagged frames are captured byte for byte, with verdicts" whole
it "the file has the mode 0600, although it existed" test "$(stat -c %a whole)" == 600
it "the host keeps nothing of a capture that has ended" is_clean b
# Port 7009 matches every filter, and marks the start and the end. libpcap judges its first packet
# in user space, where it does not know the direction.
as_tcpdump() {
    local filter="udp dst port 7009 or (udp src port 4000 and ($1))" reference
    has_marks() { (($(packets reference udp port 7009) == $1)); }
    background tcpdump on b tcpdump -Z root -Ui tap1 --immediate-mode -w reference "$filter"
    reference=$LAST
    until_true 30 grep -q listening "$TMP/tcpdump" && starts ours near --vport vm1 "$filter" &&
        sends 7009 && until_true 30 has_marks 1 && sends 7000 7000/10 7004/10 7000/20 7009 &&
        until_true 30 has_marks 2 && pid_end "$reference" TERM && stops ours &&
        has_packets ours $(($2 + 2)) && [[ $(dump ours -eq) == "$(dump reference -eq)" ]] ||
        because "$(dump ours -eq), but tcpdump: $(dump reference -eq)"
}
must "vm1 becomes a trunk" saying near vport set vm1 --vlan 10 --vlan 20
while read -r number filter; do
    it "the filter \"$filter\" finds what tcpdump finds" as_tcpdump "$filter" "$number"
done <<END
3 outbound and port 7000
1 inbound or not port 7000
1 vlan 10 and port 7000
1 not vlan
1 len = 1110
END
large() {
    local sink
    background sink in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" sink 7000
    sink=$LAST
    until_true 30 grep -q ready "$TMP/sink" && starts large near --vport vm1 tcp &&
        saying in_wire /usr/bin/python3 "$HERE/support/peer.py" pour "${VM_IP[1]}" 7000 2 &&
        until_true 30 not is_child "$sink" && stops large 0 " 0 lost" || return 1
    (($(packets large greater 30000) > 0 && $(packets large src "${VM_IP[1]}") > 0)) &&
        (($(stat -c %s large) > 2 << 20)) && says_no '\[|\|truncated' dump large -v ||
        because "$(dump large | tail -n 5)"
}
it "a stream's large frames are captured whole, and its acknowledgements too" large
by_rule() {
    starts rule near --rule infra/echo && sends 7001 7002 && pings "$WIRE" "${VM_IP[1]}" &&
        pings "$WIRE" "${VM_IP[2]}" && stops rule && says rule <<EOC
vport=vm1 direction=in verdict=pass reason=passed rule="infra/echo" host=b
vport=vm1 direction=out verdict=pass reason=passed rule="infra/echo" host=b
vport=vm2 direction=in verdict=pass reason=passed rule="infra/echo" host=b
vport=vm2 direction=out verdict=pass reason=passed rule="infra/echo" host=b
EOC
}
it "--rule has both directions at each vport, and no other packet" by_rule
monitored() {
    saying near vport set vm1 --mode monitor && starts spared near --vport vm1 udp dst port 7002 &&
        saying near trace --from "$WIRE_IP" --to vm1 --service "udp 7002" && sends 7002 &&
        stops spared && saying near vport set vm1 --mode enforce && says spared <<EOC
vport=vm1 direction=in verdict=would-drop reason=default rule="default in" host=b
EOC
}
it "monitor mode shows in the verdict, and the packet of a trace is not captured" monitored
at_xdp() {
    drops_early() {
        in_wire "${HELPER[@]}" flood 7002 50 && ctl_on b -j uplink list --counters --local |
            jq -e '[.[].outcomes[] | select(.outcome == "dropped") | .frames] | add > 0'
    }
    saying ctl_on b uplink add up0 --hook generic && until_true 30 drops_early &&
        starts xdp near --vport vm1 udp dst port 7002 && drops_early >/dev/null && stops xdp &&
        has_packets xdp 50 && saying ctl_on b uplink del up0
}
it "XDP leaves the drops of a captured vport to the capture" at_xdp

# ---- Limits and losses ---------------------------------------------------------------------------

limits() {
    starts size near --vport vm1 --max-size 10K udp dst port 7002 &&
        starts short near --vport vm1 --snaplen 60 -c 20 udp dst port 7002 &&
        starts timed near --vport vm2 --for 1s && in_wire "${HELPER[@]}" flood 7002 20 &&
        ends size 0 "size limit" && has_packets size 7 && ends timed 0 "time limit" &&
        ends short 0 "count limit" && has_packets short 20 && (($(stat -c %s short) < 5000)) &&
        saying tcpdump -r - <timed
}
it "limits of size, count and time end captures that run at once" limits
wrong() {
    echo old >kept && refuses 2 'no vport "vm9"' near capture --vport vm9 -w kept &&
        refuses 2 "jumps back" near capture --vport vm1 -w kept ip6 protochain 6 &&
        refuses 2 "ifindex" near capture --vport vm1 -w kept ifindex 3 &&
        refuses 2 "too long" near capture --vport vm1 -w kept host ::1 "or "{1..40}::1 &&
        refuses 2 'no vport "vm9"' near watch --vport vm9 --seconds 1 &&
        saying near watch --vport vm1 --seconds 1 &&
        [[ $(<kept) == old ]] && refuses 1 "cannot write" near capture --vport vm1 -w /dev/full
}
it "a wrong vport or filter leaves the file alone, and a full disk is an error" wrong
# Floods while two captures fetch nothing. On a busy machine their leases may end meanwhile. They
# then say so by their exit status, and the caller tries again.
floods_unread() {
    starts all near --vport vm1 udp dst port 7002 &&
        starts few near --vport vm1 udp dst port 7003 || return 1
    kill -STOP "${CAPTURES[all]}" "${CAPTURES[few]}"
    in_wire "${HELPER[@]}" flood 7002 6000 && sends 7003
    kill -CONT "${CAPTURES[all]}" "${CAPTURES[few]}"
    kill -INT "${CAPTURES[all]}" "${CAPTURES[few]}"
    ends all && ends few
}
overflows() {
    local captured lost
    until_true 60 floods_unread && grep -q " 0 lost" "$TMP/few" && same_as_sent few || return 1
    read -r captured _ _ lost _ < <(tail -n 1 "$TMP/all")
    ((lost > 0 && captured + lost == 6000)) && has_packets all "$captured" ||
        because "$(cat "$TMP/all")"
}
it "a full ring counts each lost packet, and a filter keeps the flood out of another" overflows
sustained() {
    floods() {
        in_wire "${HELPER[@]}" flood 7002 4000
        ! is_child "${CAPTURES[long]}"
    }
    # A dfwctl that waits for a processor behind the flood would lose its lease on the capture.
    starts long near --vport vm1 --max-size 40M udp && saying renice -15 "${CAPTURES[long]}" &&
        until_true 120 floods &&
        ends long 0 "size limit" && rm long
}
it "a capture fetches more than a host keeps of its answers" sustained
killed() {
    starts killed near --vport vm1 && not is_clean b && pid_end "${CAPTURES[killed]}" KILL &&
        until_true 30 is_clean b
}
it "a capture ends when its caller is killed" killed
piped() {
    mkfifo pipe && background reader bash -c 'exec tcpdump -lnr - <pipe' &&
        READER=$LAST && background live into_pipe && CAPTURES[live]=$LAST &&
        until_true 30 grep -q '^Capturing' "$TMP/live" && sends 7002 &&
        until_true 30 grep -q '\.7002:' "$TMP/reader" && pid_end "$READER" TERM &&
        ends live 0 "^1 packets captured" && is_clean b
}
into_pipe() { near capture --vport vm1 -w - udp dst port 7002 >pipe; }
it "-w - shows each packet at once, and ends when its reader does" piped
it "a host without the operator role gets no packets of another" \
    refuses 1 "only operator hosts" ctl_on c capture --vport vm1 -w stolen

# ---- Migration and outages -----------------------------------------------------------------------

hears_more() {
    local before
    before=$(wc -l <"$TMP/heard")
    has_grown() { (($(wc -l <"$TMP/heard") > before + 50)); }
    until_true 30 has_grown || because "the VM hears nothing"
}
migrates() {
    saying near migrate prepare vm1 --to "$1" && ip -n "${VM[1]}" link del eth0 &&
        saying near migrate start vm1 && vm_cable "$1" 1 &&
        in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth0
}
# follows NAME near|far HOST: the capture has each datagram that the VM got, before and after
follows() {
    local hearer counter
    has_last() { grep -aq "$(tail -n 1 "$TMP/heard")" "$1"; }
    background heard in_vm 1 "${HELPER[@]}" hear 7000
    hearer=$LAST
    until_true 30 grep -q ready "$TMP/heard" && starts "$1" "$2" --vport vm1 udp dst port 7000 ||
        return 1
    background counter in_wire "${HELPER[@]}" count 7000
    counter=$LAST
    hears_more && migrates "$3" && hears_more && pid_end "$counter" TERM &&
        pid_end "$hearer" TERM && until_true 30 has_last "$1" && stops "$1" 0 " 0 lost" || return 1
    grep number "$TMP/heard" | grep -vxFf <(grep -aoE 'number-[0-9]{6}' "$1") >missing
    [[ ! -s missing && $(comments "$1" | grep verdict=pass | sort -u | wc -l) == 2 ]] ||
        because "missing: $(head -n 3 missing | xargs); $(comments "$1" | sort | uniq -c)"
}
it "a capture follows its VM to another host, without a gap" follows moved near c
restarted() {
    is_back() { sends 7002 && (($(packets restart) > 0)); }
    starts restart near --vport vm1 udp dst port 7002 && dfwd_end_on c KILL &&
        until_true 30 grep -q "packets of c may be missing" "$TMP/restart" && dfwd_on c &&
        until_true 30 is_back && stops restart 4 && is_clean c
}
it "a host whose dfwd dies is named, and captures again after its restart" restarted

# ---- The API and tenants -------------------------------------------------------------------------

tokens() {
    api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" &&
        ANN=$(near token add ann --role operator) && VIC=$(near token add vic --role viewer) &&
        ACME=$(near token add acme --role editor --tier acme) &&
        ACME2=$(near token add acme2 --role editor --tier acme) &&
        ZETA=$(near token add zeta --role editor --tier zeta)
} 2>/dev/null
must "the API runs, with an operator, a viewer and two tenants" tokens
export DFW_TOKEN=$ANN
remote() {
    starts remote far --vport vm1 -c 2 udp dst portrange 7003-7004 && sends 7003 7004 &&
        ends remote && same_as_sent remote && grep -aq 'rule="guard/secret"' remote
}
it "an operator captures through the API" remote
gone() {
    starts gone far --vport vm1 && pid_end "${CAPTURES[gone]}" KILL && until_true 30 is_clean c
}
it "...and that ends when the client dies" gone
DFW_TOKEN=$VIC
it "a viewer cannot capture" refuses 2 "viewer cannot" far capture --vport vm1 -w viewed
DFW_TOKEN=$ACME
own() {
    starts own far --vport vm1 -c 2 'udp dst portrange 7003-7004 or vlan' &&
        sends 7004/5 7003 7004 && ends own && says own <<EOC
vport=vm1 direction=in verdict=drop reason=rule rule="" host=c
vport=vm1 direction=in verdict=pass reason=passed rule="acme/own" host=c
EOC
}
it "a tenant captures its vport, without another tier's rule name or another VLAN's frame" own
others() {
    refuses 2 "your scope" far capture --vport vm2 -w other &&
        refuses 2 "your scope" far capture --rule zeta/own -w other &&
        refuses 2 "your scope" far capture --rule guard/secret -w other &&
        refuses 2 "no vport" far capture --rule secret -w other
}
it "...but no other vport, and no other tier's rule" others
shared_rule() {
    starts shared far --rule infra/echo -c 2 && pings "$WIRE" "${VM_IP[2]}" &&
        pings "$WIRE" "${VM_IP[1]}" && ends shared && says shared <<EOC
vport=vm1 direction=in verdict=pass reason=passed rule="infra/echo" host=c
vport=vm1 direction=out verdict=pass reason=passed rule="infra/echo" host=c
EOC
}
it "...and of a common rule only the packets at its own vports" shared_rule
it "...also through a migration" follows moved_back far b
shares() {
    until_true 30 is_clean b && starts first far --vport vm1 udp dst port 7002 &&
        starts second far --rule "default in" &&
        DFW_TOKEN=$ACME2 refuses 1 "too many captures" far capture --vport vm1 -w third &&
        DFW_TOKEN=$ZETA starts zeta far --vport vm2 && stops zeta &&
        saying far rule add --tier acme allow in service udp 7005
}
it "a tenant has two captures, which hinder neither another tenant nor its own writes" shares
leaves() {
    both_have() { has_packets first "$1" && has_packets second "$1"; }
    sends 7002 && until_true 30 both_have 1 && saying near vport set vm1 --tag team=zeta &&
        sends 7002 && ends first 2 "no longer in your scope" && ends second 2 && both_have 1
}
it "...and they end, without a further packet, when the vport leaves its tier" leaves
audited() {
    near -j audit --operation capture | jq -r '.[] | ., .steps[]? |
        "\(.who | sub("@.*"; "")) \(.outcome) \(.arguments.vport)"' >entries
    [[ $(grep -E '^(ann|vic|zeta) ' entries | xargs) == \
        "ann done vm1 ann done vm1 vic refused vm1 zeta done vm2" ]] || because "$(cat entries)"
}
it "each capture and each refusal is in the audit log, once" audited
