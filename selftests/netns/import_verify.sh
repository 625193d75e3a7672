#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# `dfwctl import --verify` and the exit status of an import. No dfwd runs.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root

untidy() {
    "$HERE/untidy.py" "$BUILD/dfwctl" "$TMP" "$((${DFW_SEED:-0} * 12))" 12 >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")"
}
it "the policies of untidy rule sets pass no more than the kernel does" untidy

cat >"$TMP/rules.v4" <<'EOF'
*filter
:INPUT DROP [0:0]
-A INPUT -m state --state ESTABLISHED -j ACCEPT
-A INPUT -s 10.0.0.0/8 -m length --length 0:999 -j DROP
-A INPUT -s 10.0.0.0/7 -p tcp --dport 22 -j ACCEPT
-A INPUT -p tcp --dport 80 -m mark --mark 0 -j ACCEPT
-A INPUT -p tcp --dport 443 -j ACCEPT
-A INPUT -p tcp --dport 993 -j ACCEPT
COMMIT
EOF
imports() { # STATUS option..
    local status=0
    rm -f "$TMP/policy"
    "$BUILD/dfwctl" import iptables "$TMP/rules.v4" --vport vm -o "$TMP/policy" "${@:2}" \
        2>"$TMP/said" || status=$?
    ((status == $1)) || because "status $status: $(cat "$TMP/said")" || return 1
    [[ $status == 0 && -s $TMP/policy || $status != 0 && ! -e $TMP/policy ]]
}
said() { grep -q "$1" "$TMP/said" || because "$(cat "$TMP/said")"; }

narrower() {
    imports 0 --verify && said "^only the original passes: in from .* tcp 80 " &&
        not grep -q "only the policy" "$TMP/said"
}
it "--verify prints a flow that the policy drops" narrower
wider() {
    imports 1 --verify --lenient &&
        said "^only the policy passes: in from 10\.255\.255\.255 .* tcp 22 " &&
        not grep -q "only the policy passes: in from 11\." "$TMP/said"
}
it "--verify prints a flow that only the policy passes, and the import fails" wider
accepted() { imports 1 --lenient --accept blocking && imports 0 --lenient --accept wider; }
it "a wider policy is written only if that is accepted" accepted
blocking() {
    sed -i 's|-s 10.0.0.0/8 ||' "$TMP/rules.v4"
    imports 1 && said "rules.v4:4: blocking: " && imports 0 --accept blocking
}
it "so is a policy that drops most of the allowed traffic" blocking
