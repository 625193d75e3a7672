#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# gcc.sh [--fetch]: fails unless the C compiler is GCC 16 or later. Debian 12 and 13 have none, so
# --fetch takes it from conda-forge if CC is not set. It goes into build/gcc, whose folder default/
# comes first in the Makefile's PATH. A change of this script compiles everything anew.
set -euo pipefail
RELEASE=16
FOLDER=$(cd "$(dirname "$0")/.." && pwd)/build/gcc
PATH=$FOLDER/default:$PATH

version=$(${CC:-cc} -dumpversion 2>/dev/null) || version=0
((${version%%.*} < RELEASE)) || exit 0
if [[ ${1-} != --fetch || ${CC-} ]] || ! command -v micromamba >/dev/null; then
    echo "dfw needs GCC $RELEASE or later, and ${CC:-cc} is older or missing. Name it by CC, or" \
        "install micromamba and run \`sudo make deps\`. See docs/how-to/install.md." >&2
    exit 1
fi

echo "Fetching GCC $RELEASE from conda-forge into build/gcc ..."
platform=$(uname -m | sed 's/x86_64/64/')
rm -rf "$FOLDER"
# The C library is the machine's own. Debian 12's assembler is too old for this compiler.
"$(dirname "$0")/conda.sh" "$FOLDER/conda" -r "$FOLDER/cache" --no-deps \
    {{gcc_impl,libgcc-devel}_linux-"$platform",libgcc,libsanitizer,libstdcxx}=$RELEASE \
    {binutils,ld}_impl_linux-"$platform"
rm -rf "$FOLDER/cache"
# A daemon must not look for libraries in this tree. Only tests with sanitizers need them.
sed -i 's/%{!static:-rpath /%{%:sanitize(address):-rpath /' "$FOLDER"/conda/lib/gcc/*/*/specs

prefix=$FOLDER/conda/bin/$(uname -m)-conda-linux-gnu
mkdir "$FOLDER/default"
ln -s "$prefix-gcov" "$FOLDER/default/gcov"
printf '#!/bin/bash\nexec %q --sysroot=/ "$@"\n' "$prefix-gcc" >"$FOLDER/default/gcc"
chmod +x "$FOLDER/default/gcc"
ln -s gcc "$FOLDER/default/cc"
