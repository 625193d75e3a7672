#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# soak.sh [SEED]: runs datapath/datapath_soak.c for many days, each with the next seed.
# DFW_SOAK_MINUTES sets the duration (default 10). The last day runs to its end.
set -u
BUILD=${DFW_BUILD:-$(dirname "$0")/../../build}
SOAK=$BUILD/selftests/unit/datapath_soak
[[ -x $SOAK ]] || { echo "$SOAK is not built"; exit 77; }
end=$((SECONDS + ${DFW_SOAK_MINUTES:-10} * 60))
failed=0
for ((day = ${1:-2}; SECONDS < end; day++)); do
    if said=$("$SOAK" 24 "$day"); then
        grep '^# 24 hours' <<<"$said"
    else
        failed=1
        echo "$said"
    fi
done
exit $failed
