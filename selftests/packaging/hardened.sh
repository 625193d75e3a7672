#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Each program in the Debian packages is hardened.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
[[ -f $(echo "$BUILD"/deb/dfw_*.deb) ]] || skip_all "needs make deb"

# has PROGRAM OPTION PATTERN: readelf prints such a line
has() {
    readelf -W "$2" "$1" >"$TMP/out" && grep -qE -- "$3" "$TMP/out" ||
        because "${1##*/}: readelf $2 shows no \"$3\""
}
# The linker merges equal lines, so there is one for each set of options.
compiled_with() {
    local option
    readelf -p .GCC.command.line "$1" 2>&1 | grep 'GNU C' >"$TMP/options" ||
        because "${1##*/} has not recorded its options" || return 1
    for option in -fhardened -fstrict-flex-arrays=3 -fzero-init-padding-bits=all; do
        not grep -qvF -- " $option" "$TMP/options" ||
            because "${1##*/}: a file was compiled without $option" || return 1
    done
}
checks_buffers() {
    has "$1" --dyn-syms __stack_chk_fail && has "$1" --dyn-syms ' __[a-z]+_chk@'
}
protects_memory() {
    has "$1" -d 'FLAGS_1.* PIE' && has "$1" -d 'FLAGS_1.* NOW' && has "$1" -l GNU_RELRO &&
        has "$1" -l 'GNU_STACK.* RW '
}
# all_programs CHECK
all_programs() {
    local program
    for program in "$TMP"/root/usr/sbin/*; do "$1" "$program" || return 1; done
}

unpacks() {
    local package
    for package in "$BUILD"/deb/*.deb; do
        saying dpkg-deb -x "$package" "$TMP/root" || return 1
    done
    [[ -x $TMP/root/usr/sbin/dfwd && -x $TMP/root/usr/sbin/dfw-api ]] || because "one is missing"
}
must "the packages have the programs" unpacks
it "all their files were compiled with the hardening options" all_programs compiled_with
it "they check their stacks and buffers" all_programs checks_buffers
it "they are position independent, with read-only relocations and no executable stack" \
    all_programs protects_memory

plain_fails() {
    saying cc -frecord-gcc-switches -fno-stack-protector -no-pie -x c -o "$TMP/plain" - \
        <<<"int main(void) { return 0; }" && not compiled_with "$TMP/plain" &&
        not checks_buffers "$TMP/plain" && not protects_memory "$TMP/plain"
}
it "a program without hardening fails each of these checks" plain_fails
