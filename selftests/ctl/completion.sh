#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# What dfwctl offers to the shells. cli.sh has the names that need a dfwd, and policy/editors.sh the
# shells themselves.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"

# offers LINE WORDS
offers() {
    local words offered
    read -r -a words <<<"$1"
    offered=$(DFWCTL_COMPLETE=1 "$DFWCTL" "${words[@]}" 2>/dev/null | cut -f 1 | paste -s -d ' ') &&
        [[ $offered == "$2" ]] || because "it offers \"$offered\""
}
while IFS='|' read -r line words; do
    it "\"$line\" offers ${words:-nothing}" offers "$line" "$words"
done <<'END'
vp|vport
-j vport s|set show
help vport sh|show
block l|list
vport set x --de|--dev
vport set x --unknown --mac wrong --de|--dev
policy rollback --wait --n|--no-color
uplink set x --hook g|generic
-i t uplink add x --hook=n|--hook=native
vport set x --mode m|monitor
flow list --proto ud|udp udplite
drops --reason defa|default
block --comment defa|
import n|nft nsx
import nft n|:files
policy apply --wait 5 x|:files
status --wait 1|
END
