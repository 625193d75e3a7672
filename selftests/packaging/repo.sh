#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Fresh machines of Debian 12 and 13 (or DFW_SUITES) install dfw from the repository that
# `make repo` builds, with the commands of docs/how-to/install.md, and then filter a VM.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
PACKAGES=("${DFW_PACKAGES:-$BUILD/deb}"/*.deb)
[[ -f ${PACKAGES[0]} ]] || skip_all "needs make deb"
for tool in apt-ftparchive gpg; do command -v $tool >/dev/null || skip_all "needs $tool"; done
# Packages do not install on a release that is older than the one that built them.
SUITES=trixie
! grep -q bookworm /etc/os-release || SUITES="bookworm trixie"
SUITES=${DFW_SUITES:-$SUITES}
export DFW_BUILD=$BUILD
for suite in $SUITES; do
    reason=$("$HERE/support/nspawn/machine.sh" need "$suite") || skip_all "$reason"
done
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"
unset REPO_KEY

builds() { saying "$ROOT/tools/repo.sh" "$TMP/$1" "${PACKAGES[@]}"; }
must "the repository is built" builds repo
same_key() { cp "$TMP/repo/dfw.gpg" "$TMP/" && builds repo && cmp "$TMP"/{,repo/}dfw.gpg; }
it "a second build uses the same key" same_key
private() {
    [[ $(stat -c %a "$TMP/repo-key") == 700 ]] &&
        [[ $(cd "$TMP/repo" && echo *) == "dfw.gpg dists pool" ]]
}
it "the secret key is private, and outside the repository" private
unknown_key() {
    GNUPGHOME=$TMP/repo-key REPO_KEY=unknown not builds repo &&
        [[ -s $TMP/repo/dists/stable/InRelease ]]
}
it "a failure to sign leaves the previous repository in place" unknown_key
must "a second repository, with another key" builds other

offline() { saying "$MACHINE" run "$M" sh -c "export DEBIAN_FRONTEND=noninteractive; $1"; }
# The booted machine has no route to Debian's mirror, so apt downloads Debian's libraries in
# advance. The packages of dfw come from a web server inside the machine.
fresh() {
    machine_new "$1" && cp -r "$TMP/other" "$M/root/srv/" && cp -r "$TMP/repo" "$M/root/srv/dfw" &&
        cp "$TMP/dfw.gpg" "$M/root/root/" && echo "127.0.0.1 repo.example" >>"$M/root/etc/hosts" &&
        echo 'Acquire::Retries "0"; Acquire::http::Proxy::repo.example "DIRECT";' \
            >"$M/root/etc/apt/apt.conf.d/90offline" &&
        offline "apt-get update -qq &&
            apt-get install -y --download-only /srv/dfw/pool/main/dfw*" &&
        boots && saying on systemd-run busybox httpd -f -h /srv &&
        until_true 60 on nc -z repo.example 80
}
no_compiler() { not on sh -c 'ls /usr/bin | grep -E "^(cc|gcc|clang|llc|make)(-[0-9]+)?$"'; }
filters() {
    units_start dfwd dfwsyncd &&
        saying on dfwctl policy apply - <<<"web: allow in service http" &&
        saying on dfwctl vport add web1 --dev tap1 --mac 52:54:00:12:00:0b --ip 10.0.0.11 &&
        enforced_there && saying on dfwctl api start &&
        saying on systemctl start dfw-export@metrics && until_true 60 on nc -z 127.0.0.1 9479
}
other_key() {
    on sed -i 's|example/dfw|example/other|' /etc/apt/sources.list.d/dfw.list &&
        refuses 100 "is not signed" on apt-get update
}
for suite in $SUITES; do
    must "$suite: a fresh machine" fresh "$suite"
    DEBIAN_FRONTEND=noninteractive typed "$ROOT/docs/how-to/install.md" ""
    it "$suite: no compiler was installed" no_compiler
    it "$suite: the services run, and a VM is filtered" filters
    it "$suite: apt rejects a repository that another key has signed" other_key
    "$MACHINE" rm "$M"
done
