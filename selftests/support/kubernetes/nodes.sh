#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck disable=SC2016,SC2317
#
# A real Kubernetes of two nodes, with IPv4 and IPv6. $DFW_NODES names the folder for its state.
#
# nodes.sh need                    fetches its parts into build/machines, or exits 77 with a reason
# nodes.sh up | down               makes the cluster, without dfw, or removes it
# nodes.sh pause | resume          stops and continues all its processes
# nodes.sh install_dfw [OPTION..]  installs or upgrades the chart, with these options of Helm
# nodes.sh upload_dfw              only imports the image, and copies the chart to /shared/chart
# nodes.sh dfwctl NODE ARGUMENT..  runs dfwctl for that node; give it files on its standard input
# nodes.sh network routed | vxlan  chooses how pods reach other nodes; at first vxlan
# nodes.sh add | off | boot NODE   adds node3 to node9, cuts a node's power, or boots it again
# nodes.sh on MACHINE COMMAND..    runs a command in /shared, which is $DFW_NODES/shared
# nodes.sh kubectl | helm ..       runs it on the machine `control`
# nodes.sh import ARCHIVE          gives an image to all nodes, also to later ones
# nodes.sh image NAME FOLDER       likewise, an image of that folder's files
# nodes.sh netns NAMESPACE POD     prints the path of a pod's network namespace, for nsenter --net=
#
#       control: etcd, API server, controllers        nodeN: containerd, kubelet, kube-proxy
#       [wire 192.0.2.254, 2001:db8::fe]--------------[eth0 192.0.2.N, 2001:db8::N]
#                                                     [cni0 10.244.N.1/24, fd44:0:0:N::1/64]
#       [lan  10.77.0.254, fd77::fe]------------------[eth1 br0], for secondary networks
#
# Each machine is a Debian 13 in namespaces, see init.sh, with its logs in /var/log. flanneld does
# not run: its routes, tunnel and masquerading are made here. The image local/box:1 is busybox.
# $DFW_PROXY_MODE is kube-proxy's mode from a node's next boot on, by default iptables.
set -eu -o pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
TREE=$HERE/../../..
BUILD=$(realpath "${DFW_BUILD:-$TREE/build}")
MACHINE=$HERE/../nspawn/machine.sh
STATE=$(realpath -m "${DFW_NODES:?names the folder of the cluster}")
PACKAGES=busybox-static,conntrack,containerd,containernetworking-plugins,curl,iptables,netbase
PACKAGES+=,nftables,runc
POD_NETWORKS=10.244.0.0/16,fd44::/48

die() {
    echo "nodes.sh: $*" >&2
    exit 1
}
await() {
    local end=$((SECONDS + 300)) said
    until said=$("$@" 2>&1); do
        ((SECONDS < end)) || die "in vain: $*: $said"
        sleep 1
    done
}

# ---- machines ------------------------------------------------------------------------------------

# The PID may have been reused.
is_up() { [[ -s $STATE/$1/pid && /proc/$(<"$STATE/$1/pid")/root/shared -ef $STATE/shared ]]; }
running() {
    local name
    for name; do
        if is_up "$name"; then echo "$name"; fi
    done
}
on() {
    is_up "$1" || die "$1 does not run"
    nsenter -t "$(<"$STATE/$1/pid")" -m -u -i -n -p /usr/bin/env -i -C /shared HOME=/root \
        KUBECONFIG=/shared/kubeconfig PATH=/usr/local/bin:/usr/sbin:/usr/bin:/kube "${@:2}"
}
# Go's programs need much less processor time if they seldom collect their garbage.
start() { on "$1" sh -c 'GOGC=400 setsid "$@" >>"/var/log/$1.log" 2>&1 </dev/null &' - "${@:2}"; }
kubectl() { on control kubectl "$@"; }
helm() { on control helm "$@"; }

make_disk() {
    local etc=$STATE/$1/root/etc
    "$MACHINE" like "$STATE/$1" "$STATE/tree"
    tr -d - </proc/sys/kernel/random/uuid >"$etc/machine-id"
    echo "127.0.0.1 localhost" >"$etc/hosts"
    : >"$etc/resolv.conf"
}
power_on() {
    local programs
    ! is_up "$1" || die "$1 runs already"
    programs=$("$HERE/programs.sh")
    : >"$STATE/$1/console"
    env -C "$STATE/$1" PATH=/usr/sbin:/usr/bin setsid unshare -m -u -i -n -p -f \
        bash -c "$(<"$HERE/init.sh")" init "$1" "$programs" >"$STATE/$1/console" 2>&1 </dev/null &
    await test -s "$STATE/$1/console"
    pgrep -P $! >"$STATE/$1/pid" || die "$1: $(<"$STATE/$1/console")"
    await grep -qx booted "$STATE/$1/console"
}
off() {
    local pid
    is_up "$1" || return 0
    pid=$(<"$STATE/$1/pid")
    # Unplug it first, so that its peers see no connection close.
    on "$1" sh -c 'ip link del eth0; ip link del eth1' 2>/dev/null || :
    kill -KILL "$pid"
    await test ! -e "/proc/$pid"
    rm "$STATE/$1/pid"
}
signal_tree() {
    local child
    for child in $(pgrep -P "$2"); do
        kill "-$1" "$child" 2>/dev/null || :
        signal_tree "$1" "$child"
    done
}
signal_machines() {
    local name
    for name in $(running control node{1..9}); do signal_tree "$1" "$(<"$STATE/$name/pid")"; done
}

# ---- the network ---------------------------------------------------------------------------------

plug() {
    local n=${1#node} pid
    pid=$(<"$STATE/$1/pid")
    nsenter -t "$(<"$STATE/control/pid")" -n ip -batch - <<END
link add wire$n up master wire type veth peer name eth0 address 02:00:00:00:02:0$n netns $pid
link add lan$n up master lan type veth peer name eth1 netns $pid
route replace 10.244.$n.0/24 via 192.0.2.$n
route replace fd44:0:0:$n::/64 via 2001:db8::$n
END
    on "$1" sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
    on "$1" ip -batch - <<END
link set eth0 up
address add 192.0.2.$n/24 dev eth0
address add 2001:db8::$n/64 dev eth0
route add default via 192.0.2.254
route add default via 2001:db8::fe
link add br0 up type bridge mcast_snooping 0
link set eth1 up master br0
END
    masquerading "10.244.$n.0/24" "${POD_NETWORKS%,*}" 224.0.0.0/4 | on "$1" iptables-restore
    masquerading "fd44:0:0:$n::/64" "${POD_NETWORKS#*,}" ff00::/8 | on "$1" ip6tables-restore
    route_pods "$1"
}
# masquerading OWN-PODS ALL-PODS MULTICAST
masquerading() {
    cat <<END
*nat
:PODS -
-A POSTROUTING -j PODS
-A PODS -m mark --mark 0x4000/0x4000 -j RETURN
-A PODS -d $1 -j RETURN
-A PODS -s $1 -d $2 -j RETURN
-A PODS -s $2 ! -d $3 -j MASQUERADE --random-fully
-A PODS ! -s $2 -d $2 -j MASQUERADE --random-fully
COMMIT
END
}
route_pods() {
    on "$1" bash -es "${1#node}" "$(<"$STATE/network")" <<'END'
ip link del flannel.1 2>/dev/null || :
if [[ $2 == vxlan ]]; then
    ip link add flannel.1 up address 02:00:00:00:0f:0$1 type vxlan id 1 local 192.0.2.$1 \
        dev eth0 dstport 8472 nolearning
    ip address add 10.244.$1.0/32 dev flannel.1
    # An older bridge has this address for anycast, which would hide the tunnel's.
    ip route del anycast fd44:0:0:$1:: table local dev cni0 2>/dev/null || :
    ip address add fd44:0:0:$1::/128 dev flannel.1
fi
for n in $(seq 9 | grep -vx $1); do
    if [[ $2 == routed ]]; then
        echo route replace 10.244.$n.0/24 via 192.0.2.$n
        echo route replace fd44:0:0:$n::/64 via 2001:db8::$n
        continue
    fi
    bridge fdb add 02:00:00:00:0f:0$n dev flannel.1 dst 192.0.2.$n
    for subnet in 10.244.$n.0/24 fd44:0:0:$n::/64; do
        ip route del $subnet 2>/dev/null || :
        echo neighbour add ${subnet%/*} lladdr 02:00:00:00:0f:0$n dev flannel.1
        echo route replace $subnet via ${subnet%/*} dev flannel.1 onlink
    done
done | ip -batch -
END
}
network() {
    local node
    [[ $1 == routed || $1 == vxlan ]] || die "network $1: give routed or vxlan"
    echo "$1" >"$STATE/network"
    for node in $(running node{1..9}); do route_pods "$node"; done
}

# ---- images --------------------------------------------------------------------------------------

import() {
    local node
    cp "$1" "$STATE/shared/images/"
    for node in $(running node{1..9}); do load_image "$node" "$1"; done
}
load_image() { on "$1" ctr -n k8s.io images import "images/${2##*/}" >/dev/null; }
# image NAME FOLDER: imports the folder's files as an image
image() {
    local work=$STATE/image archive=$STATE/image/${1//[\/:]/-}.tar sum
    mkdir -p "$work"
    sum=$(tar -C "$2" -c . | tee "$work/layer.tar" | sha256sum)
    cat >"$work/config.json" <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux",
 "config": {"Env": ["PATH=/bin:/usr/bin:/usr/sbin"], "Cmd": ["sleep", "inf"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:${sum%% *}"]}}
END
    echo '[{"Config": "config.json", "RepoTags": ["'"$1"'"], "Layers": ["layer.tar"]}]' \
        >"$work/manifest.json"
    tar -C "$work" -cf "$archive" manifest.json config.json layer.tar
    import "$archive"
    rm -r "$work"
}

# ---- Kubernetes ----------------------------------------------------------------------------------

start_control_plane() {
    local controllers=daemonset,deployment,replicaset,statefulset,job,endpointslice,namespace
    controllers+=,garbagecollector,podgc,root-ca-cert-publisher,serviceaccount
    on control ip -batch - <<END
link add wire up address 02:00:00:00:02:fe type bridge mcast_snooping 0
address add 192.0.2.254/24 dev wire
address add 2001:db8::fe/64 dev wire
link add lan up address 02:00:00:00:77:fe type bridge mcast_snooping 0
address add 10.77.0.254/24 dev lan
address add fd77::fe/64 dev lan
END
    openssl genrsa -out "$STATE/shared/accounts.key" 2048 2>/dev/null
    echo 'secret,admin,1,system:masters' >"$STATE/shared/tokens.csv"
    cat >"$STATE/shared/kubeconfig" <<END
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
users: [{name: u, user: {token: secret}}]
clusters:
- name: c
  cluster: {server: "https://192.0.2.254:6443", certificate-authority: certs/apiserver.crt}
END
    chmod 600 "$STATE"/shared/{kubeconfig,tokens.csv}
    start control etcd --data-dir /var/lib/etcd --unsafe-no-fsync
    start control kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs \
        --advertise-address 192.0.2.254 --token-auth-file tokens.csv --authorization-mode RBAC \
        --service-cluster-ip-range 10.96.0.0/16,fd96::/112 --allow-privileged \
        --service-account-issuer https://issuer.test --service-account-key-file accounts.key \
        --service-account-signing-key-file accounts.key --enable-priority-and-fairness=false \
        --kubelet-preferred-address-types InternalIP
    await on control curl -ksSf https://192.0.2.254:6443/readyz
    start control kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    start control kube-controller-manager --kubeconfig kubeconfig --leader-elect=false \
        --secure-port 0 --root-ca-file certs/apiserver.crt --controllers "$controllers"
    kubectl create --validate=false -f - <"$HERE/crds.yaml" >/dev/null
}

configure_node() {
    local root=$STATE/$1/root n=${1#node}
    mkdir -p "$root"/{opt/cni/bin,etc/cni/net.d}
    chroot "$root" sh -c 'ln -s /usr/lib/cni/* /opt/cni/bin/'
    # runc does without control groups if it is rootless.
    printf '#!/bin/sh\nPATH=/usr/sbin:/usr/bin exec runc --rootless=true "$@"\n' \
        >"$root/usr/local/bin/runc"
    chmod +x "$root/usr/local/bin/runc"
    cat >"$root/etc/cni/net.d/10-pods.conflist" <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "cni0", "mtu": 1450, "isDefaultGateway": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "/run/cni-ipam",
            "ranges": [[{"subnet": "10.244.$n.0/24"}], [{"subnet": "fd44:0:0:$n::/64"}]]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
END
    cat >"$root/etc/containerd/config.toml" <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "local/box:1"
  restrict_oom_score_adj = true
  disable_apparmor = true
  disable_cgroup = true
  cni = { bin_dir = "/opt/cni/bin", conf_dir = "/etc/cni/net.d" }
END
    cat >"$root/etc/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
protectKernelDefaults: true
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
oomScoreAdj: 0
localStorageCapacityIsolation: false
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
evictionHard: {nodefs.available: 1Mi}
imageGCHighThresholdPercent: 100
resolvConf: ""
END
}
boot() {
    local n=${1#node} archive
    power_on "$1"
    plug "$1"
    [[ ! -e $STATE/$1/root/etc/rc.local ]] || on "$1" sh /etc/rc.local
    start "$1" containerd
    # Without these zeros kube-proxy sets the real machine's limits of conntrack.
    start "$1" kube-proxy --kubeconfig kubeconfig --proxy-mode "${DFW_PROXY_MODE:-iptables}" \
        --cluster-cidr $POD_NETWORKS --oom-score-adj 0 --conntrack-max-per-core 0 \
        --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
    for archive in "$STATE"/shared/images/*; do await load_image "$1" "$archive"; done
    start "$1" kubelet --config /etc/kubelet.yaml --kubeconfig kubeconfig \
        --node-ip "192.0.2.$n,2001:db8::$n" --housekeeping-interval 1m
    kubectl wait "node/$1" --timeout 300s \
        --for "jsonpath={.status.nodeInfo.bootID}=$(on "$1" cat /run/boot_id)" >/dev/null
    await on "$1" curl -sSf 127.0.0.1:10256/healthz
}
# No controller watches the nodes' health, so that neither a pause nor a slow machine evicts pods.
add() {
    local n=${1#node}
    [[ $1 == node[1-9] && ! -e $STATE/$1 ]] || die "$1: give a new name from node1 to node9"
    make_disk "$1"
    configure_node "$1"
    kubectl create --validate=false -f - >/dev/null <<END
{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "$1"},
 "spec": {"podCIDR": "10.244.$n.0/24", "podCIDRs": ["10.244.$n.0/24", "fd44:0:0:$n::/64"]}}
END
    boot "$1"
    await kubectl taint node "$1" node.kubernetes.io/not-ready-
}
# The runtime's cache knows a pod's namespace before the API knows its address.
netns() {
    local node uid root path
    read -r node uid < <(kubectl -n "$1" get pod "$2" \
        -o 'jsonpath={.spec.nodeName} {.metadata.uid}{"\n"}')
    root=/proc/$(<"$STATE/$node/pid")/root
    while read -r path; do
        [[ ! -e $root$path ]] || { echo "$root$path" && return; }
    done < <(grep -rh "$uid" "$root/var/lib/cni/results" | grep -o '/run/netns/cni-[0-9a-f-]*')
    die "the pod $1/$2 has no network"
}

need() {
    local said
    "$MACHINE" need trixie "$PACKAGES"
    [[ -e /proc/sys/net/bridge ]] || { echo "needs the kernel's module br_netfilter" && exit 77; }
    said=$("$HERE/programs.sh") || { echo "$said" && exit 77; }
}
# The disks are in memory, since the folder may be on an overlay, which cannot carry another one.
up() {
    need
    mkdir "$STATE"
    mount -t tmpfs -o mode=700 dfw-nodes "$STATE"
    mkdir -p "$STATE"/shared/{images,box/bin,box/tmp}
    "$MACHINE" new "$STATE/tree" trixie "$PACKAGES"
    make_disk control
    power_on control
    on control sh -c 'cp /usr/bin/busybox box/bin/ && chroot box /bin/busybox --install /bin'
    image local/box:1 "$STATE/shared/box"
    network vxlan
    start_control_plane
    add node1
    add node2
}
down() {
    local name
    [[ $(findmnt -no SOURCE "$STATE") == dfw-nodes ]] || die "$STATE has no cluster"
    for name in node{1..9} control; do off "$name"; done
    umount --lazy "$STATE"
    rmdir "$STATE"
}

# ---- dfw -----------------------------------------------------------------------------------------

# The tag is a checksum, so that a new build is an upgrade.
upload_dfw() {
    local archive=$STATE/dfw.tar tag
    tag=$(cat "$BUILD"/{dfwd,dfwsyncd,dfwctl,dfw-{api,cni,export,follow}} \
        "$TREE"/{contrib/kubernetes/*.sh,tools/image.sh} | cksum | tr ' ' -)
    if ! grep -qsx "$tag" "$STATE/tag"; then
        "$TREE/tools/image.sh" "$BUILD" "$archive" "localhost/dfw:$tag" >/dev/null
        import "$archive"
        echo "$tag" >"$STATE/tag"
    fi
    rm -rf "$archive" "$STATE/shared/chart"
    cp -r "$TREE/contrib/kubernetes/chart" "$STATE/shared/"
    sed -i "s/^  tag: \"\"/  tag: $tag/" "$STATE/shared/chart/values.yaml"
}
# Tests give commands on any node. So all nodes are operator hosts, unless a test has chosen some.
install_dfw() {
    local plane
    plane=$(kubectl get nodes -l node-role.kubernetes.io/control-plane -o name)
    [[ $plane || $* == *cluster.ca.nodeSelector* ]] ||
        set -- --set 'cluster.ca.nodeSelector.kubernetes\.io/os=linux' "$@"
    upload_dfw
    helm upgrade --install dfw ./chart --namespace dfw-system --create-namespace --reset-values \
        "$@" >/dev/null
    kubectl -n dfw-system rollout status daemonset/dfw --timeout 600s >/dev/null
    await is_untainted
    [[ $* == *cluster.enabled=false* ]] || await are_joined
}
is_untainted() {
    local taints
    taints=$(kubectl get nodes -o 'jsonpath={..taints}') && [[ $taints != */dfw* ]]
}
# Unlike `kubectl exec`, this is cheap, and works while the API server is away.
dfwctl() {
    on "$1" sh -c 'pid=$(pgrep -o -f "^tini -- dfwd") &&
        exec nsenter -t "$pid" -m -p -r -w dfwctl "$@"' - "${@:2}"
}
are_joined() {
    local node all
    all=$(running node{1..9})
    for node in $all; do
        (($(dfwctl "$node" cluster status | grep -c ' alive ') == $(wc -w <<<"$all"))) || return 1
    done
}

case ${1-} in
pause) signal_machines STOP ;;
resume) signal_machines CONT ;;
need | up | down | upload_dfw | install_dfw | network | add | off | boot | on | kubectl | helm | \
    dfwctl | import | image | netns) "$@" ;;
*) die "the top of this file lists the commands" ;;
esac
