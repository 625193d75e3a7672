#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Setups, edits, migrations, reboots and undos in a random order on three nodes. At no moment is a
# guest filtered by neither firewall. DFW_SEED repeats a run, and DFW_STEPS sets its length.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
pve_up

SEED=${DFW_SEED:-$RANDOM}
echo "# seed $SEED"
# draw VARIABLE WORD..: the libraries use RANDOM, too, so this has a generator of its own
draw() {
    SEED=$(((SEED * 1103515245 + 12345) % 2 ** 31))
    printf -v "$1" %s "${*:2 + SEED / 65536 % ($# - 1):1}"
}
declare -A NEXT=([a]=b [b]=c [c]=a)

together() {
    local host setups=() setup
    pve_declares_setup
    for host in a b; do
        on $host dfw-follow proxmox --setup --confirm 0 >"$TMP/setup-$host" 2>&1 &
        setups+=($!)
    done
    for setup in "${setups[@]}"; do
        wait "$setup" || because "$(cat "$TMP"/setup-?)" || return 1
    done
    holds a '[.hosts[].state] == ["alive", "alive"]' cluster status
}
scenario "two nodes that are set up at once form one cluster" together

edit() { qm_rules "$1" "IN ACCEPT -p tcp -dport $((8000 + step))" && qm_set "$1" tags "step$step"; }
# The node's guests start there again, while the monitor keeps probing them.
reboot_node() {
    local guest own=()
    for guest in "${GUESTS[@]}"; do [[ ${GUEST_HOST[$guest]} != "$1" ]] || own+=("$guest"); done
    pve_declares_boot "$1"
    pve_off "$1" && pve_boot "$1" || return 1
    for guest in "${own[@]}"; do
        declares "^(lost|delayed): ($guest to|[a-z]+1 to $guest)"
        qm_start "$guest" "$1" || return 1
    done
}

action='' node='' vm=''
for ((step = 1; step <= ${DFW_STEPS:-24}; step++)); do
    draw action switch switch migrate migrate edit reboot
    draw node "${HOSTS[@]}"
    draw vm "${GUESTS[@]}"
    case $action in
    switch)
        if dfw_filters_on "$node"; then
            scenario "$step: undo on $node" pve_undo "$node"
        else
            scenario "$step: setup on $node" pve_setup "$node"
        fi
        ;;
    migrate)
        [[ ${GUEST_HOST[$vm]} != "$node" ]] || node=${NEXT[$node]}
        scenario "$step: $vm migrates to $node" qm_migrate "$vm" "$node"
        ;;
    edit) scenario "$step: $vm gets another rule and tag" edit "$vm" ;;
    reboot) scenario "$step: $node reboots" reboot_node "$node" ;;
    esac
done
