#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# lint.sh [CHECK...]: checks the sources without running them. It prints a line a check, and exits
# with 1 if any fails. Without an argument it runs all.
#
# lint.sh --list prints their names. These options may come before the checks:
#   --built   runs no make, so the programs, the packages and Biome must be there.
#   --new     leaves out the files of tools/unchecked, which are older than the checks of CI.
#   --quick   shellcheck does not read the files that a script sources, which is nine tenths of its
#             work; four of its warnings need them. clang-tidy leaves out the unit tests.
# shellcheck disable=SC2317

set -u -o pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
export LC_ALL=C

CHECKS=(format columns prose plain layers tidy sparse shell man packages first-line leftovers
    faults table inventory codecs lists console python typescript)
JOBS=$(nproc)
BUILD=build
SHELLCHECK=(-n 8 shellcheck -x)
TIDY_TESTS='selftests/!(bench|conformance|data|fuzz|support|*/*)/!(bpf_*|*/*).c'
FAILED=0
OUT=$(mktemp /tmp/dfw-lint.XXXXXX)
trap 'rm -f "$OUT"' EXIT

# The hand-written files: everything except build results, test data and the licence.
mapfile -t FILES \
    < <(find . \( -path ./$BUILD -o -path ./.git -o -name __pycache__ -o -path '*/corpus' \) \
        -prune \
    -o -type f ! -name LICENSE -print | sed 's|^\./||' | sort)

# named PATTERN...: lists the files whose names match one of the shell patterns
named() {
    local file pattern
    for file in "${FILES[@]}"; do
        for pattern in "$@"; do
            # shellcheck disable=SC2053
            [[ $file == $pattern ]] && echo "$file" && break
        done
    done
    return 0
}

# The Makefile's flags. Generated headers count as system headers, which hides their warnings.
INCLUDES=(-Iinclude -I. -isystem "$BUILD")
# libfixbuf needs GLib.
read -r -a glib < <(pkg-config --cflags glib-2.0)
INCLUDES+=("${glib[@]/#-I/-isystem}")
DEFINES=(-D_GNU_SOURCE '-DDFW_VERSION="lint"')

check_format() {
    named '*.c' '*.h' |
        xargs -r -P "$JOBS" -n 64 clang-format-19 --dry-run -Werror --ferror-limit=1 2>&1 |
        sed -n 's/^\([^: ]*\):[0-9]*:[0-9]*: error: .*/\1: clang-format-19 -i \1/p'
}

# Lines have at most 100 columns, except tables and output in documents.
check_columns() {
    tools/prose.py columns "${FILES[@]}"
}

# Each function in a header of libdfw/, ops/ and server/access/ has its comment.
check_prose() {
    named 'libdfw/*.h' 'ops/*.h' 'server/access/*.h' | xargs tools/prose.py comments
}

# The manual says for each BPF map and each SQL table who pays for it, and what sweeps it.
check_inventory() {
    tools/inventory.py
}

# No code is short at the cost of being clear.
check_plain() {
    tools/plain.py
}

# A folder uses only those below it.
check_layers() {
    tools/layers.py
}

# .clang-tidy selects the checks and gives the reasons.
check_tidy() {
    local status=0
    # -DDFW_HOST is for the tests that run the datapath on the host, see
    # selftests/support/native_bpf/host_context.h.
    named 'common/*.c' 'libdfw/*.c' 'ctl/*.c' 'export/*.c' 'follow/*.c' 'loader/*.c' \
        'import/*.c' 'ops/*.c' \
        'policy/*.c' 'server/*.c' 'sync/*.c' "$TIDY_TESTS" 'selftests/support/classifier/*.c' \
        'selftests/support/sync_sim/*.c' 'selftests/bench/*.c' 'selftests/support/native_bpf/*.c' |
        grep -v '\.bpf\.c$' |
        tidy -std=gnu23 -DDFW_HOST "${INCLUDES[@]}" "${DEFINES[@]}" || status=1
    named 'bpf/*.bpf.c' 'selftests/*.bpf.c' |
        tidy -std=gnu23 -O2 -target bpf -mcpu=v3 -Iinclude -I. \
            "-I/usr/include/$(gcc -print-multiarch)" || status=1
    return $status
}
tidy() {
    local found
    # clang-tidy wants the compiler's flags after the files, but xargs appends the files last.
    # shellcheck disable=SC2016
    found=$(xargs -r -P "$JOBS" -n 6 bash -c '
        while [[ $1 != -- ]]; do flags+=("$1"); shift; done
        clang-tidy-19 --quiet "${@:2}" -- "${flags[@]}" 2>/dev/null' tidy "$@" -- | grep .)
    [[ -z $found ]] || { echo "$found"; return 1; }
}

# Byte order (__be16, __be32) and address spaces, which the compiler does not tell apart.
# Each file gets its own process: sparse carries state from one file to the next, and then fails
# on the second file that includes GLib. tools/sparse.h teaches it the words of C23. It cannot learn
# the new syntax, so it reads a copy of the sources that tools/sparse.sed has rewritten.
check_sparse() {
    local copy found
    copy=$(mktemp -d /tmp/dfw-lint.XXXXXX) || return 1
    named '*.c' '*.h' | xargs cp --parents -t "$copy" && ln -sr "$BUILD" "$copy/$BUILD" &&
        find "$copy" -name '*.[ch]' -exec sed -i -E -f tools/sparse.sed {} + &&
        touch "$copy/stdckdint.h"
    found=$(cd "$copy" && named 'libdfw/*.c' 'loader/*.c' 'ctl/*.c' 'export/*.c' 'follow/*.c' \
        'common/*.c' 'import/*.c' 'ops/*.c' 'server/*.c' |
        xargs -P "$JOBS" -n 1 sparse -D__CHECK_ENDIAN__ -Dmax_align_t=long -Wno-decl \
        -include tools/sparse.h "${INCLUDES[@]/-isystem/-I}" "${DEFINES[@]}" 2>&1 |
        grep -v -e "^$BUILD/" -e ': note: in included file' \
            -e 'no identifier for function argument') # C23 allows that
    rm -rf "$copy"
    [[ -z $found ]] || { echo "$found"; return 1; }
}

check_shell() {
    {
        named '*.sh'
        awk '/^#!.*[ \/](ba)?sh$/ { print FILENAME } { nextfile }' "${FILES[@]}"
    } | sort -u | xargs -r -P "$JOBS" "${SHELLCHECK[@]}"
}

# dfwctl generates its own pages, so they must match this tree's dfwctl.
check_man() {
    local status=0
    named 'docs/man/*' | xargs mandoc -Tlint -W warning || status=1
    mkdir -p "$BUILD/man"
    tools/man.sh "$BUILD/dfwctl" "$BUILD/man" || status=1
    diff -u <(cat docs/man/dfwctl*.8) <(cat "$BUILD"/man/dfwctl*.8) || {
        echo "the man pages of dfwctl are old: run tools/man.sh"
        status=1
    }
    return $status
}

# The packages pass Debian's lintian. The RPM's spec, the chart and CHANGELOG.md must repeat the
# version of packaging/debian/changelog.
check_packages() {
    local version status=0
    make -s deb >/dev/null &&
        lintian --allow-root --fail-on error,warning $BUILD/deb/dfw_*.changes || status=1
    version=$(dpkg-parsechangelog -l packaging/debian/changelog -S Version)
    if ! grep -q "^Version: *$version\$" packaging/rpm/dfw.spec ||
        ! grep -qx "version: $version" contrib/kubernetes/chart/Chart.yaml ||
        ! grep -qx "## $version" CHANGELOG.md; then
        echo "packaging/rpm/dfw.spec, Chart.yaml and CHANGELOG.md: one has no version $version"
        status=1
    fi
    return $status
}

# The SPDX tag is on line 1, or on line 2 after a #! line.
check_first_line() {
    local files
    mapfile -t files \
        < <(named '*.c' '*.h' '*.y' '*.l' '*.sh' '*.py' '*.in' '*.5' '*.8' '*.dfw' '*Makefile' \
            '*/run' '*.guest')
    # shellcheck disable=SC2016
    awk -v licence='SPDX-License-Identifier: GPL-2.0' '
        FNR == 1 { judged = index($0, licence); if (judged || /^#!/) next; bad(1) }
        FNR == 2 && !judged && !index($0, licence) { bad(2) }
        FNR >= 2 { nextfile }
        function bad(line) {
            print FILENAME ":" line ": no " licence
            failed = judged = 1
        }
        END { exit failed }' "${files[@]}"
}

# Open tasks belong in the tracker, not in the code. Tests get outside data through variables.
check_leftovers() {
    ! grep -nwE 'TO[D]O|FIX[M]E|XX[X]' "${FILES[@]}" &&
        ! grep -nw --exclude=.ci/run '\.\./share[d]' "${FILES[@]}"
}

# Each fault of `make mutants` still fits the sources.
check_faults() {
    tools/mutants/run --check
}

# Each test has its row in selftests/table.
check_table() {
    selftests/run --check-table
}

# The sandbox's messages carry every member of the policy and its tables.
check_codecs() {
    tools/codecs.py
}

# Whatever sets the items of a LIST_OF() sets its capacity too, see common/base/arena.h.
check_lists() {
    local files found
    mapfile -t files < <(named '*.c' | grep -v '\.bpf\.c$' |
        xargs grep -lE '(\.|->)items( [-+]?=( |$)|\+\+)|(&[^ ]*|codec_.*)(\.|->)items[,)]')
    found=$(clang-query-19 -f tools/lists.query "${files[@]}" -- -w -std=gnu23 -DDFW_HOST \
        "${INCLUDES[@]}" "${DEFINES[@]}" 2>&1 | grep -v '] Processing file ')
    [[ $found == $'0 matches.\n0 matches.' ]] || { echo "$found"; return 1; }
}

# Biome checks the console's format and lints it. The lock file must work with any registry.
check_console() {
    local biome=$PWD/$BUILD/npm/lint/node_modules/.bin/biome
    make -s $BUILD/npm/lint/installed &&
        (cd server/console && "$biome" ci --error-on-warnings --colors=off) &&
        ! grep -Hn '"resolved":' server/console/package-lock.json
}

# new_files: passes on those of the listed files that tools/unchecked lacks
new_files() {
    grep -vxFf tools/unchecked
    return 0
}

# linter PROGRAM ARGUMENT...: runs ruff or mypy. Debian 12 has no ruff, and its mypy is too old, so
# they come from conda-forge.
linter() {
    local folder=$PWD/$BUILD/linters
    if [[ ! -e $folder/installed ]]; then
        tools/conda.sh "$folder" ruff=0.16 mypy=2.3 && touch "$folder/installed" || return 1
    fi
    micromamba run -p "$folder" "$@"
}

# ruff lints new Python, and mypy checks the types of that which is no test.
check_python() {
    local files sources status=0
    mapfile -t files < <({
        named '*.py'
        awk '/^#!.*python/ { print FILENAME } { nextfile }' "${FILES[@]}"
    } | sort -u | new_files)
    mapfile -t sources < <(printf '%s\n' "${files[@]}" | grep -v -e '^selftests/' -e '^$')
    ((${#files[@]} == 0)) ||
        linter ruff check --quiet --no-cache --config tools/ruff.toml "${files[@]}" || status=1
    ((${#sources[@]} == 0)) ||
        linter mypy --strict --follow-imports=silent --allow-untyped-calls --scripts-are-modules \
            --cache-dir=/dev/null "${sources[@]}" || status=1
    return $status
}

# TypeScript checks the console's new files by their JSDoc comments. It also reads the older files
# that they import, but its findings there do not count.
check_typescript() {
    local files project=$BUILD/tsconfig.json tsc=$BUILD/npm/lint/node_modules/.bin/tsc found
    mapfile -t files < <(named 'server/console/*.js' | new_files)
    ((${#files[@]})) || return 0
    jq -n --args '{files: [$ARGS.positional[] | "../" + .], compilerOptions: {allowJs: true,
        checkJs: true, strict: true, noEmit: true, skipLibCheck: true, target: "esnext",
        module: "preserve", types: [], paths: {"*": ["./npm/bundle/node_modules/*"]}}}' \
        "${files[@]}" >"$project"
    make -s $BUILD/npm/lint/installed && "$tsc" --version >/dev/null || return 1
    found=$("$tsc" --project "$project" | grep '^[^ ]' | grep -vFf tools/unchecked)
    [[ -z $found ]] || { echo "$found"; return 1; }
}

while :; do
    case ${1:-} in
    --list) echo "${CHECKS[*]}" && exit ;;
    --built) make() { :; } ;;
    --new) mapfile -t FILES < <(printf '%s\n' "${FILES[@]}" | new_files) ;;
    --quick)
        TIDY_TESTS=
        SHELLCHECK=(-n 1 shellcheck "--exclude=SC1091,SC2034,SC2153,SC2154")
        ;;
    *) break ;;
    esac
    shift
done
for check in "${@:-${CHECKS[@]}}"; do
    [[ " ${CHECKS[*]} " == *" $check "* ]] || {
        echo "lint.sh: there is no check \"$check\"; there are: ${CHECKS[*]}" >&2
        exit 2
    }
done
# These checks need generated headers, objects or programs.
if [[ ${*:-${CHECKS[*]}} =~ layers|tidy|lists|sparse|man|packages ]]; then
    make -s all >/dev/null || exit 1
fi

for check in "${@:-${CHECKS[@]}}"; do
    begin=$SECONDS
    if "check_${check//-/_}" >"$OUT" 2>&1; then
        printf 'ok      %-12s %3d s\n' "$check" $((SECONDS - begin))
    else
        printf 'FAILED  %-12s %3d s\n' "$check" $((SECONDS - begin))
        sed 's/^/        /' "$OUT"
        FAILED=$((FAILED + 1))
    fi
done
((FAILED == 0))
