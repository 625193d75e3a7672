#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Pods on a real Kubernetes: see ../kubernetes/pods.py. DFW_SEED repeats a run.
HERE=$(cd "$(dirname "$0")/../support/kubernetes" && pwd)
if [[ $(id -u) != 0 ]]; then
    echo "ok - kubernetes # SKIP needs root"
    exit 0
fi
"$HERE/cluster.sh" python3 -B "$HERE/pods.py"
status=$?
((status != 77)) || { echo "ok - kubernetes # SKIP its programs are missing" && exit 0; }
exit "$status"
