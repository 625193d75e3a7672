#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A policy with `same` in a cluster that has a host of release 0.6.0, and after that host's upgrade.
# That release is the last one that does not know `same`. It is built from git.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -n $(release 0.6.0) ]] || skip_all "needs the repository's history"
OLD=$(build_of "$(release 0.6.0)" -O0) || { it "release 0.6.0 builds" false; exit 1; }

declare -A BUILDS=([a]=$BUILD [b]=$OLD)
ctl_on() { on "$1" "${BUILDS[$1]}/dfwctl" -i "${HOST_INSTANCE[$1]}" "${@:2}"; }

RING=$'default out allow\nring: allow from any-vport to any-vport same app'
reaches() { opens "${VM[$1]}" "${VM_IP[$2]}" 7000; }
misses() { closed "${VM[$1]}" "${VM_IP[$2]}" 7000; }
said() { grep -q "$1" "$TMP/out" || because "no '$1' in: $(cat "$TMP/out")"; }
status_fails() { ! ctl_on a status >"$TMP/out" 2>&1 && said "b.*'same'"; }

begin() {
    cluster_hosts a b && host_rise a && cluster_init a &&
        DFWD=$OLD/dfwd DFWSYNCD=$OLD/dfwsyncd host_rise b && cluster_join a b &&
        until_true 60 all_alive a b && apply_on a --wait 60 <<<'default out allow' &&
        vm_on a 1 --tag app=x && vm_on b 2 --tag app=x && vm_on b 3 --tag app=y &&
        listen "${VM[1]}" 7000 && listen "${VM[2]}" 7000
}
must "host a has this tree, and host b has 0.6.0" begin

is_too_old() { ! ctl_on a status >"$TMP/out" 2>&1 && said "b.*release 0.6.0 is too old"; }
it "status fails, and names the release" until_true 30 is_too_old

refuses() { not apply_on a <<<"$RING" && said "host b: it cannot read.*'same'" && misses 2 1; }
it "the policy is refused, with the host and the word that it does not know" refuses

forced() {
    not apply_on a --force=other-hosts --wait 3 <<<"$RING" && until_true 30 reaches 2 1 &&
        misses 3 1 && misses 1 2 && misses 3 2
}
it "if it is forced, the old host keeps its rules" forced
it "...and status says why" until_true 30 status_fails

# Its pins are too old to be taken over, so it goes by way of 0.7.0.
upgrades() {
    BUILDS[b]=$(build_of "$(release 0.7.0)" -O0) || return 1
    syncd_end_on b TERM && dfwd_end_on b TERM && DFWD=${BUILDS[b]}/dfwd dfwd_on b &&
        dfwd_end_on b TERM || return 1
    BUILDS[b]=$BUILD
    host_rise b && until_true 60 reaches 1 2 && misses 3 2
}
it "after its upgrade it enforces the ring" upgrades

follows() {
    ctl_on a vport set vm1 --tag app=z >/dev/null && until_true 30 misses 1 2 &&
        ctl_on b vport set vm3 --tag app=z >/dev/null && until_true 30 reaches 3 1 && misses 2 1
}
it "a new value takes effect on both hosts without an apply" follows
