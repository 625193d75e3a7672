#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The report of 10,000 vports on three hosts, also while one is away. Its processor time is
# printed beside that of `vport list`, and not checked. DFW_VPORTS names another number.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 6000000)) || skip_all "needs 6 GB of memory"
VPORTS=${DFW_VPORTS:-10000}

tagged_vports() {
    many_vports "$@" | awk '{ n = substr($1, 2)
        print $0, "--tag app=a" n % 200 ",team=t" n % 20 ",unit=u" n % 1000 }'
}
policy() {
    many_profile
    printf '%s\n' 'default drop' 'admin: allow in from 10.9.0.0/24 service ssh' \
        'dns: allow from any-vport to tag app=a0 service dns' \
        'assert drop from tag app=a2 to tag app=a1'
    seq 0 199 | awk '{ print "ring" $1 ": allow from tag app=a" $1 " to tag app=a" $1
        print "c" $1 ": allow from tag app=a" $1 " to tag app=a" ($1 + 1) % 200 " service ssh" }'
}
listed() { [[ $(ctl_on a -j vport list | jq length) == "$VPORTS" ]]; }
begin() {
    local i
    cluster_up a b c && policy | apply_on a --wait 60 || return 1
    for i in 0 1 2; do
        tagged_vports $((i * VPORTS / 3 + 1)) $(((i + 1) * VPORTS / 3)) >"$TMP/vports" &&
            saying ctl_on "${HOSTS[i]}" vport apply "$TMP/vports" || return 1
    done
    until_true 300 listed
}
must "a cluster with $VPORTS vports" begin

# cell_is FROM TO STATE
cell_is() {
    ctl_on a -j report >"$TMP/report" 2>"$TMP/out"
    jq -e "first(.cells[] | select(.from == \"$1\" and (.to // \"$2\") == \"$2\")) |
        .state == \"$3\"" \
        "$TMP/report" >/dev/null || because "$(cat "$TMP/out") $(jq -c .notes "$TMP/report")"
}
it "a rule opens its cell" cell_is a1 a2 open
it "the way back is closed" until_true 60 cell_is a2 a1 closed

# Prints the milliseconds of all daemons, and of the commands that have ended.
used_ms() {
    local pid
    for pid in $$ "${DFWD_PIDS[@]}" "${SYNCD_PIDS[@]}"; do cat "/proc/$pid/stat"; done |
        awk '{ ticks += $14 + $15 + $16 + $17 } END { print ticks * 10 }'
}
measure() {
    local before
    before=$(used_ms)
    for _ in 1 2 3; do ctl_on a "$@" &>/dev/null; done
    echo "# $*: $((($(used_ms) - before) / 3)) ms of processor time"
}
measure vport list
for tag in team app unit; do measure report --by $tag; done

host_die b
it "with a host away, that cell is unproven" until_true 60 cell_is a2 a1 unproven
it "and the report names the host" test "$(jq -c .missing_hosts "$TMP/report")" = '["b"]'
