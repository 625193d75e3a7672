#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# What dfw promises for an ordinary guest, on whichever platform DFW_PLATFORM names. dfw is told no
# address and no NIC. The drivers are in support/platforms/; no case here knows its platform.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/platforms/lib.sh
. "$HERE/support/platforms/lib.sh"

# The called guest decides, so both rules between tags depend on the caller's address.
ALLOWED=7000 DENIED=7001 PUBLIC=7002
POLICY="tier contract {
  allowed: allow in from tag $APP_TAG=web to tag $APP_TAG=db service tcp $ALLOWED
  denied:  drop in from tag $APP_TAG=web to tag $APP_TAG=db service tcp $DENIED
  public:  allow in to tag $APP_TAG service tcp $DENIED, tcp $PUBLIC
  rest:    drop in to tag $APP_TAG service tcp $ALLOWED
}
default in drop
default out allow"

sets_up() {
    dhcp_server "$WIRE" 0 --dhcp-range=10.78.0.100,10.78.0.199,1h
    ((${#HOSTS[@]} == 1)) || types "Create the cluster" 1 3 || return 1
    runs a policy apply - <<<"$POLICY" && each_host platform_follow
}

# on_nics FUNCTION NAME NETWORK..: calls it with NAME, a network, and the guest's address there
on_nics() {
    local network
    for network in "${@:3}"; do
        has_lease "$2" "$network" && "$1" "$2" "$network" "$(address_of "$2" "$network")" ||
            because "$2 in network $network: $FAIL_REASON; $(ctl_on a vport list 2>&1)" || return 1
    done
}
is_filtered() {
    until_true 30 opens "${OUTSIDE[$2]}" "$3" $DENIED && closed "${OUTSIDE[$2]}" "$3" $ALLOWED
}
has_its_tag() {
    local db
    db=$(address_of db1 "$2") && is_filtered "$@" && soon_calls "$1" "$db" $ALLOWED &&
        cannot_call "$1" "$db" $DENIED && soon_calls "$1" "$db" $PUBLIC
}
lacks_its_tag() {
    local db
    db=$(address_of db1 "$2") && soon_calls "$1" "$db" $PUBLIC &&
        until_true 30 cannot_call "$1" "$db" $ALLOWED
}
# Neither end may get as far as a connection; whether it resolves the other's MAC does not matter.
is_isolated() {
    local db
    db=$(address_of db1 "$2") && is_filtered db1 "$2" "$db" || return 1
    says 'timed out|No route' vm_shell "$1" "! nc -w 2 $db $PUBLIC </dev/null" || return 1
    not ip netns exec "${OUTSIDE[$2]}" nc -z -w 2 "$3" $PUBLIC || because "it can be reached"
}
declare -gA CLIENT=()
holds_connection() { talk "$1-$2" "${OUTSIDE[$2]}" "$3" $PUBLIC && CLIENT[$1-$2]=$LAST; }
keeps_connection() { talks "$1-$2" && kill "${CLIENT[$1-$2]}"; }
loses_connection() { silent "$1-$2"; }
# undisturbed command...: a busy connection to each of web1's two NICs outlives the command
undisturbed() { on_nics holds_connection web1 0 1 && "$@" && on_nics keeps_connection web1 0 1; }
# The hosts' uplinks are veths, which status takes for guests without a vport.
is_green() { holds "$1" '[.problems[] | select(.name != "unguarded")] == []' status; }

starts() { vm_create "$@" && boots "$1"; }
migrates() { vm_migrate "$@" && GUEST_HOST[$1]=$2; }
hot_plug() { nic_add web1 2 && on_nics has_its_tag web1 2; }
reboot() { vm_stop web1 && vm_clone web1 web2 && boots web1 && on_nics has_its_tag web1 0 1; }
clone() { boots web2 && on_nics has_its_tag web2 0 1 && on_nics has_its_tag web1 0 1; }
quarantine() {
    on_nics holds_connection web2 0 1 && runs a quarantine web2 &&
        on_nics loses_connection web2 0 1 && on_nics is_isolated web2 0 1
}
quarantined_plug() { nic_add web2 2 && on_nics is_isolated web2 2; }
quarantined_reboot() { vm_stop web2 && boots web2 && on_nics is_isolated web2 0 1 2; }
release() { runs a unquarantine web2 && on_nics has_its_tag web2 0 1 2 && vm_stop web2; }
retag() {
    vm_retag web1 other && on_nics lacks_its_tag web1 0 1 &&
        vm_retag web1 web && on_nics has_its_tag web1 0 1
}
overrides() { runs a vport set "$1" --tag "+${APP_TAG//\"/}=other" --force=lost-denial; }
hands_back() { runs a vport set "$1" --tag "-${APP_TAG//\"/}"; }
override() {
    overrides web1 && on_nics lacks_its_tag web1 0 1 &&
        holds a 'any(.problems[]; .name == "setting-overridden")' status &&
        hands_back web1 && on_nics has_its_tag web1 0 1
}
# On some platforms only a running guest has vports, and so takes a command.
restore() {
    boots web2 && until_true 30 runs a vm show web2 && overrides web2 && vm_stop web2 &&
        vm_delete web2 && until_true 60 holds a 'all(.name != "web2")' vm list &&
        vm_restore web2 && boots web2 && on_nics lacks_its_tag web2 0 1 && vm_stop web2
}
restored_clone() {
    vm_clone web2 web3 && boots web3 && on_nics has_its_tag web3 0 1 && vm_stop web3 &&
        boots web2 && on_nics lacks_its_tag web2 0 && hands_back web2 && vm_stop web2
}
migration() {
    undisturbed migrates web1 b && on_nics has_its_tag web1 0 1 &&
        holds a '[.[] | select(.name | startswith("web1")) | .host] == ["b", "b"]' vport list
}
quarantined_migration() {
    runs a quarantine web1 && migrates web1 a && on_nics is_isolated web1 0 1 &&
        runs b unquarantine web1 && on_nics has_its_tag web1 0 1
}

platform_up
must "dfw follows it" sets_up
must "a server with three NICs starts" starts db1 db 0 1 2
must "a client with two NICs starts" starts web1 web 0 1
it "DHCP: each NIC of the server gets an address, and is filtered" on_nics is_filtered db1 0 1 2
it "DHCP: an allowance and a denial between tags hold" on_nics has_its_tag web1 0
it "two NICs: they hold on the second one, too" on_nics has_its_tag web1 1
it "hot plug: they hold on a new NIC, and connections go on" undisturbed hot_plug
it "hot plug: connections outlive that NIC" undisturbed nic_remove web1 2
it "reboot: the rules hold on the new devices" reboot
it "clone: they hold for the copy and the original" clone
it "quarantine: it closes all NICs, and ends their connections" quarantine
it "quarantine: it spares the clone's original" on_nics has_its_tag web1 0 1
it "quarantine: it covers a NIC that comes later" quarantined_plug
it "quarantine: it outlives a reboot" quarantined_reboot
it "quarantine: its end opens all NICs" release
it "retag: an operator's tag overrides the platform's, until it is handed back" override
if declare -F vm_retag >/dev/null; then
    it "retag: the platform's new tag holds on both NICs" retag
    it "restore: the guest gets the operator's tag back" restore
    it "restore: its clone has only the platform's tag" restored_clone
fi
if declare -F vm_migrate >/dev/null; then
    it "migration: the connections and the rules of both NICs come along" migration
    it "migration: so does a quarantine" quarantined_migration
fi
it "no host reports a problem" each_host is_green
