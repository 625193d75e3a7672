#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# mmdebstrap 1.3.5 (Debian 12): it reports a failed download if it inherits a few open files.
#
# One expects unrelated file descriptors, such as the pipes of `make -j` or a lock, not to matter.
# But mmdebstrap gives apt a hook that writes to one of its own descriptors by number. If the low
# ones are taken, that number has two digits, which dash does not accept in a redirection.
#
# Output seen, for a local repository with one empty package:
#   no further file: extracted
#   descriptors 3 to 9 open: apt download failed
#
# Needs root on Debian, with apt-get, dpkg-dev and perl, and dash as /bin/sh. Exit status 1:
# mmdebstrap behaves differently now.
set -euo pipefail
VERSION=1.3.5-7
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "mmdebstrap=$VERSION" >/dev/null
dpkg-deb -x ./*.deb .

mkdir -p empty/DEBIAN repository
printf '%s\n' "Package: empty" "Version: 1" "Architecture: all" "Description: nothing" \
    "Maintainer: Nobody <nobody@example.org>" >empty/DEBIAN/control
dpkg-deb -b empty repository >/dev/null
(cd repository && dpkg-scanpackages . >Packages 2>/dev/null)

# extract LABEL
extract() {
    rm -rf root
    if usr/bin/mmdebstrap --variant=extract --include=empty "" root \
        "deb [trusted=yes] copy://$folder/repository ./" >log 2>&1; then
        echo "$1: extracted"
    else
        echo "$1: $(grep -o -m 1 'apt download failed' log)"
    fi
}
extract "no further file" >out 3<&- 4<&- 5<&- 6<&- 7<&- 8<&- 9<&-
extract "descriptors 3 to 9 open" >>out 3</dev/null 4<&3 5<&3 6<&3 7<&3 8<&3 9<&3
cat out
diff out - <<'EOO'
no further file: extracted
descriptors 3 to 9 open: apt download failed
EOO
