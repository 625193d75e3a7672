#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# clang 23.1.4 (Debian sid): for the target bpf, a __builtin_memcpy of more than 192 unaligned bytes
# becomes a call of memcpy, without a warning. The kernel has no such function, so libbpf refuses
# the object. clang 22.1.8 expands up to 1,024 bytes, and reports an error beyond that. LLVM allows
# the call for runtimes other than Linux. __builtin_memcpy_inline is still expanded.
#
# Output seen:
#   clang 22, memcpy of 192 bytes: expanded
#   clang 22, memcpy of 193 bytes: expanded
#   clang 23, memcpy of 192 bytes: expanded
#   clang 23, memcpy of 193 bytes: call memcpy
#   clang 23, memcpy_inline of 193 bytes: expanded
#
# Needs Debian on x86-64. The compilers are unpacked in build/debian, and nothing is installed. Exit
# status 1: clang behaves differently now. 77: it cannot run here.
set -euo pipefail
DEBIAN=$(dirname "$0")/../selftests/support/qemu/debian.sh
out=$(mktemp)
trap 'rm -f "$out"' EXIT

# compile VERSION BUILTIN BYTES
compile() {
    local clang code
    clang=$("$DEBIAN" clang "$1") || { echo "$clang"; exit 77; }
    code=$("$clang" -O2 -Wall -Wextra -Werror -target bpf -S -o - -x c - \
        <<<"void copy(char *to, const char *from) { __builtin_$2(to, from, $3); }")
    echo "clang $1, $2 of $3 bytes: $(grep -o 'call .*' <<<"$code" || echo expanded)"
}
{
    compile 22 memcpy 192
    compile 22 memcpy 193
    compile 23 memcpy 192
    compile 23 memcpy 193
    compile 23 memcpy_inline 193
} | tee "$out"
diff - "$out" <<'END' || { echo "clang copies otherwise now"; exit 1; }
clang 22, memcpy of 192 bytes: expanded
clang 22, memcpy of 193 bytes: expanded
clang 23, memcpy of 192 bytes: expanded
clang 23, memcpy of 193 bytes: call memcpy
clang 23, memcpy_inline of 193 bytes: expanded
END
