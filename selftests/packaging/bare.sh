#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# bare.sh [SUITE [demo|packages|check]]: types the README's commands on a terminal of a bare Debian,
# by default trixie, that has only this tree, make, micromamba and sudo. The last word says which:
#
#   demo       `make demo`. This is the default for this machine's own release of Debian, whose
#              packages the other tests build and use
#   packages   then the packages, their boot, and one test of `make check`
#   check      only `make check`, so that it finds none of the demo's packages
#
# With DFW_CONTAINER=1 the machine is like an ordinary container: it has Docker's capabilities,
# 64 MB in /dev/shm, and no sudo.
#
# The terminal's output is kept in build/bare-*.log.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
SUITE=${1:-trixie}
UP_TO=${2:-packages}
! grep -qx "VERSION_CODENAME=$SUITE" /etc/os-release || UP_TO=${2:-demo}
MICROMAMBA=$(command -v micromamba) || skip_all "needs micromamba"
export DFW_BUILD=$BUILD
reason=$("$HERE/support/nspawn/machine.sh" need "$SUITE") || skip_all "$reason"
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"
# shellcheck source=selftests/support/demo_lib.sh
. "$HERE/support/demo_lib.sh"

TREE=$M/root/root/dfw
TERMINAL=("$MACHINE" terminal "$M" --chdir=/root/dfw "--setenv=DFW_CONSOLE=$DFW_CONSOLE")
SUDO="sudo "
if [[ ${DFW_CONTAINER:-} ]]; then
    SUDO=
    TERMINAL+=("--tmpfs=/dev/shm:size=64m,mode=1777")
    # apt.conf needs privileges. Without them, and with read-only sysctls, no package can change
    # this machine's network.
    TERMINAL+=(sh -c 'mount -o bind,ro /proc/sys/net /proc/sys/net && exec "$@"' sh)
    TERMINAL+=(env -u APT_CONFIG "${AS_IN_CONTAINER[@]}")
fi
TERMINAL+=(sh -c)
TRANSCRIPT=$BUILD/bare-$SUITE-$UP_TO${DFW_CONTAINER:+-container}.log
: >"$TRANSCRIPT"

# systemd-nspawn writes from the start of a file, so each command gets an empty one.
types() {
    local status=0
    "${TERMINAL[@]}" "$1" <&"$KEYS" >"$TMP/typed" 2>&1 || status=$?
    cat "$TMP/typed" >>"$TRANSCRIPT"
    ((status == 0)) ||
        because "exit status $status:$(echo && tail -n 60 "$TMP/typed" | sed 's/^/# /')"
}
installs() {
    types "DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $*"
}

# On this machine's network, it needs this machine's npm registry and local CAs, as behind a proxy.
share_registry() {
    local cas=/usr/local/share/ca-certificates registry
    registry=$(npm config get registry) || because "npm does not name its registry" || return 1
    [[ ! -d $cas ]] || cp -rLT "$cas" "$M/root$cas" || return 1
    [[ $registry == "$(env -i "PATH=$PATH" npm config get registry --userconfig /dev/null \
        --globalconfig "$TMP/none")" ]] || echo "registry=$registry" >"$M/root/root/.npmrc"
}
bare() {
    saying "$MACHINE" new "$M" "$SUITE" && mkdir "$TREE" &&
        tar c -C "$ROOT" --exclude=./build --exclude=./.git . | tar x -C "$TREE" &&
        install "$MICROMAMBA" "$M/root/usr/local/bin" &&
        share_registry && types "apt-get update -qq" && installs make "$SUDO" || return 1
    [[ -z $SUDO ]] || printf 'Defaults %s\n' 'env_keep += "APT_CONFIG DFW_CONSOLE"' '!fqdn' \
        >"$M/root/etc/sudoers.d/test"
    printf '[Service]\nExecStart=true\n[Install]\nWantedBy=multi-user.target\n' \
        >"$M/root/etc/systemd/system/fail2ban.service"
    types "systemctl enable fail2ban"
}
must "a bare machine of $SUITE" bare
if [[ ${DFW_CONTAINER:-} ]]; then
    must "...without privileges" types "! tools/privileges.sh"
    must "...and with 64 MB in /dev/shm" types "df -m --output=size /dev/shm | grep -w 64"
fi
if [[ $UP_TO == check ]]; then
    must "${SUDO}make check" types "${SUDO}make check"
    echo "# $(tail -n 1 "$TRANSCRIPT")"
    exit 0
fi

packages() { grep -c '^Status: install ok installed' "$M/root/var/lib/dpkg/status"; }
before=$(packages)
must "${SUDO}make demo reaches the console" demo_pauses "${TERMINAL[@]}" "${SUDO}make demo"
if [[ ${DFW_CONTAINER:-} ]]; then
    it "...in a guest" demo_says "Starting a QEMU guest"
else
    it "...on this kernel" demo_says "This kernel lets the demo run"
fi
it "its link works" demo_link_works
must "Enter ends it, and all its checks have passed" demo_ends_by_key
it "its console is gone" not nc -z "${DFW_CONSOLE%:*}" "${DFW_CONSOLE##*:}"
cat "$TMP/demo" >>"$TRANSCRIPT"
added=$(($(packages) - before))
echo "# $added packages"
it "it has installed at most 300 packages" test "$added" -le 300
it "their services are disabled, and the machine's own are not" \
    types "! systemctl is-enabled nginx postgresql && systemctl is-enabled fail2ban"
it "it leaves no objects that the packages would take" test ! -e "$TREE/build/obj"
it "its daemon looks for no library in the tree" \
    types "readelf -d build/demo/dfwd >/tmp/dynamic && ! grep -E 'RPATH|RUNPATH' /tmp/dynamic"
[[ $UP_TO != demo ]] || exit 0

FIRST=$(sed -n '/ in five commands:$/,/^Now /s/^    //p' "$ROOT/README.md" | head -n 1)
must "$FIRST" types "$FIRST"
lintian() {
    installs lintian && types "lintian --allow-root --fail-on error,warning build/deb/*.changes"
}
it "the packages pass lintian of $SUITE" lintian
# The README's reader has libvirt on this machine.
DFW_READER="python3 libvirt-daemon-system libvirt-clients qemu-system-x86" \
    DFW_SUITE=$SUITE DFW_PACKAGES=$TREE/build/deb bash "$HERE/packaging/boot.sh" || ((++FAILED))

# With ARGS alone, make would also install the packages of the longer tests.
it "sudo make check, as far as one test" \
    types "sudo make check ARGS='netns deny' LISTS='build deb check'"
