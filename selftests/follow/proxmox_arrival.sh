#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the hookscript for Proxmox VE in a migration that cannot be prepared. That fails for only
# one of the guest's two NICs.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

mkdir -p "$TMP"/pve/nodes/{a,b}/{qemu-server,lxc}
ln -s nodes/b/qemu-server nodes/b/lxc "$TMP/pve"
printf '%s\n' "name: web" "net0: virtio=${VM_MAC[1]},bridge=br0" \
    "net1: virtio=${VM_MAC[2]},bridge=br0" >"$TMP/pve/nodes/a/qemu-server/100.conf"

# hook UNGUARDED: the guest begins to migrate to host b
hook() {
    on b env DFW_HOOK_SETTINGS=/dev/null DFW_HOOK_LOG="$TMP/no-log" DFW_HOOK_UNGUARDED="$1" \
        DFW_HOOK_INSTANCE="${HOST_INSTANCE[b]}" DFW_HOOK_DFWCTL="$DFWCTL" \
        DFW_HOOK_PVE="$TMP/pve" PVE_MIGRATED_FROM=a "$ROOT/contrib/hooks/proxmox" 100 pre-start
}
# lists NAMES [OPTION]: host b lists these vports
lists() {
    local said
    said=$(ctl_on b -j vport list "${@:2}" | jq -r 'map(.name) | sort | join(" ")')
    [[ $said == "$1" ]] || because "host b lists: $said"
}

begin() {
    cluster_up a b c && vm_on a 1 && vm_on a 2 && until_true 30 lists "vm1 vm2" &&
        ctl_on a migrate prepare vm2 --to c >/dev/null
}
must "the second vport is migrating to a third host" begin
rolls_back() {
    refuses 1 "cannot migrate" hook refuse && lists "" --local &&
        ctl_on a -j migrate status vm1 | jq -e '.phase == "none"' >/dev/null
}
it "the hook refuses the migration, and rolls back the first vport" rolls_back
# The destination takes a new vport over from its dfwd only when the source asks again.
never_asked_again() {
    local status
    until_true 30 is_at_rest || return 1
    kill -STOP "${DFWD_PIDS[b]}"
    background prepare ctl_on a migrate prepare vm1 --to b
    until_true 30 not is_at_rest && nap 1
    kill -STOP "${SYNCD_PIDS[a]}"
    nap 0.5
    kill -CONT "${DFWD_PIDS[b]}"
    until_true 30 lists vm1 --local && background rollback ctl_on b migrate rollback vm1 &&
        until_true 30 lists "" --local && not grep -q "has not come" "$TMP/dfwsyncd-b.log"
    status=$?
    kill -CONT "${SYNCD_PIDS[a]}"
    cluster_whole && ctl_on a migrate rollback vm1 >/dev/null 2>&1
    ((status == 0)) && until_true 30 is_at_rest && until_true 30 lists "" --local
}
is_at_rest() { ctl_on a -j migrate status vm1 | jq -e '.phase == "none"'; }
it "a rollback removes the vport if the source fell silent while dfwd made it" never_asked_again
stalls_source() {
    until [[ -d /sys/fs/bpf/dfw/${HOST_INSTANCE[b]}/vports/vm1 ]]; do nap 0.005; done
    kill -STOP "${SYNCD_PIDS[a]}"
}
stalled_source() {
    local status
    background stall stalls_source
    # The reason depends on whether the source has answered for the second vport.
    refuses 1 "cannot migrate|migrating guest has not come" hook refuse && lists "" --local
    status=$?
    kill -CONT "${SYNCD_PIDS[a]}"
    ((status == 0)) && cluster_whole
}
it "so it does if the source falls silent once that vport is made" stalled_source
allowed() { refuses 0 "runs all the same" hook allow && lists "vm1 vm2" --local; }
it "with UNGUARDED=allow, the guest migrates with its vports" allowed
