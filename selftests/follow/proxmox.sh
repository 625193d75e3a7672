#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The hookscript for Proxmox VE, with configurations as its manual has them: the vport is there
# before the device.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
space_add "$HOST"

mkdir -p "$TMP"/pve/nodes/{n1,n2}/{qemu-server,lxc}
ln -s nodes/n1/qemu-server nodes/n1/lxc "$TMP/pve"
cat >"$TMP/pve/qemu-server/100.conf" <<'END'
boot: order=scsi0;net0
ipconfig0: ip=10.77.0.1/24,gw=10.77.0.254,ip6=fd77::1/64
name: web1
net0: virtio=BC:24:11:00:77:01,bridge=vmbr0,firewall=1
net1: virtio=BC:24:11:00:77:11,bridge=vmbr1,trunks=10;20,mtu=1
tags: app-web;prod

[before-upgrade]
name: old
net0: virtio=BC:24:11:00:77:99,bridge=vmbr0
END
cat >"$TMP/pve/lxc/101.conf" <<'END'
hostname: db1
net0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:77:02,ip=10.77.0.2/24,ip6=auto,type=veth
END
printf '%s\n' "INSTANCE=$ID" "DFWCTL=$DFWCTL" "LOG=$TMP/log" >"$TMP/settings"
hook() {
    nsenter --net="/run/netns/$HOST" env DFW_HOOK_SETTINGS="$TMP/settings" DFW_HOOK_PVE="$TMP/pve" \
        "$ROOT/contrib/hooks/proxmox" "$@" >"$TMP/out" 2>&1
}
has() {
    local said
    said=$(ctl -j vport show "$1" |
        jq -c '[.dev, .macs, .ips, (.tags | del(.["dfw-follow", "dfw-id"]))]')
    jq -e ". == $2" <<<"$said" >/dev/null || because "$1 is $said"
}

closed() {
    ! hook 100 pre-start && grep -q "100 does not start: .*dfwd" "$TMP/out" ||
        because "it starts: $(cat "$TMP/out")"
}
it "without dfwd a VM does not start" closed
must "dfwd starts" dfwd_start
proposed() {
    hook list &&
        ctl -j vport apply --dry-run "$TMP/out" |
            jq -e '(.added | sort) == ["db1", "web1", "web1:1"]' >/dev/null ||
        because "$(cat "$TMP/out")"
}
it "vports are proposed for the machines that have none, as a file" proposed
twins() {
    sed s/77:02/77:03/ "$TMP/pve/lxc/101.conf" >"$TMP/pve/lxc/109.conf" && hook list &&
        rm "$TMP/pve/lxc/109.conf" && grep -q '^# .*10.77.0.2 belongs to vport db1' "$TMP/out" &&
        grep -qx 'db1-2 --mac [^ ]*:03 --dev veth109i0 --vm db1 --vm-id proxmox/109' "$TMP/out" ||
        because "$(cat "$TMP/out")"
}
it "a clone is proposed under another name, and without its original's address" twins
TAGS='{"app": "web", "app-web": "yes", "dfw-siblings": "100", "prod": "yes"}'
vm() {
    hook 100 pre-start || because "$(cat "$TMP/out")" || return 1
    has web1 '["tap100i0",["bc:24:11:00:77:01"],["10.77.0.1","fd77::1"],'"$TAGS]" &&
        has web1:1 '["tap100i1",["bc:24:11:00:77:11"],[],'"$TAGS]"
}
it "a VM has a vport for each NIC, by its configuration" vm
vlans_are() {
    [[ $(ctl -j vport show "$1" | jq -c .vlans) == "$2" ]] || because "$(ctl vport show "$1")"
}
trunks() {
    vlans_are web1 '[]' && vlans_are web1:1 '[10,20]' &&
        sed -i 's/trunks=10;20/trunks=2;100-4094/' "$TMP/pve/qemu-server/100.conf" &&
        hook 100 pre-start && vlans_are web1:1 '[2,"100-4094"]'
}
it "the trunks of a NIC are the VLANs of its vport, also after a change" trunks
no_trunks() {
    sed -i 's/,trunks=[^,]*//' "$TMP/pve/qemu-server/100.conf" && hook 100 pre-start &&
        vlans_are web1:1 '[]'
}
it "a NIC that has lost its trunks loses those VLANs" no_trunks
container() {
    hook 101 pre-start && has db1 '["veth101i0",["bc:24:11:00:77:02"],["10.77.0.2"],{}]' ||
        because "${FAIL_REASON:-$(cat "$TMP/out")}"
}
it "a container, too" container
comes() {
    on_it() { ctl vport on tap100i0 --wait 5 | grep -q web1; }
    ip -n "$HOST" tuntap add tap100i0 mode tap && on_it || because "$(ctl vport list)"
}
it "its device is enforced when it comes" comes
known() { hook list && [[ ! -s $TMP/out ]] || because "$(cat "$TMP/out")"; }
it "no vport is proposed when all machines have one" known
again() {
    hook 100 pre-start && hook 100 post-stop &&
        has web1 '["tap100i0",["bc:24:11:00:77:01"],["10.77.0.1","fd77::1"],'"$TAGS]"
}
it "the next start changes nothing" again
# guest NODE ID NAME LAST TAGS: its MAC and its address end in LAST
guest() {
    printf '%s\n' "name: $3" "net0: virtio=BC:24:11:00:78:$4,bridge=vmbr0" "tags: $5" \
        "ipconfig0: ip=10.78.0.$4/24" >"$TMP/pve/nodes/$1/qemu-server/$2.conf"
}
starts() { hook "$1" pre-start || because "$(cat "$TMP/out")"; }
arrives() {
    guest n2 102 app 12 test && PVE_MIGRATED_FROM=n2 starts 102 &&
        has app '["tap102i0",["bc:24:11:00:78:12"],["10.78.0.12"],{"test":"yes"}]'
}
it "a VM arrives while its configuration is still in the folder of another node" arrives
changed() {
    guest n2 102 app 12 prod && starts 102 &&
        has app '["tap102i0",["bc:24:11:00:78:12"],["10.78.0.12"],{"prod":"yes"}]'
}
it "a start takes the tags that the VM has now" changed
same_name() {
    guest n1 103 app 13 prod && starts 103 &&
        has app-2 '["tap103i0",["bc:24:11:00:78:13"],["10.78.0.13"],{"prod":"yes"}]'
}
it "two VMs may have one name" same_name
same_number() {
    guest n1 103 mail 14 "" && starts 103 &&
        has mail '["tap103i0",["bc:24:11:00:78:14"],["10.78.0.14"],{}]' &&
        not ctl vport show app-2 2>/dev/null
}
it "a new VM may have the number of a destroyed one" same_number

follows() {
    in_host "$BUILD/dfw-follow" -i "$ID" --once proxmox "folder=$TMP/pve" node=n1 rules=none
}
pins() {
    ip netns exec "${ID}g" ping -c 1 -W 0.2 10.78.0.1
    [[ $(ctl vport show iso) == *10.78.0.20* ]] && ctl vport set iso --pin
}
pinned() {
    local mac=bc:24:11:00:78:20
    printf 'name: iso\nnet0: virtio=%s,bridge=vmbr0\n' $mac >"$TMP/pve/qemu-server/110.conf" &&
        space_add "${ID}g" && apply <<<"default allow" &&
        ip -n "$HOST" link add tap110i0 up type veth peer eth0 address $mac netns "${ID}g" &&
        ip -n "${ID}g" address add 10.78.0.20/24 dev eth0 &&
        ip -n "${ID}g" link set eth0 up &&
        follows && until_true 20 pins && follows &&
        [[ $(ctl -j vport show iso | jq -c .ips) == *'"10.78.0.20"'* ]] ||
        because "$(ctl vport show iso)"
}
it "the follower keeps an address that the operator has pinned" pinned

adds_nic() {
    echo "net$1: virtio=bc:24:11:00:79:0$1,bridge=vmbr0" >>"$TMP/pve/qemu-server/111.conf"
}
adopts() { hook list && grep '^lab' "$TMP/out" | ctl vport apply - >/dev/null; }
is_tagged() {
    [[ $(ctl -j vport show "$1" | jq -r .tags.env) == test ]] || because "$(ctl vport list)"
}
adopted_later() {
    echo "name: lab" >"$TMP/pve/qemu-server/111.conf" && adds_nic 0 && adopts &&
        ctl vport set lab --tag +env=test &>/dev/null && adds_nic 1 && adopts && is_tagged lab:1
}
it "a NIC that is adopted later gets the tags of its VM" adopted_later
hooked_later() { adds_nic 2 && hook 111 pre-start && is_tagged lab:2; }
it "...and so does one that the hook adds" hooked_later
