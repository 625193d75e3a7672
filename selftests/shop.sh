#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shop.sh [ADDRESS]: runs the shop of shop_lib.sh until Ctrl-C, and then removes all of it. The
# console is at ADDRESS of this machine, by default 127.0.0.1:9443.
# shellcheck source=selftests/shop_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/shop_lib.sh"

give_up() {
    echo "shop: ${1:-$FAIL_REASON}" >&2
    exit 1
}
[[ $(id -u) == 0 ]] || give_up "needs root"
[[ -x $DFWD && -x $DFWCTL && -x $DFWSYNCD ]] || give_up "build first (make)"
lacking=$(shop_lacks) && give_up "$lacking is not installed; \`sudo tools/deps.sh demo\` does that"
mountpoint -q /sys/fs/bpf || mount -t bpf bpf /sys/fs/bpf

echo "Starting 3 hosts and 12 VMs, all in namespaces ..."
shop_up || give_up
# dfw-api stays in the machine's own network, where a browser reaches it.
ADDRESS=${1:-127.0.0.1:9443}
background api "$DFWCTL" -i "${HOST_INSTANCE[a]}" api start --foreground "$ADDRESS"
until_true 60 grep -q "listening at" "$TMP/api" || give_up "$(cat "$TMP/api")"
TOKEN=$(ctl_on a token add you --role operator 2>"$TMP/out") || give_up "$(cat "$TMP/out")"
cat <<END
The shop runs, and its policy allows everything. Ctrl-C ends it.

    the console   https://$ADDRESS/
    your token    $TOKEN
    its CA        ${HOST_STATE[a]}/api/ca.pem; without it the browser warns once
    a terminal    sudo $DFWCTL -i ${HOST_INSTANCE[a]} flow history --by tag --outside group

END
# A desktop's user gets the page opened.
if [[ ${SUDO_USER:-} && ${DISPLAY:-} ]] && command -v xdg-open >/dev/null; then
    runuser -u "$SUDO_USER" -- setsid -f xdg-open "https://$ADDRESS/" >/dev/null 2>&1
fi
while :; do
    nap 10
    echo "$(shop_requests) requests, $(shop_failures) failed"
done
