#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The sandboxes of dfw-api and dfw-follow give the results of dfwctl, and contain costly texts.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
. "$HERE/support/api_lib.sh"
need_root
host_up
vm_up 1

token() { ctl token add "$@" 2>/dev/null | grep -o 'dfw_[0-9a-f_]*'; }
tier() { printf '%s\n' "tier shop applied-to tag shop {" "$@" "}"; }
begin() {
    dfwd_start && vport_add 1 --tag shop=1 && tier "web: allow in service http" | apply &&
        api_up "$HOST" "$ID" && VIEWER=$(token vera --role viewer) &&
        EDITOR=$(token ed --role editor --tier shop) && listen "${VM[1]}" 80 &&
        opens "$WIRE" "${VM_IP[1]}" 80
}
must "a host with a viewer, an editor and a logged flow" begin

tier 'night: allow in service ssh schedule "mon 1:00-2:00 Asia/Tokyo"' \
    "one: allow in from ${VM_IP[1]} service smtp" "two: allow in from ${VM_IP[1]} service smtp" \
    >"$TMP/new.dfw"
chmod 0644 "$TMP/new.dfw"
# agrees FILTER PATTERN words..: the API's answer is that of dfwctl, and matches the pattern
agrees() {
    local own remote
    own=$(ctl -j "${@:3}" | jq -c "$1")
    remote=$(DFW_TOKEN=$VIEWER desk "$HOST" "$ID" -j "${@:3}" | jq -c "$1")
    [[ $own == "$remote" && $own =~ $2 ]] || because "$own / $remote"
}
it "a diff has names and time zones" \
    agrees .changes 'Tokyo.*\(ssh\)' policy diff active "$TMP/new.dfw"
it "...and replays the flow log" \
    until_true 30 agrees '[.past[].after]' 'default in' policy diff active "$TMP/new.dfw"
it "lint has its findings" agrees .findings shop/two policy lint "$TMP/new.dfw"

# Each rule gets a copy of 30,000 ports.
{
    echo "service shop-many { tcp $(seq -s , 2 2 60000) }"
    tier "$(printf 'r%d: drop in service shop-many, tcp 1\n' {1..2000})"
} | jq -Rs '{main: "p", files: [{name: "p", text: .}]}' >"$TMP/costly"
# contained TOKEN OPERATION NUMBER-OF-FAILURES
contained() {
    in_host curl -sS --cacert "$TMP/ca-$ID.pem" -H "Authorization: Bearer $1" \
        -H 'Content-Type: application/json' --data-binary "@$TMP/costly" \
        "$API_URL/api/v1/operations/$2" >"$TMP/answer"
    jq -e '.code == "limit" and (.detail | test("compiler has exceeded"))' "$TMP/answer" &&
        ctl -j status | jq -e ".generation == 2 and (.sandbox_failures | add) == $3" ||
        because "$(head -c 500 "$TMP/answer")"
}
it "a viewer's costly text is a named and counted refusal" contained "$VIEWER" policy-check 1
it "...and so is an editor's" contained "$EDITOR" policy-apply 2

guest_rules() {
    mkdir -p "$TMP/pve/nodes/n1/qemu-server" "$TMP/pve/firewall"
    echo "net0: virtio=${VM_MAC[2]},bridge=br0,firewall=1" >"$TMP/pve/nodes/n1/qemu-server/102.conf"
    printf '%s\n' "[OPTIONS]" "enable: 1" | tee "$TMP/pve/firewall/"{cluster,102}.fw >/dev/null
    printf '%s\n' "[RULES]" "IN ACCEPT -p tcp -dport gopher" "IN ACCEPT -p rsvp" \
        "IN ACCEPT -p tcp -dport "$'\xff' >>"$TMP/pve/firewall/102.fw"
    in_host "$BUILD/dfw-follow" -i "$ID" --print proxmox "folder=$TMP/pve" node=n1 >"$TMP/out" &&
        jq -e '.["guest 102"] | (.warnings | length == 1) and
            (.policy | tostring | test("\\b70\\b.*(46|rsvp)"))' "$TMP/out" ||
        because "$(jq -c '.["guest 102"]' "$TMP/out")"
}
it "a guest's rules have the names of /etc/services and /etc/protocols, and a warning" guest_rules
pools() {
    local n
    for n in 3 4; do
        echo "net0: virtio=${VM_MAC[n]},bridge=br0,firewall=1" \
            >"$TMP/pve/nodes/n1/qemu-server/10$n.conf"
        printf '%s\n' "[OPTIONS]" "enable: 1" "[RULES]" "IN ACCEPT -p tcp -dport 710$n" \
            >"$TMP/pve/firewall/10$n.fw"
    done
    printf '%s\n' "pool:acme::102::" "pool:acme/more:text:103::" "pool:bolt::104::" \
        >"$TMP/pve/user.cfg"
    in_host "$BUILD/dfw-follow" -i "$ID" --once proxmox "folder=$TMP/pve" node=n1 rules=guests \
        max-pool-guests=1 2>"$TMP/out" && grep -q "103.*pool acme has too many" "$TMP/out" &&
        ctl -j vport list | jq -e 'map(select(.tags["dfw-quarantine"]).dev) == ["tap103i0"]' &&
        ctl -j policy show >"$TMP/shown" && grep -qw 7104 "$TMP/shown" &&
        not grep -qw 7103 "$TMP/shown" || because "$(cat "$TMP/out")"
}
it "a resource pool's surplus guest gets a quarantine instead of rules" pools
