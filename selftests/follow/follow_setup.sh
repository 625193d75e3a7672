#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# An operator tries dfw on a node of Proxmox VE: --check, --setup with its commit-confirm, changes
# of the node's network, and --undo. systemctl is a script that keeps the units' states in files,
# and a map stands for the rules of the nftables firewall.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2031,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
[[ -d /run/systemd ]] || skip_all "needs the folder /run/systemd"

PVE=$TMP/pve
NODE=10.77.0.200
follow() {
    PATH=$TMP/bin:$PATH $EXEC nsenter --net="/run/netns/$HOST" unshare -m sh -c \
        'mount --bind "$0/default" /etc/default && mount --bind "$0/systemd" /run/systemd &&
         exec "$@"' "$TMP" "$BUILD/dfw-follow" proxmox "$@"
}
does() { follow "$@" >"$TMP/out" 2>&1 || because "$*: $(cat "$TMP/out")"; }
said() { grep -q -- "$1" "$TMP/out" || because "no '$1' in: $(cat "$TMP/out")"; }
status() { ctl status || :; } # it fails while no follower runs
state() {
    ctl -j vport list | jq -c 'map([.name, .dev, .macs, .ips, .tags, .profile, .vlans])'
    { ctl -j status || :; } | jq -c '[.guards, .followers]'
    ctl policy show
    # The number of the guards' device group changes whenever a device may have taken it away.
    # Each new copy of a table comes last, and has the number of its process.
    in_host nft --stateless list ruleset |
        sed -E 's/(ifgroup( !=)?) [0-9]+/\1 GROUP/; s|/held[0-9]+|/held|; s/^table/\x00&/' |
        sort -z | tr -d '\0'
    ls "$TMP/units"
}
as_before() { diff "$TMP/before" <(state) >"$TMP/diff" || because "$(cat "$TMP/diff")"; }
filters() {
    opens "$WIRE" "${VM_IP[1]}" 80 && closed "$WIRE" "${VM_IP[1]}" 82 &&
        opens "$WIRE" $NODE 8006 && closed "$WIRE" $NODE 82
}

begin() {
    host_up && ip -n "$HOST" addr add $NODE/24 dev br0 &&
        mkdir -p "$PVE"/{nodes/n1/qemu-server,firewall} "$TMP"/{bin,units,default,systemd/system} ||
        return 1
    for n in 1 2 3; do
        vm_up $n && ip -n "$HOST" link set "tap$n" down name "tap10${n}i0" up || return 1
        echo "net0: virtio=${VM_MAC[n]},bridge=br0,firewall=1" \
            >"$PVE/nodes/n1/qemu-server/10$n.conf"
    done
    cat >"$TMP/bin/systemctl" <<END
#!/bin/sh
cd $TMP/units || exit 1
[ "\$1 \$2" != "\$FAILING_COMMAND" ] || exit 1
case \$1 in
    is-active | is-enabled) test -e "\$3" ;;
    start | enable) test ! -e "\$3.masked" && touch "\$3" ;;
    disable) rm -f "\$3" ;;
    mask) rm -f "\$3" && touch "\$3.masked" ;;
    unmask) rm -f "\$3.masked" ;;
esac
END
    chmod +x "$TMP/bin/systemctl" && touch "$TMP/units/pve-firewall" &&
        rm "$PVE/nodes/n1/qemu-server/103.conf" &&
        echo "{\"nodelist\": {\"n1\": {\"ip\": \"$NODE\"}}}" >"$PVE/.members" &&
        printf 'INSTANCE=%s\nSETTINGS=folder=%s node=n1\n' "$ID" "$PVE" \
            >"$TMP/default/dfw-follow-proxmox" &&
        printf '[OPTIONS]\nenable: 1\n' >"$PVE/firewall/cluster.fw" &&
        in_host nft 'table bridge proxmox-firewall-guests {
            map vm-map-in { type ifname : verdict; elements = { "tap101i0" : accept }; }; }' &&
        printf '[OPTIONS]\nenable: 1\n[RULES]\nIN HTTP(ACCEPT)\nIN ACCEPT -dport 9\n' \
            >"$PVE/firewall/101.fw" &&
        in_host nft "table ip forwards { chain c { type nat hook prerouting priority -100;
            tcp dport 8080 dnat to ${VM_IP[1]}:80; tcp dport 443 redirect to :8006; }; }" &&
        listen "${VM[1]}" 80 && listen "${VM[1]}" 82 && listen "${VM[3]}" 82 &&
        listen "$HOST" 8006 && listen "$HOST" 82
}
must "a node with guests and port forwards" begin

checked() {
    does --check && said "tap101i0.*would be filtered" && said "tap102i0.*unfiltered" &&
        said "tap103i0.*blocked" && said "br0.*node's rules" && said "8080 dnat" &&
        said "differs: host.fw" && said "101.fw:5" && [[ ! -e $STATE && ! -e /run/dfw/$ID ]]
}
it "--check lists devices, forwards and rules without dfwd, and makes no file" checked
started() {
    dfwd_start && apply <<<"dns: allow out service dns" &&
        ctl vport add own --dev tap102i0 --mac "${VM_MAC[2]}" --ip "${VM_IP[2]}" --tag a=b \
            >/dev/null && state >"$TMP/before" && talk guest "$WIRE" "${VM_IP[1]}" 80 &&
        talk node "$WIRE" $NODE 8006 && does --check && as_before
}
must "beside dfwd it changes nothing either" started
expires() {
    does --setup --confirm 2s && said "undone in" && { until_true 60 as_before || as_before; } &&
        talks guest && talks node && not does --confirm && said "has been undone"
}
it "a setup that is not confirmed is undone, without a follower" expires
breaks_off() {
    FAILING_COMMAND="enable --now" not does --setup && status | grep -q unconfirmed &&
        does --undo && as_before
}
it "a setup that breaks off still waits for its confirmation" breaks_off
other_settings() {
    does --setup rules=guests && mv "$TMP"/units/pve-firewall{,.masked} && does --undo && as_before
}
it "--undo restarts the platform's firewall after a setup with other settings, too" other_settings
confirmed() {
    waits() { pgrep -f -- "-i $ID --await-confirmation"; }
    does --setup --take-ownership && status | grep -q unconfirmed && waits >/dev/null &&
        does --confirm && until_true 30 not waits && filters && does --setup &&
        says_no unconfirmed status && talks guest && talks node
}
must "a confirmed setup stays, also if the command is repeated" confirmed
uplink() {
    dfwd_end KILL && ip -n "$HOST" link set up0 down nomaster name nic0 &&
        ip -n "$HOST" link set nic0 master br0 up && until_true 30 opens "$WIRE" $NODE 8006 &&
        filters && closed "$WIRE" "${VM_IP[3]}" 82 && dfwd_start
}
must "a new uplink needs neither dfwd nor the follower, and an unknown guest is blocked" uplink
later_bridge() {
    ip -n "$HOST" link add vnet up type bridge && ip -n "$HOST" link set nic0 master vnet &&
        ip -n "$HOST" link set tap101i0 master vnet &&
        ip -n "$HOST" link set tap103i0 master vnet &&
        opens "$WIRE" "${VM_IP[1]}" 80 && closed "$WIRE" "${VM_IP[3]}" 82 || return 1
    for port in nic0 tap101i0 tap103i0; do ip -n "$HOST" link set $port master br0; done
}
must "a later bridge is guarded" later_bridge
renumbered() {
    has_rule() { ctl policy show --only-file /dfw-follow/proxmox | grep -q "$1"; }
    background follower follow && FOLLOWER=$LAST &&
        echo '{"nodelist": {"n1": {"ip": "10.77.0.199"}}}' >"$PVE/.members" &&
        printf '[RULES]\nIN ACCEPT -p tcp -dport 4711\n' >"$PVE/nodes/n1/host.fw" &&
        until_true 30 has_rule 4711 && filters && talks node
}
it "the node is reached while the cluster still knows an earlier address of it" renumbered
undone() {
    [[ -e $TMP/units/pve-firewall.masked ]] && talk late "$WIRE" "${VM_IP[1]}" 80 &&
        does --undo && wait "$FOLLOWER" && as_before && talks guest && talks node && talks late &&
        opens "$WIRE" "${VM_IP[1]}" 82 && opens "$WIRE" $NODE 82 &&
        until_true 30 opens "$WIRE" "${VM_IP[3]}" 82
}
it "--undo gives the node back with its firewall, its vports and its connections" undone
