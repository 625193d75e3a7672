#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The build: root leaves nothing in a user's tree, and each program has only the code that it uses.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root

TREE=$TMP/tree
mkdir -p "$TREE"/{selftests,tools} && chmod 0755 "$TMP" &&
    cp -r "$ROOT"/{Makefile,include,lib,packaging} "$TREE" &&
    cp "$ROOT/selftests/Makefile" "$TREE/selftests" && ln -s /bin/true "$TREE/tools/deps.sh" &&
    chown -R nobody: "$TREE" || exit 1
MAKE=(env -u MAKEFLAGS -u MAKELEVEL -u SECOND_MAKE make -s -C "$TREE")

# cleans GOAL...: root makes the goals, and the tree's owner can clean up.
cleans() {
    "${MAKE[@]}" "$@" >"$TMP/out" 2>&1
    [[ -f $TREE/build/obj/lib/uuid.o ]] || because "nothing was built: $(tail -n 1 "$TMP/out")" ||
        return 1
    setpriv --reuid nobody --regid nogroup --clear-groups "${MAKE[@]}" clean >"$TMP/out" 2>&1 ||
        because "$(tail -n 1 "$TMP/out")"
}
it "after sudo make, the tree's owner can make clean" cleans deps build/obj/lib/uuid.o
it "...also after a failure" cleans -k build/obj/lib/uuid.o no-such-goal
parallel() {
    "${MAKE[@]}" -n deps 2>&1 | grep -q -- "-j$(nproc) deps" || because "there is no -j"
}
it "goals that install packages use all processors" parallel

moves_link() {
    printf '%s\n' '#include <dfw/migrate.h>' \
        'int main(void) { return dfw_move_status("none", "vm", 0) >= 0; }' >"$TMP/move.c"
    cc -I"$ROOT/include" -o "$TMP/move" "$TMP/move.c" -L"$BUILD" -ldfw -lnanomsg -ljansson \
        2>"$TMP/out" && "$TMP/move" || because "$(head -n 3 "$TMP/out")"
}
it "a program that only moves VMs links with -ldfw -lnanomsg -ljansson" moves_link
