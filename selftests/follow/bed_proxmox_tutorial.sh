#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Types the commands of the tutorial for Proxmox VE on the test bed.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
pve_up
PAGE=tutorial/proxmox.md

first() {
    pve_declares_setup
    types "Set up the first node" && not pve_firewall_runs a && is_enforced web1 a
}
scenario "the first node is set up" first
others() {
    pve_declares_setup
    pve_rules cluster "$(grep -o 'IN ACCEPT.*7473' "$ROOT/docs/$PAGE")" &&
        types "Set up the other nodes" && not pve_firewall_runs b && not pve_firewall_runs c &&
        each_host holds '[.hosts[].state] == ["alive", "alive", "alive"]' cluster status &&
        types "Look around"
}
scenario "the others join by themselves" others
back() {
    pve_declares_undo
    types "Go back" && each_host pve_firewall_runs && holds a '. == []' vport list
}
scenario "all nodes go back" back
scenario "they are set up again" each_host pve_setup
stay() { types "Or stay" && qm_migrate web1 c && qm_is_on web1 br0 && is_enforced web1 c; }
scenario "nodes that stay end their firewall bridges" stay
