#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Real-time kernels get a slow path of their own, dfw_full. This forces it on the running kernel,
# for the tests in which the datapath reads payloads or rewrites packets.
if ! printf '6.15\n%s\n' "$(uname -r)" | sort -cV 2>/dev/null; then
    echo "ok - nested.sh # SKIP needs Linux 6.15"
    exit 0
fi
status=0
for test in names/fqdn names/server_name records/lost_flows; do
    DFW_TEST_NESTED=1 bash "$(dirname "$0")/../$test.sh" || status=1
done
exit $status
