#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Lets a release fill its databases on host a of two, and saves them for state/migrations:
#     sudo DFW_BUILD=FOLDER-OF-THE-RELEASE selftests/data/releases/record.sh VERSION
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2119,SC2317
SAVED=$(cd "$(dirname "$0")" && pwd)/${1:?the version}
. "$(dirname "$0")/../../support/cluster_lib.sh"
need_root

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
follows() {
    mkdir -p "$TMP/pve/nodes/a/qemu-server" &&
        printf '%s\n' "name: shop" "net0: virtio=52:54:00:00:01:00,bridge=br0" "tags: env-prod" \
            "net1: virtio=52:54:00:00:01:01,bridge=br0" "ipconfig0: ip=10.9.0.1/24" \
            >"$TMP/pve/nodes/a/qemu-server/101.conf" &&
        saying on a "$BUILD/dfw-follow" -i "${HOST_INSTANCE[a]}" proxmox "folder=$TMP/pve" node=a \
            rules=none --once
}
fills() {
    cluster_hosts a b && host_rise a && host_rise b && cluster_init a && cluster_join a b &&
        cluster_whole && apply_on a --wait 60 <<END || return 1
group partners { }
web: allow in service tcp 7000 applied-to tag role=web
END
    runs a group add partners 192.0.2.0/24 && vm_on a 1 --tag role=web && vm_on b 2 --tag role=db &&
        listen "${VM[1]}" 7000 && until_true 30 opens "$WIRE" "${VM_IP[1]}" 7000 &&
        runs a vport add gone --dev tap9 --mac 52:54:00:00:09:00 --tag role=old &&
        runs a vport del gone && follows && runs a vport set shop --tag +env=test,+zone=pci &&
        runs a machine add nas1 --ip 10.20.0.50 --tag app=shop,role=storage &&
        runs a machine add nas2 --ip 10.20.0.51 && runs a machine del nas2 && nap 15
}
saves() {
    local file
    syncd_end_on a TERM && dfwd_end_on a TERM && mkdir -p "$SAVED" || return 1
    for file in state.db sync/sync.db flows.db; do
        install -m 644 "${HOST_STATE[a]}/$file" "$SAVED" || return 1
    done
}
must "the release fills its databases" fills
must "they are saved" saves
