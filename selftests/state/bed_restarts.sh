#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# On the test bed, units restart and crash, the packages are installed again and upgraded, and hosts
# reboot. After each, all programs do their job.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/jobs.sh
. "$HERE/support/nspawn/jobs.sh"
# A veth with XDP queues only 256 frames, and would lose SYNs behind larger bursts.
SIZES=(--bulk 8192)
bed_up

declare -A UNITS=(
    [a]="dfwd dfwsyncd dfw-api@default dfw-export@metrics"
    [b]="dfwd dfwsyncd dfw-follow@proxmox"
    [c]="dfwd dfwsyncd dfwd@second dfwsyncd@second"
)
all_start() {
    api_starts a && exporter_starts a && follower_starts b &&
        saying on c systemctl enable --now dfwd@second dfwsyncd@second
}
scenario "all programs start" all_start
scenario "XDP filters on the uplinks" each_host runs uplink add up0 --hook native

# A crash of dfwd loses the flow history's last minute, and `status` goes on saying so.
ALWAYS_DECLARED+=('^status: .: records-lost: .* has crashed')
is_well() { holds "$1" '.problems | all(.text | test("has crashed"))' status; }
RULES=0
all_work() {
    each_host is_well &&
        runs b rule add drop in service tcp $((9000 + ++RULES)) &&
        api_answers a && exporter_reports a && follower_edits_tag b
}
pid_of() { on "$1" systemctl show -P MainPID "$2"; }
is_replaced() { [[ $(pid_of "$1" "$2") != "$3" ]] && on "$1" systemctl -q is-active "$2"; }
# While a daemon is away or starting, requests fail, and that is logged.
declares_outage() {
    declares \
        "^warning: $1: dfw-.* of instance 'default' (does not run|ended before|runs but accepts no)"
}
# replaces HOST UNITS command...: afterwards these units have new processes, and everything works
replaces() {
    local unit
    local -A before
    [[ $2 == dfw-* ]] || declares_outage "$1"
    for unit in $2; do before[$unit]=$(pid_of "$1" "$unit"); done
    "${@:3}" || return 1
    for unit in $2; do
        until_true 60 is_replaced "$1" "$unit" "${before[$unit]}" ||
            because "$unit has no new process" || return 1
    done
    all_work
}

restarts() { replaces "$1" "$2" saying on "$1" systemctl restart "$2"; }
crashes() {
    declares "^warning: $1: systemd: $2.service: (Main process exited|Failed with result 'signal')"
    replaces "$1" "$2" saying on "$1" kill -9 "$(pid_of "$1" "$2")"
}
for host in a b; do
    for unit in ${UNITS[$host]}; do
        scenario "$unit restarts on host $host" restarts "$host" "$unit"
        scenario "$unit is killed on host $host" crashes "$host" "$unit"
    done
done
stops_guarded() {
    local file=/run/dfw/default/guard.pid
    declares_outage a
    saying on a systemctl stop dfwd && on a sh -c "kill -0 \$(cat $file)" &&
        saying on a systemctl start dfw-guard-ovs && on a sh -c "kill -0 \$(cat $file)" &&
        saying on a systemctl start dfwd && not on a test -e $file && all_work
}
scenario "while dfwd is stopped, a process blocks new devices" stops_guarded
# The socket has this mode for a moment at each start. The follower calls once a second.
socket_is_new() {
    local socket=/run/dfw/default/follow-socket/dfwd.sock
    declares_outage b
    on b chmod 700 $socket && nap 2 && on b chmod 666 $socket && all_work
}
scenario "the follower waits for a starting dfwd's socket" socket_is_new

installs() { replaces "$1" "${UNITS[$1]}" host_install "$@"; }
scenario "the packages are installed again" each_host installs packages
newer_packages() {
    local file
    mkdir "$SHARED/newer" || return 1
    for file in "${DEBS[@]}"; do newer_package "$file" "$SHARED/newer/${file##*/}" || return 1; done
}
must "packages of a higher version" newer_packages
scenario "they are upgraded, one host after the other" each_host installs newer

reboots() {
    declares_outage "$1"
    host_off "$1" && holds c 'any(.problems[]; .name == "host-down")' status && host_boot "$1"
}
maintenance() {
    guest_migrate web1 c && reboots a && each_host is_well &&
        guest_migrate web1 a && all_work
}
scenario "the writer's guest migrates away, the writer reboots, and the guest returns" maintenance
with_guests() {
    declares '^(lost|delayed): (web1|db1|app1) to '
    reboots b && guest_start db1 b && guest_start app1 b && all_work
}
scenario "a host reboots with its guests, and no probe passes" with_guests
scenario "all connections hold again" all_work

# A unit that does nothing stands in for Open vSwitch.
guard_runs_with_ovs() {
    local before
    starts() { on c journalctl -q -u dfw-guard-ovs -g ^Starting | wc -l; }
    on c journalctl --sync && before=$(starts)
    on c sh -c 'systemctl restart ovs-vswitchd && while systemctl list-jobs | grep -q dfw; do
        sleep 0.1; done; journalctl --sync' && (($(starts) > before))
}
ovs_starts() {
    printf '[Service]\nType=oneshot\nExecStart=mkdir -p /run/openvswitch\n' |
        write_on c /run/systemd/system/ovs-vswitchd.service && on c systemctl daemon-reload &&
        guard_runs_with_ovs && saying on c systemctl disable dfwd && not guard_runs_with_ovs
}
it "a start of Open vSwitch starts dfw-guard-ovs, unless dfwd is disabled" ovs_starts

purged() {
    saying on "$1" dpkg --purge dfw-api dfw-export dfw-sync dfw &&
        says_no dfw on "$1" sh -c 'ps -eo comm; find /etc/systemd'
}
it "a purge leaves no process, and no link to a unit" each_host purged
