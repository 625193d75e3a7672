#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-follow with the real Docker of Debian 13. podman.sh runs the same steps with Podman.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/engines_lib.sh
. "$HERE/support/engines_lib.sh"
ENGINE=${1:-docker}

engine() { does "$ENGINE" "$@"; }
# runs NAME ROLE [option..]
runs() { engine run -d --stop-signal KILL --name "$1" --label "role=$2" "${@:3}" tiny; }
WEB=10.80.0.11

begin() {
    engines_up && engine_start && dfwd_start && apply <<<"$ROLES" &&
        engine import -c 'CMD ["/sbin/init"]' /root/rootfs.tar tiny &&
        engine network create --subnet 10.80.0.0/24 --ipv6 --subnet fd80::/64 lan &&
        runs web1 web --network lan --ip $WEB --ip6 fd80::11 -p 8000:7000 -p 8001:7001 &&
        soon answers $WEB 7001 && opens "$WIRE" "$HOST_IP" 8001 && talk old "$HOST" $WEB 7000
}
must "$ENGINE runs a container, which is open" begin

set_up() {
    follow --setup >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")" || return 1
    follower_start && allows_only $WEB 7000 && allows_only fd80::11 7000 && talks old
}
must "after --setup its labels decide, and its connection goes on" set_up

published() {
    opens "$WIRE" "$HOST_IP" 8000 && probe_says "timed out" "$WIRE" nc -nvz -w 1 "$HOST_IP" 8001 &&
        apply <<<"$ROLES
wire: allow in from $WIRE_IP to tag \"container:published\" service tcp 7001" &&
        opens "$WIRE" "$HOST_IP" 8001 && allows_only $WEB 7000
}
it "a published port is judged by the client's address and the container's port" published

neighbours() {
    runs db1 db --network lan --ip 10.80.0.12 --mac-address 02:00:00:00:80:12 &&
        allows_only 10.80.0.12 7001 && engine exec db1 /bin/sh /sbin/calls $WEB 7000 &&
        not engine exec db1 /bin/sh /sbin/calls $WEB 7001
}
it "a new container is filtered, also from its neighbour" neighbours

renamed() {
    engine rename web1 shop && soon vport_is shop '.tags."container:name" == "shop"' &&
        allows_only $WEB 7000 && talks old
}
it "a rename keeps the connection" renamed

unattended() {
    local bridge=(--opt com.docker.network.bridge.name=odd0)
    [[ $ENGINE == docker ]] || bridge=(--interface-name odd0)
    follower_stop && dfwd_end KILL &&
        engine network create --subnet 10.81.0.0/24 "${bridge[@]}" later &&
        runs late web --network later --ip 10.81.0.11 && is_blocked late 10.81.0.11 &&
        dfwd_start && is_blocked late 10.81.0.11 &&
        follower_start && allows_only 10.81.0.11 7000 && talks old
}
it "without dfwd and the follower, a container on a new network is blocked" unattended

replaced() {
    follower_stop && engine rm -f db1 &&
        runs db1 web --network lan --ip 10.80.0.12 --mac-address 02:00:00:00:80:12 &&
        is_blocked db1 10.80.0.12 && dfwd_end TERM && dfwd_start && is_blocked db1 10.80.0.12 &&
        follower_start && allows_only 10.80.0.12 7000
}
it "a container with the name, MAC and address of a deleted one inherits nothing" replaced

plugged() {
    engine network connect --ip 10.81.0.12 later shop && allows_only 10.81.0.12 7000 &&
        ctl vport show shop:later >/dev/null &&
        engine network disconnect later shop && soon not ctl vport show shop:later
}
it "a NIC that is plugged in later has a vport until it is unplugged" plugged

quarantined() {
    ctl quarantine db1 >/dev/null && engine stop db1 && soon not ctl vport show db1 &&
        engine start db1 && soon vport_is db1 .attached && is_blocked db1 10.80.0.12 &&
        ctl unquarantine db1 >/dev/null && allows_only 10.80.0.12 7000
}
it "a quarantine outlasts a restart of the container" quarantined

engine_restarts() {
    engine_stop && soon status_says "cannot be read" && allows_only $WEB 7000 && engine_start &&
        runs plain db && soon vport_is plain '.state == "enforcing"' && talks old &&
        soon not status_says "cannot be read"
}
it "the engine restarts" engine_restarts

many_labels() {
    local n labels=()
    for n in {1..300}; do labels+=(--label "org.example.k$n=$SRANDOM"); done
    runs wordy web --network lan --ip 10.80.0.14 "${labels[@]}" && allows_only 10.80.0.14 7000 &&
        engine rm -f wordy
}
it "labels that no rule uses do no harm, however many they are" many_labels

behind_nat() {
    lints_nat() { [[ $(ctl -j policy lint | jq 'any(.findings[]; .kind == "nat")') == true ]]; }
    not lints_nat && apply <<<"$ROLES
apart: drop from tag \"label:role\"=web to tag \"label:role\"=db" && lints_nat
}
it "lint names a rule between labels that NAT separates" behind_nat

# builds PORT: BuildKit builds two stages at once, each of which must reach that port of the wire
builds() {
    mkdir -p "$INSIDE/root/context" && cat >"$INSIDE/root/context/Dockerfile" <<END
FROM tiny AS other
RUN echo one | nc -w 8 $WIRE_IP $1 | grep one
FROM tiny
RUN echo two | nc -w 8 $WIRE_IP $1 | grep two
COPY --from=other /sbin/init /copy
END
    engine buildx build --no-cache /root/context
}
image_build() {
    local buildx port
    buildx=$("$HERE/support/qemu/debian.sh" root trixie docker-buildx) &&
        cp -a "$buildx/usr/libexec/docker" "$INSIDE/usr/libexec/" || because "$buildx" || return 1
    for port in 7100 7101; do
        background "echo$port" in_wire "$ENGINE_TREE/usr/bin/busybox" nc -ll -p $port -e cat
    done
    builds 7101 && apply <<<"${ROLES/out allow/out reject}
mirror-site: allow out service tcp 7100 applied-to tag \"container:build\"" && builds 7100 &&
        not builds 7101 && apply <<<"$ROLES"
}
[[ $ENGINE != docker ]] || it "an image build has its network, under the policy" image_build

pod() {
    engine pod create --name pod1 --label role=db --network lan --ip 10.80.0.13 &&
        runs member web --pod pod1 && allows_only 10.80.0.13 7001 && engine pod rm -f -t 0 pod1
}
[[ $ENGINE != podman ]] || it "a pod has the labels of the pod" pod

unfiltered() {
    runs onhost web --network host && soon status_says "uses the host network" &&
        engine network create -d macvlan -o parent=br0 --subnet 10.82.0.0/24 direct &&
        runs onmacvlan web --network direct && soon status_says "of type macvlan"
}
it "status names the containers that cannot be filtered" unfiltered

# Only the file by which the follower knows a user's engine is there.
rootless() {
    local file=/run/user/1000/docker.pid
    [[ $ENGINE == docker ]] || file=/run/user/1000/libpod/tmp/pause.pid
    says_no rootless follow --print && nsenter --net="/run/netns/$HOST" unshare --mount sh -c "
        mount -t tmpfs none /run && install -D /dev/null $file &&
        '$BUILD/dfw-follow' --print $ENGINE socket=$SOCKET" | grep -q "rootless containers are not"
}
it "a user's rootless engine gives a warning" rootless

has_only_shop() { [[ $(ctl -j vport list | jq -r '.[].name') == shop ]]; }
deleted() {
    engine rm -f db1 late plain onhost onmacvlan && soon has_only_shop &&
        soon not status_says "not filtered" && soon ctl status
}
it "vports and warnings go with their containers" deleted

leaves() { follower_stop && follow --leave >/dev/null && soon answers $WEB 7001; }
it "--leave opens the containers again" leaves

swarm() {
    local task
    engine rm -f shop && engine_stop && DOCKER_LIVE_RESTORE=false engine_start &&
        engine swarm init --advertise-addr "$HOST_IP" || return 1
    for task in --check --setup --once; do
        not follow $task >"$TMP/out" 2>&1 && grep -q "node of a Docker Swarm" "$TMP/out" ||
            because "$task: $(cat "$TMP/out")" || return 1
    done
    [[ $(ctl -j status | jq -c .guards) == "[]" ]] && ctl status >/dev/null &&
        engine swarm leave --force && soon follow --setup
}
[[ $ENGINE != docker ]] || it "a node of a Swarm is refused, and nothing changes" swarm
