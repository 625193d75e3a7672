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
begin() { cluster_up a b && libvirtd_on a && libvirtd_on b && listen_log &&
    until_true 30 test -S "$TMP/log" && apply_on a --wait 60 <<<"default in drop
default out allow"; }
must "two hosts with libvirtd" begin
first() {
    guest a web 01 "<dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.1' tag='app=web'/>" &&
        starts a web && guarded a web || return 1
    [[ $(ctl_on a -j vport show web |
            jq -c '[.macs[], .ips[], .tags.app]') == '["52:54:00:00:77:01","10.77.0.1","web"]' ]] ||
        because "$(ctl_on a vport list)"
}
it "a guest that starts gets a vport, with the settings in its XML" first
proposed() {
    local dir=$TMP/libvirt-a options="--mac 52:54:00:00:77:01 --ip 10.77.0.1 --tag app=web"
    ctl_on a vport del web >/dev/null &&
        nsenter --mount --net --target "${LIBVIRTD[a]}" env DFW_HOOK_SETTINGS="$dir/settings" \
            "$ROOT/contrib/hooks/libvirt" list >"$TMP/vports" &&
        [[ $(cat "$TMP/vports") == "web $options --vm web --vm-id libvirt/"* ]] &&
        ctl_on a vport apply "$TMP/vports" >/dev/null && guarded a web ||
        because "${FAIL_REASON:-$(cat "$TMP/vports")}"
}
it "a vport is proposed for a running guest that has none" proposed
other_name() {
    guest a db 02 "<dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.2'/>" && starts a db &&
        guarded a db && stops a web && stops a db && starts a db && starts a web &&
        [[ $(tap_of a db) == vnet* ]] && guarded a db && guarded a web
}
it "...and has it again when libvirt gives the taps other names" other_name
closed() {
    stops a web && dfwd_end_on a KILL && not starts a web &&
        grep -q 'no vport guards vnet[0-9]*:.*UNGUARDED=allow' "$TMP/out" && ! runs a web ||
        because "it runs: $(cat "$TMP/out")"
}
it "without dfwd a guest does not start, and virsh says why" closed
allowed() {
    settings_on a UNGUARDED=allow && starts a web &&
        until_true 30 grep -q 'web runs all the same: no vport guards vnet' "$TMP/logged" ||
        because "${FAIL_REASON:-the log says $(cat "$TMP/logged")}"
}
it "...unless an operator wants it so: then the log says that it is open" allowed
again() { settings_on a && dfwd_on a && until_true 30 guarded a web; }
it "...until dfwd is back" again

# ---- two hosts -----------------------------------------------------------------------------------

migrates() {
    virsh_on a migrate --live web "qemu+unix:///system?socket=$TMP/libvirt-b/run/libvirt-sock" \
        "tcp://${HOST_ADDRESS[b]}" >"$TMP/out" 2>&1 ||
        because "it does not move: $(tail -n 3 "$TMP/out")"
}
enforcing() { [[ $(state "$1" "$2") == "$3"* ]]; }
is() {
    until_true 60 enforcing "$@" ||
        because "$2 on $1 is $(state "$1" "$2"), not $3: $(for host in a b; do
        echo "$host: $(ctl_on "$host" -j migrate status "$2" 2>&1 | tr -d '\n ')"
        tail -n 4 "${HOST_LOG[$host]}" "${SYNCD_LOG[$host]}"
    done | tr '\n' ' ')"
}

# At b another guest has the name that web's tap has at a.
moves() {
    guest b other 03 "<dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.3'/>" && starts b other &&
        guarded b other && migrates && runs b web && is b web enforcing && guarded b web &&
        guarded b other ||
        because "${FAIL_REASON:-it runs on a}"
}
it "a guest migrates with its vport, and leaves a guest alone whose tap has the name of its own" \
    moves
back() {
    virsh_on b migrate --live web "qemu+unix:///system?socket=$TMP/libvirt-a/run/libvirt-sock" \
            "tcp://${HOST_ADDRESS[a]}" >"$TMP/out" 2>&1 ||
        because "$(tail -n 3 "$TMP/out")" || return 1
    is a web enforcing && guarded a web
}
it "...and back" back
# Until b has released the vport of the last migration, it would take the guest.
released() { ctl_on b -j vport list --local | jq -e 'all(.name != "web")'; }
refused() {
    until_true 60 released || because "b keeps the vport: $(ctl_on b vport list --local)" ||
        return 1
    syncd_end_on b KILL && not migrates && grep -q "dfwsyncd .* does not run" "$TMP/out" &&
        runs a web &&
        is a web enforcing && guarded a web ||
        because "${FAIL_REASON:-it moves: $(cat "$TMP/out")}" || return 1
    FAIL_REASON=
    syncd_on b && cluster_whole
}
it "a guest whose vport cannot be prepared stays on its host, and keeps running" refused
aborted() {
    virsh_on a migrate-setspeed web 1 >/dev/null && background migration migrates || return 1
    prepared() { [[ $(ctl_on b -j migrate status web 2>/dev/null | jq -r .role) == prepared ]]; }
    until_true 60 prepared && until_true 30 virsh_on a domjobabort web ||
        because "it is not under way: $(cat "$TMP/out"; ctl_on b migrate status web 2>&1)" ||
        return 1
    until_true 60 not prepared && runs a web && is a web enforcing && guarded a web
}
it "a migration that is aborted leaves nothing behind" aborted
offline() {
    virsh_on a migrate --offline --persistent web \
            "qemu+unix:///system?socket=$TMP/libvirt-b/run/libvirt-sock" >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    stops a web && starts a web && is a web enforcing && guarded a web
}
it "a guest that was announced elsewhere, stops and starts at home has its vport there" offline
