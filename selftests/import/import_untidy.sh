#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# import_untidy.sh [RULE_SETS]: many untidy rule sets of iptables and nft, each imported policy
# against the kernel. Then sets of a million addresses.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
RULE_SETS=${1:-480}

untidy() {
    "$HERE/support/untidy.py" "$BUILD/dfwctl" "$TMP" "$((${DFW_SEED:-1} * RULE_SETS))" \
        "$RULE_SETS" >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")"
}
it "the policies of $RULE_SETS untidy rule sets pass no more than the kernel does" untidy
kinds() {
    VERIFY=1 bash "$HERE/import/import_kinds.sh" >"$TMP/out" 2>&1 ||
        because "$(grep -v '^ok' "$TMP/out")"
}
it "nor do those of a small rule set of each kind" kinds

# set_of FAMILY: imports a drop by an ipset of a million scattered addresses, the first of them the
# wire's
set_of() {
    /usr/bin/python3 - "$@" >"$TMP/sets" <<'EOF'
import random, socket, sys
random.seed(1)
v6 = sys.argv[1] == "6"
print(f"create big hash:ip family inet{'6' * v6} maxelem 2000000\nadd big {sys.argv[2]}")
for _ in range(999999):
    first, rest = bytes([random.randint(32, 63 if v6 else 223)]), random.randbytes(15 if v6 else 3)
    print("add big", socket.inet_ntop(socket.AF_INET6 if v6 else socket.AF_INET, first + rest))
EOF
    printf '%s\n' '*filter' '-A INPUT -m set --match-set big src -j DROP' COMMIT >"$TMP/r.v$1"
    printf '%s\n' '*filter' COMMIT >"$TMP/r.v$((10 - $1))"
    "$BUILD/dfwctl" import iptables "$TMP"/{sets,r.v4,r.v6} --vport vm1 -o "$TMP/big" "${@:3}" \
        2>"$TMP/out" || because "$(cat "$TMP/out")"
}
start() {
    host_up && vm_up 1 && dfwd_start && vport_add 1 && apply_open 7000 && listen "${VM[1]}" 7000
}
must "a VM behind dfw" start
in_policy() {
    opens "$WIRE" "${VM_IP[1]}" 7000 && set_of 4 "$WIRE_IP" && apply <"$TMP/big" &&
        closed "$WIRE" "${VM_IP[1]}" 7000 && opens "$WIRE" "${VM_IP6[1]}" 7000
}
it "an ipset of a million IPv4 addresses becomes a policy that drops them" in_policy
in_list() {
    set_of 6 "$WIRE_IP6" --accept wider && grep -q "^big: wider: .*group add big" "$TMP/out" &&
        apply <"$TMP/big" && ctl group add big --replace --file "$TMP/big.big" >/dev/null &&
        closed "$WIRE" "${VM_IP6[1]}" 7000 && opens "$WIRE" "${VM_IP[1]}" 7000
}
it "a million IPv6 addresses get a list beside the policy" in_list
