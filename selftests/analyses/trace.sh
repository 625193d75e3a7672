#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests `trace`: the verdict comes from the datapath itself, and tracing changes no state.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
# The VMs must be silent while their counters are compared. With IPv6 they would announce their
# multicast groups.
for n in 1 2; do
    vm_up "$n" && in_vm "$n" sysctl -qw net.ipv6.conf.eth0.disable_ipv6=1
done
in_wire sysctl -qw net.ipv6.conf.w0.disable_ipv6=1

up() {
    dfwd_start && vport_add 1 && vport_add 2 && apply <<EOP
service pg { tcp 5432 }
default in drop
default out allow
tier app {
    db: allow in to vport vm2 service pg
    no-ssh: reject in service tcp 22
    few: allow in service tcp 99 limit 1/minute burst 1
}
EOP
}
must "two VMs behind a policy" up

# traced JQ ARGUMENTS...: the trace's result satisfies the expression
traced() {
    local expression=$1
    shift
    ctl -j trace "$@" >"$TMP/traced" 2>&1 && jq -e "$expression" "$TMP/traced" >/dev/null ||
        because "$expression: $(tr -d '\n ' <"$TMP/traced")"
}

both_ends() {
    traced 'map(.vport + .frames[0].direction) == ["vm1out", "vm2in"] and
            all(.frames[0].verdict == "pass")' \
        --from vm1 --to vm2 pg &&
        traced '.[1].frames[0] | .rule == "app/db" and .line == 5 and
            (.file | endswith("policy.dfw"))' --from vm1 \
        --to "${VM_IP[2]}" tcp 5432
}
it "a packet is followed to both ends, and its rule has a place in the policy" both_ends
refused() {
    traced 'length == 2 and (.[1].frames[0] | .verdict == "reject" and .rule == "app/no-ssh")' \
        --from vm1 --to vm2 ssh &&
        traced '.[0].frames[0] | .verdict == "drop" and .reason == "default" and
            .rule == "default in"' \
        --from 10.9.9.9 --to vm2 23
}
it "a refusal names its rule; a number alone is a TCP port" refused
spoofed() { traced '.[0].frames[0] | .reason == "martian"' --from 127.0.0.1 --to vm2 tcp 23; }
it "SpoofGuard is asked, too" spoofed
six() {
    traced 'length == 2 and all(.frames[0].verdict == "pass")' --from vm1 --to vm2 pg &&
        traced '.[0].frames[0].flow_after.state == "icmp-new"' --from vm1 --to fd77::99 ping
}
it "an IPv6 packet is traced" six
icmp_types() {
    traced '.[0].frames[0].reason == "icmp-no-flow"' --from vm1 --to fd77::99 \
        "icmp 0, icmp6 129" && ! ctl trace --from vm1 --to fd77::99 icmp 13 >"$TMP/out" 2>&1 &&
        grep -q icmp6 "$TMP/out"
}
it "...with the service's own ICMPv6 type; a type of IPv4 alone is refused" icmp_types

maps() {
    local map
    for map in "$PINS"/vports/*/{flows,notes,queues,fragments,limits,counters,state,hits} \
        "$PINS"/{probes,tombstones,event_losses,path_outcomes}; do
        echo "${map#"$PINS"/} $(bpftool -j map dump pinned "$map" | sha256sum)"
    done
}
untouched() {
    local before after
    before=$(maps) && traced 'length == 2' --from vm1 --to vm2 pg &&
        traced 'length == 2' --from vm1 --to vm2 tcp 99 && after=$(maps) || return 1
    [[ $before == "$after" ]] ||
        because "maps have changed: $(diff <(echo "$before") <(echo "$after"))"
}
it "a trace changes no flow, counter or limit" untouched
limited() {
    traced '.[1].frames[0].verdict == "pass"' --from vm1 --to vm2 tcp 99 || return 1
    for _ in 1 2 3; do knocks_at "${VM[1]}" "${VM_IP[2]}" 99; done
    traced '.[1].frames[0].reason == "rule-limit"' --from vm1 --to vm2 tcp 99
}
it "a limit that packets have used up is used up for a trace" limited
# A connection as tcpdump has seen it, and a packet that belongs to none.
captured() {
    background tcpdump in_host tcpdump -i tap2 -U -w "$TMP/seen.pcap" tcp
    until_true 30 grep -q "listening on" "$TMP/tcpdump" || because "$(cat "$TMP/tcpdump")" ||
        return 1
    until_true 30 seen || because "nothing captured"
    kill "$LAST"
    traced '.[0].frames | length >= 2 and
        (.[0] | .direction == "in" and .packet == 1 and .rule == "app/db") and
        (.[1] | .direction == "out" and .flow_before.state == "tcp-syn-sent")' \
        --to vm2 --pcap "$TMP/seen.pcap" || return 1
    ctl trace --to vm2 --pcap "$TMP/seen.pcap" |
            grep -q "^ *1 .*in .*tcp .* vm2:pg .*pass .*app/db" &&
        ctl trace -n --to vm2 --pcap "$TMP/seen.pcap" | grep -q " ${VM_IP[2]}:5432 " ||
        because "$(ctl trace --to vm2 --pcap "$TMP/seen.pcap" 2>&1)"
}
seen() {
    knocks_at "${VM[1]}" "${VM_IP[2]}" 5432 &&
        [[ $(tcpdump -nr "$TMP/seen.pcap" 2>/dev/null | wc -l) -ge 2 ]]
}
it "--pcap follows the packets of a capture, and keeps state between them" captured
# More than dfwd takes at once: the limit is used up by the first ones, and stays so.
long_capture() {
    /usr/bin/python3 -c "
from scapy.all import Ether, IP, TCP, wrpcap
ends = Ether(src='$WIRE_MAC', dst='${VM_MAC[1]}') / IP(src='$WIRE_IP', dst='${VM_IP[1]}')
wrpcap('$TMP/long.pcap', [ends / TCP(sport=1000 + i, dport=99) for i in range(450)])" &&
        traced '.[0].frames | length == 450 and .[449].packet == 450 and
                .[0].reason == "passed" and all(.[2:][]; .reason == "rule-limit")' \
        --to vm1 --pcap "$TMP/long.pcap"
}
it "...however many there are" long_capture
words() {
    local said
    said=$(ctl trace --from vm1 --to vm2 ssh)
    [[ $said == *"vm2, to the VM"*"app/no-ssh, "*":6: reject in service"* &&
        $said == *":6: reject in service"*"verdict"*"rejected by rule app/no-ssh"* ]] ||
        because "$said"
}
it "the text form shows each step" words
wrong() {
    not ctl trace --from vm1 --to vm2 sssh 2>"$TMP/said" &&
        grep -q "did you mean 'ssh'" "$TMP/said" || because "$(cat "$TMP/said")" || return 1
    not ctl trace --from 10.1.1.1 --to 10.1.1.2 ssh 2>"$TMP/said" &&
        grep -q "neither end is a vport" "$TMP/said" || because "$(cat "$TMP/said")"
}
it "senseless input is reported" wrong
