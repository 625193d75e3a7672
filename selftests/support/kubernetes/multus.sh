#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck disable=SC2016
#
# A CNI plugin in place of Multus's thin one, which no distribution packages. It calls the plugins
# of its first delegate, except one that /run/skipped-plugin names. Like Calico, it reports no MAC.
set -eu
jq() { /shared/gojq -cr "$@"; }
plugins=$(jq '.delegates[0] | {name, cniVersion} + .plugins[]')
[[ $CNI_COMMAND == ADD ]] || plugins=$(tac <<<"$plugins")
result=
while read -r plugin; do
    type=$(jq .type <<<"$plugin")
    if grep -qsx "$type" /run/skipped-plugin; then continue; fi
    result=$(jq --argjson last "${result:-null}" '.prevResult = $last' <<<"$plugin" |
        "/opt/cni/bin/$type") || { echo "$result" && exit 1; }
done <<<"$plugins"
jq 'del(.interfaces[].mac)' <<<"$result"
