#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs the commands of docs/how-to/inventory.md on two hosts. web1 runs on a and db1 on b. The wire
# has the addresses of the machines outside.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
# shellcheck source=selftests/support/manual_lib.sh
. "$HERE/support/manual_lib.sh"
need_root
PAGE=how-to/inventory.md
ERP=10.77.0.200
cd "$TMP" || exit 1

cp "$HERE"/data/inventories/* .
sed -n '/^    name,/,/^$/s/^    //p' "$ROOT/docs/$PAGE" >tags.csv
cat >site.dfw <<END
default in drop
default out allow
shop: allow from any-vport to any-vport same app service tcp 5432
prod: allow in from tag env=prod service tcp 443
pci: allow in from tag netbox=pci service tcp 8443
nfs: allow out to tag role=storage service tcp 2049
END

# named_vm HOST N NAME [option of vport add]..
named_vm() {
    vm_space "$2" && vm_cable "$1" "$2" &&
        runs "$1" vport add "$3" --dev "tap$2" --mac "${VM_MAC[$2]}" --ip "${VM_IP[$2]}" \
            --adopt 0 "${@:4}"
}
printed() { grep -q "$1" out || because "\"$1\" is not in: $(cat out)"; }
# has_tags vm|machine NAME JSON
has_tags() {
    runs b -j "$1" show "$2" || return 1
    jq -e --argjson tags "$3" '.tags == $tags' out >/dev/null ||
        because "$(cat out)"
}
begin() {
    cluster_hosts a b && host_rise a && host_rise b && cluster_init a &&
        INVITE=--operator cluster_join a b && cluster_whole &&
        named_vm a 1 web1 && named_vm b 2 db1 --tag env=test &&
        runs a policy apply site.dfw --wait 60 && until_true 30 runs a vm show db1 &&
        listen "${VM[2]}" 5432 && listen "${VM[2]}" 443 && listen "${VM[2]}" 8443 &&
        in_wire ip addr add "$ERP/24" dev w0 &&
        in_wire ip route replace 10.77.0.0/24 dev w0 src "$ERP"
}
must "two hosts have a VM each" begin

dry_run() {
    types "Import a spreadsheet" 1 1 && mv out shown &&
        saying diff shown <(sed -n 's/^    \(VM \|rows: \)/\1/p' "$ROOT/docs/$PAGE") &&
        closed "${VM[1]}" "${VM_IP[2]}" 5432
}
it "the dry run prints what the page shows, and opens nothing" dry_run
spreadsheet() {
    types "Import a spreadsheet" 2 && has_tags vm db1 '{"app": "shop"}' &&
        opens "${VM[1]}" "${VM_IP[2]}" 5432
}
it "the tags of a spreadsheet open a connection between the hosts" spreadsheet

netbox_csv() {
    closed "$WIRE" "${VM_IP[2]}" 443 && types "Import from NetBox" 1 1 &&
        printed "not used: Status, Site" &&
        has_tags machine erp1.example.org '{"role": "Web server", "env": "prod"}' &&
        opens "$WIRE" "${VM_IP[2]}" 443 && closed "$WIRE" "${VM_IP[2]}" 8443 &&
        opens "${VM[1]}" "${VM_IP[2]}" 8443
}
it "NetBox's CSV tags the VMs, and makes a machine outside that a rule by tag admits" netbox_csv
netbox_json() {
    types "Import from NetBox" 2 &&
        has_tags machine erp1.example.org '{"role": "web-server", "env": "prod"}' &&
        types "Import from NetBox" 2 && printed "VMs 0, machines outside 0"
}
it "NetBox's JSON replaces those tags, and a repetition changes nothing" netbox_json

machine() {
    types "Give tags to a machine outside" 1 4 && printed nfs &&
        types "Give tags to a machine outside" 5 &&
        refuses 2 "no machine" ctl_on b machine show nas1
}
it "a machine is added, traced and deleted" machine
