#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# years.sh [SEEDS]: the seeds of unit/world_year.c after those of in_full.sh, on all processors.
# The default is 2,000. It prints only failures, and the number of seeds that have passed.
set -u -o pipefail
export DFW_BUILD=${DFW_BUILD:-$(dirname "$0")/../../build}
SEEDS=${1:-2000}
# shellcheck disable=SC2016
seq 201 25 $((200 + SEEDS)) | xargs -P "$(nproc)" -I FIRST bash -c '
    said=$(timeout 900 "$DFW_BUILD/selftests/unit/world_year" FIRST 25 2>&1) && echo passed ||
        printf "%s\nnot ok - the year from seed FIRST\n" "$(grep -v "^ok" <<<"$said")"' |
    awk -v seeds="$SEEDS" '/^passed$/ { passed += 25; next } { print }
        END { print (passed < seeds ? "not ok" : "ok"), "-", passed + 0, "of", seeds, "seeds pass"
              exit passed < seeds }'
