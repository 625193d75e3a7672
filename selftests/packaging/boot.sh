#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the packages on a machine of this Debian, or of DFW_SUITE, that systemd boots: their
# dependencies, the start of the units at each boot, and the VMs' traffic meanwhile.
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

must "a bare machine of $SUITE" machine_new "$SUITE"
# The README's commands, from a bare machine to the first rule. The first one has made the packages.
mapfile -t FIVE < <(sed -n '/ in five commands:$/,/^Now /s/^    //p' "$ROOT/README.md")
of_five() { echo "cd /root/dfw && ${FIVE[$1]}"; }
five() {
    ((${#FIVE[@]} == 5)) && [[ ${FIVE[0]} == "sudo make deps deb" ]] ||
        because "${#FIVE[@]} commands: ${FIVE[*]}"
}
must "the README comes to the first rule in five commands" five
installed() {
    mkdir -p "$M/root/root/dfw/build/deb" && cp "${PACKAGES[@]}" "$M/root/root/dfw/build/deb/" ||
        return 1
    sudo_on "$M/root"
    echo 'APT::Install-Recommends "false";' >"$M/root/etc/apt/apt.conf.d/90lean"
    saying "$MACHINE" run "$M" sh \
            -c "export DEBIAN_FRONTEND=noninteractive
                apt-get update -qq && $(of_five 1) &&
                apt-get install -y ./build/deb/dfw-sync_*.deb" ||
        return 1
    came=$(grep -c '^Setting up' "$TMP/out")
    others=$(sed -n 's/^Setting up \([^ :]*\).*/\1/p' "$TMP/out" |
        grep -Ev '^(dfw|lib|netbase$|nftables$)')
    [[ -z $others ]] || because "more than libraries came along: $others"
}
# Other packages that the README assumes: its hooks need python3.
READER="${DFW_READER:-python3}"
must "the packages install, and bring nothing but libraries, netbase and nftables" installed
echo "# $came packages with those of dfw"
reader() {
    saying "$MACHINE" run "$M" sh -c \
        "DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $READER"
}
must "$READER" reader

must "the first boot: no unit fails" boots
it "dfwd and dfwsyncd run" units_start dfwd dfwsyncd
it "both units are confined: their exposure is below 4" confined_there dfwd dfwsyncd
first_rule() {
    saying on sh -c "$(of_five 2)" && saying on sh -c "$(of_five 3)" && enforced_there &&
        saying on sh -c "$(of_five 4)" &&
        grep -q 'web  *allow .* allow in service http' "$TMP/out" ||
        because "${FAIL_REASON:-dfwctl rules says $(cat "$TMP/out")}"
}
must "a policy, a vport, and its first rule is active" first_rule
must "a connection" talk_there
it "reload: the same process goes on, and so does the connection" reloads
it "reload of a faulty configuration fails, and changes nothing" refuses_reload
it "restart: the connection goes on" restarts
it "kill -9: enforced meanwhile, and systemd starts it again" fails
it "an upgrade to a newer package: the connection goes on" upgrades "${PACKAGES[@]}"

again() { "$MACHINE" off "$M" && boots; }
# nftables.service flushes all rules at a boot, so the guard must come after it.
guards() {
    wire_there && saying on dfwctl bridge guard br0 --trust up0 &&
        saying on systemctl enable nftables && saying on systemctl mask dfwd && again
}
must "a guarded bridge, and a boot in which dfwd cannot start: no unit fails" guards
it "the guard blocked the VM before the network came up" early
it "the VM's bridge port passes nothing, and the trusted one passes" only_trusted_there
it "dfwd starts after all: the bridge forwards as the policy says" guard_gives_way
must "the bridge is opened" saying on dfwctl bridge open br0

must "another boot, without pins: no unit fails" again
it "the VM was blocked before the network came up" early
it "and has its policy" enforced_there

if [[ $READER == *libvirt* ]]; then
    must "libvirt's hook" saying on sh -c "dfw-follow libvirt --hook && systemctl restart libvirtd"
    it "libvirt starts a VM, guarded by a vport of its own" libvirt_guards
fi
must "two VMs, a router and an office" readme_network
readme "First rule"
must "they talk" readme_traffic
readme "See it work"
must "the enforcement is ended" saying on dfwctl shutdown --detach
it "dfwd starts again after the enforcement was ended" starts_again

it "a connection" talk_there
it "the package removed: the programs are gone, the policy stays active, and it says so" removed
it "purged: the VM is open and nothing is left" purged
