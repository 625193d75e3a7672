#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# What the demo says before it begins, and when it cannot run. packaging/bare.sh runs all of it.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
# shellcheck source=selftests/support/demo_lib.sh
. "$HERE/support/demo_lib.sh"

# probed STATUS PATTERN [COMMAND..]: the probe's answer when the command runs it
probed() {
    local said
    said=$("${@:3}" bash <"$ROOT/tools/privileges.sh" 2>&1)
    [[ $? == "$1" && $said =~ $2 && $said != *$'\n'* ]] || because "it says \"$said\""
}
it "the probe is silent where dfw can run" probed 0 '^$'
it "it notices an ordinary user" probed 1 "only root" setpriv --reuid nobody
it "...a container" probed 1 "namespaces are refused" "${AS_IN_CONTAINER[@]}"
it "...a user namespace" probed 1 "bpffs" unshare --map-root-user
it "...a filter of system calls" probed 1 "bpf.. is refused" \
    strace -f -o /dev/null -e inject=bpf:error=EPERM
it "...and an old kernel" probed 1 "older than 6.1" setarch --uname-2.6

# plans PATTERN [COMMAND..]: `make demo` says that before it calls apt. dpkg knows no packages, and
# apt stops at its configuration.
echo mistake >"$TMP/apt.conf"
plans() {
    local said
    said=$(env -i PATH="$PATH" DPKG_ADMINDIR="$TMP" APT_CONFIG="$TMP/apt.conf" DFW_DEBIAN=unused \
        "${@:2}" make -s -C "$ROOT" demo 2>&1 | tr -d '\n')
    [[ $said =~ $1.*Updating ]] || because "$said"
}
it "make demo first says that it can run, what it installs, and how long it takes" \
    plans "lets the demo run.*will install.* nftables .*minutes"
it "...and in a container, that it takes a guest" \
    plans "namespaces are refused.*QEMU guest.* qemu-system-x86 " "${AS_IN_CONTAINER[@]}"

cluster_hosts a
notices_death() { ! dfwd_on a --no-such-option && [[ $FAIL_REASON == *"has ended"* ]]; }
it "the wait for dfwd ends when dfwd has died" notices_death
