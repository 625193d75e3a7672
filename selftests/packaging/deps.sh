#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# tools/deps.sh on other distributions: this machine, with another name or without some programs.
# Nothing is installed.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
DEPS=$ROOT/tools/deps.sh

# wants CODENAME PACKAGE OTHER: an Ubuntu without packages gets the one, and not the other.
wants() {
    printf 'ID=ubuntu\nUBUNTU_CODENAME=%s\n' "$1" >"$TMP/os-release"
    DPKG_ADMINDIR=$TMP saying unshare --mount sh -c 'mount --bind "$0" /etc/os-release && "$@"' \
        "$TMP/os-release" "$DEPS" --missing build || return 1
    grep -qw "$2" "$TMP/out" && not grep -qw "$3" "$TMP/out" || because "$(cat "$TMP/out")"
}
it "Ubuntu 24.04 gets bpftool from the kernel's tools" wants noble linux-tools-generic bpftool
it "Ubuntu 26.04 has a package for it" wants resolute bpftool linux-tools-generic

mkdir "$TMP"/{bin,pc} && ln -s /usr/bin/* "$TMP/bin" && rm -f "$TMP"/bin/{apt*,dpkg*,micromamba}
ln -sf "$(command -v cc)" "$TMP/bin/cc"
without_apt() { PATH=$TMP/bin PKG_CONFIG_LIBDIR=$TMP/pc "$DEPS" "$@"; }
for folder in $(pkg-config --variable pc_path pkg-config | tr : ' '); do
    cp -n "$folder"/*.pc "$TMP/pc" 2>/dev/null
done
it "without apt, the build goes on if everything is there" saying without_apt build
it "the long tests name micromamba, and where to get it" \
    refuses 0 "https://.*micromamba" without_apt long
printf '#!/bin/sh\necho 15.2.0\n' >"$TMP/old-cc" && chmod +x "$TMP/old-cc"
CC=$TMP/old-cc it "a compiler before GCC 16 is refused" refuses 1 "needs GCC 16" without_apt build

rm "$TMP"/bin/{bison,clang*} "$TMP/pc/nanomsg.pc"
sed -i 's/^Version:.*/Version: 3.34.1/' "$TMP/pc/sqlite3.pc"
names_the_missing() {
    refuses 1 install.md without_apt build || return 1
    [[ $(awk -F '[ ,]+' 'NR > 1 { print $2 }' "$TMP/err" | xargs) == "$*" ]] ||
        because "$(cat "$TMP/err")"
}
it "otherwise it names exactly what is missing or too old" \
    names_the_missing bison clang sqlite3 nanomsg
