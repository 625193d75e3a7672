#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Types the commands of docs/how-to/ids.md on the test bed, with Debian's Suricata under its own
# unit. The monitor's connections from web1 to db1 are mirrored or inspected throughout.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
bed_up suricata jq
PAGE=how-to/ids.md
PATIENCE=60 # TCP's pauses double while Suricata restarts
ECHO=7000
EVE=/var/log/suricata/eve.json
DB=${VM_IP[2]}

# ---- policy and traffic --------------------------------------------------------------------------

# rule_with PATTERN [SCRIPT]: site.dfw gets the page's rule that matches, edited by sed's script
rule_with() {
    local rule
    rule=$(grep -m 1 "^    web-db: .*$1" "$ROOT/docs/$PAGE" | sed "${2-}") ||
        because "the page has no rule with $1" || return 1
    cat >"$SHARED/site.dfw" <<END
group web { vport web1 }
group db { vport db1 }
service pg { tcp 5432, tcp $ECHO, udp $ECHO }
tier bed {
$rule
    calls:   allow in from any-vport service tcp 5432, tcp $ECHO
    control: allow in from $WIRE_IP, $WIRE_IP6
}
default in drop
default out allow
END
}
inspects_with() { rule_with inspect "$1" && types "Inspect a rule"; }

# say GUEST argument of say.py..
say() { in_vm "${GUEST_NUMBER[$1]}" /usr/bin/python3 "$HERE/support/nspawn/say.py" "${@:2}"; }
# gets OUTCOME LINE GUEST argument of say.py..
gets() {
    local said
    said=$(say "${@:3}" <<<"$2" 2>&1)
    [[ $said == "$1" ]] || because "${*:3}: \"$2\": not $1, but ${said##*$'\n'}"
}
# These two take BYTES TEXT PROTOCOL ADDRESS [SOURCE_PORT], and send from web1 to db1.
passes() { gets echoed "30 $1 $2" web1 "$3" "$4" $ECHO "${@:5}"; }
is_blocked() { blocks gets silent "3 $1 $2" web1 "$3" "$4" $ECHO "${@:5}"; }

# One connection of web1 that lasts for several steps.
hold() {
    coproc HELD { EXEC="exec" say web1 tcp "$DB" $ECHO 2>&1; }
    PIDS+=("$HELD_PID")
    held_gets echoed "30 0 harmless"
}
held_gets() {
    local said=
    echo "$2" >&"${HELD[1]}" && read -r -u "${HELD[0]}" said && [[ $said == "$1" ]] ||
        because "the open connection: \"$2\": not $1, but $said"
}
held_is_inspected() {
    held_gets echoed "60 0 harmless" && blocks held_gets silent "3 0 dfw-test-drop" &&
        kill "$HELD_PID" && { wait "$HELD_PID" || :; }
}

# ---- Suricata ------------------------------------------------------------------------------------

tag_of() {
    ctl_on "${GUEST_HOST[$1]}" -j vport list --local |
        jq --arg name "$1" '.[] | select(.name == $name) | .steering_tag' | as_number
}
# alerts HOST FILTER: how many of the host's alerts meet jq's filter
alerts() { on "$1" cat $EVE | jq -s "map(select(.alert and $2)) | length" | as_number; }
more_alerts() { (($(alerts "$2" "$3") > $1)); }
# raises HOST FILTER command...: the command succeeds, and the host gets another such alert
raises() {
    local before
    before=$(alerts "$1" "$2") && "${@:3}" || return 1
    until_true 30 more_alerts "$before" "$1" "$2" || because "no new alert on $1 with $2"
}
blocks() {
    raises "${GUEST_HOST[web1]}" ".alert.action == \"blocked\" and .vlan[0] == $(tag_of web1)" "$@"
}
suricata_runs() {
    has_started() {
        on "$1" sh -c 'grep "^\[$(cat /run/suricata.pid) .*Engine started" \
            /var/log/suricata/suricata.log'
    }
    until_true 120 has_started "$1" ||
        because "Suricata on $1: $(on "$1" tail -n 5 /var/log/suricata/suricata.log)"
}
suricata_is() { saying on "$2" systemctl "$1" suricata; }
all_is_well() { each_host holds '.problems == []' status; }
has_problem() { holds "$1" "any(.problems[]; .name == \"$2\")" status; }
# is_red HOST PATTERN COMMAND: dfwctl's command exits with 1, and prints something that matches
is_red() {
    ctl_on "$1" "$3" >"$TMP/out" 2>&1
    (($? == 1)) && grep -Eq -- "$2" "$TMP/out" || because "$3 on $1: $(cat "$TMP/out")"
}
declares_outage() { declares '^delayed: web1 to db1'; }
# refuses_migration GUEST HOST
refuses_migration() {
    declares "^warning: $2: dfw(sync)?d: .*vport $1: .*the inspector ips here"
    refuses 1,2,3 inspector ctl_on "${GUEST_HOST[$1]}" migrate prepare "$1" --to "$2"
}

# ---- a mirror ------------------------------------------------------------------------------------

mirror_on() {
    TYPED_ON=$1 types "Install Suricata" && TYPED_ON=$1 types "Set up a mirror" &&
        suricata_runs "$1"
}
mirrors() {
    listen "${VM[1]}" $ECHO && listen "${VM[2]}" $ECHO && each_host mirror_on &&
        rule_with mirror && types "Mirror a rule" && all_is_well
}
must "Suricata reads a mirror on each host" monitored mirrors

# names_web1 TAG: the page's list has the tag in web1's row
names_web1() {
    types "Find the VM" 2 2 && grep -Eq "^web1 .* $1 +[0-9]+$" "$TMP/out" ||
        because "web1 has not the tag $1: $(cat "$TMP/out")"
}
# The string first goes the other way, under a rule without the clause.
alert_names_vm() {
    gets echoed "30 0 dfw-test-alert" db1 tcp "${VM_IP[1]}" $ECHO &&
        raises a true passes 0 dfw-test-alert tcp "$DB" && types "Find the VM" 1 1 || return 1
    FIRST_TAG=$(jq -s 'select(map(.[1:]) | unique == [["10.77.0.1", "dfw test alert"]]) | .[0][0]' \
        "$TMP/out" | as_number) || because "other alerts: $(cat "$TMP/out")" || return 1
    names_web1 "$FIRST_TAG"
}
scenario "an alert names the VM by its tag, and another rule's flow raises none" alert_names_vm
scenario "the IDS blocks nothing, and reads large frames to their end" \
    raises a '.alert.signature == "dfw test drop"' passes 490000 dfw-test-drop tcp "$DB"

old_alert() {
    guest_migrate web1 c && raises c true passes 0 dfw-test-alert tcp "$DB" &&
        guest_migrate web1 a && (($(tag_of web1) != FIRST_TAG)) && types "Find the VM" 3 3 &&
        grep -q "vport web1: has the VLAN tag $FIRST_TAG " "$TMP/out"
}
scenario "after a migration there and back, the journal names the VM of the old alert" old_alert

quarantine() {
    declares '^(lost|delayed): (web1 to db1|db1 to web1)'
    runs a quarantine web1 && closed "${VM[1]}" "$DB" $ECHO &&
        runs a unquarantine web1 && until_true 60 passes 0 harmless tcp "$DB"
}
scenario "the VM is quarantined, and released" quarantine

# Host c stands in for the IDS, and so loses its own mirror.
remote_ids() {
    declares '^status: .: mirror-down: '
    saying on c systemctl disable --now suricata dfw-mirror@ids && types "Use a remote IDS" &&
        suricata_runs c && holds a '.steering | length == 1 and all(.fault | not)' status &&
        raises c ".vlan[0] == $(tag_of web1)" passes 100000 dfw-test-alert tcp "$DB"
}
scenario "a remote IDS gets the copies by VXLAN, with their tags" remote_ids

# ---- an inspector --------------------------------------------------------------------------------

inspector_on() { TYPED_ON=$1 types "Set up an inspector" && suricata_runs "$1"; }
inspects() {
    each_host inspector_on && inspects_with "" && all_is_well && types "Check the inspector" 1 1 &&
        grep -Eq '^inspector:? +ips: ready; sent [1-9]' "$TMP/out" &&
        types "Check the inspector" 2 2
}
must "Suricata becomes an IPS, and picks the open connections up" monitored inspects

blocks_only_the_string() { passes 0 harmless "$@" && is_blocked 0 dfw-test-drop "$@"; }
scenario "the test string is blocked, and another passes" blocks_only_the_string tcp "$DB"
scenario "...also with IPv6" blocks_only_the_string tcp "${VM_IP6[2]}"

# The string is in the last of three fragments.
fragments() {
    local address
    for address in "$DB" "${VM_IP6[2]}"; do
        passes 4000 harmless udp "$address" && is_blocked 4000 dfw-test-drop udp "$address" ||
            return 1
    done
}
scenario "a fragmented datagram passes, unless it has the string" fragments

# Suricata never sees the end of these connections. Each MiB of filler comes back as an echo, too.
# The query lets the flow history read each connection before its ports are used again.
first_bytes() {
    local port=7001 # not an ephemeral one, which a connection of the monitor could hold
    for _ in 1 2 3; do
        passes $((1 << 20)) dfw-test-drop tcp "$DB" $port && runs a flow history || return 1
    done
    is_blocked 100000 dfw-test-drop tcp "$DB" $port
}
scenario "inspection ends after the first MiB, and begins anew on the same ports" first_bytes

# without_timestamps command...: meanwhile, db1's new connections have no TCP timestamps. With them,
# a handshake hangs if another Suricata takes over in its middle, see docs/limits.md. The monitor's
# open connections keep theirs.
without_timestamps() {
    local status=0
    in_vm 2 sysctl -qw net.ipv4.tcp_timestamps=0 && "$@" || status=1
    in_vm 2 sysctl -qw net.ipv4.tcp_timestamps=1 && return "$status"
}

# While it is away, the connection moves on, so the first host's state of it is stale.
migrates() {
    hold && guest_migrate web1 c && held_gets echoed "60 200000 harmless" &&
        guest_migrate web1 a && held_is_inspected
}
scenario "connections survive a migration there and back, and are still inspected" \
    without_timestamps migrates

restarts() {
    declares_outage
    hold && suricata_is restart a && suricata_runs a && all_is_well && held_is_inspected
}
scenario "so they do after a restart of Suricata" without_timestamps restarts

# while_stopped command...: runs it while host a has no Suricata
while_stopped() {
    local status=0
    declares_outage
    suricata_is stop a && has_problem a inspector-down &&
        is_red a 'ips: it does not answer' status && is_red b 'inspector is down' status &&
        "$@" || status=1
    suricata_is start a && suricata_runs a && all_is_well && return "$status"
}
fails_closed() {
    closed "${VM[1]}" "$DB" $ECHO && gets echoed "30 0 harmless" db1 tcp "${VM_IP[1]}" $ECHO &&
        says inspector-down ctl_on a stats web1 && refuses_migration db1 a
}
scenario "without Suricata, status is red, and only the inspected rule's flows stop" \
    without_timestamps while_stopped fails_closed

# Host b would block the string, so the rule applies only at web1.
fails_open() {
    inspects_with 's/allow/& out/; s/fail closed/fail open/' && hold &&
        while_stopped held_gets echoed "60 200000 dfw-test-drop" && held_is_inspected
}
scenario "with fail open they pass meanwhile, and are inspected again afterwards" \
    without_timestamps fails_open

without_midstream() {
    echo 'stream.midstream: false' | on c sh -c 'cat >>/etc/suricata/suricata.yaml' &&
        suricata_is restart c && has_problem c inspector-midstream &&
        is_red c 'stream.midstream: true' doctor && refuses_migration web1 c &&
        on c sed -i '$d' /etc/suricata/suricata.yaml && suricata_is restart c &&
        suricata_runs c && all_is_well && guest_migrate web1 c
}
scenario "doctor finds stream.midstream: false, and no VM migrates there until it is mended" \
    without_timestamps without_midstream

reboots() {
    saying on a systemctl enable suricata && host_off a && host_boot a && suricata_runs a &&
        all_is_well && guest_migrate web1 a && blocks_only_the_string tcp "$DB"
}
scenario "after a boot, the devices are there for Suricata" without_timestamps reboots

purged() {
    saying on b dpkg --purge dfw-api dfw-export dfw-sync dfw && says_no dfw on b find /etc/systemd
}
it "a purge leaves no link to the devices' units" purged
