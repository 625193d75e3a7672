#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The build: root leaves nothing in a user's tree, and the console's libraries are verified.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root

TREE=$TMP/tree
mkdir -p "$TREE"/{selftests,server,tools} && chmod 0755 "$TMP" &&
    cp -r "$ROOT"/{Makefile,common,include,libdfw,packaging} "$TREE" &&
    cp -r "$ROOT/server/console" "$TREE/server" && cp "$ROOT"/tools/{gcc,npm}.sh "$TREE/tools" &&
    cp "$ROOT/selftests/Makefile" "$TREE/selftests" && ln -s /bin/true "$TREE/tools/deps.sh" &&
    chown -R nobody: "$TREE" || exit 1
MAKE=(env -u MAKEFLAGS -u MAKELEVEL -u SECOND_MAKE make -s -C "$TREE")

# cleans GOAL...: root makes the goals, and the tree's owner can clean up.
cleans() {
    "${MAKE[@]}" "$@" >"$TMP/out" 2>&1
    [[ -f $TREE/build/obj/common/base/uuid.o ]] ||
        because "nothing was built: $(tail -n 1 "$TMP/out")" || return 1
    setpriv --reuid nobody --regid nogroup --clear-groups "${MAKE[@]}" clean >"$TMP/out" 2>&1 ||
        because "$(tail -n 1 "$TMP/out")"
}
it "after sudo make, the tree's owner can make clean" cleans deps build/obj/common/base/uuid.o
it "...also after a failure" cleans -k build/obj/common/base/uuid.o no-such-goal
printf '#!/bin/sh\necho 15.2.0\n' >"$TMP/old-cc" && chmod +x "$TMP/old-cc"
it "a compiler before GCC 16 is refused" \
    refuses 2 "needs GCC 16" "${MAKE[@]}" CC="$TMP/old-cc" build/obj/common/base/uuid.o
parallel() {
    "${MAKE[@]}" -n deps 2>&1 | grep -q -- "-j$(nproc) deps" || because "there is no -j"
}
it "goals that install packages use all processors" parallel

# The registry is a folder, which is empty at first.
echo "registry = file://$TMP/registry/" >"$TMP/.npmrc"
offline() {
    env -i PATH="$PATH" HOME="$TMP" "$@" "${MAKE[@]}" build/console/index.html >"$TMP/out" 2>&1
}
# fails_offline TEXT [VARIABLE=VALUE]
fails_offline() {
    ! offline "${@:2}" && grep -q "$1" "$TMP/out" &&
        [[ ! -e $TREE/build/console && -z $(ls "$TREE/build/npm/bundle") ]] ||
        because "$(tail -n 3 "$TMP/out")"
}
it "the build fails if it cannot download the console's libraries" fails_offline "cannot download"
it "...from the registry that the environment names" \
    fails_offline "$TMP/mirror/" "npm_config_registry=file://$TMP/mirror"
forged() {
    local folder=$TMP/registry/@codemirror/commands/- version
    version=$(jq -r '.dependencies["@codemirror/commands"]' "$ROOT/server/console/package.json") &&
        mkdir -p "$folder" && tar czf "$folder/commands-$version.tgz" -C "$TREE" tools &&
        fails_offline "does not match its checksum"
}
it "...or if one has been tampered with" forged
builds_offline() {
    cp -r "$BUILD/npm/bundle" "$TREE/build/npm" && offline &&
        [[ -s $TREE/build/console/main.js ]] || because "$(tail -n 3 "$TMP/out")"
}
it "...and needs no network once it has them" builds_offline
