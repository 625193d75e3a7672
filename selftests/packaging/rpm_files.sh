#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The RPM packages: rpmbuild makes them of this tree, with the files of the Debian packages.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
command -v rpmbuild >/dev/null || skip_all "needs rpmbuild (package rpm)"
[[ -f $(echo "$BUILD"/deb/dfw_*.deb) ]] || skip_all "needs make deb"

# The tree that the build belongs to.
makes() {
    make -s -C "$BUILD/.." rpm >"$TMP/out" 2>&1 ||
        because "$(tail -n 4 "$TMP/out" | tr '\n' ' ')"
}
must "rpmbuild makes the packages" makes
# The two formats differ in the compression of manuals, and in their own documents. Only Debian
# keeps /usr/sbin from a plain user's PATH, and so needs a link to dfwctl. It also has its own
# folder for zsh's completions.
files() {
    sed 's|^\.||; s|^/lib/|/usr/lib/|; s|\.gz$||' | grep -v '/$\|/doc/\|/doc-base/\|/lintian/' |
        sed 's|/zsh/[a-z-]*/|/zsh/|' | grep -vx /usr/bin/dfwctl | sort
}
same() {
    local rpm deb
    for rpm in "$BUILD"/rpm/*.rpm; do
        deb=$(rpm -qp --qf '%{NAME}' "$rpm")
        # Compare the RPM's files, not its folders.
        rpm -qp --qf '[%{FILEMODES:perms} %{FILENAMES}\n]' "$rpm" | sed -n 's/^[-l][^ ]* //p' |
            files >"$TMP/rpm"
        dpkg-deb -c "$BUILD/deb/${deb}"_*.deb | awk '{ print $6 }' | files >"$TMP/deb"
        diff "$TMP/deb" "$TMP/rpm" >"$TMP/out" ||
            because "$deb: $(tr '\n' ' ' <"$TMP/out")" || return 1
    done
}
it "they have the files of the Debian packages" same
documents() {
    local name
    for name in CHANGELOG.md SECURITY.md docs/index.md docs/how-to/upgrade.md \
        contrib/ansible/plugins/modules/vport.py contrib/pipeline/gitlab-ci.yml; do
        [[ $(rpm -qpl "$BUILD"/rpm/dfw-doc-*.rpm) == *"/$name"* &&
            $(dpkg-deb -c "$BUILD"/deb/dfw-doc_*.deb) == *"/$name"* ]] ||
            because "$name is missing" || return 1
    done
}
it "dfw-doc has the guide, and the documents that it names" documents
# rpm expands percent signs in its scripts.
removal() {
    rpm -qp --scripts "$BUILD"/rpm/dfw-[0-9]*.rpm | grep -q -F "\${instance%%%*}" ||
        because "rpm has changed the script"
}
it "a removal leaves the means to end the enforcement, as written for Debian" removal
