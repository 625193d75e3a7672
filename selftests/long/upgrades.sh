#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# netns/upgrade.sh and netns/mixed.sh with the last release.
# shellcheck source=selftests/lib.sh
. "$(dirname "$0")/../lib.sh"
DFW_LONG=1 bash "$HERE/netns/upgrade.sh" || FAILED=1
DFW_FORMER=$(last_release) bash "$HERE/netns/mixed.sh" || FAILED=1
