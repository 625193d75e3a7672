#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# What one tenant does leaves the others their events, their turn to write, and room for classes.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
. "$HERE/support/api_lib.sh"
need_root

declare -A TOKENS
as() { DFW_TOKEN=${TOKENS[$1]} desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" "${@:2}"; }
# tier NAME NUMBER: a tenant's tier with so many classes. Names are hexadecimal numbers.
tier() {
    echo "tier $1 applied-to tag tenant=$1 {"
    seq "$2" | awk -v tier="$1" '{ printf "r%d: drop in from 2001:%s::%x\n", $1, tier, $1 }'
    echo "}"
}
# edits NAME NUMBER: its editor applies that tier
edits() {
    tier "$1" "$2" >"$TMP/$1.dfw" && chmod 0644 "$TMP/$1.dfw" &&
        as "$1" policy apply "$TMP/$1.dfw" >"$TMP/out" 2>&1 || because "$(head -n 3 "$TMP/out")"
}
# Prints prefixes that cover the tiers' addresses. They are too many for a partition, so a rule set
# that names them all needs a row for each class.
slices() {
    local name
    for name in ace bee cab dad; do
        seq 0 102 | awk -v tier=$name '{ printf "2001:%s::%x00/120\n", tier, $1 }'
    done | paste -sd,
}
# site RULE-SETS CLASSES..: the operator gives so many vports rules of their own
site() {
    local all
    all=$(slices)
    printf '%s\n' "default in allow" "default out allow" "tier infra {"
    seq "$1" | sed "s|.*|v&: drop from $all to $all applied-to vport v&|"
    echo "}"
    tier ace "$2" && tier bee "$3" && tier cab "$4"
}
# resets: applies the standard input in place of the tenants' parts
resets() { apply_on a --force=lost-denial --reclaim ace --reclaim bee --reclaim cab; }
# follows NUMBER: a follower writes a tier with so many classes
follows() {
    tier fed "$1" | sed '1s/tenant=fed/tenant=cab/' | /usr/bin/python3 -c '
import ctypes, json, sys
AF_SP, NN_REQ = 1, 48
nn = ctypes.CDLL("libnanomsg.so.5")
socket, reply = nn.nn_socket(AF_SP, NN_REQ), ctypes.create_string_buffer(65536)
files = {"name": "fed", "text": sys.stdin.read()}
request = json.dumps({"command": "follower-write", "arguments": files}).encode()
nn.nn_connect(socket, sys.argv[1].encode())
nn.nn_send(socket, request, len(request), 0)
nn.nn_recv(socket, reply, len(reply), 0)
print(reply.value.decode())' "ipc:///run/dfw/${HOST_INSTANCE[a]}/follow-socket/dfwd.sock" \
        >"$TMP/out"
    jq -e '.status == 0' "$TMP/out" >/dev/null || because "$(cat "$TMP/out")"
}
begin() {
    local name n=0
    cluster_hosts a && host_rise a && site 0 0 0 0 | resets &&
        api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" || return 1
    for name in ace bee cab; do
        vm_on a $((++n)) --tag tenant=$name || return 1
        TOKENS[$name]=$(ctl_on a token add $name --role editor --tier $name 2>/dev/null |
            grep -o 'dfw_[0-9a-f_]*')
    done
}
must "a host with three tenants" begin

# ---- events --------------------------------------------------------------------------------------

# sends VM FIRST LAST: a datagram to each of these ports
sends() {
    in_space "${VM[$1]}" bash -c \
        "for port in {$2..$3}; do echo >/dev/udp/$WIRE_IP/\$port; done 2>/dev/null; true"
}
is_watched() { sends 3 9 9 && grep -q vm3 "$TMP/watch"; }
has_quiet_flows() { (($(grep -c 'flow-new.*"dport": *70[0-9][0-9]\b' "$TMP/watch") == 50)); }
stalled_watch() {
    local watch
    background watch ctl_on a -j watch --flows && watch=$LAST && until_true 60 is_watched &&
        kill -STOP "$watch" && sends 1 10000 50000 && sends 2 7000 7049 && sends 1 20000 32000
    kill -CONT "$watch"
    until_true 60 grep -q "events were missed" "$TMP/watch" && until_true 60 has_quiet_flows &&
        kill "$watch" || because "$(grep -c vm2 "$TMP/watch") events of vm2"
}
it "a stalled watcher misses events of a flood, and none of the neighbour" stalled_watch

# ---- turns ---------------------------------------------------------------------------------------

# Unlike an editor's, root's writes have no rate limit.
keep_writing() {
    for ((n = 1; ; n++)); do
        [[ ! -e $TMP/enough ]] || return 0
        EXEC='' ctl_on a rule add --tier infra "w$n: drop in service tcp $n" || return
    done
}
# beside_writes COMMAND..
beside_writes() {
    local status=0
    rm -f "$TMP/enough"
    site 0 0 0 0 | resets && background writes keep_writing &&
        until_true 60 test -s "$TMP/writes" && "$@" || status=1
    touch "$TMP/enough"
    wait "$LAST" || because "$(tail -n 1 "$TMP/writes")" || status=1
    return $status
}
it "a slow apply succeeds while another author writes all the time" beside_writes edits ace 8000

# ---- classes -------------------------------------------------------------------------------------

crowd() {
    for ((n = 1; n <= 90; n++)); do
        printf 'v%d --dev v%d --mac 02:00:00:00:79:%02x\n' $n $n $n
    done >"$TMP/vports"
    ctl_on a vport apply "$TMP/vports" >/dev/null && site 84 16000 15000 0 | resets &&
        not grep closed "$TMP/out" || because "$(cat "$TMP/out")"
}
must "two tenants within their shares fill most of the host's classes" crowd
is_refused() { ! edits bee 15900 && grep -q "bee.*no room.*limit classes" "$TMP/out"; }
it "a large tenant gets no more, and the refusal names its tier and the limit" is_refused
it "a small one does" edits cab 100
closes_largest() {
    site 90 16000 15000 9000 | resets &&
        [[ $(grep -o 'tier .* is closed' "$TMP/out") == "tier ace is closed" ]] ||
        because "$(cat "$TMP/out")" || return 1
    no_ping "$WIRE" "${VM_IP[1]}" && pings "$WIRE" "${VM_IP[2]}" && pings "$WIRE" "${VM_IP[3]}"
}
it "the operator's apply beyond the limit succeeds, and closes only the largest" closes_largest
reopens() { edits ace 10 && pings "$WIRE" "${VM_IP[1]}"; }
it "its editor opens it again by using less" reopens

is_assured() {
    as cab -j quota | jq -e 'any(.limit == "assured-classes" and .share == 4096)' >/dev/null
}
it "an editor sees how many classes it is assured of" is_assured
fill() { site 90 17500 16500 0 | resets && not grep closed "$TMP/out"; }
must "two tiers above that leave the host almost no room" fill
claims_share() {
    not edits cab 4200 && edits cab 4000 && pings "$WIRE" "${VM_IP[3]}" &&
        no_ping "$WIRE" "${VM_IP[1]}"
}
it "a third still gets its assured classes, at the cost of the largest" claims_share
spares_assured() {
    local unconfine='1s/applied.*/{/; /^r/s/$/ applied-to vport v1/'
    { site 90 4000 4000 4000 && tier dad 26000 | sed "$unconfine"; } |
        resets && not grep closed "$TMP/out" && pings "$WIRE" "${VM_IP[3]}"
}
it "no tier within its assured classes is closed, although the host is beyond the limit" \
    spares_assured

# ---- followers -----------------------------------------------------------------------------------

refuses_follower() {
    fill && not follows 4000 && grep -q "limit classes" "$TMP/out" && follows 10 &&
        pings "$WIRE" "${VM_IP[1]}"
}
it "a follower's policy is refused if it would close a tier" refuses_follower
it "a follower writes beside a busy tenant" beside_writes follows 1

# ---- in a cluster --------------------------------------------------------------------------------

must "the host is crowded again" crowd
must "...and founds a cluster" cluster_init a
it "the large tenant is refused there, too" until_true 180 is_refused
it "...and the slow apply succeeds" beside_writes edits ace 8000
it "...and so does the follower" beside_writes follows 2
