#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the timer that renews certificates, with the packages, on a machine that systemd boots.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=/dev/null
SUITE=${DFW_SUITE:-$(. /etc/os-release && [[ $ID == debian ]] && echo "${VERSION_CODENAME-}")}
[[ $SUITE ]] || skip_all "this is not a release of Debian, which the packages could be for"
DEB=${DFW_PACKAGES:-$BUILD/deb}
PACKAGES=("$DEB"/dfw_*.deb "$DEB"/dfw-sync_*.deb)
[[ -f ${PACKAGES[0]} ]] || skip_all "needs make deb"
export DFW_BUILD=$BUILD
reason=$("$HERE/support/nspawn/machine.sh" need "$SUITE") || skip_all "$reason"
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"
UNIT=dfw-renew@default

installed() {
    saying "$MACHINE" new "$M" "$SUITE" && cp "${PACKAGES[@]}" "$M/root/root/" &&
        saying "$MACHINE" run "$M" sh -c "export DEBIAN_FRONTEND=noninteractive
            apt-get update -qq && apt-get install -y -qq --no-install-recommends /root/*.deb"
}
must "a machine of $SUITE with the packages" installed
must "it boots: no unit fails" boots
must "dfwd and dfwsyncd run" units_start dfwd dfwsyncd

# says UNIT PROPERTY VALUE
says() {
    [[ $(on systemctl show --value -p "$2" "$1") == "$3" ]] ||
        because "$1: $(on systemctl show -p "$2" "$1")"
}
hourly() {
    says "$UNIT.timer" SubState waiting &&
        on systemctl show -p TimersCalendar "$UNIT.timer" | grep -qF '*-*-* *:00:00'
}
it "dfwsyncd brings the timer, which runs each hour" hourly
skipped() {
    saying on systemctl start "$UNIT.service" && says "$UNIT.service" ConditionResult no
}
it "a host without the CA skips the renewal" skipped

lists() { on dfwctl cluster status | grep -q writer; }
invited() {
    saying on dfwctl cluster init --name a --address 127.0.0.1 && until_true 30 lists &&
        saying on dfwctl cluster invite b --for 1s --out /root/b
}
must "a cluster, and an invitation that nobody uses" invited
logged() { on journalctl -q -u "$UNIT.service" | grep -q 'invitation of host b has expired'; }
fires() {
    on sh -c "mkdir /etc/systemd/system/$UNIT.timer.d &&
        printf '[Timer]\nOnCalendar=*:*:0/3\nAccuracySec=1ms\n' \
            >/etc/systemd/system/$UNIT.timer.d/often.conf" &&
        saying on systemctl daemon-reload && saying on systemctl restart "$UNIT.timer" &&
        until_true 60 logged && says "$UNIT.service" Result success ||
        because "$(on journalctl -q -n 4 -u "$UNIT.service" | tr '\n' ' ')"
}
it "the timer runs the confined renewal, which ends the invitation" fires
recorded() { on dfwctl audit --operation cluster-log-append | grep -q revoked_below; }
it "the renewal has reached dfwsyncd, and the cluster log" until_true 30 recorded
stops() {
    saying on systemctl stop dfwsyncd && until_true 30 says "$UNIT.timer" ActiveState inactive
}
it "the timer stops with dfwsyncd" stops
