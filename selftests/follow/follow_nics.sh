#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A node of Proxmox VE has more NICs than dfwd has rule sets for. Each NIC has rules of its own.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2031,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"

PVE=$TMP/pve
NICS=2600
MOST=2187
# dfwd's service has enough open files for these. A test may have fewer.
(($(ulimit -Hn) >= 10 * MOST)) || MOST=$(($(ulimit -Hn) / 10))
follow() {
    in_host "$BUILD/dfw-follow" -i "$ID" --once proxmox "folder=$PVE" "node=$1" rules=guests \
        "max-nics=$MOST" 2>"$TMP/warnings" || because "$(tail -n 3 "$TMP/warnings")"
}
# guest ID MAC PORT
guest() {
    echo "net0: virtio=$2,bridge=vmbr0,firewall=1" >"$PVE/nodes/n1/qemu-server/$1.conf"
    printf '[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport %d\n' "$3" >"$PVE/firewall/$1.fw"
}
vports_are() { ctl -j vport list | jq -e "length == $1" >/dev/null; }

# One list makes the first vports, since that is faster than the follower's single additions.
begin() {
    local mac
    host_up && mkdir -p "$PVE"/nodes/n{1,2}/qemu-server "$PVE/firewall" && dfwd_start &&
        { many_profile && echo 'default in drop'; } | apply &&
        printf '[OPTIONS]\nenable: 1\n' >"$PVE/firewall/cluster.fw" && follow n2 || return 1
    for ((id = 1000; id < 1000 + NICS; id++)); do
        mac=02:00:00:01:${id:0:2}:${id:2}
        guest $id "$mac" $id
        echo "$id --dev tap${id}i0 --mac $mac --profile pve --tag dfw-follow=proxmox" \
            "--tag dfw-id=$id.net0 --vm-id proxmox/$id"
    done | sed -n "1,$((MOST - 3))p" >"$TMP/list"
    ctl vport apply "$TMP/list" >"$TMP/out" 2>&1 || because "$(tail -n 3 "$TMP/out")"
}
must "a node with $NICS stopped guests" begin
filled() { follow n1 && vports_are $((MOST - 1)) && grep -q "no vport yet" "$TMP/warnings"; }
must "the node takes as many NICs as it can, and names the others" filled
started() {
    vm_up 1 && ip -n "$HOST" link set tap1 down name tap9000i0 up && listen "${VM[1]}" 80 &&
        listen "${VM[1]}" 81 && guest 9000 "${VM_MAC[1]}" 80 && follow n1 && vports_are "$MOST" &&
        opens "$WIRE" "${VM_IP[1]}" 80 && closed "$WIRE" "${VM_IP[1]}" 81
}
must "a further guest that runs gets its rules" started
changed() {
    sed -i 's/-dport .*/-dport 81/' "$PVE"/firewall/[0-9]*.fw && follow n1 &&
        opens "$WIRE" "${VM_IP[1]}" 81 && closed "$WIRE" "${VM_IP[1]}" 80
}
it "the rules of all NICs change at once" changed
