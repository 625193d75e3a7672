#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the units' watchdog under a real systemd: it spares idle daemons, and restarts hung ones.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=/dev/null
SUITE=${DFW_SUITE:-$(. /etc/os-release && [[ $ID == debian ]] && echo "${VERSION_CODENAME-}")}
[[ $SUITE ]] || skip_all "this is not a release of Debian, which the packages could be for"
PACKAGES=("${DFW_PACKAGES:-$BUILD/deb}"/dfw{,-sync,-api,-export}_*.deb)
[[ -f ${PACKAGES[0]} ]] || skip_all "needs make deb"
export DFW_BUILD=$BUILD
reason=$("$HERE/support/nspawn/machine.sh" need "$SUITE") || skip_all "$reason"
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"
WATCHED=(dfwd dfwsyncd dfw-api@default dfw-export@metrics dfw-follow@libvirt)
WATCHDOG_SECONDS=60

installed() {
    machine_new "$SUITE" && cp "${PACKAGES[@]}" "$M/root/root/" &&
        mkdir -p "$M/root/etc/libvirt/qemu" &&
        saying "$MACHINE" run "$M" sh -c "export DEBIAN_FRONTEND=noninteractive
            apt-get update -qq && apt-get install -y -qq --no-install-recommends /root/*.deb"
}
must "a machine of $SUITE with the packages" installed
must "it boots" boots

# Prints the main process of each unit, or 0 for one that does not run.
processes() { on systemctl show -P MainPID "${WATCHED[@]}" | grep .; }
started() {
    saying on dfwctl api start && saying on systemctl start "${WATCHED[@]}" &&
        processes >"$TMP/first" && not grep -qx 0 "$TMP/first"
}
must "all daemons run" started

spared() {
    sleep $((WATCHDOG_SECONDS + 15))
    processes | cmp -s - "$TMP/first" || because "$(on journalctl -n 5 --grep watchdog)"
}
it "idle daemons outlast the watchdog's timeout" spared

all_replaced() { processes >"$TMP/now" && not grep -qx -e 0 -f "$TMP/first" "$TMP/now"; }
restarted() {
    saying on systemctl kill --signal STOP "${WATCHED[@]}" &&
        until_true $((4 * WATCHDOG_SECONDS)) all_replaced
}
it "daemons that hang are restarted" restarted
