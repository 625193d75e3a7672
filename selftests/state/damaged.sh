#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# No damaged, missing or unwritable file opens a VM, and neither does a dfwd that is busy. VM 1 has
# a vport, VM 2 has none, and a pattern gives VM 3 its vport.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
for n in 1 2 3; do vm_up $n; done
mkdir -p "$STATE"
mount -t tmpfs -o size=8m,mode=711 tmpfs "$STATE" && MOUNTS+=("$STATE")
CONFIG=$STATE/dfwd.conf
RUN=/run/dfw/$ID
printf '[vports "tap3"]\n' >"$CONFIG"

# Pings are the probe: the policy denies them, and VM 2 shows that they arrive otherwise.
is_open() { until_true 30 pings "$WIRE" "${VM_IP[$1]}" || because "VM $1 is not open"; }
# shellcheck disable=SC2016
echoes() { ip netns exec "$1" awk '$1 == "Icmp:" && $10 ~ /^[0-9]/ { print $10 }' /proc/net/snmp; }
# are_shut N..: the VMs get none of the wire's echo requests, and the wire gets none of theirs.
are_shut() {
    local n before
    for n; do
        ip -n "$WIRE" neigh replace "${VM_IP[n]}" lladdr "${VM_MAC[n]}" dev w0 &&
            ip -n "${VM[n]}" neigh replace "$WIRE_IP" lladdr "$WIRE_MAC" dev eth0 || return 1
        before="$(echoes "${VM[n]}") $(echoes "$WIRE")"
        [[ $before =~ ^[0-9]+\ [0-9]+$ ]] || because "no counters: $before" || return 1
        in_wire ping -n -q -c 1 -W 0.05 "${VM_IP[n]}" >/dev/null
        in_vm "$n" ping -n -q -c 1 -W 0.05 "$WIRE_IP" >/dev/null
        [[ "$(echoes "${VM[n]}") $(echoes "$WIRE")" == "$before" ]] || because "VM $n is open" ||
            return 1
    done
}
begin() {
    dfwd_start -c "$CONFIG" && ctl uplink add up0 >/dev/null && vport_add 1 &&
        printf 'default in drop\ndefault out drop\nr: allow in service tcp 7000\n' | apply &&
        ctl block 198.51.100.7 >/dev/null && listen "${VM[1]}" 7000 && works &&
        ip -n "$HOST" link set br0 address 02:00:00:00:77:c8 &&
        ip -n "$HOST" addr add 10.77.0.200/24 dev br0
}
works() { opens "$WIRE" "${VM_IP[1]}" 7000 && is_open 2 && are_shut 1 3; }
must "a vport, a pattern, a policy" begin
it "the probe sees an open VM" not are_shut 2
# The first copy has the vports only in the write-ahead log, as after a power failure.
cp -a "$STATE" "$TMP/crashed"
must "dfwd ends" dfwd_end TERM
cp -a "$STATE" "$TMP/good"

replug() { for n; do ip -n "$HOST" link del "tap$n" && vm_plug "$n" || return 1; done; }
has_program() { [[ -e $PINS%blocked/$(in_host cat "/sys/class/net/tap$1/ifindex")/link_out ]]; }
come_shut() {
    replug "$@" || return 1
    for n; do until_true 30 has_program "$n" || because "VM $n stays open" || return 1; done
    are_shut "$@"
}
host_lives() { pings "$WIRE" 10.77.0.200; }
detach() { nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --detach >"$TMP/out" 2>&1; }
# A reboot leaves only the state directory.
reboot() {
    { [[ -z $DFWD_PID ]] || dfwd_end TERM; } && detach && rm -rf "$RUN" "${STATE:?}"/* &&
        cp -a "$TMP/good/." "$STATE" || because "no reboot: $(cat "$TMP/out")"
}
start_fails() {
    refuses 1 "$1" nsenter --net="/run/netns/$HOST" timeout 60 "$DFWD" -i "$ID" -c "$CONFIG" &&
        refuses 3 "cannot start: .*$1.*$2" ctl status
}
halve() { truncate -s $(($(stat -c %s "$1") / 2)) "$1"; }
no_list() { sqlite3 "$1" 'DROP TABLE vports'; }
wrong_entry() { sqlite3 "$1" "UPDATE vports SET entry = replace(entry, '77:01', '77')"; }
wrong_uplinks() { sqlite3 "$1" "UPDATE settings SET value = '[' WHERE key = 'uplinks'"; }
junk_in_log() { cp -a "$TMP/crashed/." "$STATE" && junk "$1-wal"; }
junk() { printf '[\377\n' >"$1"; }

# all_shut DAMAGE FILE
all_shut() {
    reboot && "$1" "$STATE/$2" && start_fails "" "devices of all guests are blocked" &&
        are_shut 1 2 3 && host_lives && come_shut 1
}
for damage in halve rm no_list wrong_entry junk_in_log; do
    it "state.db at boot, $damage: all guests are blocked, also later ones; the host is not" \
        all_shut $damage state.db
done
it "the same with a damaged configuration, which may have had patterns" all_shut junk dfwd.conf
recovers() {
    local guard
    read -r guard <"$RUN/guard.pid" && cp -a "$TMP/good/." "$STATE" && dfwd_start -c "$CONFIG" &&
        works && [[ ! -e $PINS%blocked && ! -e $RUN/refusal.json ]] || return 1
    ended() { [[ ! -e /proc/$guard ]] || not grep -q '^State:.[^Z]' "/proc/$guard/status"; }
    until_true 30 ended || because "the guard's process $guard remains"
}
it "with the file restored, dfwd starts and opens the VM that has no vport" recovers

# vports_shut DAMAGE FILE
vports_shut() {
    reboot && "$1" "$STATE/$2" && start_fails "$2" "all others are blocked" && are_shut 1 3 &&
        come_shut 1 3 && is_open 2
}
it "damaged uplinks at boot: only the devices of vports and patterns are blocked" \
    vports_shut wrong_uplinks state.db
damage_policy() { sqlite3 "$STATE/state.db" "UPDATE bundles SET checksum = ~checksum"; }
policy_damaged() {
    reboot && damage_policy && dfwd_start -c "$CONFIG" && not ctl status >"$TMP/out" 2>&1 &&
        grep -q state.db "$TMP/out" && closed "$WIRE" "${VM_IP[1]}" 7000 && are_shut 1 3 &&
        is_open 2 && sqlite3 -cmd '.timeout 30000' "$STATE/state.db" \
        'UPDATE bundles SET checksum = ~checksum' &&
        until_true 30 ctl status >/dev/null && works
}
it "a damaged policy at boot: dfwd starts and says so; vports deny until it is repaired" \
    policy_damaged
# shuts COMMAND ARGUMENT: the command closes VM 1, and its opposite opens it again.
shuts() {
    ctl "$1" "$2" >/dev/null && closed "$WIRE" "${VM_IP[1]}" 7000 &&
        ctl "un$1" "$2" >/dev/null && works
}
overridden() {
    dfwd_end TERM && damage_policy && dfwd_start -c "$CONFIG" && works &&
        shuts block "$WIRE_IP" && shuts quarantine vm1
}
it "a damaged policy at a restart: its rules stay, and block and quarantine work" overridden
read_only() {
    local status
    reboot && mount -o remount,ro "$STATE" || return 1
    dfwd_start -c "$CONFIG" && works && replug 1 3 && until_true 60 works
    status=$?
    mount -o remount,rw "$STATE" && return $status
}
it "a disk that has turned read-only: dfwd enforces what is saved" read_only

restarted() {
    reboot && dfwd_start -c "$CONFIG" && dfwd_end TERM && junk "$STATE/$1" &&
        start_fails "$1" "enforced stay so" && works && come_shut 1 3
}
for file in state.db dfwd.conf; do
    it "$file at a restart: dfwd remembers the vports' devices, and blocks only new ones" \
        restarted $file
done

old_state() {
    reboot && rm "$STATE"/format-* && start_fails "format is unknown" "all others are blocked" &&
        are_shut 1 3 && come_shut 1 3 && is_open 2 &&
        refuses 1 "format is unknown" in_host timeout 60 "$BUILD/dfwsyncd" -i "$ID" &&
        diff -r -x 'format-*' "$TMP/good" "$STATE" && not compgen -G "$STATE/format-*"
}
it "both daemons refuse a state that records no format, and leave it as it is" old_state
old_backup() {
    ctl backup "$TMP/old.tar" >/dev/null && reboot &&
        refuses 2 "no usable backup.*another state format" ctl restore "$TMP/old.tar" &&
        ctl backup "$TMP/new.tar" >/dev/null && rm "$STATE"/format-* &&
        refuses 1 "format is unknown" ctl restore "$TMP/new.tar"
}
it "its backup is not restored, and no backup is mixed into it" old_backup
old_file() {
    reboot && rm "$STATE"/state.* "$STATE"/format-* && mkdir -p "$STATE/policy" &&
        start_fails "format is unknown" "all guests" && are_shut 1 2 3 && [[ ! -e $STATE/state.db ]]
}
it "such a state without a database is not taken for an empty one" old_file
other_format() {
    reboot && mv "$STATE"/format-* "$STATE/format-$1" &&
        start_fails "state format $1" "all others are blocked" && are_shut 1 3
}
it "the state of a later format is refused, too" other_format 99
old_pins() {
    local layout
    reboot && dfwd_start -c "$CONFIG" && dfwd_end TERM || return 1
    # The members `version` and `flows` of struct dfw_layout.
    read -r -a layout < <(bpftool -j map lookup pinned "$PINS/layout" key 0 0 0 0 |
        jq -r '.value | .[0] = "26" | .[52] = "26" | join(" ")')
    bpftool map update pinned "$PINS/layout" key 0 0 0 0 value "${layout[@]}" &&
        refuses 1 "layout version 26.*reboot.*--detach" \
            nsenter --net="/run/netns/$HOST" timeout 60 "$DFWD" -i "$ID" -c "$CONFIG" &&
        works && come_shut 1 3
}
it "the pins of a release before 0.7 are refused and go on; new devices are blocked" old_pins
it "dfwd --detach opens them, and later ones" eval 'detach && is_open 1 && replug 1 && is_open 1'

# A FIFO in place of a file holds dfwd in open(2) for as long as the test wants.
held() { grep -qs 'fifo_open\|wait_for_partner' /proc/"$DFWD_PID"/task/*/wchan; }
starting() {
    reboot && mkdir -p "$RUN" && mkfifo "$RUN/durations.json" || return 1
    background dfwd nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" -c "$CONFIG"
    DFWD_PID=$LAST
    until_true 60 held || because "dfwd does not come to the policy" || return 1
    come_shut 1 3 && dfwd_end KILL && rm "$RUN/durations.json"
}
it "a device that appears during a slow start is blocked" starting
busy() {
    reboot && dfwd_start -c "$CONFIG" && mkfifo "$RUN/durations.json.new" || return 1
    echo "r: allow in service tcp 7000, tcp 7002 for 1h" >"$TMP/slow.dfw"
    background slow ctl policy apply "$TMP/slow.dfw"
    until_true 60 held || because "dfwd does not come to the policy" || return 1
    come_shut 1 3 && replug 2 && is_open 2
}
it "a device that appears during a slow apply is blocked, unless it has no vport" busy
goes_on() { timeout 60 cat "$RUN/durations.json.new" >/dev/null && until_true 30 works; }
it "after the apply it has its policy" goes_on
