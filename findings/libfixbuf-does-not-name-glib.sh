#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# libfixbuf 2.4.1 (Debian 12): the shared library calls GLib, but does not list it as a dependency.
#
# A program that calls no GLib function of its own, and links with the flags of pkg-config and
# --as-needed, works with GNU ld, which keeps GLib for libfixbuf's sake. gold drops GLib without a
# warning, and the program then ends with an error of the dynamic loader.
#
# Output seen:
#   libfixbuf needs: libc.so.6
#   bfd: runs
#   gold: undefined symbol
#
# Needs gcc, binutils and libfixbuf-dev. Exit status 1: libfixbuf behaves differently now. 77: it
# cannot run here.
set -euo pipefail
pkg-config --exact-version=2.4.1 libfixbuf && command -v ld.gold >/dev/null || exit 77
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

cat >model.c <<'END'
#include <fixbuf/public.h>

int main(void)
{
    fbInfoModelFree(fbInfoModelAlloc());
    return 0;
}
END
read -ra flags < <(pkg-config --cflags --libs libfixbuf)
{
    readelf -d "$(gcc -print-file-name=libfixbuf.so)" |
        sed -n 's/.*(NEEDED).*\[\(.*\)\]/libfixbuf needs: \1/p'
    for linker in bfd gold; do
        gcc -fuse-ld=$linker -Wl,--as-needed model.c "${flags[@]}" -o model
        said=$(./model 2>&1) && echo "$linker: runs" ||
            echo "$linker: $(grep -o 'undefined symbol' <<<"$said")"
    done
} | tee seen
diff - seen <<'END'
libfixbuf needs: libc.so.6
bfd: runs
gold: undefined symbol
END
