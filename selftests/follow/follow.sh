#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-follow on one host, with the files of Proxmox VE and of libvirt. The verdicts are those of
# real connections.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2031,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root

PVE=$TMP/pve
FW=$PVE/firewall
follow() { $EXEC nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" "$@"; }
# put FILE LINE..: replaces the file at once, as the platforms do
put() { printf '%s\n' "${@:2}" >"$TMP/new" && mv "$TMP/new" "$1"; }
# guest N NAME [TAGS]: VM 10N is the test's VM N
guest() {
    put "$PVE/nodes/n1/qemu-server/10$1.conf" "name: $2" "tags: ${3:-}" \
        "net0: virtio=${VM_MAC[$1]},bridge=vmbr0,firewall=1" "ipconfig0: ip=${VM_IP[$1]}/24"
}
rules() { put "$FW/10$1.fw" "[OPTIONS]" "enable: 1" "[RULES]" "${@:2}"; }
holds() { ctl -j "${@:2}" | jq -e "$1"; }
# becomes FILTER COMMAND..: the filter of jq soon holds for the answer of dfwctl
becomes() {
    answers() { { ctl -j "${@:2}" || :; } | jq -e "$1"; }
    until_true 30 answers "$@" ||
        because "not $1: $(ctl "${@:2}" 2>&1) $(tail -n 3 "$TMP/follower")"
}
has_rule() { becomes "tostring | test(\"$1\")" policy show; }
# As in the pod of contrib/kubernetes/dfw.yaml: without capabilities, and with only its folders.
follow_confined() {
    mkdir -p "$STATE/follow" "$TMP/pod"
    # shellcheck disable=SC2016
    $EXEC nsenter --net="/run/netns/$HOST" unshare --mount bash -ec '
        mount -t tmpfs pod "$1"
        for folder in /run/dfw/$2/{follow,follow-socket} /var/lib/dfw/$2/follow; do
            mount --mkdir --bind "$folder" "$1$folder"
        done
        mount -o remount,bind,ro "$1/run/dfw/$2/follow-socket"
        mount --rbind "$1/run/dfw" /run/dfw
        mount --rbind "$1/var/lib/dfw" /var/lib/dfw
        mount -t tmpfs none /sys/fs/bpf
        exec setpriv --bounding-set -all --inh-caps -all "${@:3}"' \
        - "$TMP/pod" "$ID" "$BUILD/dfw-follow" -i "$ID" "$@"
}
proxmox_start() {
    background follower follow_confined proxmox "folder=$PVE" node=n1 separate-zones=acme &&
        FOLLOWER=$LAST
}

begin() {
    host_up && mkdir -p "$PVE"/nodes/{n1,n2}/qemu-server "$FW" "$PVE/sdn" || return 1
    for n in 1 2; do
        vm_up $n && ip -n "$HOST" link set "tap$n" down name "tap10${n}i0" up || return 1
    done
    put "$FW/cluster.fw" "[OPTIONS]" "enable: 1" "[ALIASES]" "local_network 10.77.0.0/24" &&
        guest 1 web app-web && guest 2 db &&
        rules 1 "IN ACCEPT -p tcp -dport 80" "IN REJECT -p tcp -dport 81" && dfwd_start &&
        ctl vport add own --mac "${VM_MAC[9]}" >/dev/null 2>&1 && listen "${VM[1]}" 80 &&
        listen "${VM[1]}" 82 && listen "${VM[2]}" 82
}
must "a host with two guests of Proxmox VE" begin

# ---- Proxmox VE ----------------------------------------------------------------------------------

first() {
    proxmox_start && becomes 'map(select(.state == "enforcing")) | length == 2' vport list &&
        opens "$WIRE" "${VM_IP[1]}" 80 && refused "$WIRE" "${VM_IP[1]}" 81 &&
        closed "$WIRE" "${VM_IP[1]}" 82 && opens "$WIRE" "${VM_IP[2]}" 82
}
must "the guests get their vports and Proxmox VE's verdicts" first
changed() {
    rules 1 "IN ACCEPT -p tcp -dport 82" "IN ACCEPT -dport 80" "IN REJECT -p tcp -dport 81,8181" &&
        has_rule 8181 && opens "$WIRE" "${VM_IP[1]}" 82 && closed "$WIRE" "${VM_IP[1]}" 80 &&
        becomes '.followers[0].warnings[0].text | test("101.fw:5: .*ignores")' status &&
        becomes 'any(.name == "follower-warning")' doctor
}
it "a changed file holds, and its wrong line is named and ignored" changed
has_quota() {
    becomes 'map(select(.limit == "rules" and .used > 0)) |
        any(.tier == "proxmox/*" and .share == 49149) and
        any((.tier | test("^proxmox/.*101")) and .share == 16384)' quota
}
it "quota shows the platform's pool, and a guest's use and share" has_quota
measured() {
    metric() { in_host curl -sf 127.0.0.1:9472/metrics | grep -qx "$1"; }
    background export exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" -i "$ID" metrics \
        127.0.0.1:9472
    until_true 30 metric 'dfw_follower_warnings{platform="proxmox"} 1' &&
        metric 'dfw_follower_running{platform="proxmox"} 1' && kill "$LAST"
}
it "the metrics have the follower" measured
no_generation() {
    local before
    before=$(generation)
    guest 1 shop app-shop && becomes '.tags.app == "shop"' vport show web &&
        ctl vport set web --tag app=other >/dev/null 2>&1 &&
        becomes '.tags.app == "other"' vport show web &&
        ctl vport set web --tag -app >/dev/null &&
        becomes '.tags.app == "shop"' vport show web && (($(generation) == before)) ||
        because "${FAIL_REASON:-there is a new generation}"
}
it "tags follow without a generation, and a running guest's vport keeps its name" no_generation
around() {
    apply <<'END' && grep -q "^include .*proxmox.last" <(ctl policy show) || return 1
tier first { no-82: reject in to tag app=shop service tcp 82 }
include "/dfw-follow/proxmox"
tier second {
    web: allow in to tag app=shop service tcp 80-81
}
END
    refused "$WIRE" "${VM_IP[1]}" 82 && opens "$WIRE" "${VM_IP[1]}" 80 &&
        refused "$WIRE" "${VM_IP[1]}" 81
}
it "an operator's tiers stand before and after the follower's" around
linted() {
    { ctl policy lint || :; } >"$TMP/out" 2>&1
    [[ -s $TMP/out ]] && not grep -q ^/dfw-follow "$TMP/out" || because "$(cat "$TMP/out")"
}
it "lint names no rule of the follower" linted
kept() {
    kill -STOP "$FOLLOWER"
    apply <<<"ssh: allow in service ssh" && ctl rule add allow in service dns >/dev/null 2>&1 &&
        opens "$WIRE" "${VM_IP[1]}" 82 && ctl policy show | apply && ctl policy show | apply &&
        grep -q unchanged "$TMP/out" && apply <<<'{"defaults": {"in": {"action": "drop"}}}' &&
        opens "$WIRE" "${VM_IP[1]}" 82 &&
        refuses 2 "dfw-follow writes" ctl rule del proxmox/101.net0.in.101-4
    local status=$?
    kill -CONT "$FOLLOWER"
    return $status
}
it "an operator's changes keep the follower's tiers, and cannot edit them" kept
listed() {
    local status=0
    kill -STOP "$FOLLOWER"
    printf '%s\n' "own --mac ${VM_MAC[9]}" \
        "web --dev tap101i0 --mac ${VM_MAC[1]} --tag app=listed" >"$TMP/list"
    ctl vport apply --prune "$TMP/list" >/dev/null &&
        becomes '.tags | .app == "listed" and .["dfw-id"] == "101.net0"' vport show web &&
        opens "$WIRE" "${VM_IP[1]}" 82 &&
        holds '.unchanged == 2' vport apply "$TMP/list" >/dev/null || status=1
    kill -CONT "$FOLLOWER"
    return $status
}
it "a list of vports keeps the follower's tags" listed
only_own() {
    holds '.removed == ["own"]' vport apply --prune --dry-run - <<<"[]" >/dev/null
}
it "a list does not prune the follower's vports" only_own
snapshot() {
    put "$PVE/nodes/n1/qemu-server/104.conf" "name: old" "net0: virtio=${VM_MAC[4]},bridge=vmbr0" \
        "" "[before]" "tags: admin" "net1: virtio=${VM_MAC[5]},bridge=vmbr0" &&
        becomes 'any(.name == "old")' vport list && ctl -j vport list >"$TMP/out" &&
        rm "$PVE/nodes/n1/qemu-server/104.conf" && not grep -q 'admin\|old:1' "$TMP/out"
}
it "a snapshot gives a guest neither tags nor NICs" snapshot
untidy() {
    printf '%s\n' "net0: virtio=${VM_MAC[4]},bridge=vmbr0" "[no section" "tags: a@b" \
        "net0: virtio=${VM_MAC[4]},bridge=vmbr0,firewall=TRUE" | tr @ '\0' >"$TMP/new" &&
        mv "$TMP/new" "$PVE/nodes/n2/qemu-server/107.conf" && rules 7 &&
        (follow --print proxmox "folder=$PVE" node=n1 >"$TMP/out") &&
        rm "$PVE/nodes/n2/qemu-server/107.conf" &&
        jq -e '.["guest 107"].vports | map(.profile) == ["pve"]' "$TMP/out" >/dev/null
}
it "the last line of a NIC holds, also behind lines that are wrong" untidy
unknown_guest() {
    vm_up 6 && listen "${VM[6]}" 82 && until_true 30 opens "$WIRE" "${VM_IP[6]}" 82 &&
        ip -n "$HOST" link set tap6 down name tap106i0 up &&
        becomes '.unguarded | any(.device == "tap106i0" and .blocked)' status &&
        closed "$WIRE" "${VM_IP[6]}" 82
}
must "a guest's device without a vport is blocked, and another tap is not" unknown_guest
borrowed_mac() {
    local status=0
    put "$PVE/nodes/n1/qemu-server/106.conf" "name: thief" "net0: virtio=${VM_MAC[9]},bridge=vmbr0"
    becomes '.quarantined == ["thief"]' status && closed "$WIRE" "${VM_IP[6]}" 82 &&
        becomes '.tags == {}' vport show own || status=1
    rm "$PVE/nodes/n1/qemu-server/106.conf" && ip -n "$HOST" link del tap106i0 &&
        becomes '.quarantined == []' status && return $status
}
it "a guest with the MAC of an operator's vport is not open" borrowed_mac
squatter() {
    put "$PVE/nodes/n1/qemu-server/99.conf" "name: squat" \
        "net0: virtio=${VM_MAC[1]},bridge=vmbr0" &&
        becomes '.followers[0].warnings | map(select(.text | test("mac"; "i")).object) | sort ==
            ["guest 101", "guest 99"]' status && becomes '.quarantined == ["squat"]' status &&
        opens "$WIRE" "${VM_IP[1]}" 82
}
it "a guest with another's MAC is in quarantine, and both are named" squatter
taken_over() {
    ctl quarantine squat >/dev/null &&
        put "$PVE/nodes/n1/qemu-server/99.conf" "name: squat" "tags: mended" \
            "net0: virtio=${VM_MAC[7]},bridge=vmbr0" &&
        becomes '.tags.mended' vport show squat && guest 1 shop "app-shop;later" &&
        becomes '.tags.later' vport show web && becomes '.quarantined == ["squat"]' status
}
it "mending a guest does not end an operator's quarantine" taken_over
new_nic() {
    put "$PVE/nodes/n1/qemu-server/99.conf" "name: squat" && guest 1 shop "app-shop;last" &&
        becomes '.tags.last' vport show web &&
        echo "net1: virtio=${VM_MAC[8]},bridge=vmbr0" >>"$PVE/nodes/n1/qemu-server/99.conf" &&
        becomes '.quarantined == ["squat:1"]' status
    local status=$?
    rm "$PVE/nodes/n1/qemu-server/99.conf" && guest 1 shop "app-shop;gone" &&
        becomes '.tags.gone' vport show web && saying ctl unquarantine squat &&
        becomes 'all(.name | test("^squat") | not)' vport list && return $status
}
it "a guest's next NIC is in its quarantine, which outlasts the guest" new_nic
back() {
    rules 1 "IN ACCEPT -p tcp -dport 80,8282" && has_rule 8282 &&
        ctl policy rollback >/dev/null 2>&1 &&
        holds 'tostring | test("8282") and test("dns")' policy show >/dev/null ||
        because "${FAIL_REASON:-$(ctl policy history)}"
}
it "a rollback undoes the operator's change, not the platform's" back
away() {
    local before
    before=$(generation)
    mv "$PVE" "$PVE.away" && becomes '.problems | any(.name == "follower-lag")' status &&
        opens "$WIRE" "${VM_IP[1]}" 80 && closed "$WIRE" "${VM_IP[1]}" 82 &&
        mv "$PVE.away" "$PVE" && becomes '.followers[0].away | not' status &&
        (($(generation) == before))
}
it "a platform that is away changes nothing" away
# pmxcfs gives this file no time, and its size stays.
quorate() {
    kill -STOP "$FOLLOWER"
    echo "{\"cluster\": {\"quorate\": $1}}" 1<>"$PVE/.members" && touch -d @0 "$PVE/.members"
    kill -CONT "$FOLLOWER" && becomes ".followers[0].away == ($1 == 0)" status
}
quorum() {
    quorate 0 && rules 1 "IN ACCEPT -p tcp -dport 80,8383" && opens "$WIRE" "${VM_IP[1]}" 80 &&
        says_no 8383 ctl policy show && quorate 1 && has_rule 8383
}
it "a node without quorum changes nothing until it has one again" quorum
same_address() {
    guest 3 clone && sed -i "s/${VM_IP[3]}/${VM_IP[1]}/" "$PVE/nodes/n1/qemu-server/103.conf" &&
        becomes '.followers[0].warnings | any(.object == "guest 103")' status &&
        becomes '.ips == [] and .tags["dfw-quarantine"] == null' vport show clone
}
it "a guest with another's address is named, and has its rules all the same" same_address
same_number() {
    ctl vport set clone --mode monitor >/dev/null &&
        sed -i "s/${VM_MAC[3]}/${VM_MAC[5]}/" "$PVE/nodes/n1/qemu-server/103.conf" &&
        becomes ".macs == [\"${VM_MAC[5]}\"] and .mode != \"monitor\"" vport show clone
}
it "a guest with the number of a destroyed one is not in its monitor mode" same_number
sdn() {
    put "$PVE/sdn/.running-config" '{"vnets": {"ids": {"front": {"zone": "acme"}}},' \
        '"subnets": {"ids": {"acme-10.88.0.0-24": {"vnet": "front"}}}}' &&
        sed -i 's/vmbr0/front,trunks=7;10-12/' "$PVE/nodes/n1/qemu-server/103.conf" &&
        rules 3 "IN ACCEPT -source +sdn/front-all" && has_rule 10.88.0.0/24 &&
        becomes '[.networks, .vlans, .ips] == [["acme/front"], [7, 10, 11, 12], ["10.77.0.1"]]' \
            vport show clone
}
it "a VNet of a separate zone is a network with its own addresses and sets" sdn
outage() {
    kill "$FOLLOWER" && becomes '.problems | any(.name == "follower-down")' status &&
        rm "$PVE"/nodes/n1/qemu-server/10[23].conf && proxmox_start &&
        becomes 'map(.name) == ["db", "n1:host", "own", "web"]' vport list &&
        closed "$WIRE" "${VM_IP[2]}" 82 && ip -n "$HOST" link del tap102i0 &&
        becomes 'map(.name) == ["n1:host", "own", "web"]' vport list
}
it "after an outage a destroyed guest's vport goes, but only with its device" outage
as_service() {
    mkdir -p "$TMP/default" &&
        put "$TMP/default/dfw-follow-proxmox" "INSTANCE=$ID" "SETTINGS='folder=$PVE node=n1'" &&
        follow_as_service --once proxmox 2>"$TMP/out" || because "$(cat "$TMP/out")"
}
# shellcheck disable=SC2016
follow_as_service() {
    nsenter --net="/run/netns/$HOST" unshare -m sh -c 'mount --bind "$0" /etc/default &&
        exec "$@"' "$TMP/default" \
        "$BUILD/dfw-follow" "$@"
}
it "a task by hand has the instance and the settings of the service" as_service
leaves() {
    kill "$FOLLOWER" && wait "$FOLLOWER" && follow proxmox --leave &&
        becomes 'map(.name) == ["own"]' vport list && becomes '.followers == []' status &&
        says_no proxmox ctl policy show
}
it "a follower that leaves takes only its own along" leaves

# ---- libvirt -------------------------------------------------------------------------------------

ETC=$TMP/etc/qemu
# domain NAME N ATTRIBUTES [XML of its interface]
domain() {
    put "$ETC/$1.xml" "<domain><name>$1</name><uuid>${UUID:-$2}</uuid>" \
        "<metadata><d:vport xmlns:d='urn:dfw' $3/></metadata><devices><interface type='bridge'>" \
        "<mac address='${VM_MAC[$2]}'/>${4:-}</interface></devices></domain>"
}
defined() {
    mkdir -p "$ETC/networks" &&
        put "$ETC/networks/n.xml" "<network><name>n</name><forward/><bridge name='virbr0'/>" \
            "</network>" && domain a 4 "ip='10.0.0.4' tag='app=web'" "<source network='n'/>" &&
        domain b 5 "ip='10.0.0.999'" "<vlan trunk='yes'><tag id='5'/><tag id='6'/></vlan>" &&
        domain c 9 "tag='app=web'" && put "$ETC/d.xml" "<domain" &&
        background follower follow libvirt --confined "etc=$TMP/etc" "run=$TMP/run" &&
        becomes '[.ips, .networks, .tags.app] == [["10.0.0.4"], ["local/virbr0"], "web"]' \
            vport show a
}
it "a domain of libvirt gets its vport, in the network of its NAT" defined
unprivileged() {
    local status
    status=/proc/$(cat "/run/dfw/$ID"/follow/*libvirt.lock)/status
    grep -qE '^CapPrm:.0{16}$' "$status" && not grep -qE '^(Uid|Gid|Groups):.*\<0\>' "$status"
}
it "its follower is not root, and has no capability" unprivileged
linked() {
    local warns='any(.followers[0].warnings[]; .object == "libvirt/hook")'
    mkdir "$TMP/etc/hooks" && ln -s "$ROOT/contrib/hooks/libvirt" "$TMP/etc/hooks/qemu" &&
        chmod a+x "$TMP" && becomes "$warns" status &&
        saying follow libvirt --hook "etc=$TMP/etc" && becomes "$warns | not" status &&
        chmod 700 "$TMP"
}
it "it warns while libvirt's hook is a link" linked
bad() {
    becomes '.followers[0].warnings | map(.object) | sort == ["b", "c", "d"]' status &&
        becomes '.quarantined == ["b"]' status && becomes '.tags == {}' vport show own &&
        sed -i s/999/5/ "$ETC/b.xml" && becomes '.quarantined == []' status &&
        becomes '[.ips, .vlans] == [["10.0.0.5"], [5, 6]]' vport show b
}
it "a bad domain is in quarantine until it is right, and an operator's vport stays his" bad
renamed() {
    ctl vport set a --mode monitor >/dev/null && domain e 4 "" && rm "$ETC"/[ab].xml &&
        becomes 'map([.name, .mode == "monitor"]) == [["e", true], ["own", false]]' vport list
}
it "a renamed domain keeps the operator's settings, and an undefined one loses its vport" renamed
marked() {
    domain e 4 "tag='dfw-quarantine=fault,step=1'" && becomes '.tags.step == "1"' vport show e &&
        ctl quarantine e >/dev/null && domain e 4 "tag='dfw-quarantine=fault,step=2'" &&
        becomes '.tags.step == "2"' vport show e && domain f 5 "" &&
        becomes 'any(.name == "f")' vport list &&
        holds '.tags["dfw-quarantine"]' vport show e >/dev/null
}
it "a guest's tags cannot end an operator's quarantine" marked
deep() {
    domain f 5 "tag='step=deep'" "$(printf '<a>%.0s' {1..99})$(printf '</a>%.0s' {1..99})" &&
        becomes '.tags.step == "deep"' vport show f
}
it "deep XML does not hide a domain's changes" deep
unread() {
    put "$ETC/f.xml" "<domain" && becomes '.quarantined | sort == ["e", "f"]' status &&
        domain f 5 "" && becomes '.quarantined == ["e"]' status
}
it "a domain that cannot be read any more is in quarantine" unread
exempt() {
    local guarded='any(.guards[]?; .follower == "libvirt")'
    becomes "$guarded" status && domain g 6 "enforce='no'" && becomes "$guarded | not" status &&
        becomes 'any(.followers[0].warnings[]; .text | test("g.xml has enforce"))' status &&
        domain g 6 "enforce='no'" "<target dev='own6'/>" && becomes "$guarded" status &&
        rm "$ETC/g.xml"
}
it "libvirt's taps are guarded, unless that would block an exempt domain" exempt
# tap N LAST: libvirt's tap vnetN of a guest with the MAC of VM LAST
tap() {
    ip -n "$HOST" tuntap add "vnet$1" mode tap &&
        ip -n "$HOST" link set "vnet$1" address "fe${VM_MAC[$2]:2}"
}
second_tap() {
    tap 1 9 && becomes '[.dev, .attached] == ["vnet1", true]' vport show own && tap 2 9 &&
        domain c 9 "" "<target dev='vnet2'/>" &&
        becomes '[.dev, .attached, .tags["dfw-quarantine"]] == ["vnet2", true, "fault"]' \
            vport show c &&
                becomes '[.dev, .attached, .tags] == ["vnet1", true, {}]' vport show own &&
        ip -n "$HOST" link del vnet2 && domain c 9 "" && becomes 'all(.name != "c")' vport list
}
it "a second tap with the MAC of an operator's vport is in quarantine" second_tap
borrowed_vport() {
    tap 3 5 && UUID=g domain g 5 "" "<target dev='vnet3'/>" &&
        becomes '[.dev, .attached, .tags["dfw-quarantine"]] == ["vnet3", true, null]' \
            vport show g && ip -n "$HOST" link del vnet3 && rm "$ETC/g.xml" &&
        becomes ".macs == [\"${VM_MAC[5]}\"]" vport show f &&
        becomes '.quarantined == ["e"]' status
}
it "a guest with the MAC of a stopped one gets a vport of its own, without a hook" borrowed_vport
twin_nic() {
    local second="</interface><interface><mac address='${VM_MAC[7]}'/><target dev='vnet5'/>"
    tap 4 7 && tap 5 7 && domain h 7 "" "<target dev='vnet4'/>$second" &&
        becomes 'map(select(.attached and (.open | not) and (.name | test("^h"))).dev) | sort ==
            ["vnet4", "vnet5"]' vport list
}
it "two NICs of a domain with one MAC are both filtered" twin_nic
