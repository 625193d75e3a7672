#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# For the root of an ordinary container, the demo runs in a QEMU guest by itself.
# shellcheck source=selftests/support/shop_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/shop_lib.sh"
need_root
lacking=$(shop_lacks) && skip_all "needs $lacking"
reason=$("$HERE/support/qemu/guest.sh" need) || skip_all "$reason"
# shellcheck source=selftests/support/demo_lib.sh
. "$HERE/support/demo_lib.sh"

must "with Docker's capabilities, the demo reaches its console" \
    demo_pauses "${AS_IN_CONTAINER[@]}" script -qec "$HERE/support/demo/demo.sh" /dev/null
it "...in a guest" demo_says "QEMU guest"
it "its link works outside the guest" demo_link_works
it "Enter ends it, and all its checks have passed" demo_ends_by_key
it "the guest is gone" shop_port_is_free "$DFW_CONSOLE"
