#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs the commands of docs/how-to/leave-vmware.md with an export of 300 VMs. The wire has the
# addresses of the originals. shop-app1 (VM 2) has moved to host b, and shop-web1 (VM 1) moves to a.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/manual_lib.sh
. "$HERE/support/manual_lib.sh"
need_root
PAGE=how-to/leave-vmware.md
WEB=${VM_IP[1]} APP=${VM_IP[2]} DB=${VM_IP[3]} TESTER=10.77.0.4
export NSX=http://127.0.0.1:8443 HOME=$TMP no_proxy=127.0.0.1
cd "$TMP" || exit 1
touch .netrc

printed() { grep -q -- "$1" out || because "\"$1\" is not in: $(cat out)"; }
says() { ctl_on "$1" "${@:3}" >out 2>&1; printed "$2"; }
# original up|down ADDRESS
original() {
    [[ $1 == up ]] && in_wire ip addr add "$2/32" dev w0 || in_wire ip addr del "$2/32" dev w0
    ip -n "${VM[2]}" neigh flush all && in_wire ip neigh flush all
}
# from ADDRESS TO PORT: an original opens a connection
from() { probe_says succeeded "$WIRE" nc -nvz -w 3 -s "$1" "$2" "$3"; }
# copy HOST N NAME: a stopped copy, of which dfw knows only the MAC
copy() { vm_space "$2" && runs "$1" vport add "$3" --dev "tap$2" --mac "${VM_MAC[$2]}" --adopt 0; }

begin() {
    cluster_hosts a b && host_rise a && host_rise b && cluster_init a &&
        INVITE=--operator cluster_join a b && cluster_whole && on a ip link set lo up &&
        background manager on a "$HERE/support/nsx_manager.py" 8443 300 "$TMP/patch" &&
        until_true 30 tcp_listens "${HOST_SPACE[a]}" 8443
}
must "two hosts form a cluster" begin

imports() {
    types Export && types Import 1 1 && printed " 0 differ" && types Import 2 2 &&
        printed "machines outside 300" && types Import 3 && runs b machine show shop-web1 &&
        printed "${VM_MAC[1]}"
}
must "the export becomes a policy and 300 machines outside" imports

earlier_wave() {
    runs a wave add zero shop-app1 && copy b 2 vm-102 && vm_cable b 2 && listen "${VM[2]}" 8080 &&
        original up "$WEB" && original up "$TESTER" && until_true 30 from "$WEB" "$APP" 8080 &&
        closed "$WIRE" "$APP" 8080 -s "$TESTER"
}
must "a VM that has moved under another name admits the originals that NSX admits" earlier_wave

stopped_copy() {
    copy a 1 SHOP-WEB1 && until_true 30 says b "is stopped" machine show shop-web1 &&
        from "$WEB" "$APP" 8080 && runs b status
}
it "a stopped copy disturbs nothing" stopped_copy

unannounced() {
    original down "$WEB" && vm_cable a 1 && listen "${VM[1]}" 443 &&
        until_true 30 says b "dfwctl wave add late shop-web1" status &&
        not ip netns exec "${VM[1]}" nc -z -w 1 "$APP" 8080 &&
        says b "dfw/unannounced" trace --from "$WIRE_IP6" --to SHOP-WEB1 https &&
        ip -n "${VM[1]}" link del eth0
}
it "a guest that comes unannounced is in quarantine, and status names the command" unannounced

groups() {
    jq -r '.children[].children[].Group | "\(.id)=\(.expression[-1].ip_addresses | join(","))"' \
        patch | sort | xargs
}
other_half() {
    types "Announce a wave" && printed "1 machine now announced: shop-web1" &&
        types "Update NSX's groups" || return 1
    [[ $(groups) == "prod=$WEB,$APP shop-app=$APP shop-by-name=$WEB shop-web=$WEB" ]] ||
        because "$(groups)"
}
it "NSX gets the addresses of the announced and the moved VMs, by group" other_half

moves() {
    vm_cable a 1 && until_true 30 says a "moved in" wave list first &&
        opens "${VM[1]}" "$APP" 8080 && opens "$WIRE" "$WEB" 443 &&
        closed "$WIRE" "$WEB" 443 -s "$TESTER" && closed "${VM[1]}" "$APP" 5432 &&
        says a "by-name" trace --from SHOP-WEB1 --to shop-db1 ssh && types Move &&
        printed "$(sed -n 's/^    \(first  \)/\1/p' "$ROOT/docs/$PAGE")" && runs b status
}
it "an announced guest has its machine's tags, name and address" moves

second_import() {
    jq '.results[0].tags += [{scope: "security", tag: "isolated"}]' vms.json >next &&
        mv vms.json first && mv next vms.json && types Import &&
        closed "${VM[1]}" "$APP" 8080 && mv first vms.json && types Import 1 1 &&
        refuses 2 "lost-denial" ctl_on a vm import inventory.json --outside &&
        runs a vm import inventory.json --outside --force=lost-denial &&
        opens "${VM[1]}" "$APP" 8080
}
it "a tag that NSX adds or removes reaches a VM that has moved" second_import

falls_back() {
    ip -n "${VM[1]}" link del eth0 && original up "$WEB" && from "$WEB" "$APP" 8080 &&
        until_true 30 says b "is stopped" wave list first && from "$WEB" "$APP" 8080 &&
        refuses 2 "have not moved in" ctl_on a wave finish first && runs b status
}
it "after a fallback the original has its rights" falls_back

in_pipeline() {
    echo 'assert drop from tag env=test to tag env=prod' >>site.dfw &&
        types "Test the policy meanwhile" &&
        sed 's/ drop from test to prod/ allow from test to prod/' site.dfw >wrong.dfw &&
        not "$DFWCTL" policy test wrong.dfw --vports vports.json --inventory inventory.json >out &&
        printed "is broken: from machine/app" &&
        saying "$DFWCTL" policy test site.dfw --inventory inventory.json && printed unproven &&
        runs a machine list -j && mv out machines.json || return 1
    for words in "policy diff site.dfw wrong.dfw" \
        "report site.dfw -o r.html"; do
        # shellcheck disable=SC2086
        saying "$DFWCTL" $words --vports vports.json --inventory machines.json || return 1
    done
    grep -q "machine" r.html &&
        echo 'tier mine { typo: allow from tag app=none to shop-db }' >>site.dfw &&
        saying "$DFWCTL" -j policy lint site.dfw --vports vports.json --inventory inventory.json &&
        printed typo && not grep -q app7-sql out
}
it "the analyses know the machines outside without a daemon" in_pipeline

finishes() {
    original down "$WEB" && vm_cable a 1 && opens "${VM[1]}" "$APP" 8080 &&
        until_true 30 says b "$WEB" vport list && until_true 30 says a "moved in" wave list first &&
        types "Finish a wave" &&
        until_true 30 says b "tags.tier *web *operator" vm show SHOP-WEB1 &&
        opens "${VM[1]}" "$APP" 8080 && says a "by-name" trace --from SHOP-WEB1 --to "$DB" ssh &&
        types Import 2 2 && printed "moved in for good: shop-web1" &&
        refuses 2 "no machine" ctl_on b machine show shop-web1 && runs b status
}
it "a finished VM keeps its tags and its name, and an import leaves it alone" finishes

rvtools() {
    cat >vNetwork.csv <<END
VM;Powerstate;Template;NIC label;Network;Mac Address;IPv4 Address;IPv6 Address;Cluster
File Server;poweredOn;False;Network adapter 1;LAN;00:50:56:AB:00:01;10.78.0.1;fe80::1, fd78::1;north
File Server;poweredOn;False;Network adapter 2;Backup;00:50:56:ab:00:02;10.79.0.1;;north
Archive;poweredOff;False;Network adapter 1;LAN;00:50:56:ab:00:03;;;north
Golden;poweredOff;True;Network adapter 1;LAN;00:50:56:ab:00:04;;;north
END
    cat >vInfo.csv <<END
VM;Powerstate;Template;Primary IP Address;Cluster
File Server;poweredOn;False;10.78.0.1;north
Archive;poweredOff;False;;north
Golden;poweredOff;True;;north
END
    types "Without NSX" && runs b -j machine show File_Server &&
        saying jq -e '.ips == ["10.78.0.1", "fd78::1", "10.79.0.1"] and .tags.cluster == "north" and
            .macs == ["00:50:56:ab:00:01", "00:50:56:ab:00:02"]' <<<"$(cat out)" &&
        runs b wave add later Archive && refuses 2 "no machine" ctl_on b machine show Golden
}
it "RVTools' sheets give a machine all its NICs, also a stopped one" rvtools
