#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Sourced by benches that have targets. Prints each target, the measured figure, and whether the
# target is reached. MISSED counts the misses.
MISSED=0

targets_begin() {
    printf '\n%-58s %12s %12s\n' "target" "figure" "reached"
}

# at_most NAME LIMIT FIGURE UNIT; at_least takes the same arguments
at_most() { target "$1, at most $2 $4" "$3" "$4" "$(in_order "$3" "$2")"; }
at_least() { target "$1, at least $2 $4" "$3" "$4" "$(in_order "$2" "$3")"; }
# A figure or a limit that is no number misses the target.
is_figure() { [[ $1 =~ ^-?[0-9]*\.?[0-9]+(e[-+]?[0-9]+)?$ ]]; }
in_order() {
    { is_figure "$1" && is_figure "$2"; } || { echo "no figure"; return; }
    awk -v low="$1" -v high="$2" 'BEGIN { print (low <= high ? "yes" : "no") }'
}
target() {
    printf '%-58s %12s %12s\n' "$1" "$2 $3" "$4"
    [[ $4 == yes ]] || MISSED=$((MISSED + 1))
}
