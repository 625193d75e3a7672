#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Each service has a memory limit, and an exposure of at most 3.0 by `systemd-analyze security`. A
# unit that needs more says so in a comment "# Exposure up to N.N: REASON".
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2317
. "$(dirname "$0")/../support/lib.sh"

has_memory_limit() { grep -Eq '^MemoryMax=[0-9]+[MG%]$' "$1"; }
is_confined() {
    local unit limit level
    unit=$TMP/$(basename "${1/@./@x.}" .in)
    sed 's|@SBINDIR@|/usr/sbin|' "$1" >"$unit"
    limit=$(sed -n 's/^# Exposure up to \([0-9.]*\): ..*/\1/p' "$unit")
    level=$(SYSTEMD_UNIT_PATH=$TMP systemd-analyze security --offline=true --no-pager "$unit" |
        sed -n 's/.*exposure level.*: \([0-9.]*\) .*/\1/p')
    echo "# ${unit##*/}: exposure $level"
    [[ $level ]] && awk "BEGIN { exit !($level <= ${limit:-3.0}) }"
}

for file in "$ROOT"/*/*.service.in; do
    it "${file##*/} has a memory limit" has_memory_limit "$file"
    if command -v systemd-analyze >/dev/null; then
        it "${file##*/} is confined, or says why not" is_confined "$file"
    else
        echo "ok - ${file##*/} is confined # SKIP needs systemd-analyze"
    fi
done
