#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The manual builds as a searchable site, and a broken link or an unlisted page fails the build.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
for tool in mandoc mkdocs; do command -v $tool >/dev/null || skip_all "needs $tool"; done
mkdir "$TMP/tree" && cd "$TMP/tree" || exit 1
tar c -C "$ROOT" --exclude=./build --exclude=./.git . | tar x

site() { env -u MAKEFLAGS make -s SECOND_MAKE=1 site; }
builds() { site >"$TMP/out" 2>&1 || because "$(tail "$TMP/out")"; }
must "the site builds" builds
# indexed PAGE WORD
indexed() {
    jq -e --arg page "$1" --arg word "$2" \
        'any(.docs[]; (.location | startswith($page)) and (.text | contains($word)))' \
        build/site/search/search_index.json >/dev/null
}
it "the search index covers the guides" indexed how-to/block.html fail2ban
it "the search index covers the man pages" indexed man/dfw-policy.5.html guard-dns
it "no page loads anything from another site" \
    not grep -rqE --include='*.html' '<(script|link|img) [^>]*"(https?:)?//' build/site

echo "[anchor](block.md#nowhere)" >>docs/how-to/upgrade.md
it "a link to a missing heading fails the build" refuses 2 "broken link.*nowhere" site
echo "[file](../../missing.c)" >>docs/how-to/upgrade.md
echo "# Orphan" >docs/how-to/orphan.md
it "so does a link to a missing file" refuses 2 "broken link.*missing.c" site
it "so does a page that is not in the contents" grep -q "orphan.md is not listed" "$TMP/err"
