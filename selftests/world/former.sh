#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# former.sh FOLDER: builds release 0.2.0 from the repository's history. FOLDER/former then leads to
# its programs, and FOLDER/world/former.o has them for the world. Without the history the object is
# empty, and the link is missing.
# shellcheck source=selftests/lib.sh
. "$(dirname "$0")/../lib.sh"
unset MAKEFLAGS MAKELEVEL SECOND_MAKE
commit=$(first_release)
mkdir -p "$1/world" && rm -f "$1/former" || exit 1
if [[ ! -e $ROOT/.git || ! $commit ]]; then
    "${CC:-cc}" -c -x c /dev/null -o "$1/world/former.o"
    exit
fi
build=$(build_of "$commit" -O0) || exit 1
# That release did not give the variables whole pages.
cp "$HERE/world/statics.ld" "$build/../selftests/world/" || exit 1
for name in dfwd dfwsyncd dfwctl; do
    CFLAGS=-O0 make -s -C "$build/.." WERROR= FORTIFY= "build/selftests/world/$name.o" >/dev/null &&
        objcopy --redefine-sym "${name}_main=former_${name}_main" \
            --rename-section "${name}_statics=former_${name}_statics" \
            "$build/selftests/world/$name.o" "$TMP/$name.o" || exit 1
done
ld -r -o "$1/world/former.o" "$TMP"/*.o && ln -s "$build" "$1/former"
