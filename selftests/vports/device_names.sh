#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Devices may have any name that Linux allows: uplinks, and the devices of vports and patterns.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1

FULL=$(printf '\xfe%.0s' {1..15})
# Each name, and dfw's spelling of it.
NAMES=(eno1.100 -x "a\"b'c\\d" '*[?#' $'\xc3\xa4\x1b' $'t\xff\xc3.' "$FULL")
SPELLED=("${NAMES[@]:0:5}" t/ff/c3. "${FULL//$'\xfe'//fe}")

printf '[vports "p*"]\n[uplinks "u"\xff."]\n' >"$TMP/dfwd.conf"
start() { dfwd_start -c "$TMP/dfwd.conf"; }
rename() { ip -n "$HOST" link set dev "$1" down && ip -n "$HOST" link set dev "$1" name "$2" up; }
# says FILTER NAME command of dfwctl: jq's filter holds for the output, with $name
says() {
    ctl -j "${@:3}" | jq -e --arg name "$2" "$1" >/dev/null || because "$(ctl -j "${@:3}" 2>&1)"
}
must "dfwd starts" start
must "a policy" apply_open 7000
listen "${VM[1]}" 7000 && listen "${VM[1]}" 7001 || exit 1

# shellcheck disable=SC2016
ATTACHED='any(.name == $name and .attached)' ON_DEVICE='any(.dev == $name)' \
    UNGUARDED='.unguarded | any(.device == $name)' COUNTED='any(.uplink == $name)'
as_uplink() {
    rename up0 "$1" && ctl uplink add -- "$1" >/dev/null && says "$ATTACHED" "$2" uplink list &&
        says "$COUNTED" "$2" uplink list --counters -- "$1" && ctl uplink del -- "$2" >/dev/null &&
        rename "$1" up0
}
as_device() {
    rename tap1 "$1" && says "$UNGUARDED" "$2" status &&
        ctl vport add vm1 --dev "$1" --mac "${VM_MAC[1]}" --ip "${VM_IP[1]}" >/dev/null &&
        says "$ON_DEVICE" "$2" vport list && ctl vport on -- "$1" >/dev/null &&
        ctl vport del vm1 >/dev/null && rename "$1" tap1
}
for i in "${!NAMES[@]}"; do
    must "$(printf %q "${NAMES[i]}") is an uplink" as_uplink "${NAMES[i]}" "${SPELLED[i]}"
    must "...and a vport's device" as_device "${NAMES[i]}" "${SPELLED[i]}"
done

all_there() {
    says "$ATTACHED" 'u"/ff.' uplink list && says "$ON_DEVICE" "${SPELLED[6]}" vport list &&
        says "$ON_DEVICE" 'p./ff' vport list && ctl vport on p./ff >/dev/null &&
        opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001
}
arrive() {
    ctl vport add vm1 --dev "$FULL" --mac "${VM_MAC[1]}" --ip "${VM_IP[1]}" >/dev/null &&
        rename up0 $'u"\xff.' && rename tap1 "$FULL" &&
        ip -n "$HOST" link add $'p.\xff' type veth peer name other && until_true 30 all_there
}
must "such devices may come later, for the configuration's uplink, a vport and a pattern" arrive
restarts() { dfwd_end KILL && start && all_there; }
it "a restart finds them in its files and pins" restarts
detached() {
    dfwd_end KILL &&
        nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --detach >"$TMP/out" 2>&1 &&
        [[ ! -e $PINS ]] && opens "$WIRE" "${VM_IP[1]}" 7001 || because "$(cat "$TMP/out")"
}
it "dfwd --detach ends them" detached
