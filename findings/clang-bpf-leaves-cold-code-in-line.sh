#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# clang 19.1.7 (Debian 12): for the target bpf, __builtin_expect does not move a cold block out of
# the hot path. For x86-64 the same compiler moves it behind the function's return. So in a BPF
# program each `if (unlikely(..))` like these costs the common case a taken jump.
#
# Output seen, the calls in the order of the code:
#   x86_64-linux-gnu: first second cold cold
#   bpf: cold first cold second
#
# Needs Debian with apt-get, dpkg-deb and the libraries that LLVM uses. Exit status 1: clang behaves
# differently now.
set -euo pipefail
VERSION=1:19.1.7-3~deb12u1
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq {clang-19,libclang-cpp19,libllvm19}="$VERSION"
for package in ./*.deb; do dpkg-deb -x "$package" .; done
export LD_LIBRARY_PATH=$folder/usr/lib/llvm-19/lib:$folder/usr/lib/x86_64-linux-gnu

cat >hints.c <<'EOC'
void cold(void), first(void), second(void);

int run(int a, int b)
{
	if (__builtin_expect(a, 0))
		cold();
	first();
	if (__builtin_expect(b, 0))
		cold();
	second();
	return 0;
}
EOC
for target in x86_64-linux-gnu bpf; do
    usr/lib/llvm-19/bin/clang -O2 -target "$target" -S -o - hints.c |
        sed -n 's/^\s*callq\?\s*\([a-z]*\).*/\1/p' | xargs echo "$target:"
done | tee out
diff - out <<'END' || { echo "clang orders the blocks otherwise now"; exit 1; }
x86_64-linux-gnu: first second cold cold
bpf: cold first cold second
END
