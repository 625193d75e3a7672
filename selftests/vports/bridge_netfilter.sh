#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# `dfw-follow proxmox --setup` turns br_netfilter off unless a rule may need it, and --undo turns it
# on again.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -d /proc/sys/net/bridge ]] || skip_all "needs br_netfilter"

SETTINGS=(net.bridge.bridge-nf-call-{ip,ip6,arp}tables)
# follow PATTERN OPTION..: the command succeeds, and says that
follow() {
    saying nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" proxmox node=n1 \
        "folder=$TMP/pve" "${@:2}" && grep -q -- "$1" "$TMP/out" || because "$(cat "$TMP/out")"
}
setup() { follow "$@" --setup --confirm 0; }
settings_are() {
    [[ $(in_host sysctl -n "${SETTINGS[@]}" | xargs) == "$*" ]] ||
        because "$(in_host sysctl "${SETTINGS[@]}" | xargs)"
}
doctor_warns() {
    [[ $({ ctl -j doctor || :; } | jq 'any(.name == "br-netfilter")') == "$1" ]] ||
        because "$(ctl doctor)"
}

# The rule for the node's own traffic keeps conntrack at work.
begin() {
    mkdir -p "$TMP"/pve/{nodes/n1,firewall} && host_up && vm_up 1 && dfwd_start &&
        saying ctl bridge guard --routed 'routed*' &&
        in_host sysctl -qw "${SETTINGS[0]}=1" "${SETTINGS[1]}=1" "${SETTINGS[2]}=0" &&
        in_host iptables -A INPUT -m conntrack --ctstate INVALID -j DROP &&
        listen "${VM[1]}" 80 && talk old "$WIRE" "${VM_IP[1]}" 80
}
must "a node on which conntrack sees a bridged connection" begin

stays() { setup "$@" && settings_are 1 1 0; }
it "the settings stay if Proxmox VE's firewall does" stays follows rules=guests
it "doctor does not mind that" doctor_warns false
# with_rule PROGRAM TABLE CHAIN WORD..
with_rule() {
    saying in_host "$1" -t "$2" -A "${@:3}" && stays "$1-save shows .-A $3" &&
        in_host "$1" -t "$2" -D "${@:3}"
}
with_policy() {
    in_host ip6tables -P FORWARD DROP && stays "FORWARD DROP" && in_host ip6tables -P FORWARD ACCEPT
}
# with_chain FAMILY TEXT
with_chain() {
    saying in_host nft "table $1 dfw-mine { chain one { $2; }; }" && stays "$1 dfw-mine one" &&
        in_host nft delete table "$1" dfw-mine
}
it "they stay for a rule in FORWARD" with_rule iptables-nft filter FORWARD -p udp -j DROP
it "...for its policy" with_policy
it "...for a rule before routing" with_rule ip6tables-nft raw PREROUTING -p udp -j DROP
it "...for NAT" with_rule iptables-nft nat OUTPUT -p udp -j REDIRECT
it "...for a match on a bridge port" with_rule iptables-nft filter INPUT -m physdev --physdev-in a
if in_host iptables-legacy -S &>/dev/null; then
    it "...for a legacy rule" with_rule iptables-legacy filter FORWARD -p udp -j DROP
else
    skip "...for a legacy rule" "the kernel has no legacy iptables"
fi
it "...for nftables" with_chain inet "type filter hook forward priority 0; udp dport 1 drop"
it "...for its policy" with_chain ip6 "type filter hook forward priority 0; policy drop"
it "...for its NAT" with_chain ip "type nat hook postrouting priority 100; udp dport 1 masquerade"
unlisted() { ln -s /bin/false "$TMP/nft" && PATH=$TMP:$PATH stays "nft does not list"; }
it "...and if the rules cannot be listed" unlisted
it "doctor says what that costs" doctor_warns true

cleared() { setup "settings are cleared" && settings_are 0 0 0 && talks old; }
it "beside empty chains, rules for the node and dfw's own, they are cleared" cleared
it "doctor is content" doctor_warns false
restored() {
    setup follows && in_host iptables -A FORWARD -m conntrack --ctstate INVALID -j DROP &&
        follow "settings are restored" --undo && settings_are 1 1 0
}
it "--undo restores those that were on, also after a second setup" restored
it "the connection goes on, although conntrack has missed a part of it" talks old
left() {
    in_host iptables -F FORWARD && setup "are cleared" && follow restored --leave &&
        settings_are 1 1 0
}
it "--leave restores them, too" left
