#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The steps of world_waves with real daemons, and with connections through the real kernel. A random
# estate of NSX moves into a cluster. After each step, each connection with an end at a moved VM
# must do what NSX's evaluator says. Each NIC is a namespace, plugged into the switch or a host.
# DFW_SEED selects the run, and DFW_STEPS sets its length.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
RANDOM=${DFW_SEED:-1}
NSX=$BUILD/selftests/nsx_side
cd "$TMP" || exit 1

STRANGER=200
MOVED=0 ANNOUNCED=0 FINISHED=0 UNANNOUNCED=0 # masks of VMs
HOME_OF=() MACHINE=()                        # by VM; each VM is a wave of its own

is_in() { ((${!2} >> $1 & 1)); }
nics_of() { if (($1 % 3)); then echo 0; else echo 0 1; fi; }
mac_of() { printf '02:00:00:00:%02x:%02x' $((0x77 + $2)) "$1"; }
# While a host is away, a command is carried out, and says that it is incomplete.
runs() { ctl_on "$@" >out 2>&1 || (($? == 4)) || because "on $*: $(cat out)"; }

# plug VM SPACE BRIDGE: the VM stops where it ran, and starts there
plug() {
    local nic address space
    for nic in $(nics_of "$1"); do
        address=10.77.$nic.$1 space=${ID}n10.77.$nic.$1
        [[ -e /run/netns/$space ]] || { space_add "$space" && no_ipv6 "$space" default; }
        ip -n "$space" link del eth0 2>/dev/null
        ip -n "$space" link add eth0 address "$(mac_of "$1" "$nic")" type veth \
            peer name "tap$1i$nic" netns "$2" && no_ipv6 "$2" "tap$1i$nic" &&
            ip -n "$2" link set "tap$1i$nic" master "$3" up &&
            ip -n "$space" addr add "$address/16" dev eth0 &&
            in_space "$space" sysctl -qw net.ipv4.conf.eth0.arp_notify=1 &&
            ip -n "$space" link set eth0 up || return 1
    done
}
runs_in_vsphere() { plug "$1" "$SWITCH" fabric; }

# ---- the comparison ------------------------------------------------------------------------------

# An allowed connection may have to wait for ARP. A denied one must never open.
agrees() {
    local i
    "$NSX" judge $((MOVED | UNANNOUNCED)) <estate.json |
        awk -v mask=$UNANNOUNCED '{ split($1, from, "."); split($2, to, ".") }
            2 ^ from[4] == mask || 2 ^ to[4] == mask { $4 = "closed" } 1' >wanted
    for i in {1..30}; do
        /usr/bin/python3 -S "$HERE/inventory/waves_probe.py" "${ID}n" <wanted >differ 2>&1
        case $? in
        0) cat wanted >>compared && return ;;
        2) break ;;
        esac
    done
    because "in try $i: $(head -n 5 differ)"
}

# ---- the steps: each takes a VM and two hosts ----------------------------------------------------

imports() {
    runs a import nsx export.json --accept wider -o site.dfw --inventory vms.json &&
        runs a vm import vms.json --outside --force=lost-denial &&
        runs a policy apply --wait 60 --force site.dfw
}
imports_again() {
    until "$NSX" change "$RANDOM" "$1" <estate.json >next.json; do :; done
    mv next.json estate.json && "$NSX" export $MOVED $FINISHED <estate.json >export.json && imports
}
copies() {
    local nic given=()
    HOME_OF[$1]=$2
    for nic in $(nics_of "$1"); do
        ((RANDOM % 2)) && given=(--ip "10.77.$nic.$1") || given=()
        runs "$2" vport add "kvm$1-$nic" --vm "kvm$1" --dev "tap$1i$nic" \
            --mac "$(mac_of "$1" "$nic")" "${given[@]}" || return 1
    done
}
starts() {
    [[ -n ${HOME_OF[$1]-} ]] || copies "$@" || return 1
    plug "$1" "${HOST_SPACE[${HOME_OF[$1]}]}" br0
}
announces() {
    is_in "$1" ANNOUNCED || runs "$2" wave add "w$1" "${MACHINE[$1]}" || return 1
    ((ANNOUNCED |= 1 << $1))
}
cuts_over() { announces "$1" "$3" && starts "$@" && ((MOVED |= 1 << $1)); }
falls_back() { MOVED=$((MOVED & ~(1 << $1))) && runs_in_vsphere "$1"; }
names_remedy() { [[ $(ctl_on "$2" status 2>&1) == *"wave add late ${MACHINE[$1]}"* ]]; }
comes_unannounced() {
    UNANNOUNCED=$((1 << $1))
    starts "$@" && agrees || return 1
    until_true 60 names_remedy "$1" "$3" || because "status names no command" || return 1
    UNANNOUNCED=0
    announces "$1" "$3" && ((MOVED |= 1 << $1))
}
is_announced_while_host_is_away() {
    host_die "$2" && announces "$1" "$3" && host_rise "$2" && cluster_whole &&
        until_true 60 ctl_on "$2" wave list "w$1" && cuts_over "$@"
}
finishes() { until_true 60 runs "$2" wave finish "w$1" && ((FINISHED |= 1 << $1)); }
is_restored() {
    local host=${HOME_OF[$1]}
    runs "$host" backup "backup$step" && host_die "$host" && rm -r "${HOST_STATE[$host]:?}" &&
        runs "$host" restore "backup$step" && host_rise "$host" && cluster_whole
}
STEPS=(cuts_over copies comes_unannounced imports_again is_announced_while_host_is_away falls_back
    finishes is_restored)

# can STEP VM
can() {
    ! is_in "$2" FINISHED || return 1
    case $1 in
    copies) [[ -z ${HOME_OF[$2]-} ]] ;;
    cuts_over) ! is_in "$2" MOVED ;;
    comes_unannounced | is_announced_while_host_is_away) ! is_in "$2" ANNOUNCED ;;
    falls_back | finishes | is_restored) is_in "$2" MOVED ;;
    esac
}

begin() {
    local vm INVITE=--operator
    cluster_up a b c && runs_in_vsphere $STRANGER && "$NSX" draw "$RANDOM" >estate.json || return 1
    for vm in {1..8}; do
        MACHINE[vm]=$("$NSX" machine "$vm" <estate.json) && runs_in_vsphere "$vm" || return 1
    done
    cp estate.json export.json && imports
}
must "three hosts import an estate of eight VMs" begin

plays() { "$@" && agrees; }
for ((step = 0; step < ${DFW_STEPS:-32}; step++)); do
    one=$((RANDOM % 3)) first=$RANDOM
    for i in {0..7}; do
        set -- "${STEPS[step % ${#STEPS[@]}]}" $((1 + (first + i) % 8)) "${HOSTS[one]}" \
            "${HOSTS[(one + 1 + RANDOM % 2) % 3]}"
        can "$1" "$2" || continue
        must "connections agree with NSX's evaluator in step $step: $*" plays "$@"
        break
    done
done

has_both() {
    echo "# $(grep -c open compared) connections have opened, and $(grep -c closed compared) not"
    grep -q open compared && grep -q closed compared
}
it "some connections were to open, and some were not" has_both
