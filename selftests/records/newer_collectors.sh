#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs records/ipfix.sh with the nfdump, pmacct and libfixbuf of Debian 13.
# shellcheck disable=SC2317
HERE=$(cd "$(dirname "$0")" && pwd)
if [[ $(id -u) != 0 ]]; then
    echo "ok - collectors of Debian 13 # SKIP needs root"
    exit 0
fi
programs=$("$HERE/../support/qemu/debian.sh" programs trixie nfdump pmacct libfixbuf-tools) || {
    echo "ok - collectors of Debian 13 # SKIP $programs"
    exit 0
}
PATH=$programs:$PATH bash "$HERE/../records/ipfix.sh" | sed 's/^\(ok\|not ok\) - /&Debian 13: /'
exit "${PIPESTATUS[0]}"
