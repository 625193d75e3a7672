#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Lets a release fill the state of host a of two, and saves it as a backup for state/old_states:
#     sudo selftests/data/releases/record_state.sh BUILT-SOURCE-OF-THE-RELEASE VERSION
# shellcheck disable=SC1090,SC2317
SAVED=$(cd "$(dirname "$0")" && pwd)/${2:?the version}.tar.gz
IFS=. read -r _ MINOR _ <<<"$2"
. "$(find "$1/selftests" -name cluster_lib.sh)"
need_root

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
policy() {
    cat <<END
group partners { }
profile default { $( ((MINOR > 4)) || echo flow-table 1024,) max-flows 500 }
tier base {
    web: allow in service tcp $1 applied-to tag role=web
    out: allow out
}
END
    ((MINOR < 3)) || cat <<END
tier acme applied-to tag role=web {
    acme-ssh: drop in service tcp 22
}
END
}
starts() {
    printf '%s\n' '[daemon]' 'log-limit = 500' >"$TMP/dfwd.conf"
    ((MINOR > 4)) || echo 'fast-path = off' >>"$TMP/dfwd.conf"
    cluster_hosts a b && dfwd_on a -c "$TMP/dfwd.conf" && syncd_on a && host_rise b &&
        cluster_init a && cluster_join a b && cluster_whole
}
fills() {
    apply_on a --wait 60 --comment first < <(policy 6000) &&
        apply_on a --wait 60 --comment second < <(policy 7000) &&
        apply_on a --wait 60 --comment unconfirmed --confirm 2s < <(policy 7500) && sleep 6 &&
        policy 8000 >"$TMP/staged.dfw" && runs a policy stage "$TMP/staged.dfw" &&
        runs a group add partners 192.0.2.0/24 2001:db8::1 192.0.2.77 &&
        runs a group del partners 2001:db8::1 && runs a block 198.51.100.1 &&
        runs a block 198.51.100.2 --for 60s && runs a uplink add up0 &&
        runs a bridge guard br0 --trust up0 && vm_on a 1 --tag role=web &&
        vm_on a 3 --tag role=db --shared-ip 10.9.0.9 --vlan 20 && vm_on b 2 --tag role=db &&
        sleep 5
}
follows() {
    mkdir -p "$TMP"/pve/{nodes/a/qemu-server,firewall} &&
        printf '%s\n' "name: shop" "net0: virtio=52:54:00:00:01:00,bridge=br0,firewall=1" \
            >"$TMP/pve/nodes/a/qemu-server/101.conf" &&
        printf '%s\n' "[OPTIONS]" "enable: 1" >"$TMP/pve/firewall/cluster.fw" &&
        printf '%s\n' "[OPTIONS]" "enable: 1" "[RULES]" "IN ACCEPT -p tcp -dport 4321" \
            >"$TMP/pve/firewall/101.fw" || return 1
    on a "$BUILD/dfw-follow" -i "${HOST_INSTANCE[a]}" proxmox "folder=$TMP/pve" node=a --once \
        >"$TMP/out" 2>&1 || because "dfw-follow: $(cat "$TMP/out")"
}
fills_more() {
    runs a token add bob --role viewer && runs a token revoke bob &&
        runs a quarantine vm3 && runs a token add ann --role editor --tier acme --for 3650d &&
        listen "${VM[1]}" 7000 && until_true 30 opens "$WIRE" "${VM_IP[1]}" 7000 && sleep 15
}
saves() {
    syncd_end_on a TERM && dfwd_end_on a TERM && cp -a "${HOST_STATE[a]}" "$TMP/state" &&
        tar -czf "$SAVED" --numeric-owner -C "$TMP" state dfwd.conf
}
must "the release forms a cluster" starts
must "it fills its state" fills
((MINOR < 4)) || must "with a guest of Proxmox VE" follows
((MINOR < 3)) || must "with a quarantine, a token and a flow" fills_more
must "that is saved" saves
