#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests which migrations the hook for libvirt refuses, and what it answers when it is broken. The
# cluster is real; the test plays libvirt.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

# blocker ADD|DROP: an extra column keeps the dfwd of host b from saving a generation.
blocker() {
    sqlite3 -cmd '.timeout 30000' "${HOST_STATE[b]}/state.db" "ALTER TABLE revisions $1 blocker"
}

# hook STRICT: vm1 begins to migrate to host b
hook() {
    on b env DFW_HOOK_SETTINGS=/dev/null DFW_HOOK_LOG="$TMP/no-log" DFW_HOOK_STRICT="$1" \
        DFW_HOOK_INSTANCE="${HOST_INSTANCE[b]}" DFW_HOOK_DFWCTL="$DFWCTL" \
        "$ROOT/contrib/hooks/libvirt" vm1 migrate begin - <<END
<domain><name>vm1</name><devices>
  <interface type='bridge'><mac address='${VM_MAC[1]}'/></interface>
</devices></domain>
END
}
b_knows_vport() { ctl_on b vport list | grep -q vm1; }
has_policy() { [[ $(generation_of "$1") == 1 ]]; }

begin() {
    cluster_up a b && vm_on a 1 && blocker ADD && apply_on a <<<"default in drop" &&
        until_true 30 has_policy a && until_true 30 b_knows_vport
}
must "vm1 runs on host a, and host b cannot get the policy" begin
for strict in yes no; do
    it "STRICT=$strict: the hook refuses a migration to a host without the policy" \
        refuses 1 "lacks the cluster's policy" hook "$strict"
done
accepts() { blocker DROP && until_true 60 has_policy b && hook yes; }
it "the hook accepts the migration once the host has the policy" accepts
cannot_prepare() {
    ctl_on a migrate rollback vm1 >/dev/null && syncd_end_on a KILL &&
        refuses 1 "migrate begin" hook no && syncd_on a && cluster_whole
}
it "the hook refuses a migration that the source cannot prepare" cannot_prepare
other_failure() {
    syncd_end_on b TERM && DFW_HOOK_UNGUARDED=allow refuses 1 "migrate begin" hook yes &&
        DFW_HOOK_UNGUARDED=allow refuses 0 "migrate begin" hook no
}
it "with UNGUARDED=allow, a failure stops a migration only with STRICT=yes" other_failure
it "the hook refuses a migration to a host whose dfwsyncd does not run" \
    refuses 1 "dfwsyncd .* does not run" hook no

ha_restart() {
    syncd_on b && cluster_whole && vm_on a 2 && until_true 30 b_knows_vm2 && host_die a &&
        hook_starts b && ctl_on b vport on tap2 >/dev/null
}
b_knows_vm2() { ctl_on b vport list | grep -q 'vm2.*tap2'; }
# hook_starts HOST: vm2 starts there, on a device with a fixed name
hook_starts() {
    vm_cable "$1" 2 || return 1
    on "$1" env DFW_HOOK_SETTINGS=/dev/null DFW_HOOK_LOG="$TMP/no-log" \
        DFW_HOOK_INSTANCE="${HOST_INSTANCE[$1]}" DFW_HOOK_DFWCTL="$DFWCTL" \
        "$ROOT/contrib/hooks/libvirt" vm2 start begin - 2>"$TMP/out" <<END ||
<domain><name>vm2</name><uuid>00000000-0000-4000-8000-000000000002</uuid><devices>
  <interface type='bridge'><mac address='${VM_MAC[2]}'/><target dev='tap2'/></interface>
</devices></domain>
END
        because "on $1: $(cat "$TMP/out")"
}
it "the hook accepts the first restart of a dead host's guest" ha_restart

# The calls of https://libvirt.org/hooks.html. libvirtd ignores the status of "release".
REFUSING=("prepare begin" "start begin" "migrate begin" "restore begin")
HARMLESS=("started begin" "reconnect begin" "attach begin" "stopped end")
WRAPPER=$TMP/etc/hooks/qemu.d/dfw
SCRIPTS=$TMP/share/dfw/hooks

installs_copy() {
    mkdir -p "$TMP"/{sbin,share/dfw,etc/hooks} && cp "$BUILD/dfw-follow" "$TMP/sbin/" &&
        cp -r "$ROOT/contrib/hooks" "$SCRIPTS" &&
        saying "$TMP/sbin/dfw-follow" -i "${HOST_INSTANCE[b]}" libvirt --hook "etc=$TMP/etc"
}
# calls HOOK "OPERATION PART"
# shellcheck disable=SC2086
calls() {
    DFW_HOOK_SETTINGS=$TMP/settings DFW_HOOK_LOG=$TMP/no-log DFW_HOOK_DFWCTL=$DFWCTL \
        "$1" vm1 $2 - <<<"<domain><name>vm1</name></domain>" >"$TMP/out" 2>&1
}
all_pass() {
    local call
    for call in "${@:2}"; do
        calls "$1" "$call" || because "$call: $(<"$TMP/out")" || return 1
    done
}
fails_closed() {
    local call
    all_pass "$1" "${HARMLESS[@]}" || return 1
    for call in "${REFUSING[@]}"; do
        ! calls "$1" "$call" || because "$call passes" || return 1
    done
}
must "a copy of the hook is installed" installs_copy
it "a sound hook passes each call" all_pass "$WRAPPER" "${REFUSING[@]}" "${HARMLESS[@]}"
bad_settings() {
    printf '# \xff\n' >"$TMP/settings" && fails_closed "$WRAPPER" &&
        fails_closed "$SCRIPTS/libvirt" && rm "$TMP/settings"
}
it "with unreadable settings no guest comes, and no running guest ends" bad_settings
broken_script() { echo 'not Python' >"$SCRIPTS/libvirt" && fails_closed "$WRAPPER"; }
it "...likewise with a broken script" broken_script
no_python() { echo '#!/no/python3' >"$SCRIPTS/libvirt" && fails_closed "$WRAPPER"; }
it "...likewise without Python" no_python
lost_script() { rm "$SCRIPTS/libvirt" && fails_closed "$WRAPPER"; }
it "...likewise with a lost script" lost_script
uninstalled() { rm -r "$SCRIPTS" && all_pass "$WRAPPER" "${REFUSING[@]}" "${HARMLESS[@]}"; }
it "each call passes once dfw is uninstalled" uninstalled
