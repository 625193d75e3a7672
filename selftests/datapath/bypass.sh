#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The bypass under real connections, and then against a twin host without it: see bypass_twin.py.
#
# Usage: bypass.sh [SEED [STEPS]]
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root

doctor_says() { ctl doctor 2>&1 | tail -n 1 >"$TMP/out"; grep -Eq -- "$1" "$TMP/out"; }
becomes() { until_true 60 doctor_says "$1" || because "$(cat "$TMP/out")"; }
# send_by_bypass FROM ADDRESS: 20 MB arrive whole at VM 1, and some of their frames by the bypass
send_by_bypass() {
    local before
    before=$(bypassed)
    background received in_vm 1 sh -c "nc -l '$2' 7000 | cksum"
    until_true 30 tcp_listens "${VM[1]}" 7000 &&
        ip netns exec "$1" nc -N -w 30 "$2" 7000 <"$TMP/data" && wait "$LAST" || return 1
    [[ $(cat "$TMP/received") == "$(cksum <"$TMP/data")" ]] || because "the data differ" || return 1
    (($(bypassed) > before)) || because "no frame has taken the bypass"
}

begin() {
    head -c 20000000 /dev/urandom >"$TMP/data"
    : >"$TMP/dfwd.conf"
    host_up && vm_up 1 && vm_up 2 && dfwd_start -c "$TMP/dfwd.conf" && apply_open 7000 &&
        becomes "is off: no vport" && vport_add 1 && vport_add 2 &&
        saying ctl bridge guard br0 --trust up0
}
must "two VMs and an uplink on a bridge" begin
it "the bypass is on without a command" becomes "^the bypass is on$"
it "a stream takes it from VM to VM" send_by_bypass "${VM[2]}" "${VM_IP[1]}"
it "...and from the wire, over IPv6" send_by_bypass "$WIRE" "${VM_IP6[1]}"

# with_chain FAMILY HOOK command...
with_chain() {
    in_host nft "table $1 other { chain c { type filter hook $2 priority 0; counter; }; }" &&
        "${@:3}" && in_host nft delete table "$1" other
}
it "a rule for bridged frames turns it off, and doctor names the table" \
    with_chain bridge forward becomes "is off at up0: a rule of .*\(table bridge other\)"
unseen() {
    in_host sysctl -qw net.bridge.bridge-nf-call-ip{,6}tables=0 &&
        with_chain inet forward becomes "is on$" && becomes "is on$"
}
it "a host firewall that never sees them does not" unseen
one_device() {
    in_host tc qdisc add dev tap2 clsact &&
        in_host tc filter add dev tap2 ingress u32 match u8 0 0 &&
        becomes "on at 2 of 3 devices, but off at tap2: .* tc filter" &&
        send_by_bypass "$WIRE" "${VM_IP[1]}" && in_host tc qdisc del dev tap2 clsact
}
it "another's tc filter turns it off at that device alone" one_device
by_setting() {
    printf '[daemon]\nbypass = off\n' >"$TMP/dfwd.conf" && kill -HUP "$DFWD_PID" &&
        becomes "is off: .*bypass = off" && not send_by_bypass "${VM[2]}" "${VM_IP[1]}" &&
        [[ $FAIL_REASON == "no frame"* ]]
}
it "the setting turns it off" by_setting
without_tcx() {
    printf '[daemon]\nhook = clsact\n' >"$TMP/dfwd.conf" && saying ctl shutdown --detach &&
        until_true 30 not kill -0 "$DFWD_PID" && dfwd_start -c "$TMP/dfwd.conf" &&
        becomes "off at up0: without tcx" && saying ctl uplink add up0 && becomes "is on$" &&
        send_by_bypass "$WIRE" "${VM_IP[1]}"
}
it "without tcx, it needs the uplink to be added" without_tcx
after_end() { dfwd_end KILL && becomes "is off: dfwd has ended"; }
it "it ends with dfwd" after_end

twins() {
    local side
    for side in y n; do
        space_add "$ID$side" && space_add "$ID$side-s" || return 1
    done
    saying "$HERE/datapath/bypass_twin.py" "$BUILD" "$ID" "$TMP" "${1:-1}" "${2:-0}"
}
it "a host with the bypass delivers what its twin does, and never what is denied" twins "$@"
