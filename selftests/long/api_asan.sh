#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The tests of the API, with dfw-api, dfwd and dfwctl under AddressSanitizer and UBSan. A finding
# ends its process, which fails the test. `make sanitized` builds these programs.
HERE=$(cd "$(dirname "$0")" && pwd)
export DFW_BUILD=${DFW_BUILD:-$HERE/../../build}/sanitized
if ! ASAN_OPTIONS=help=1 "$DFW_BUILD/dfw-api" --version 2>&1 | grep -q AddressSanitizer; then
    echo "not ok - $DFW_BUILD/dfw-api has a sanitizer: run make sanitized"
    exit 1
fi
# The search for leaks needs ptrace(2), which the processes of dfw-api may not use.
export ASAN_OPTIONS=abort_on_error=1:detect_leaks=0 UBSAN_OPTIONS=abort_on_error=1
status=0
bash "$HERE/../netns/api.sh" || status=1
bash "$HERE/oidc.sh" || status=1
exit $status
