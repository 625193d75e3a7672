#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-follow beside a real libvirtd, on two hosts. The guests run their BIOS and nothing else.
# shellcheck source=selftests/support/libvirt_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "${BASH_SOURCE[0]}")/../support/libvirt_lib.sh"

follower_on() {
    background "follower-$1" on "$1" "$BUILD/dfw-follow" -i "${HOST_INSTANCE[$1]}" -v libvirt \
        "etc=$TMP/libvirt-$1/etc" "run=$TMP/libvirt-$1/run"
}
# becomes HOST FILTER COMMAND..: the filter of jq soon holds for the answer of dfwctl
becomes() {
    answers() { { ctl_on "$1" -j "${@:3}" || :; } | jq -e "$2"; }
    until_true 40 answers "$@" ||
        because "not $2: $(ctl_on "$1" "${@:3}" 2>&1; tail -n 4 "$TMP"/follower-?)"
}
vports_are() { becomes a "map(\"\(.name) \(.host) \(.state)\") | sort == $1" vport list; }
tells() { virsh_on "$@" >"$TMP/out" 2>&1 || because "virsh $2: $(cat "$TMP/out")"; }

begin() {
    cluster_up a b || return 1
    for host in a b; do
        mkdir -p "$TMP/libvirt-$host/etc/qemu" && libvirtd_on $host && follower_on $host || return 1
    done
    apply_on a --wait 60 <<<"default in drop"
}
must "two hosts with libvirtd and a follower" begin
defined() {
    guest a old 01 "<dfw:vport xmlns:dfw='urn:dfw' ip='10.77.0.1' tag='app=old'/>" &&
        vports_are '["old a no device"]' && tells a domrename old web &&
        vports_are '["web a no device"]'
}
it "a domain has its vport when it is defined, and after a new name" defined
changed() {
    starts a web && guarded a web &&
        tells a metadata web urn:dfw --key dfw --live --config --set "<vport tag='app=web'/>" &&
        becomes b '.tags.app == "web" and .ips == []' vport show web
}
it "the tags of a running guest follow" changed
plugged() {
    tells a attach-interface web bridge br0 --model virtio --mac 52:54:00:00:77:11 --live &&
        vports_are '["web a enforcing", "web:1 a enforcing"]'
}
it "a NIC that is plugged in gets a vport" plugged
# migrates FROM TO
migrates() {
    local uuid
    uuid=$(ctl_on a -j vport show web | jq .uuid)
    tells "$1" migrate --live --persistent --undefinesource web \
        "qemu+unix:///system?socket=$TMP/libvirt-$2/run/libvirt-sock" "tcp://${HOST_ADDRESS[$2]}" &&
        vports_are "[\"web $2 enforcing\", \"web:1 $2 enforcing\"]" &&
        becomes a ".uuid == $uuid and .tags.app == \"web\"" vport show web &&
        becomes "$1" 'length == 0' vport list --local
}
it "the vports migrate with their guest" migrates a b

hooks_are() { sed -i "s| exec [^ ]*| exec $1|" "$TMP"/libvirt-[ab]/etc/hooks/qemu; }
# The migration is too slow to end. Meanwhile the source must keep the vports. The target has
# removed its domain only when virsh has ended.
aborted() {
    tells b migrate-setspeed web 1 &&
        background migration virsh_on b migrate --live web \
            "qemu+unix:///system?socket=$TMP/libvirt-a/run/libvirt-sock" \
            "tcp://${HOST_ADDRESS[a]}" &&
        becomes a '.role == "prepared"' migrate status web:1 &&
        tells b domjobabort web && not wait "$LAST" &&
        becomes a 'length == 0' vport list --local && runs b web &&
        tells b migrate-setspeed web 1000 &&
        vports_are '["web b enforcing", "web:1 b enforcing"]'
}
unhooked() { hooks_are true && aborted; }
it "without a hook, a migration that is aborted leaves the vports on its source" unhooked
it "...and one that ends takes them along" migrates b a
it "...and so does the way back" migrates a b
restored() {
    guest b broken 02 && becomes b '.macs != []' vport show broken && guest b copy 02 &&
        starts b copy && is_served copy && stops b copy && starts b broken && is_served broken &&
        stops b broken && tells b undefine broken && tells b undefine copy
}
is_served() {
    becomes b '.state == "enforcing" and .tags["dfw-quarantine"] == null' vport show "$1"
}
it "without a hook, a restored guest and its original run in turn with one MAC" restored
hooks_are "$ROOT/contrib/hooks/libvirt"
twice() {
    stops b web && vports_are '["web b no device"]' &&
        virsh_on b dumpxml web >"$TMP/web.xml" && tells a define "$TMP/web.xml" && starts a web &&
        vports_are '["web a enforcing"]' && stops a web
}
it "a domain that two hosts define has its vport where it starts" twice
undefined() {
    tells a undefine web && vports_are '["web b no device"]' && tells b undefine web &&
        vports_are '[]' && becomes a 'all(.name | test("follower") | not)' doctor
}
it "the vport goes with the last definition" undefined

# ---- a cloud -------------------------------------------------------------------------------------

# The cloud's own hook changes the XML of a migrating domain, as that of CloudStack does.
# shellcheck disable=SC2016
beside_its_hook() {
    local host dir
    printf '%s\n' '#!/bin/sh' '[ "$2" != migrate ] || sed "s/<title>new/<title>moved/"' >"$TMP/hook"
    for host in a b; do
        dir=$TMP/libvirt-$host
        cat "$TMP/hook" >"$dir/etc/hooks/qemu" &&
            saying on $host "$BUILD/dfw-follow" -i "${HOST_INSTANCE[$host]}" libvirt --setup \
                "etc=$dir/etc" "run=$dir/run" && cmp "$TMP/hook" "$dir/etc/hooks/qemu" &&
            sed -i "1a export DFW_HOOK_SETTINGS=$dir/settings" "$dir/etc/hooks/qemu.d/dfw" ||
            return 1
    done
}
must "--setup installs the hook beside a cloud's" beside_its_hook
# deploys HOST DIGIT: a transient domain without dfw's metadata, whose UUID ends in the digit
deploys() {
    sed "s|</name>|&<title>new</title><uuid>00000000-0000-4000-8000-00000000000$2</uuid>|
        s|<name>copy|<name>one-4$2|" "$TMP/copy.xml" >"$TMP/cloud.xml" &&
        tells "$1" create "$TMP/cloud.xml" && guarded "$1" "one-4$2"
}
rounds() {
    for host in a b; do
        saying on $host "$BUILD/dfw-follow" -i "${HOST_INSTANCE[$host]}" libvirt --once \
            "etc=$TMP/libvirt-$host/etc" "run=$TMP/libvirt-$host/run" || return 1
    done
}
# lasts HOST STATE
lasts() {
    vports_are "[\"one-42 $1 $2\"]" && rounds &&
        becomes a '[.tags.app, .ips, .networks] == ["web", ["10.0.0.42"], ["shop"]]' \
            vport show one-42
}
given() {
    deploys a 2 && saying ctl_on a vport set one-42 --tag app=web --ip 10.0.0.42 --network shop &&
        lasts a enforcing
}
must "an operator's tag, address and network stay with a cloud's domain" given
restarts() {
    stops "$1" one-42 && rounds && vports_are '[]' && deploys "$2" 2 && lasts "$2" enforcing
}
it "...through a restart" restarts a a
it "...also on another host" restarts a b
moves() {
    tells b migrate --live one-42 "qemu+unix:///system?socket=$TMP/libvirt-a/run/libvirt-sock" \
        "tcp://${HOST_ADDRESS[a]}" && lasts a enforcing &&
        [[ $(virsh_on a desc one-42 --title) == moved ]]
}
it "...and through a live migration, in which the cloud's hook has its effect" moves
reused() {
    stops a one-42 && rounds && vports_are '[]' && deploys b 3 &&
        vports_are '["one-43 b enforcing"]' &&
        becomes a '.tags.app == null and .ips == []' vport show one-43 && stops b one-43 &&
        vports_are '[]'
}
it "another domain with its MAC inherits nothing, and leaves no vport behind" reused
