#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A kernel that refuses the datapath leaves no vport open: its device is blocked before anything
# large is loaded.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_up 2
begin() {
    dfwd_start "$@" && vport_add 1 && vport_add 2 && apply_open 7000 && listen "${VM[1]}" 7000 &&
        listen "${VM[1]}" 7001 && works
}
works() { opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001; }
must "two vports and a policy" begin

# A reboot leaves only the state directory. The kernel is empty, and the VMs have new devices.
reboot() {
    dfwd_end TERM && rm -rf "$PINS" "/run/dfw/$ID" && in_host nft flush ruleset || return 1
    for n in 1 2; do ip -n "$HOST" link del "tap$n" && vm_plug "$n" || return 1; done
    until_true 30 pings "$WIRE" "${VM_IP[1]}" || because "without dfwd nothing passes"
}
# dfwd with a program that no verifier takes
start_refused() {
    : >"$TMP/refused"
    DFW_TEST_REFUSED=1 nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" "$@" >"$TMP/refused" 2>&1 \
        </dev/null &
    DFWD_PID=$!
    PIDS+=("$DFWD_PID")
    until_true 100 grep -q "kernel .* refuses" "$TMP/refused" ||
        because "dfwd does not say it: $(tail -n 3 "$TMP/refused")"
}
shut() {
    no_ping "$WIRE" "${VM_IP[1]}" && no_ping "${VM[1]}" "$WIRE_IP" &&
        no_ping "${VM[1]}" "${VM_IP[2]}"
}
explained() {
    local log=$STATE/verifier.log sentence="refuses dfw_refused"
    grep -q "$sentence" "$TMP/refused" ||
        because "the log does not say it: $(cat "$TMP/refused")" || return 1
    ctl status >"$TMP/status" 2>&1 && because "status finds nothing wrong" && return 1
    grep -q "$sentence.*$1: boot the kernel.*$log" "$TMP/status" ||
        because "status does not say it: $(cat "$TMP/status")" || return 1
    (($(wc -l <"$TMP/refused") < 12)) || because "the log is long: $(cat "$TMP/refused")" ||
        return 1
    grep -q "unbounded memory access" "$log" || because "$log: $(tail -n 3 "$log")" || return 1
    [[ $(stat -c %a "$log") == 600 ]] || because "$log has mode $(stat -c %a "$log")"
}
after_reboot() {
    reboot && start_refused "$@" && shut && explained "devices of all vports are blocked"
}
counts() { [[ $(ctl status 2>&1) =~ have\ dropped\ [1-9] ]] || because "$(ctl status 2>&1)"; }
it "refused after a reboot: every vport denies, status and log say why" after_reboot
it "dropped packets are counted" counts
# A VM that starts now: its device appears, goes and comes again.
later() {
    local index
    for _ in 1 2; do
        ip -n "$HOST" link del tap1 && vm_plug 1 || return 1
        index=$(in_host cat /sys/class/net/tap1/ifindex)
        until_true 30 test -e "$PINS%blocked/$index/link_out" && shut || return 1
    done
}
it "a vport's device that appears afterwards is blocked, too" later
# Vports by a pattern: neither the uplink nor the bridge is one.
patterns() {
    printf '[vports "*"]\n[uplinks "up0"]\n' >"$TMP/pattern.conf"
    dfwd_end TERM && vm_up 3 && start_refused -c "$TMP/pattern.conf" &&
        no_ping "$WIRE" "${VM_IP[3]}" || return 1
    ip -n "$HOST" addr add 10.77.0.200/24 dev br0
    pings "$WIRE" 10.77.0.200
}
it "so is one that only a pattern names; the host's own stay open" patterns
once_more() { dfwd_end TERM && shut && start_refused && shut; }
it "refused once more: all stays blocked" once_more
tidy() {
    [[ ! -e $PINS%blocked && ! -e $STATE/verifier.log && ! -e /run/dfw/$ID/refusal.json ]] ||
        because "left: $(ls -d "$PINS"%* "$STATE"/*)"
}
it "a datapath that loads takes over, and nothing is left of the guard" eval \
    'dfwd_end TERM && dfwd_start && works && tidy'

goes_on() { dfwd_end TERM && start_refused && works && explained "the previous datapath goes on"; }
it "refused at a restart: the previous datapath goes on" goes_on
detached() {
    dfwd_end TERM && dfwd_start && reboot && start_refused && shut && dfwd_end TERM || return 1
    nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" --detach >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    opens "$WIRE" "${VM_IP[1]}" 7001
}
it "dfwd --detach opens them" detached
# forbidding ERRNO COMMAND..: runs it under a seccomp filter that fails each load of a program
forbidding() {
    exec nsenter --net="/run/netns/$HOST" /usr/bin/python3 "$HERE/datapath/forbid_loads.py" "$@"
}
forbidden() {
    local error
    for error in EPERM EACCES; do
        background forbidden forbidding "$error" "$DFWD" -i "$ID"
        until_true 100 grep -q "not permitted.*OPEN: let the security module" "$TMP/forbidden" ||
            because "$error: $(cat "$TMP/forbidden")" || return 1
        kill "$LAST" && wait "$LAST"
        : >"$TMP/forbidden"
    done
}
it "if no program may be loaded, dfwd says that devices are open, and advises no other kernel" \
    forbidden
printf '[daemon]\nhook = clsact\n' >"$TMP/clsact.conf"
older() {
    dfwd_start && after_reboot -c "$TMP/clsact.conf" && dfwd_end TERM &&
        dfwd_start -c "$TMP/clsact.conf" && works && tidy
}
it "tc's older hook blocks the devices, too" older
