#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests dfwd with the nft of Debian 12 and 13, beside a program that uses the other one. From 1.1.2
# on, nft marks a set that is declared by `type` in a way that crashes older versions.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
fetch() { DFW_BUILD=$BUILD "$HERE/support/qemu/debian.sh" programs "$1" nftables; }
OLD=$(fetch bookworm) && NEW=$(fetch trixie) || skip_all "cannot fetch nftables"
ulimit -c 0
host_up
for n in 1 2; do vm_up "$n"; done
ip -n "$HOST" addr add 10.77.0.100/24 dev br0

neighbour() { saying in_host "$1/nft" 'table ip neighbour { set seen { type ipv4_addr; }; }'; }
guards() {
    until_true 20 pings "$WIRE" "${VM_IP[1]}" && until_true 20 no_ping "$WIRE" "${VM_IP[2]}" &&
        saying ctl status
}
newer() {
    PATH=$NEW:$PATH dfwd_start && apply_open 22 && vport_add 1 && pings "$WIRE" "${VM_IP[2]}" &&
        saying ctl bridge guard br0 --trust up0 &&
        saying ctl vport add me --type host --confirm 0 && guards && neighbour "$OLD"
}
must "an older nft works beside dfw's tables" newer
crashes() {
    dfwd_end TERM && in_host "$NEW/nft" flush ruleset && neighbour "$NEW" &&
        { in_host "$OLD/nft" list ruleset &>/dev/null; (($? > 128)); }
}
it "control: a newer nft's set crashes it" crashes
older() { PATH=$OLD:$PATH dfwd_start && guards; }
it "dfwd loads its tables with it all the same" older
detaches() {
    saying ctl shutdown --detach &&
        until_true 20 says_no dfw in_host "$NEW/nft" list tables
}
it "...and removes them" detaches
