#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# actionlint accepts the workflows for GitHub Actions. micromamba fetches it into build/actionlint.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
ACTIONLINT=$BUILD/actionlint/bin/actionlint
if [[ ! -x $ACTIONLINT ]]; then
    saying "$ROOT/tools/conda.sh" "$BUILD/actionlint" actionlint || skip_all "$FAIL_REASON"
fi

# actionlint finds a project's workflows by its folder .git.
mkdir "$TMP/.git" && cp -r "$ROOT/.github" "$TMP" && cd "$TMP" || exit 1
it "actionlint accepts the workflows" saying "$ACTIONLINT"
misspelt() {
    sed -i 's/goal: check$/gaol: check/' .github/workflows/tests.yml &&
        not "$ACTIONLINT" >"$TMP/out" && grep -q '"gaol"' "$TMP/out"
}
it "...and not with a misspelt input" misspelt
