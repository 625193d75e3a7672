#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw takes the place of pve-firewall on the test bed, and gives it back, despite obstacles.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
pve_up

# refused PATTERN HOST command...
refused() {
    not on "${@:2}" >"$TMP/out" 2>&1 && grep -Eq -- "$1" "$TMP/out" ||
        because "${*:2}: no refusal with \"$1\": $(cat "$TMP/out")"
}
OPEN='any(.problems[]; .name == "node-open")'

# ---- The way in ----------------------------------------------------------------------------------

neither() {
    runs c status && on c systemctl stop pve-firewall && holds c "$OPEN" status &&
        not ctl_on c status >/dev/null && on c systemctl start pve-firewall &&
        holds c "$OPEN | not" status && runs c status
}
scenario "a node that neither firewall filters is an error in status" neither
expires() {
    pve_declares_setup
    pve_declares_undo
    saying on a dfw-follow proxmox --setup --confirm 1h && not pve_firewall_runs a &&
        saying on a ls /run/pve-firewall-stopped && says_no PVEFW on a iptables -S &&
        on a kill "$(on a pgrep -f await-confirmation)" &&
        on a sed -Ei 's/("confirm_until":)[0-9]+/\11/' /var/lib/dfw/default/setup-proxmox.json &&
        on a systemctl start dfw-follow-confirm && holds a '.followers == []' status &&
        pve_firewall_runs a
}
scenario "at its deadline, the service undoes a setup and brings pve-firewall back" expires
shut_ports() {
    local rule
    declares '^warning: b: dfwsyncd: '
    pve_rules cluster && until_true 60 says_no 7472 on b iptables-save && pve_setup a &&
        refused "IN ACCEPT" b dfw-follow proxmox --setup &&
        rule=$(grep -o "IN ACCEPT.*" "$TMP/out") && pve_firewall_runs b &&
        refused "has failed" b dfw-follow proxmox --confirm && pve_rules cluster "$rule" &&
        pve_setup b && not pve_firewall_runs b
}
scenario "a setup fails at closed ports, and succeeds with the rule that it names" shut_ports

# ---- Any node may be down ------------------------------------------------------------------------

founder_down() {
    pve_declares_down a
    qm_migrate web1 b && pve_off a && pve_setup c && not pve_firewall_runs c &&
        qm_create app1 3 c && qm_start app1 c
}
scenario "while the founder is down, a node joins, and a new guest has its network" founder_down
edits() {
    pve_declares_down a
    listen "${VM[3]}" 81 && opens "$WIRE" "${VM_IP[3]}" 81 &&
        qm_rules app1 "IN DROP -p tcp -dport 81" && until_true 30 closed "$WIRE" "${VM_IP[3]}" 81 &&
        qm_migrate db1 c
}
scenario "...an edit holds, and a guest migrates" edits
returns() {
    pve_declares_boot a
    pve_boot a && holds a '[.hosts[].state] == ["alive", "alive", "alive"]' cluster status &&
        runs a cluster renew c && not pve_firewall_runs a && qm_migrate web1 a
}
scenario "the founder returns, and its CA knows the new node" returns

# ---- The way out ---------------------------------------------------------------------------------

scenario "after a reboot, --undo leaves the guests filtered" pve_undo a
unbridged() {
    on c rm "$PVE_FLAG" && qm_create old1 4 c && qm_start old1 c
}
scenario "a guest starts without a firewall bridge" unbridged
stays() {
    pve_declares_undo
    refused "firewall bridge.*: 104$" c dpkg --remove dfw-api dfw-export dfw-sync dfw &&
        is_enforced old1 c && saying on c sh -c 'dpkg -i packages/dfw-sync*.deb'
}
scenario "the undo refuses and names that guest, so the package stays" stays
comes_back() {
    qm_migrate old1 b && pve_undo c && pve_undo b && qm_migrate db1 b && qm_migrate web1 b
}
scenario "after --undo on all nodes, guests return to where they once ran" comes_back
removed() {
    pve_declares_undo
    pve_setup b && saying on b dpkg --purge dfw-api dfw-export dfw-sync dfw &&
        pve_firewall_runs b && host_install b && pve_declares_down b
}
scenario "removing the packages brings pve-firewall back" removed
installed_again() {
    refused "cluster forget [0-9]+" b dfw-follow proxmox --setup &&
        runs a cluster forget "$(sed -n 's/.*cluster forget \([0-9]*\).*/\1/p' "$TMP/out")" &&
        pve_setup b
}
scenario "a node that was installed again joins once its former self is forgotten" installed_again
