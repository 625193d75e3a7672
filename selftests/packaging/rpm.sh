#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# rpm installs, upgrades and removes the RPM packages on a machine that systemd has booted. The
# machine runs Debian, for lack of another. rpm does not know its libraries, so a dummy package
# declares them, as found by rpm's own tools. Features of Fedora, such as SELinux, are not tested.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v rpmbuild >/dev/null || skip_all "needs rpmbuild (package rpm)"
# shellcheck source=/dev/null
SUITE=$(. /etc/os-release && [[ $ID == debian ]] && echo "${VERSION_CODENAME-}")
[[ $SUITE ]] || skip_all "this is not a release of Debian"
export DFW_BUILD=$BUILD
reason=$("$HERE/support/nspawn/machine.sh" need "$SUITE") || skip_all "$reason"
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"

# packages NUMBER: builds the packages with this release number
packages() {
    sed "s/^Release: .*/Release: $1/" "$ROOT/packaging/rpm/dfw.spec" >"$TMP/dfw.spec"
    saying make -s -C "$BUILD/.." rpm RPM="$TMP/rpm$1" SPEC="$TMP/dfw.spec" &&
        cp "$TMP/rpm$1"/dfw-{[0-9],sync}*.rpm "$M/root/root/"
}
libraries() {
    {
        printf 'Name: machine\nVersion: 1\nRelease: 1\nSummary: libraries\nLicense: none\n'
        printf 'Provides: /bin/sh nftables\n'
        find "$M/root/usr/lib" -name '*.so*' -type f | /usr/lib/rpm/elfdeps --provides | sort -u |
            sed 's/^/Provides: /'
        printf 'Provides: rtld(GNU_HASH)\n%%description\n%%files\n'
    } >"$TMP/machine.spec"
    saying rpmbuild -bb --define "_topdir $TMP/machine-rpm" --define "_rpmdir $M/root/root" \
        "$TMP/machine.spec"
}
made() {
    local needs
    machine_new "$SUITE" && packages 1 && packages 2 || return 1
    needs=$(for file in "$BUILD"/deb/dfw{,-sync}_*.deb; do dpkg-deb -f "$file" Depends; done |
        sed 's/([^)]*)//g' | tr -d ',' | tr ' ' '\n' | grep '^lib' | sort -u | tr '\n' ' ')
    saying "$MACHINE" run "$M" sh -c "export DEBIAN_FRONTEND=noninteractive
        apt-get update -qq && apt-get install -y -qq --no-install-recommends rpm nftables $needs" &&
        libraries
}
must "packages of two releases, and a machine with rpm and the libraries" made
must "the machine boots" boots
installs() {
    ! on sh -c 'rpm -i /root/dfw-*-1.*.rpm' >"$TMP/out" 2>&1 &&
        grep -q 'libxdp.so.1.*needed' "$TMP/out" ||
        because "rpm does not ask for libraries: $(head -n 3 "$TMP/out")" || return 1
    saying on sh -c 'rpm -i /root/*/machine-*.rpm && rpm -i /root/dfw-*-1.*.rpm &&
        systemctl enable --now dfwd dfwsyncd' && not grep -i -e warning -e failed "$TMP/out" ||
        because "${FAIL_REASON:-$(cat "$TMP/out")}"
}
must "rpm installs them, with the libraries that they need" installs
it "dfwd and dfwsyncd run" units_start dfwd dfwsyncd
guarded() {
    ready && saying on dfwctl vport add web1 --dev tap1 --mac 52:54:00:12:00:0b --ip 10.0.0.11 &&
        saying on sh -c 'echo "web: allow in service http" | dfwctl policy apply -' &&
        enforced_there && talk_there
}
must "a VM has its policy, and a connection" guarded
upgrades_by_rpm() {
    local before
    before=$(first_process)
    saying on sh -c 'rpm -U /root/dfw-*-2.*.rpm' && ready && [[ $(first_process) != "$before" ]] ||
        because "${FAIL_REASON:-the old one still runs}" || return 1
    [[ $(on systemctl is-enabled dfwd) == enabled ]] && talks_there && enforced_there
}
it "rpm -U: the new dfwd runs, the connection goes on" upgrades_by_rpm
erased() {
    saying on rpm -e dfw-sync dfw &&
        grep -q 'goes on enforcing the policy on 1 vports' "$TMP/out" ||
        because "${FAIL_REASON:-it does not say that enforcement stays: $(tail -n 3 "$TMP/out")}" ||
        return 1
    ! on sh -c 'command -v dfwd || command -v dfwctl' >/dev/null && talks_there && shut 22
}
it "rpm -e: the programs are gone, the policy stays active, and it says so" erased
ended() { saying on /var/lib/dfw/.removed/end-enforcement && on nc -z -w 5 10.0.0.11 22; }
it "the command in that message ends the enforcement" ended
