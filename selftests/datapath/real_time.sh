#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# real_time.sh [ROUNDS CPUS]: verdicts and counters are right on a real-time kernel, whose threads
# preempt each other in the midst of the datapath: support/qemu/real_time.guest says how. The kernel
# is Linux 6.18, the first to let packets nest on a CPU, or the one that DFW_GUEST_KERNEL names.
# With two CPUS it needs an idle machine: a packet waits only 50 ms for the other processor's lock.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
GUEST=$HERE/support/qemu/guest.sh
SERIES=${DFW_GUEST_KERNEL:-6.18}
export DFW_BUILD=$BUILD DFW_GUEST_KERNEL=${SERIES%-rt}-rt
reason=$("$GUEST" need) || { (($? == 77)) && skip_all "$reason"; exit 1; }
[[ -x $DFWD && -x $DFWCTL ]] || skip_all "dfwd and dfwctl are not built in $BUILD"
LIBXDP=$(ldconfig -p | awk '/libxdp\.so\.1 / { print $NF; exit }')
DISPATCHER=$(dirname "$(readlink -f "${LIBXDP:-/}")")/bpf/xdp-dispatcher.o
[[ -f $DISPATCHER ]] || skip_all "needs libxdp's dispatcher (package libxdp1)"

echo "${1:-1000} ${2:-1}" >"$TMP/options"
PROGRAMS=(bash bridge gojq ip tc "$DFWD" "$DFWCTL" "$BUILD/selftests/senders")
MODULES=(bridge cls_bpf sch_ingress tun)
"$GUEST" image "$TMP/image" "$HERE/support/qemu/real_time.guest" "${PROGRAMS[@]/#/-p}" \
    "${MODULES[@]/#/-m}" -f "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh" \
    -f "$TMP/options:/dfw/options" -f "$DISPATCHER:$DISPATCHER" || exit 1

run_guest "$TMP/image" -smp 2
