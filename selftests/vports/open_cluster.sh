#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# All hosts of a cluster show an open vport as open.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

listed() {
    [[ $(ctl_on "$1" -j vport list | jq -r '.[0] | [.state, .open // empty] | join(" ")') == "$2" ]]
}
lists() { until_true 30 listed "$@" || because "$(ctl_on "$1" vport list)"; }

begin() { cluster_up a b && apply_on a --wait <<<"default in drop" && vm_on a 1; }
must "vm1 runs on host a" begin
not_moving() { ! grep -q moving "$TMP/out" || because "$(cat "$TMP/out")"; }
it "a new vport is not reported as moving" not_moving
opens_up() {
    lists b enforcing && ip -n "${HOST_SPACE[a]}" link set tap1 nomaster || return 1
    background sockets exec ip netns exec "${HOST_SPACE[a]}" /usr/bin/python3 -S \
        "$HERE/vports/open.py" tap1
    lists b "open packet-socket" && refuses 1 "a switch in user space" ctl_on b status --drift &&
        not ctl_on b status >"$TMP/out" && grep -q "vport-open: host a" "$TMP/out" &&
        ctl_on b block --local 192.0.2.1 >"$TMP/out" 2>&1 &&
        grep -q "vport vm1 on host a is open" "$TMP/out" || because "$FAIL_REASON $(cat "$TMP/out")"
}
it "host b lists the open vport, and names it when an address is blocked" opens_up
it "migrate activate does not call it active" \
    refuses 1 "vport vm1 is open" ctl_on a migrate activate vm1
returns() { ip -n "${HOST_SPACE[a]}" link set tap1 master br0 && lists b enforcing; }
activates() { ctl_on a migrate activate vm1 | grep -q "is active here"; }
it "...until it is enforcing again" returns
it "...and then migrate activate succeeds" activates
without_dfwd() { dfwd_end_on a KILL && vm_cable a 1 && listed a "open missing"; }
it "without dfwd, host a still asks its own devices" without_dfwd
