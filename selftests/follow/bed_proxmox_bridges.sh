#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Nodes of the test bed end their firewall bridges under traffic, and still find their way back.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
pve_up

follow() { on "$1" dfw-follow proxmox "${@:2}"; }
# calls_iptables HOST 0|1
calls_iptables() { says "^$2" beside "$1" sysctl -n net.bridge.bridge-nf-call-iptables; }
END=(--end-firewall-bridges --yes)

too_early() {
    pve_declares_setup
    saying follow a --setup --confirm 0 rules=guests &&
        refuses 1 "has masked" follow a "${END[@]}" &&
        says "settings are cleared" follow a --setup --confirm 1h && calls_iptables a 0 &&
        refuses 1 "confirm first" follow a "${END[@]}" && saying follow a --confirm
}
scenario "the setup clears bridge-nf-call, and the bridges stay until it is confirmed" too_early
with_nat() {
    local rule=(POSTROUTING -t nat -s 192.0.2.0/24 -j MASQUERADE)
    on b iptables -A "${rule[@]}" && pve_setup b && calls_iptables b 1 &&
        holds a 'map(select(.name == "br-netfilter").host) == ["b"]' doctor &&
        on b iptables -D "${rule[@]}" && pve_setup b && calls_iptables b 0
}
scenario "a node with NAT keeps it, and doctor says so on another node" with_nat
explains() {
    says "way back" follow b --end-firewall-bridges && qm_migrate web1 b &&
        qm_is_on web1 fwbr101i0
}
scenario "without --yes, the step only explains itself" explains
ends() {
    saying follow a "${END[@]}" && saying follow b "${END[@]}" && qm_is_on web1 fwbr101i0 &&
        qm_migrate web1 a && qm_is_on web1 br0 && qm_migrate db1 a && qm_is_on db1 br0
}
scenario "with it, guests lose their bridges as they migrate, and stay filtered" ends
lasts() {
    pve_declares_boot b
    pve_off b && pve_boot b && pve_setup b && qm_migrate db1 b && qm_is_on db1 br0
}
scenario "the step outlasts a reboot and another setup" lasts
no_shortcut() {
    refuses 1 "no timer" follow a --setup --confirm 1h && on a systemctl stop dfw-follow@proxmox &&
        refuses 1 "use --undo" follow a --leave && on a systemctl start dfw-follow@proxmox
}
scenario "neither a timer nor --leave can take dfw from such guests" no_shortcut
# The firewall of idle1 is off, but its owner could enable it at any time.
stays() {
    pve_declares_undo
    qm_create idle1 3 a && rm "$PVE/firewall/103.fw" && qm_start idle1 a && qm_is_on idle1 br0 &&
        refuses 1 "firewall bridge.*: (101 103|103 101)$" follow a --undo && calls_iptables a 1 &&
        is_enforced web1 a && qm_stop idle1
}
scenario "--undo names the guests without a bridge, and dfw keeps filtering" stays
goes_back() {
    qm_migrate db1 a && qm_is_on db1 fwbr102i0 && pve_undo b && qm_migrate web1 b &&
        qm_is_on web1 fwbr101i0 && pve_undo a
}
scenario "once they have migrated, pve-firewall takes them back" goes_back
