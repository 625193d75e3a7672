#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# plan.sh LIST...: says where the demo will run, what it will install of these lists of
# tools/deps.sh, and how long it takes. It fails if the demo cannot run. It needs only what a bare
# Debian has.
set -eu
TOOLS=$(dirname "$0")/../../../tools

say() { echo "$*" | fold -s -w 100; }
give_up() {
    say "$*" >&2
    exit 1
}

if reason=$("$TOOLS/privileges.sh"); then
    say "This kernel lets the demo run: Linux $(uname -r), with namespaces, bpffs and bpf()."
    duration="1 minute"
else
    say "The demo cannot run on this kernel: $reason."
    if [[ $(uname -m) != x86_64 ]] || ! command -v apt-get >/dev/null; then
        give_up "Nor can it run in a QEMU guest, which needs an x86_64 machine with apt."
    fi
    [[ ${DFW_DEBIAN:-} ]] || grep -qsx ID=debian /etc/os-release ||
        give_up "To run it in a QEMU guest, name a Debian mirror for the guest's kernel:" \
            "make demo DFW_DEBIAN=URL"
    say "It will run in a QEMU guest instead, with a kernel that it downloads from Debian."
    duration="10 minutes without KVM"
fi

missing=$("$TOOLS/deps.sh" --missing "$@")
if [[ -z $missing ]]; then
    say "It has nothing to install."
elif ((EUID)); then
    give_up "Run \`sudo make demo\`, since only root can install the missing packages: $missing"
else
    say "It will install these packages, and leave them installed: $missing"
    say "With their dependencies, those are up to 300 packages and 1 GB, which take 1 to 2 minutes."
fi
say "On two processors, the first build takes about 2 minutes, and the demo about $duration."
echo
