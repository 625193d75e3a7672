#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2317
#
# Each container of the chart does its work with its capabilities, and fails without any one of
# them. The image runs in namespaces, without Kubernetes, and so without a seccomp profile.
. "$(dirname "$0")/../support/lib.sh"
need_root
PROGRAMS=$("$HERE/support/kubernetes/programs.sh") || skip_all "$PROGRAMS"

# These are not tried. A runtime's seccomp profile refuses bpf() without BPF. dfwd needs NET_RAW
# only to announce a VM that has arrived, and to probe for a disputed address. Older kernels list a
# device's programs only with NET_ADMIN.
UNTRIED=' sync:bpf dfwd:net_raw console:net_admin metrics:net_admin '

# Prints a line "CONTAINER CAPABILITY.." for each container of the chart.
list_capabilities() {
    "$PROGRAMS/helm" template "$ROOT/contrib/kubernetes/chart" \
        --set console.tlsSecret=tls,metrics.enabled=true | tr -d '"[]}' | tr ,A-Z ' a-z' |
        awk '$1 == "name:" { name = $2 }
             sub(/.*capabilities:.* add: /, "") && $0 { print name, $0 }'
}
granted() { sed -n "s/^$1 //p" "$TMP/granted"; }

boot() {
    local layer
    list_capabilities >"$TMP/granted" && mkdir -p "$TMP"/root/{proc,sys,dev,old,opt/cni/bin} &&
        saying "$ROOT/tools/image.sh" "$BUILD" "$TMP/image" &&
        layer=$(tar -xOf "$TMP/image" manifest.json | jq -r '.[0].Layers[0]') &&
        tar -xOf "$TMP/image" "$layer" | tar -xC "$TMP/root" &&
        cp "$(command -v setpriv)" "$TMP/root/" &&
        saying openssl req -x509 -newkey ed25519 -nodes -subj /CN=dfw -keyout "$TMP/root/tls" \
            -out "$TMP/root/tls" || return 1
    background node unshare -mnpf --kill-child sh -ec 'mount --bind "$0" "$0"; cd "$0"
        mount -t proc none proc; mount -t sysfs none sys; mount -t bpf bpf sys/fs/bpf
        mount --rbind /dev dev; ip link set lo up; ip link add pod up type veth
        pivot_root . old; echo booted; exec tini -- sleep inf' "$TMP/root"
    until_true 30 grep -q booted "$TMP/node" && NODE=$(pgrep -P "$LAST")
}
node() { nsenter -t "$NODE" -m -n -p env -i PATH=/usr/sbin:/usr/bin "$@"; }
# Runs a command with the capabilities in $HELD.
confined() { node /setpriv --no-new-privs --bounding-set "-all${HELD:+,+${HELD// /,+}}" "$@"; }

# starts PROBE COMMAND..: starts a daemon, and waits until it ends or the probe succeeds
starts() {
    has_settled() { ! is_child "$LAST" || node sh -c "$1"; }
    background daemon confined "${@:2}"
    until_true 120 has_settled "$1" && is_child "$LAST" || because "$(tail -n 3 "$TMP/daemon")"
}
stop() { ! node killall -q "$1" || until_true 30 not node pidof "$1"; }
has_priority() { node ps -o nice,comm | grep -q -- "-[0-9]* $1$"; }
start_dfwd() { stop dfwd && starts 'echo default drop | dfwctl policy apply -' dfwd; }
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
works_metrics() {
    stop dfw-export && starts 'curl -s 127.0.0.1:9479' dfw-export metrics 127.0.0.1:9479 &&
        saying node curl -fsS 127.0.0.1:9479/metrics &&
        grep -q '^dfw_vport_enforced.* 1$' "$TMP/out" && reads_name
}
works_console() {
    stop dfw-api && starts 'netstat -ltn | grep :9443' dfw-api --cert /tls 127.0.0.1:9443 &&
        saying node curl -fksS -H "Authorization: Bearer $TOKEN" -d {} \
            https://127.0.0.1:9443/api/v1/operations/status && grep -q '"attached":1' "$TMP/out" &&
        reads_name
}
add_vport() { saying node dfwctl vport add pod --dev pod --mac 02:00:00:00:00:01 --ip 192.0.2.1; }
# The script would repeat a failed `dfwd --detach` for ever.
works_uninstall() {
    saying confined dfwd --detach && saying confined /usr/share/dfw/node.sh uninstall
}

# needs_all CONTAINER. The full set comes last, so that its daemon stays.
needs_all() {
    local all capability needless=
    all=$(granted "$1")
    for capability in $all; do
        [[ $UNTRIED != *" $1:$capability "* ]] || continue
        HELD=$(xargs -n 1 <<<"$all" | grep -vx "$capability" | xargs)
        ! "works_$1" || needless+=" $capability"
    done
    HELD=$all
    "works_$1" || return 1
    [[ -z $needless ]] || because "it works without each of:$needless"
}
try() { it "$1 needs each of its capabilities" needs_all "$1"; }

must "the image runs" boot
it "the test knows each container that has capabilities" test "$(cut -d ' ' -f 1 "$TMP/granted" |
    sort | xargs)" = 'ca console dfwd install join metrics sync uninstall'
for container in install sync dfwd ca join; do try $container; done
must "a vport is added" add_vport
TOKEN=$(node dfwctl -j token add test --role operator | jq -r .token)
for container in metrics console; do try $container; done
for daemon in dfw-api dfw-export dfwsyncd dfwd; do stop $daemon; done
try uninstall
