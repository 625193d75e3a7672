#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-follow with the real Incus of Debian 13.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/engines_lib.sh
. "$HERE/support/engines_lib.sh"
ENGINE=incus

incus() { does incus --quiet "$@"; }
# launches NAME ADDRESS [option..]
launches() { incus launch tiny "$1" -d "eth0,ipv4.address=$2" "${@:3}"; }
WEB=10.80.0.11

begin() {
    engines_up && engine_start && incus admin waitready && incus storage create pool dir &&
        incus network create lan ipv4.address=10.80.0.1/24 ipv4.nat=true ipv6.address=none &&
        incus profile device add default root disk pool=pool path=/ &&
        incus profile device add default eth0 nic network=lan name=eth0 &&
        incus image import /root/incus.tar --alias tiny && dfwd_start && apply <<<"$ROLES
prod: allow in to tag env=prod service tcp 7000
test: allow in to tag env=test service tcp 7001" &&
        launches web1 $WEB -c user.role=web && soon answers $WEB 7001 && talk old "$HOST" $WEB 7000
}
must "Incus runs a container, which is open" begin

set_up() {
    follow --setup >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" || return 1
    follower_start && SUBSCRIBED=$SECONDS && allows_only $WEB 7000 && talks old
}
must "after --setup its labels decide, and its connection goes on" set_up

retagged() {
    launches app 10.80.0.12 -c user.dfw.tag=env=prod && allows_only 10.80.0.12 7000 &&
        incus config set app user.dfw.tag=env=test && allows_only 10.80.0.12 7001 &&
        incus restart --force app && allows_only 10.80.0.12 7001
}
it "a changed tag counts at once, and after a restart" retagged

by_profile() {
    incus profile set default user.site=a && soon vport_is app '.tags."label:site" == "a"'
}
it "a change of a profile reaches its instances" by_profile

tenant() {
    incus project create acme -c features.images=false -c restricted=true -c user.plan=gold &&
        incus launch tiny own --project acme -s pool -n lan \
        -c user.role=db -c user.dfw.tag=env=prod && soon vport_is acme_own '
            .tags."container:project" == "acme" and .tags."project:plan" == "gold" and
            any(.learned_ips[]; startswith("10."))' &&
        allows_only "$(ctl -j vport show acme_own | jq -r '.learned_ips[]' | grep '^10\.')" 7001
}
it "a tenant's instance gets its address by DHCP, and cannot choose the operator's tags" tenant

forwarded() {
    incus network forward create lan 192.0.2.1 "target_address=$WEB" &&
        ip -n "$WIRE" route add 192.0.2.1 via "$HOST_IP" &&
        opens "$WIRE" 192.0.2.1 7000 && closed "$WIRE" 192.0.2.1 7001
}
it "a forwarded port is judged at the vport" forwarded

renamed() {
    incus stop --force app && incus rename app shop && incus start shop &&
        allows_only 10.80.0.12 7001 && vport_is shop .attached && soon not ctl vport show app
}
it "a rename" renamed

# Incus ends a WebSocket after three pings without an answer, which are ten seconds apart.
stays_subscribed() {
    while ((SECONDS < SUBSCRIBED + 45)); do nap 1; done
    says_no "cannot be read" echo "log: $(cat "$TMP/follower")"
}
it "the stream of events lasts" stays_subscribed

unattended() {
    follower_stop && dfwd_end KILL &&
        incus network create later ipv4.address=10.81.0.1/24 ipv6.address=none &&
        incus config device add web1 eth1 nic network=later name=eth1 ipv4.address=10.81.0.11 &&
        incus exec web1 -- sh -c 'ip addr add 10.81.0.11/24 dev eth1; ip link set eth1 up' &&
        is_blocked web1 10.81.0.11 && dfwd_start && is_blocked web1 10.81.0.11 &&
        follower_start && allows_only 10.81.0.11 7000 && talks old
}
it "without dfwd and the follower, a NIC on a new network is blocked" unattended

plugged() {
    incus config device remove web1 eth1 && soon not ctl vport show web1:eth1 &&
        incus config device add web1 eth2 nic network=later &&
        soon vport_is web1:eth2 '.state == "enforcing"'
}
it "NICs are unplugged and plugged in" plugged

other_devices() {
    follower_stop && incus profile create bare && incus create tiny far -p bare -s pool \
        -c user.role=db && incus config device add far eth0 nic nictype=routed \
        ipv4.address=10.83.0.11 && incus start far && is_blocked far 10.83.0.11 &&
        launches named 10.80.0.14 -d eth0,host_name=chosen -c user.role=db &&
        incus exec named -- busybox ip addr add 10.80.0.14/24 dev eth0 &&
        is_blocked named 10.80.0.14 &&
        follower_start && allows_only 10.83.0.11 7001 && allows_only 10.80.0.14 7001
}
it "a routed NIC and one with a chosen name wait for their vports, too" other_devices

has_guard() { { ctl -j status || :; } | jq -e "any(.guards[]; .ports == \"$1\")"; }
chosen_in_advance() {
    incus stop --force far && incus config device set far eth0 host_name=far-0 &&
        soon has_guard far-0 && follower_stop && incus start far && is_blocked far 10.83.0.11 &&
        follower_start && allows_only 10.83.0.11 7001 && not status_says "custom device name"
}
it "...and so does one with a chosen name outside the networks of Incus" chosen_in_advance

engine_restarts() {
    engine_stop && soon status_says "cannot be read" && allows_only $WEB 7000 && engine_start &&
        incus admin waitready && incus config set shop user.dfw.tag=env=prod &&
        allows_only 10.80.0.12 7000 && talks old
}
it "Incus restarts" engine_restarts

unfiltered() {
    incus config device add shop eth3 nic nictype=macvlan parent=br0 &&
        soon status_says "of type macvlan" &&
        incus config device add shop door proxy "listen=tcp:$HOST_IP:8001" \
            connect=tcp:127.0.0.1:7001 && soon status_says 'proxy "door"'
}
it "status names what cannot be filtered" unfiltered

has_no_vports() { [[ $(ctl -j vport list | jq length) == 0 ]]; }
deleted() {
    incus delete --force web1 shop far named && incus delete --force --project acme own &&
        soon has_no_vports && soon ctl status
}
it "vports and warnings go with their instances" deleted
