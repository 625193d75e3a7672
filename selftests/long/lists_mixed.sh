#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Long lists of prefixes in a cluster with a host of release 0.7.0, and after that host's upgrade.
# DFW_RELEASE_BUILD names a build folder of that release; otherwise it is built from git.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
OLD=${DFW_RELEASE_BUILD:-}
if [[ -z $OLD ]]; then
    [[ -n $(release 0.7.0) ]] || skip_all "needs the repository's history, or DFW_RELEASE_BUILD"
    OLD=$(build_of "$(release 0.7.0)" -O0) || { it "release 0.7.0 builds" false; exit 1; }
fi

INVITE=--operator
declare -A BUILDS=([a]=$OLD [b]=$BUILD)
ctl_on() { on "$1" "${BUILDS[$1]}/dfwctl" -i "${HOST_INSTANCE[$1]}" "${@:2}"; }
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
rises() { DFWD=${BUILDS[$1]}/dfwd DFWSYNCD=${BUILDS[$1]}/dfwsyncd host_rise "$1"; }
stops() { syncd_end_on "$1" TERM && dfwd_end_on "$1" TERM; }
meet() { until_true 60 all_alive a b || because "$(ctl_on b cluster status 2>&1)"; }

# list NUMBER [MEMBER]: writes 1,000 prefixes that depend on the number, and the member.
list() {
    local i
    for ((i = 0; i < 500; i++)); do
        printf '100.%d.%d.%d/30\n2001:db8:%x:%x::/64\n' "$1" $((i / 20)) $((i % 20 * 8)) \
            "$1" $((2 * i + 2))
    done >"$TMP/list"
    echo "${2-}" >>"$TMP/list"
}
replaces() { runs "$1" group add partners --replace --file "$TMP/list"; }
both_open() { opens "$WIRE" "${VM_IP[1]}" 7000 && opens "$WIRE" "${VM_IP[2]}" 7000; }
both_closed() { closed "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[2]}" 7000; }
has_packed_entry() { grep -qa '"packed":' "${HOST_STATE[b]}"/sync/sync.db*; }
shows_list() {
    ctl_on "$1" -j group show partners | jq -r '.[].member' | sort >"$TMP/shown" &&
        grep . "$TMP/list" | sort | cmp -s - "$TMP/shown" || because "host $1 shows another list"
}
WIRE_PREFIX=${WIRE_IP%.*}.128/25

begin() {
    cluster_hosts a b && rises a && cluster_init a && rises b && cluster_join a b && meet &&
        vm_on a 1 && vm_on b 2 && listen "${VM[1]}" 7000 && listen "${VM[2]}" 7000 &&
        apply_on a --wait 60 <<END
group partners { }
default out allow
partners: allow in from partners service tcp 7000
END
}
must "a host of each release has a VM" begin

# long_policy NUMBER: the same rules, with a comment that makes the text an attachment.
long_policy() {
    printf '# %0100000d\n' "$1"
    printf '%s\n' 'group partners { }' 'default out allow' \
        'partners: allow in from partners service tcp 7000'
}
new_dfwctl() {
    long_policy 1 >"$TMP/long.dfw"
    on a "$BUILD/dfwctl" -i "${HOST_INSTANCE[a]}" policy apply --wait=60 "$TMP/long.dfw" >/dev/null
}
it "a new dfwctl gives a long policy to the old daemons" new_dfwctl
from_new_host() { long_policy 2 >"$TMP/long.dfw" && runs b policy apply --wait=60 "$TMP/long.dfw"; }
it "so does the new host" from_new_host

from_old() { both_closed && list 1 "$WIRE_PREFIX" && replaces a && both_open && shows_list b; }
it "both enforce the old host's list" from_old
from_new() { list 2 && replaces b && both_closed && shows_list a && not has_packed_entry; }
it "the new host replaces it, and logs text" from_new
while_away() {
    local status=0
    stops a && list 3 "$WIRE_PREFIX" || return 1
    ctl_on b group add partners --replace --file "$TMP/list" >/dev/null 2>&1 || status=$?
    ((status == 4)) && not has_packed_entry && rises a && meet && until_true 30 both_open
}
it "...also while the old host is away" while_away

upgrades() { stops a && BUILDS[a]=$BUILD && rises a && meet && both_open && shows_list a; }
must "the old host is upgraded, and keeps the list" upgrades
packs() {
    until_true 60 runs b status --drift && list 4 && replaces b && both_closed && has_packed_entry
}
it "from then on a list is logged packed" packs
restarts() {
    list 5 "$WIRE_PREFIX" && replaces a && stops b && rises b && meet && both_open &&
        shows_list b && until_true 60 runs b status --drift
}
it "...and outlasts a restart" restarts
