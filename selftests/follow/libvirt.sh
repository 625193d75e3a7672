#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Real libvirtd with dfw's hook, on two hosts: a guest runs only when its taps are enforced, under
# any name. A guest that stops, moves or fails to move has its vport where it runs. The guests run
# their BIOS and nothing else.
# shellcheck source=selftests/support/libvirt_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "${BASH_SOURCE[0]}")/../support/libvirt_lib.sh"

# ---- one host ------------------------------------------------------------------------------------

listen_log() {
    background logged exec /usr/bin/python3 -uc 'import socket, sys
log = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
log.bind(sys.argv[1])
while True: print(log.recv(65536))' "$TMP/log"
}
set_up_hosts() {
    cluster_up a b || return
    libvirtd_on a || return
    libvirtd_on b || return
    listen_log
    until_true 30 test -S "$TMP/log" || return
    apply_on a --wait 60 <<<"default in drop
default out allow"
}
must "two hosts with libvirtd" set_up_hosts

gets_vport_from_xml() {
    local settings
    guest a web 01 "<dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.1' tag='app=web'/>" || return
    starts a web || return
    guarded a web || return
    settings=$(ctl_on a -j vport show web | jq -c '[.macs[], .ips[], .tags.app]')
    [[ $settings == '["52:54:00:00:77:01","10.77.0.1","web"]' ]] || because "it has $settings"
}
it "a guest that starts gets a vport, with the settings in its XML" gets_vport_from_xml

hook_proposes_vport() {
    local dir=$TMP/libvirt-a options="--mac 52:54:00:00:77:01 --ip 10.77.0.1 --tag app=web"
    ctl_on a vport del web >/dev/null || return
    nsenter --mount --net --target "${LIBVIRTD[a]}" env DFW_HOOK_SETTINGS="$dir/settings" \
        "$ROOT/contrib/hooks/libvirt" list >"$TMP/vports" || return
    [[ $(cat "$TMP/vports") == "web $options --vm web --vm-id libvirt/"* ]] ||
        because "the hook proposes $(cat "$TMP/vports")" || return
    ctl_on a vport apply "$TMP/vports" >/dev/null || return
    guarded a web
}
it "a vport is proposed for a running guest that has none" hook_proposes_vport

vports_follow_renamed_taps() {
    guest a db 02 "<dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.2'/>" || return
    starts a db || return
    guarded a db || return
    # libvirt numbers the taps in the order in which the guests start.
    stops a web || return
    stops a db || return
    starts a db || return
    starts a web || return
    [[ $(tap_of a db) == vnet* ]] || return
    guarded a db && guarded a web
}
it "...and has it again when libvirt gives the taps other names" vports_follow_renamed_taps

start_fails_without_dfwd() {
    stops a web || return
    dfwd_end_on a KILL || return
    not starts a web || because "the guest has started" || return
    grep -q 'no vport guards vnet[0-9]*:.*UNGUARDED=allow' "$TMP/out" ||
        because "virsh says: $(cat "$TMP/out")" || return
    ! runs a web || because "the guest runs"
}
it "without dfwd a guest does not start, and virsh says why" start_fails_without_dfwd

unguarded_start_is_logged() {
    settings_on a UNGUARDED=allow || return
    starts a web || return
    until_true 30 grep -q 'web runs all the same: no vport guards vnet' "$TMP/logged" ||
        because "the log says $(cat "$TMP/logged")"
}
it "...unless an operator wants it so: then the log says that it is open" unguarded_start_is_logged

returning_dfwd_guards_guest() {
    settings_on a || return
    dfwd_on a || return
    until_true 30 guarded a web
}
it "...until dfwd is back" returning_dfwd_guards_guest

# ---- two hosts -----------------------------------------------------------------------------------

uri_of() { echo "qemu+unix:///system?socket=$TMP/libvirt-$1/run/libvirt-sock"; }

# web_migrates FROM TO
web_migrates() {
    virsh_on "$1" migrate --live web "$(uri_of "$2")" "tcp://${HOST_ADDRESS[$2]}" \
        >"$TMP/out" 2>&1 || because "it does not move: $(tail -n 3 "$TMP/out")"
}

describe_migration() {
    local host
    for host in a b; do
        echo "$host: $(ctl_on "$host" -j migrate status web 2>&1 | tr -d '\n ')"
        tail -n 4 "${HOST_LOG[$host]}" "${SYNCD_LOG[$host]}"
    done | tr '\n' ' '
}

web_is_enforcing() { [[ $(state "$1" web) == enforcing* ]]; }

# web_is_protected_on HOST: the guest runs there, and its vport soon filters its tap
web_is_protected_on() {
    runs "$1" web || because "web does not run on $1" || return
    until_true 60 web_is_enforcing "$1" ||
        because "web on $1 is $(state "$1" web): $(describe_migration)" || return
    guarded "$1" web
}

# At b another guest has the name that web's tap has at a.
migrates_beside_other_guest() {
    guest b other 03 "<dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.3'/>" || return
    starts b other || return
    guarded b other || return
    web_migrates a b || return
    web_is_protected_on b || return
    guarded b other
}
it "a guest migrates with its vport, and leaves a guest alone whose tap has the name of its own" \
    migrates_beside_other_guest

migrates_back() { web_migrates b a && web_is_protected_on a; }
it "...and back" migrates_back

b_has_released_web() { ctl_on b -j vport list --local | jq -e 'all(.name != "web")'; }

stays_if_target_cannot_prepare() {
    # Until b has released the vport of the last migration, it would take the guest.
    until_true 60 b_has_released_web ||
        because "b keeps the vport: $(ctl_on b vport list --local)" || return
    syncd_end_on b KILL || return
    not web_migrates a b || because "the guest has migrated" || return
    grep -q "dfwsyncd .* does not run" "$TMP/out" ||
        because "virsh says: $(cat "$TMP/out")" || return
    FAIL_REASON= # the migration was meant to fail
    web_is_protected_on a || return
    syncd_on b && cluster_whole
}
it "a guest whose vport cannot be prepared stays on its host, and keeps running" \
    stays_if_target_cannot_prepare

b_has_prepared_web() {
    [[ $(ctl_on b -j migrate status web 2>/dev/null | jq -r .role) == prepared ]]
}

abort_removes_prepared_vport() {
    virsh_on a migrate-setspeed web 1 >/dev/null || return
    background migration web_migrates a b || return
    until_true 60 b_has_prepared_web ||
        because "it is not under way: $(cat "$TMP/out"; describe_migration)" || return
    until_true 30 virsh_on a domjobabort web || return
    until_true 60 not b_has_prepared_web || return
    web_is_protected_on a
}
it "a migration that is aborted leaves nothing behind" abort_removes_prepared_vport

offline_migration_leaves_vport() {
    saying virsh_on a migrate --offline --persistent web "$(uri_of b)" || return
    stops a web || return
    starts a web || return
    web_is_protected_on a
}
it "a guest that was announced elsewhere, stops and starts at home has its vport there" \
    offline_migration_leaves_vport

# ---- a broken hook -------------------------------------------------------------------------------

HOOKS=$TMP/libvirt-a/etc/hooks
SCRIPT=$TMP/share/dfw/hooks/libvirt

# script_passes_only PATTERN: the script behind the installed hook fails in all other calls
script_passes_only() {
    # shellcheck disable=SC2016
    printf '#!/bin/sh\ncase $2 in %s) exit 0 ;; esac\nexit 1\n' "$1" >"$SCRIPT"
}
restart_libvirtd() { kill "${LIBVIRTD[a]}" && wait "${LIBVIRTD[a]}"; libvirtd_starts a; }
# The command waits until libvirtd has reconnected to the guest.
web_answers() { saying virsh_on "$1" qemu-monitor-command web --hmp info status && runs "$1" web; }

installs_copy() {
    mkdir -p "$TMP"/{sbin,share/dfw} && cp "$BUILD/dfw-follow" "$TMP/sbin/" &&
        cp -r "$ROOT/contrib/hooks" "${SCRIPT%/*}" && rm "$HOOKS/qemu" &&
        saying "$TMP/sbin/dfw-follow" -i "${HOST_INSTANCE[a]}" libvirt --hook "etc=${HOOKS%/*}" &&
        script_passes_only none
}
must "the hook is installed as by the setup, and its script fails" installs_copy

survives_restart() { restart_libvirtd && web_answers a; }
it "reconnect: a running guest survives a restart of libvirtd" survives_restart

refuses_start() { not starts a web && grep -q "qemu.d/dfw web $1 begin" "$TMP/out"; }
stays_saved() {
    saying virsh_on a managedsave web && script_passes_only 'prepare|start' &&
        refuses_start restore && script_passes_only 'restore|prepare|start' &&
        saying virsh_on a start web && web_answers a
}
it "restore, started: a saved guest is refused, and runs once the calls before its start pass" \
    stays_saved

fails_closed() {
    script_passes_only none && stops a web && refuses_start prepare &&
        script_passes_only prepare && refuses_start start &&
        script_passes_only 'prepare|start' && starts a web
}
it "stopped, release, prepare, start: a guest can stop, and does not start" fails_closed

runs_on_source() {
    local passing
    script_passes_only none && web_migrates a b && web_is_protected_on b || return
    for passing in none migrate 'migrate|prepare'; do
        script_passes_only "$passing" && not web_migrates b a &&
            grep -q 'Hook script execution failed' "$TMP/out" || return
        FAIL_REASON= # the migration was meant to fail
        web_answers b || return
    done
}
it "migrate: a guest can leave, and one that is refused runs on where it is" runs_on_source

ends_without_wrapper() {
    script_passes_only 'prepare|start' && stops b web && starts a web &&
        cp "$SCRIPT" "$HOOKS/qemu.d/dfw" && restart_libvirtd && until_true 60 not runs a web
}
it "control: libvirtd ends the guest if it calls such a script directly" ends_without_wrapper
