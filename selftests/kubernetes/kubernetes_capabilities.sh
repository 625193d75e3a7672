#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2317
#
# Each container of the chart does its work with its capabilities, and fails without any one of
# them. The image runs in namespaces, without Kubernetes, and so without a runtime's seccomp
# profile.
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/kubernetes/capabilities_lib.sh
. "$HERE/support/kubernetes/capabilities_lib.sh"
need_root
PROGRAMS=$("$HERE/support/kubernetes/programs.sh") || skip_all "$PROGRAMS"

# These have their own steps below. Only older kernels need NET_ADMIN to list a device's programs,
# so that is tried in a guest.
TRIED_APART=' sync:bpf dfwd:net_raw console:net_admin metrics:net_admin '

# Prints a line "CONTAINER CAPABILITY.." for each container of the chart.
list_capabilities() {
    "$PROGRAMS/helm" template "$ROOT/contrib/kubernetes/chart" \
        --set console.tlsSecret=tls,metrics.enabled=true | tr -d '"[]}' | tr ,A-Z ' a-z' |
        awk '$1 == "name:" { name = $2 }
             sub(/.*capabilities:.* add: /, "") && $0 { print name, $0 }'
}

boot() {
    local layer
    list_capabilities >"$TMP/granted" && mkdir -p "$TMP"/root/{proc,sys,dev,old,opt/cni/bin} &&
        saying "$ROOT/tools/image.sh" "$BUILD" "$TMP/image" &&
        layer=$(tar -xOf "$TMP/image" manifest.json | jq -r '.[0].Layers[0]') &&
        tar -xOf "$TMP/image" "$layer" | tar -xC "$TMP/root" &&
        cp "$(command -v setpriv)" "$TMP/root/" &&
        saying openssl req -x509 -newkey ed25519 -nodes -subj /CN=dfw -keyout "$TMP/root/tls" \
            -out "$TMP/root/tls" || return 1
    host_up && vm_up 1 || return 1
    background node in_host unshare -mpf --kill-child sh -ec 'mount --bind "$0" "$0"; cd "$0"
        mount -t proc none proc; mount -t sysfs none sys; mount -t bpf bpf sys/fs/bpf
        mount --rbind /dev dev; ip link add pod up type veth
        pivot_root . old; echo booted; exec tini -- sleep inf' "$TMP/root"
    until_true 30 grep -q booted "$TMP/node" && NODE=$(pgrep -P "$LAST")
}
FILTER=()
node() { "${FILTER[@]}" nsenter -t "$NODE" -m -n -p env -i PATH=/usr/sbin:/usr/bin "$@"; }
has_priority() { node ps -o nice,comm | grep -q -- "-[0-9]* $1$"; }
start_sync() {
    stop dfwsyncd &&
        starts 'ps | grep -q "^ *[0-9]* dfwsync "' dfwsyncd
}

# ---- the work of each container ------------------------------------------------------------------

# Some installers give the plugins' folder to another user.
works_install() {
    node mkdir -p /run/dfw/default /var/lib/dfw/default/follow && node chown 999 /opt/cni/bin &&
        saying confined /usr/share/dfw/node.sh install /opt/cni/bin all
}
# At the second start its folders belong to its user.
works_sync() {
    start_sync && start_sync && has_priority dfwsyncd && saying confined killall -0 dfwsyncd
}
# dfwctl runs in this container, too.
works_dfwd() { start_dfwd && has_priority dfwd && works_ca; }
works_ca() {
    node dfwctl cluster leave --force=last-ca,writer,lockout,lost-denial &>/dev/null
    node rm -rf /var/lib/dfw/default/ca &&
        saying confined dfwctl cluster init --name node --address 127.0.0.1 &&
        saying confined dfwctl cluster renew node
}
works_join() { saying confined dfwctl cluster address "127.0.0.$((++ADDRESS))"; }
ADDRESS=1
# Both servers read the host's name from this file, but would not report a failure.
reads_name() { saying confined cat /var/lib/dfw/default/cluster/cluster.json; }
works_metrics() { serves_metrics && reads_name; }
works_console() { serves_console && reads_name; }
# The script would repeat a failed `dfwd --detach` for ever.
works_uninstall() {
    saying confined dfwd --detach && saying confined /usr/share/dfw/node.sh uninstall
}

# needs_all CONTAINER. The full set comes last, so that its daemon stays.
needs_all() {
    local all capability needless=
    all=$(granted "$1")
    for capability in $all; do
        [[ $TRIED_APART != *" $1:$capability "* ]] || continue
        HELD=$(granted_but "$1" "$capability")
        ! "works_$1" || needless+=" $capability"
    done
    HELD=$all
    "works_$1" || return 1
    [[ -z $needless ]] || because "it works without each of:$needless"
}
try() { it "$1 needs each of its capabilities" needs_all "$1"; }

# ---- work that needs a VM ------------------------------------------------------------------------

# The VM uses the wire's address. Only dfwd's probe reveals that it is taken.
claim_is() {
    has_decided() {
        in_vm 1 busybox arping -U -c 1 -w 1 -I eth0 "$WIRE_IP"
        grep -q "address $WIRE_IP " "$TMP/dfwd"
    }
    start_dfwd && saying node dfwctl policy apply - <<<"$POLICY" &&
        saying node dfwctl vport add vm --dev tap1 --mac "${VM_MAC[1]}" &&
        ip -n "${VM[1]}" addr add "$WIRE_IP/32" dev eth0 || return 1
    until_true 30 has_decided
    ip -n "${VM[1]}" addr del "$WIRE_IP/32" dev eth0 && saying node dfwctl vport del vm &&
        grep -q "$1" "$TMP/dfwd" || because "$(tail -n 3 "$TMP/dfwd")"
}
POLICY=$'default allow\nprofile default { learn-addresses on }'
needs_net_raw() {
    HELD=$(granted_but dfwd net_raw) claim_is "learned address $WIRE_IP" &&
        HELD=$(granted dfwd) claim_is "address $WIRE_IP is not learned: $WIRE_MAC has it"
}

# dfwsyncd drops BPF, but containerd's default seccomp profile refuses bpf() to a container that has
# neither BPF nor SYS_ADMIN. This imitates that one rule.
start_sync_with_profile() {
    local FILTER=()
    grep -qwE 'bpf|sys_admin' <<<"$HELD" ||
        FILTER=(/usr/bin/python3 "$HERE/support/kubernetes/without_bpf.py")
    start_sync
}
# dfwsyncd reads flows only if another host keeps a copy.
add_peer() {
    dfwd_start && node dfwctl cluster invite peer >"$TMP/invitation" 2>"$TMP/out" || return 1
    background peer nsenter --net="/run/netns/$HOST" "$BUILD/dfwsyncd" -i "$ID"
    until_true 30 grep -q 'connected to dfwsyncd' "$LOG" &&
        saying ctl cluster join "$TMP/invitation" --address 127.0.0.100:7480
}
connect() { background client in_vm 1 nc -d "$WIRE_IP" 7; }
add_flow() {
    saying node dfwctl vport add vm --dev tap1 --mac "${VM_MAC[1]}" --ip "${VM_IP[1]}" &&
        listen "$WIRE" 7 && connect
}
sync_has_flow() { saying node dfwctl -j migrate status vm && jq -e '.flows > 0' "$TMP/out"; }
sync_is_refused() { grep -q 'cannot read all flows.*: Operation not permitted' "$TMP/dfwsyncd"; }
needs_bpf() {
    HELD=$(granted sync) start_sync_with_profile && add_flow && add_peer || return 1
    until_true 30 sync_has_flow || because "dfwsyncd finds no flow: $(cat "$TMP/out")" || return 1
    HELD=$(granted_but sync bpf) start_sync_with_profile || return 1
    until_true 30 sync_is_refused || because "$(tail -n 3 "$TMP/dfwsyncd")"
}

must "the image runs" boot
it "the test knows each container that has capabilities" test "$(cut -d ' ' -f 1 "$TMP/granted" |
    sort | xargs)" = 'ca console dfwd install join metrics sync uninstall'
for container in install sync dfwd ca join; do try $container; done
must "a vport is added" add_vport
must "a token is added" add_token
for container in metrics console; do try $container; done
it "without NET_RAW, dfwd lets a VM take another machine's address" needs_net_raw
it "without BPF, a runtime's seccomp profile keeps sync from the flows" needs_bpf
for daemon in dfw-api dfw-export dfwsyncd dfwd; do stop $daemon; done
try uninstall

# ---- Linux 6.1 -----------------------------------------------------------------------------------

export DFW_BUILD=$BUILD DFW_GUEST_KERNEL=6.1
GUEST=$HERE/support/qemu/guest.sh
reason=$("$GUEST" need) || { (($? == 77)) && skip "NET_ADMIN on Linux 6.1" "$reason"; exit; }
GUEST_PROGRAMS=(bash curl gojq ip setpriv "$BUILD"/{dfwd,dfwctl,dfw-api,dfw-export})
FILES=("$TMP/granted:/granted" "$TMP/root/tls:/tls" "$TMP/root/setpriv:/setpriv"
    "$TMP/root/etc/passwd:/etc/passwd" "$HERE/support/lib.sh:/dfw/selftests/support/lib.sh"
    "$HERE/support/kubernetes/capabilities_lib.sh:/dfw/capabilities_lib.sh")
"$GUEST" image "$TMP/guest" "$HERE/support/qemu/capabilities.guest" "${GUEST_PROGRAMS[@]/#/-p}" \
    "${FILES[@]/#/-f}" -m cls_bpf -m sch_ingress -m veth || exit 1
# run_guest counts only the guest's failures.
failed_here=$FAILED
run_guest "$TMP/guest" -m 1024
((failed_here == 0))
