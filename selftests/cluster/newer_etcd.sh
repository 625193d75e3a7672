#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The election on the etcds of later Debians, each version once: 3.5 of Debian 13, and newer
# ones.
# shellcheck disable=SC2317
HERE=$(cd "$(dirname "$0")" && pwd)
version() { "$1" --version 2>/dev/null | sed -n 's/^etcd Version: \([0-9]*\.[0-9]*\).*/\1/p'; }
if [[ $(id -u) != 0 ]] || ! command -v etcd etcdctl >/dev/null; then
    echo "ok - newer etcd # SKIP needs root, etcd-server and etcd-client"
    exit 0
fi
tried=" $(version etcd) "
status=0
for suite in trixie sid; do
    etcd=$("$HERE/../support/newer_etcd.sh" "$suite") ||
        { echo "ok - etcd of $suite # SKIP $etcd"; continue; }
    number=$(version "$etcd")
    [[ $tried != *" $number "* ]] || continue
    tried+="$number "
    DFW_ETCD=$etcd bash "$HERE/../cluster/etcd.sh" | sed "s/^\(ok\|not ok\) - /&etcd $number: /"
    ((PIPESTATUS[0] == 0)) || status=1
done
exit "$status"
