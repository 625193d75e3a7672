#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests groups whose members change at run time. Changes must be immediate, atomic and persistent.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
CHURN=$BUILD/selftests/bench/churn
[[ -x $CHURN ]] || make -s -C "$ROOT" build/selftests/bench/churn ||
    skip_all "churn cannot be built"
host_up
for n in 1 2; do vm_up "$n"; done
for n in 201 202 203 204; do ip -n "$WIRE" addr add "10.77.0.$n/24" dev w0; done

policy() {
    apply <<EOP
default in drop
default out allow
group guests { }
group nets { 10.99.0.0/16 }
group all { guests, nets }
group web { tag role=web }
$1
tier test {
    peers: allow in from web service tcp 7001
    mixed: allow in from all to all service tcp 9999
    guests-in: allow in from guests service tcp 7001-7003, udp 7011, icmp-echo, icmp6-echo
    others: allow in from $WIRE_IP service tcp 7002, udp 7010, icmp-echo
}
EOP
}
begin() {
    dfwd_start && vport_add 1 && vport_add 2 && policy "" || return 1
    for port in 7001 7002 7003; do listen "${VM[1]}" "$port" || return 1; done
}
must "two vports and a policy with groups" begin

status() { ctl -j status | jq ".$1"; }
in_place() { status changes_in_place; }
rebuilds() { status changes_staged; }
# pings_from ADDRESS, no_ping_from ADDRESS
pings_from() {
    in_wire ping -n -q -c 1 -W 10 -I "$1" "${VM_IP[1]}" >/dev/null 2>&1 || because "$1 cannot ping"
}
no_ping_from() { no_ping "$WIRE" "${VM_IP[1]}" -I "$1"; }
# The wire uses ADDRESS as its source towards VM 1 from now on.
speak_from() { ip -n "$WIRE" route replace "${VM_IP[1]}/32" dev w0 src "$1"; }
group() { ctl group "$@" >"$TMP/out" 2>&1 || because "group $*: $(cat "$TMP/out")"; }
# quietly COMMAND...: without new tables
quietly() {
    local before after
    before=$(rebuilds)
    "$@" || return 1
    after=$(rebuilds)
    ((before == after)) || because "$((after - before)) changes needed new tables"
}

# ---- at once -------------------------------------------------------------------------------------

outside() { no_ping_from 10.77.0.201; }
it "an address in no group does not get in" outside
joins() { quietly group add guests 10.77.0.201 && pings_from 10.77.0.201 && (($(in_place) > 0)); }
it "an added address gets in at once, without a rule set being made" joins
talking() {
    speak_from 10.77.0.201 && talk guest "$WIRE" "${VM_IP[1]}" 7003 && talks guest
}
it "...and talks" talking
leaves() { quietly group del guests 10.77.0.201 && silent guest && no_ping_from 10.77.0.201; }
it "a removed one stops with its next packet, in the middle of a connection" leaves
back() {
    quietly group add guests 10.77.0.201 && talk guest2 "$WIRE" "${VM_IP[1]}" 7003 && talks guest2
}
it "...and may come back" back
wide() {
    quietly group add guests 10.77.0.202/31 && pings_from 10.77.0.202 && pings_from 10.77.0.203 &&
        no_ping_from 10.77.0.204
}
it "a prefix brings in its addresses, and nothing more" wide
nested() {
    group add guests 10.77.0.200/29 && pings_from 10.77.0.204 && group del guests 10.77.0.202/31 &&
        pings_from 10.77.0.202 && group del guests 10.77.0.200/29 && no_ping_from 10.77.0.204 &&
        no_ping_from 10.77.0.202 && pings_from 10.77.0.201 && talks guest2
}
it "nested prefixes each count separately" nested
both_ends() {
    group add nets "$@" 10.77.0.0/24 && group del nets "$@" 10.77.0.0/24 && talks guest2
}
it "a nested prefix at both ends of a rule needs no new tables" quietly both_ends
it "...nor does one that is limited to a network" quietly both_ends --network default
readable() {
    local id
    id=$(bpftool -j map lookup pinned "$PINS/addr_list" key 0 0 0 0 |
        jq -r '"0x" + (.value | reverse | map(.[2:]) | add)') || return 1
    # 10.77.0.201 as a number
    bpftool -j map dump id $((id)) |
        jq -e 'any(.formatted.value | .is_leaf == 1 and any(.words[]; . == 172818633))' >/dev/null
}
it "bpftool shows a member in the address list, with the names of the fields" readable
six() {
    ip -n "$WIRE" addr add fd77::201/64 dev w0 nodad
    no_ping "$WIRE" "${VM_IP6[1]}" -I fd77::201 || return 1
    quietly group add guests fd77::201 &&
        in_wire ping -n -q -c 1 -W 10 -I fd77::201 "${VM_IP6[1]}" >/dev/null 2>&1 ||
        because "fd77::201 cannot ping"
}
it "IPv6 alike" six

# ---- vports --------------------------------------------------------------------------------------

tags() {
    in_vm 2 nc -z -w 1 "${VM_IP[1]}" 7001 && { because "passes without the tag"; return 1; }
    quietly ctl vport set vm2 --tag role=web >/dev/null && in_vm 2 nc -z -w 10 "${VM_IP[1]}" 7001 ||
        because "not in by its tag: ${FAIL_REASON:-}"
}
it "a tag that brings a vport into a group changes the tables in place" tags
untagged() {
    quietly ctl vport set vm2 --tag role=none >/dev/null &&
        closed "${VM[2]}" "${VM_IP[1]}" 7001
}
it "...and the one that takes it out" untagged
third() {
    in_host ip link add none9 type veth peer name none9p || return 1
    quietly ctl vport add late --dev none9 --mac 02:00:00:00:99:09 --ip 10.77.0.204 --tag role=web \
            >/dev/null ||
        return 1
    in_wire nc -z -w 10 -s 10.77.0.204 "${VM_IP[1]}" 7001 ||
        because "its address is not in the group" || return 1
    quietly ctl vport del late >/dev/null &&
        closed "$WIRE" "${VM_IP[1]}" 7001 -s 10.77.0.204
}
it "a vport that comes and goes, with rules that others have, too" third

# ---- no mixture ----------------------------------------------------------------------------------

# A stream of each kind while other addresses of the same group change: 1,000 a second, at random.
# A slow machine needs several rounds for enough of both.
undisturbed() {
    local opened=0 changes=0
    speak_from "$WIRE_IP" && talk other "$WIRE" "${VM_IP[1]}" 7002 && talks other || return 1
    for _ in 1 2 3 4 5; do
        under_churn || return 1
        ((opened <= 3 || changes <= 500)) || return 0
    done
    because "only $opened connections were tried, beside $changes changes"
}
under_churn() {
    local lost churn
    background churn "$CHURN" --instance "$ID" --rate 1000 --seconds 4 --addresses 5000 \
        --clear guests
    churn=$LAST
    background ping in_wire ping -q -n -i 0.001 -c 3000 -I 10.77.0.201 "${VM_IP[1]}"
    PING=$LAST
    while kill -0 "$PING" 2>/dev/null; do
        in_wire nc -z -w 10 -s 10.77.0.201 "${VM_IP[1]}" 7003 ||
            { because "a connection did not open, after $opened that did"; return 1; }
        in_wire nc -z -w 10 "${VM_IP[1]}" 7002 ||
            { because "a connection of another rule did not open"; return 1; }
        opened=$((opened + 1))
    done
    lost=$(sed -n 's/.* \([0-9.]*\)% packet loss.*/\1/p' "$TMP/ping")
    [[ $lost == 0 ]] || because "$lost% of the pings were lost" || return 1
    talks other && talks guest2 || return 1
    wait "$churn" || because "$(cat "$TMP/churn")" || return 1
    echo "# $(cat "$TMP/churn")"
    changes=$((changes + $(jq .changes "$TMP/churn" | as_number)))
}
it "up to 1,000 changes a second of other members: no ping, connection or stream suffers" \
    quietly undisturbed
leak_free() {
    leak_watch "$WIRE" "${VM[1]}" "${VM_IP[1]}" 7010 7011 || return 1
    "$CHURN" --instance "$ID" --rate 1000 --seconds 2 --addresses 5000 --clear guests >/dev/null ||
        return 1
    no_leak
}
it "...and no packet of a non-member gets in" leak_free
elements() {
    local id
    cat /proc/"$DFWD_PID"/fdinfo/* 2>/dev/null |
        awk '/^map_type:/ { type = $2 } /^key_size:/ { key = $2 }
            /^map_id:/ && type == 1 && key == 16 { print $2 }' |
        while read -r id; do bpftool map dump id "$id" -j 2>/dev/null; done |
        jq -s 'map(length) | add'
}
few() { (($(elements) < 20)); }
given_back() { until_true 20 few || because "$(elements) elements are left"; }
it "...and memory is given back" given_back

# ---- many ----------------------------------------------------------------------------------------

many() {
    for i in $(seq 0 9999); do echo "10.66.$((i / 250)).$((i % 250)) # number $i"; done >"$TMP/list"
    echo 10.77.0.204 >>"$TMP/list"
    quietly group add guests --file "$TMP/list" && pings_from 10.77.0.204
}
it "10,001 addresses of a file, without a rule set being made" many
many_prefixes() {
    for i in $(seq 0 4999); do printf 'fd66:%x::/32\n' "$i"; done >"$TMP/prefixes"
    group add guests "$@" --file "$TMP/prefixes" && group del guests "$@" --file "$TMP/prefixes"
}
it "...and 5,000 prefixes" quietly many_prefixes
it "...also in one network" quietly many_prefixes --network default
# The added prefix covers those of 200 rules, and each of them then needs a new class.
too_many() {
    local before rules
    rules=$(for i in $(seq 200); do echo "r$i: allow in from 10.68.$i.0/24 service tcp $i"; done)
    policy "tier many { $rules }" || return 1
    before=$(status changes_no_space)
    group add guests 10.68.0.0/16 --file "$TMP/prefixes" && pings_from 10.77.0.204 || return 1
    (($(status changes_no_space) == before + 1)) ||
        because "changes_no_space is $(status changes_no_space), not $((before + 1))" || return 1
    quietly group del guests 10.68.0.0/16 --file "$TMP/prefixes"
}
it "a change that does not fit the tables gets new ones, and is counted" too_many
more() {
    quietly group add guests 10.67.0.1 10.67.0.2 &&
        [[ $(ctl -j group show guests | jq length) == 10005 ]] ||
        because "${FAIL_REASON:-$(ctl -j group show guests | jq length) members}"
}
it "...after that there is space again" more

# ---- persistence ---------------------------------------------------------------------------------

shown() {
    [[ $(ctl -j group list |
            jq -r 'map("\(.name) \(.policy) \(.added)") | join(", ")') == \
        "guests 0 10005, nets 1 0, all 2 0, web 1 0" ]] ||
        because "$(ctl -j group list)"
}
it "group list counts the policy's members and the added ones" shown
survives() {
    policy "group new { 10.98.0.0/16 }" && pings_from 10.77.0.201 && talks guest2 &&
        [[ $(ctl -j group show guests | jq length) == 10005 ]]
}
it "members stay when a policy comes that has the group" survives
dead() {
    dfwd_end KILL && pings_from 10.77.0.201 && no_ping_from 10.77.0.203 &&
        [[ $(ctl -j group show guests | jq length) == 10005 ]] && ctl group list >/dev/null ||
        because "${FAIL_REASON:-without dfwd}"
}
it "with dfwd dead the members are enforced, and can be listed" dead
refused_dead() { refuses 3 "not running|no dfwd|dfwd" ctl group add guests 10.1.1.1; }
it "...but not changed" refused_dead
restarted() {
    dfwd_start && pings_from 10.77.0.201 && no_ping_from 10.77.0.203 &&
        group del guests --file "$TMP/list" && no_ping_from 10.77.0.204 && talks guest2
}
it "a new dfwd knows them" restarted
gone() {
    apply <<<"group nets { 10.99.0.0/16 }
web: allow in from nets" && policy "" && [[ $(ctl -j group show guests | jq length) == 0 ]] &&
        no_ping_from 10.77.0.201
}
it "members of a removed group are not in a new group of the same name" gone

# ---- errors --------------------------------------------------------------------------------------

it "an unknown group is wrong input" unchanged refuses 2 "no group.*nosuch" ctl group add nosuch \
    10.1.1.1
it "...in show, too" refuses 2 "no group.*nosuch" ctl group show nosuch
it "so is an invalid address" unchanged refuses 2 "10.1.1.300" ctl group add guests 10.1.1.1 \
    10.1.1.300
it "...in a file, by its line" unchanged refuses 2 ":2: '10.1.1.0/33'" ctl group add guests \
    --file <(printf '10.1.1.1\n10.1.1.0/33\n')
it "...and bits beyond the length" unchanged refuses 2 "beyond its prefix length" ctl group add \
    guests 10.1.1.1/24
it "no address at all" unchanged refuses 2 "no address is given" ctl group add guests
it "removing a non-member fails, and removes no other member" unchanged refuses 2 \
    "no member 10.9.9.9" ctl group del nets 10.9.9.9
it "a member that the policy names cannot be removed" \
    unchanged refuses 2 "no member 10.99.0.0/16" ctl \
    group del nets 10.99.0.0/16
twice() {
    group add guests 10.5.5.5 10.5.5.5 &&
        [[ $(cat "$TMP/out") == *"1 member added, 1 in total"* ]] ||
        because "$(cat "$TMP/out")" || return 1
    group add guests 10.5.5.5 &&
        [[ $(cat "$TMP/out") == *"0 members added, 1 in total"* ]] ||
        because "$(cat "$TMP/out")"
}
it "adding an existing member is not an error" twice
