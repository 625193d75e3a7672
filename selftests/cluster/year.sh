#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# year.sh [SEED [STORIES]]: the stories and the checker of cluster/world_year.c, on real daemons in
# namespaces, with real packets. The default is the written stories and twenty drawn ones.
# All hosts share the machine's clock, so no clock jumps here.
# shellcheck source=selftests/support/lib.sh
. "$(dirname "$0")/../support/lib.sh"
need_root
DFW_BUILD=$(realpath "$BUILD")
export DFW_BUILD
[[ -x $DFW_BUILD/selftests/year ]] || skip_all "no $DFW_BUILD/selftests/year: make check-long"
mkdir -p /var/lib/dfw /run/dfw

# All processes, mounts and devices end with the namespaces. /etc is a copy, which gets /etc/dfw.
lives() {
    # shellcheck disable=SC2016
    unshare --mount --net --pid --fork --kill-child --mount-proc bash -ec '
        mount -t tmpfs year /dev/shm && mount --make-shared /dev/shm
        mkdir -m 700 /dev/shm/copy && cp -a /etc /dev/shm/copy && mkdir -p /dev/shm/copy/etc/dfw
        mount --bind /dev/shm/copy/etc /etc && mount --make-private /etc
        ip link add year-switch up type bridge
        "$DFW_BUILD/selftests/year" "$@" & wait $!' year "$@" || FAILED=1
}
if (($#)); then
    lives "$@"
else
    lives 0
    lives 1 10
    lives 26 10
fi
