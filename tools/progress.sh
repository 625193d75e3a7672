#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# progress.sh TITLE LOG COMMAND...: runs a build with its output in LOG, and prints a dot for every
# ten lines instead. If the command fails, it prints the end of the log.
set -u -o pipefail
title=$1 log=$2
shift 2

dots() {
    local lines=0
    while read -r; do
        ((++lines % 10)) || printf .
    done
}

printf '%s (log: %s) ' "$title" "$log"
if "$@" 2>&1 | tee "$log" | dots; then
    echo " done"
else
    echo " failed"
    tail -n 30 "$log" >&2
    exit 1
fi
