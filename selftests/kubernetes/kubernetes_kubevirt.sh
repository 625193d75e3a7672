#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck disable=SC2015,SC2317
# A QEMU guest migrates between the network namespaces of pods on two real nodes. The test plays
# KubeVirt 1.9 and Multus: it writes their objects and makes their devices, in their order.
# The guest has a bridged NIC, and one behind masquerade in the pod network. The bridged network has
# no IPAM for the VM's first instance, and has one for its second.
#
# DFW_KUBEVIRT_CRD  a file with KubeVirt's CustomResourceDefinition of VirtualMachineInstance. By
#                   default support/kubernetes/kubevirt_crd.py fetches it.
# DFW_COPY_SECONDS  how long the slow migration lasts; by default 130

# shellcheck source=selftests/support/lib.sh
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/kubernetes/nodes_lib.sh
. "$HERE/support/kubernetes/nodes_lib.sh"

GUEST=$HERE/support/qemu/guest.sh
reason=$("$GUEST" need) || skip_all "$reason"
[[ -c /dev/net/tun ]] || skip_all "no /dev/net/tun"
MAC=02:00:00:00:77:01 INNER_MAC=02:00:00:00:02:02 IP=10.77.0.1 IP6=fd77::1 PEER=10.77.0.254
NIC=pod$(printf lan | sha256sum | cut -c -11)
LAN=$ID-lan
POD_VPORT=${ID:0:16}:db-1 # both keep the name of the instance's first pod
VPORT=$POD_VPORT:$NIC
declare -A NODE NETNS QEMU DHCP_SERVERS
NR_PODS=0
HAS_IPAM=no

dfw() { saying nodes dfwctl "$@"; }

# ---- KubeVirt and Multus -------------------------------------------------------------------------

vm_create() {
    saying kube create --validate=strict -f - <<END || return 1
apiVersion: kubevirt.io/v1
kind: VirtualMachineInstance
metadata: {name: db}
spec:
  networks: [{name: default, pod: {}}, {name: lan, multus: {networkName: lan}}]
  domain:
    devices:
      interfaces: [{name: default, masquerade: {}}, {name: lan, bridge: {}}]
END
    VM_UID=$(kube get virtualmachineinstance db -o 'jsonpath={.metadata.uid}')
}
# The API server warns of a field that its schema lacks.
vm_status() {
    saying kube patch virtualmachineinstance db --warnings-as-errors --type merge -p "status: {$1}"
}
# plugin POD TYPE MEMBERS [MAC]
plugin() {
    nodes on "${NODE[$1]}" env CNI_COMMAND=ADD CNI_PATH=/opt/cni/bin "CNI_CONTAINERID=$ID-$1" \
        "CNI_NETNS=${NETNS[$1]#*/root}" "CNI_IFNAME=$NIC" \
        "CNI_ARGS=IgnoreUnknown=1;K8S_POD_NAMESPACE=$ID;K8S_POD_NAME=$1${4:+;MAC=$4}" \
        "/opt/cni/bin/$2" <<<'{"cniVersion": "1.0.0", "name": "lan", "type": "'"$2\", $3}"
}
# The address that the IPAM gives to a pod.
ipam_address() { echo "10.77.0.$((100 + ${1#db-}))"; }
# Like a launcher, this server ends with the status 0. Once the pod has a guest, NAT bypasses it.
LAUNCHER="command: [sh, -c, 'trap \"exit 0\" TERM; nc -ll -p 5432 -e cat & wait']"
# launcher NODE [MAC]: starts the pod $TARGET. The guest takes the MAC of its first pod. Later pods
# have others, unless the VM's owner has fixed it.
launcher() {
    local result ipam=
    TARGET=db-$((++NR_PODS))
    NODE[$TARGET]=$1
    [[ $HAS_IPAM == no ]] ||
        ipam='"type": "static", "addresses": [{"address": "'$(ipam_address "$TARGET")'/24"}]'
    object v1 Pod "$TARGET" "nodeName: $1, terminationGracePeriodSeconds: 1, restartPolicy: Never,
        containers: [{name: compute, image: 'local/box:1', $LAUNCHER}]" \
        "labels: {kubevirt.io: virt-launcher, kubevirt.io/created-by: $VM_UID,
                  kubevirt.io/migrationJobUID: job$NR_PODS},
         ownerReferences: [{apiVersion: kubevirt.io/v1, kind: VirtualMachineInstance, name: db,
                            uid: $VM_UID, controller: true}]" && are_ready "$TARGET" || return 1
    NETNS[$TARGET]=$(netns_of "$TARGET")
    result=$(plugin "$TARGET" bridge '"bridge": "br0", "ipam": {'"$ipam}" "${2-}") &&
        result=$(plugin "$TARGET" dfw-cni "\"network\": \"$ID/lan\", \"prevResult\": $result") ||
        because "$result"
}
in_pod() { nsenter --net="${NETNS[$1]}" "${@:2}"; }
# serves_lease POD BRIDGE MAC ADDRESS [LINE]: a launcher's DHCP server, whose lease lasts 999 days
serves_lease() {
    printf '%s\n' "interface $2" "start $4" "end $4" "max_leases 1" "static_lease $3 $4" \
        "lease_file /dev/null" "opt subnet 255.255.255.0" "opt lease $((999 * 86400))" "${5-}" \
        >"$TMP/$1-$2.conf"
    background "dhcp-$1-$2" exec nsenter --net="${NETNS[$1]}" busybox udhcpd -f "$TMP/$1-$2.conf"
    DHCP_SERVERS[$1]+=" $LAST"
}
# The binding `bridge` takes the pod's address away, and offers it to the guest.
bind_bridge() {
    in_pod "$1" ip -batch - <<END || return 1
link add k6t up type bridge mcast_snooping 0
link set $NIC down
address flush dev $NIC
link set $NIC name lan-nic address 02:00:00:aa:00:$((10 + NR_PODS)) master k6t
link set lan-nic up type bridge_slave learning off
tuntap add tap0 mode tap vnet_hdr
link set tap0 up master k6t
END
    [[ $HAS_IPAM == yes ]] || return 0
    in_pod "$1" sysctl -qw net.ipv4.conf.all.arp_ignore=1 &&
        in_pod "$1" ip address add 169.254.75.11/32 dev k6t &&
        serves_lease "$1" k6t $MAC "$(ipam_address "$1")"
}
bind_masquerade() {
    in_pod "$1" ip -batch - <<END || return 1
link add k6t-eth0 up address 02:00:00:00:00:00 type bridge
address add 10.0.2.1/24 dev k6t-eth0
tuntap add tap1 mode tap vnet_hdr
link set tap1 up master k6t-eth0
END
    in_pod "$1" nft -f - <<END || return 1
table ip nat {
    chain prerouting { type nat hook prerouting priority -100; iifname eth0 dnat to 10.0.2.2; }
    chain postrouting { type nat hook postrouting priority 100; ip saddr 10.0.2.2 masquerade; }
}
END
    in_pod "$1" sysctl -qw net.ipv4.ip_forward=1 &&
        serves_lease "$1" k6t-eth0 $INNER_MAC 10.0.2.2 "opt router 10.0.2.1"
}
# qemu_start POD [OPTION]..
qemu_start() {
    bind_bridge "$1" && bind_masquerade "$1" || return 1
    DFW_GUEST_APPEND=ipam=$HAS_IPAM background "console-$1" nsenter --net="${NETNS[$1]}" \
        "$GUEST" boot "$TMP/image" -m 128 -qmp "unix:$TMP/$1.qmp,server=on,wait=off" \
        -netdev tap,id=lan,ifname=tap0,script=no,downscript=no \
        -device "virtio-net-pci,netdev=lan,mac=$MAC,romfile=" \
        -netdev tap,id=pod,ifname=tap1,script=no,downscript=no \
        -device "virtio-net-pci,netdev=pod,mac=$INNER_MAC,romfile=" "${@:2}"
    QEMU[$1]=$LAST
    until_true 60 qemu_is "$1" 'running|inmigrate' || because "$(tail -n 2 "$TMP/console-$1")"
}
# qmp POD COMMAND [MEMBERS]
qmp() {
    echo '{"execute": "qmp_capabilities"}{"execute": "'"$2"'", "arguments": {'"${3-}"'}}' |
        timeout 20 nc -U -N -w 10 "$TMP/$1.qmp" 2>/dev/null
}
qemu_is() { [[ $(qmp "$1" query-status) =~ \"status\":\ \"($2)\" ]]; }
qemu_end() {
    local pid
    for pid in ${QEMU[$1]-} ${DHCP_SERVERS[$1]-}; do
        kill -KILL "$pid" && wait "$pid"
    done 2>/dev/null
}
pod_end() {
    qemu_end "$1"
    saying kube delete pod "$1"
}
# The source pod of a migration stays in the API.
pod_complete() {
    qemu_end "$1"
    kube exec "$1" -- sh -c 'kill 1' >/dev/null 2>&1
    saying kube wait --for 'jsonpath={.status.phase}=Succeeded' --timeout 120s pod "$1"
}

other_node() { echo "node$((3 - ${NODE[$SOURCE]#node}))"; }
# The copy is too slow to end before switch_over.
begin_copy() {
    vm_status "migrationState: {migrationUid: job$NR_PODS, completed: null, failed: null,
        sourceNode: ${NODE[$SOURCE]}, sourcePod: $SOURCE,
        targetNode: ${NODE[$TARGET]}, targetPod: $TARGET}" &&
        qemu_start "$TARGET" -incoming "unix:$TMP/$TARGET.memory" &&
        qmp "$SOURCE" migrate-set-parameters '"max-bandwidth": 20000' >/dev/null &&
        qmp "$SOURCE" migrate "\"uri\": \"unix:$TMP/$TARGET.memory\"" >/dev/null
}
# begin_migration [MAC]
begin_migration() { launcher "$(other_node)" "${1-}" && begin_copy; }
switch_over() {
    qemu_is "$SOURCE" running || because "the copy has ended early" || return 1
    qmp "$SOURCE" migrate-set-parameters '"max-bandwidth": 1000000000' >/dev/null
    until_true 300 qemu_is "$TARGET" running || because "the guest does not arrive"
}
complete_migration() {
    vm_status "nodeName: ${NODE[$TARGET]}" && vm_status 'migrationState: {completed: true}' &&
        vports_are_in "$TARGET" && pod_complete "$SOURCE" && SOURCE=$TARGET
}
migrate() { begin_migration "${1-}" && switch_over && complete_migration; }

# ---- observations --------------------------------------------------------------------------------

has_vports() {
    dfw "${NODE[$1]}" -j vport list --local && jq -e --arg pod "$1" --arg name "$POD_VPORT" \
        --argjson held "${2:-false}" 'map(select(.name == $name or .name == "'"$VPORT"'") |
        select(.tags["k8s:pod"] == $pod and .attached and .held == $held)) | length == 2' "$TMP/out"
}
# vports_are_in POD [true, if they are held]
vports_are_in() { until_true 60 has_vports "$@" || because "$1 lacks the VM's vports"; }
in_guest() { echo "$1; exit" | ip netns exec "$LAN" timeout 120 nc "$IP" 7002; }
calls_by_name() { [[ $(in_guest "nc.openbsd -z -w 10 $PEER 443; echo \$?") == "$1" ]]; }
stream_length() { in_guest 'wc -l </tmp/stream' | as_number; }
stream_exceeds() { (($(stream_length) > $1)); }
pod_answers() { connects control "$(addresses "pod/$1" | cut -d ' ' -f 1)"; }
calls_through_nat() { [[ $(in_guest 'nc.openbsd -z -w 10 192.0.2.254 443; echo $?') == 0 ]]; }
all_is_kept() {
    talks ipv4 && talks ipv6 && opens "$LAN" $IP 7000 && closed "$LAN" $IP 7001 || return 1
    until_true 30 stream_exceeds "$(stream_length)" || because "the UDP stream stops" || return 1
    calls_by_name 0 || because "the guest's DNS name is forgotten"
}

# ---- the set-up ----------------------------------------------------------------------------------

# Answers each DNS query with its own address, and sends a stream to the first caller of port 5000.
SERVERS='
import select, socket, sys
dns, stream = (socket.socket(type=socket.SOCK_DGRAM) for _ in range(2))
dns.bind((sys.argv[1], 53))
stream.bind((sys.argv[1], 5000))
record = bytes.fromhex("c00c 0001 0001 00001000 0004") + socket.inet_aton(sys.argv[1])
subscriber = None
while True:
    for ready in select.select([dns, stream], [], [], 0.3)[0]:
        query, caller = ready.recvfrom(512)
        if ready is stream:
            subscriber = caller
        else:
            header = query[:2] + bytes.fromhex("8180 0001 0001 0000 0000")
            dns.sendto(header + query[12:] + record, caller)
    if subscriber:
        stream.sendto(b"x\n", subscriber)'

set_policies() {
    object k8s.cni.cncf.io/v1beta1 MultiNetworkPolicy db \
        'podSelector: {}, ingress: [{ports: [{port: 7000}, {port: 7002}]}]' \
        'annotations: {k8s.v1.cni.cncf.io/policy-for: lan}' && dfw node1 policy apply - <<END
tier names {
    dns:  allow out to $PEER service dns
    repo: allow out to fqdn repo.test service https
    rest: drop out service https applied-to vport "$VPORT"
}
END
}
make_guest() {
    local netcat
    netcat=$(readlink -f "$(command -v nc)")
    ip netns attach "$LAN" "$(<"$DFW_NODES/control/pid")" && SPACES+=("$LAN") &&
        "$GUEST" image "$TMP/image" "$HERE/support/qemu/kubevirt.guest" -m virtio_pci \
            -m virtio_net -p "$netcat" -f "$netcat:/bin/nc.openbsd"
}
boots() {
    vm_create && launcher node1 $MAC && SOURCE=$TARGET &&
        vm_status "activePods: {$(kube get pod "$SOURCE" -o 'jsonpath={.metadata.uid}'): node1},
            phase: Scheduled, nodeName: node1" && qemu_start "$SOURCE" &&
        vm_status "phase: Running, interfaces: [{name: default, podInterfaceName: eth0},
            {name: lan, podInterfaceName: $NIC, mac: '$MAC'}]" || return 1
    until_true 300 opens "$LAN" "$IP" 7002 || because "$(tail -n 3 "$TMP/console-$SOURCE")"
}
# Like `talk`, with one line a second, which leaves the emulated guest time for other work.
talk_slowly() { exec ip netns exec "$LAN" nc -i 1 "$1" 7000 < <(seq 0 9999); }
opens_flows() {
    background servers exec ip netns exec "$LAN" /usr/bin/python3 -c "$SERVERS" $PEER
    background talk-ipv4 talk_slowly $IP
    listen "$LAN" 443 && until_true 30 opens "$LAN" $IP6 7000 &&
        background talk-ipv6 talk_slowly $IP6 && calls_by_name 1 &&
        in_guest "nslookup -type=a repo.test $PEER" >/dev/null &&
        in_guest "(exec >/tmp/stream 2>&1 3>&- 4>&-; echo | nc.openbsd -u $PEER 5000) & :" &&
        all_is_kept
}

nodes_up
fetch_crd() { /usr/bin/python3 "$HERE/support/kubernetes/kubevirt_crd.py" "$1" >"$TMP/crd"; } 2>&1
refuses_unknown_field() {
    [[ $(kube create --dry-run=server --validate=strict -f - 2>&1 <<<'apiVersion: kubevirt.io/v1
kind: VirtualMachineInstance
metadata: {name: odd}
status: {migrationState: {odd: true}}') == *'unknown field "status.migrationState.odd"'* ]]
}
has_schema() {
    saying nodes kubectl replace -f - <"${DFW_KUBEVIRT_CRD:-$TMP/crd}" &&
        until_true 30 refuses_unknown_field
}
if [[ ${DFW_KUBEVIRT_CRD-} ]] || reason=$(fetch_crd release); then
    must "the API server checks each field against KubeVirt's CRD" has_schema
else
    skip "the API server checks each field against KubeVirt's CRD" "$reason"
    if reason=$(fetch_crd types); then
        must "it checks them against KubeVirt's published types" has_schema
    else
        skip "it checks them against KubeVirt's published types" "$reason"
    fi
fi
# Otherwise kube-proxy drops the connections of a VM that returns to a node, with or without dfw.
for node in node1 node2; do
    must "$node accepts segments beyond conntrack's window" \
        saying nodes on $node sysctl -w net.netfilter.nf_conntrack_tcp_be_liberal=1
done
must "dfw is installed" saying nodes install_dfw
must "the policies are set" set_policies
must "the guest has an image" make_guest
must "a guest boots in a pod on node1" boots
must "it has TCP connections, a UDP stream and a DNS name" opens_flows

# ---- the tests -----------------------------------------------------------------------------------

migrates() { migrate && all_is_kept; }
must "they survive its migration" migrates
uses_nat() { pod_answers "$SOURCE" && calls_through_nat; }
it "behind masquerade it answers at its pod's new address, and calls from there" uses_nat

# Before dfw-cni runs, a new pod's kernel sends IPv6 multicast from the guest's MAC, and the bridges
# learn it. The guest only answers, so it would stay cut off until the LAN's next ARP broadcast.
finds_guest() { ip -n "$LAN" neighbour flush $IP && until_true 30 opens "$LAN" $IP 7000; }

fails() {
    begin_migration $MAC && finds_guest && vports_are_in "$TARGET" true &&
        qmp "$SOURCE" migrate_cancel >/dev/null &&
        vm_status 'migrationState: {completed: true, failed: true}' &&
        until_true 60 not has_vports "$TARGET" true && all_is_kept && pod_end "$TARGET" &&
        vports_are_in "$SOURCE" && all_is_kept
}
it "after a failed migration the source has the vports and all flows" fails

is_not_claimed() {
    local node
    for node in node1 node2; do
        launcher $node $MAC && finds_guest &&
            in_pod "$TARGET" ip address add $IP/24 dev "$NIC" &&
            not connects "$TARGET" $PEER 443 && pod_answers "$TARGET" && vports_are_in "$SOURCE" &&
            all_is_kept && pod_end "$TARGET" || return 1
    done
}
it "a pod with the launcher's labels, owner, MAC and address gets nothing of the VM" is_not_claimed

migrates_slowly() {
    begin_migration && nap "${DFW_COPY_SECONDS:-130}" && switch_over && all_is_kept &&
        complete_migration && all_is_kept
}
must "a slow migration keeps everything, even before KubeVirt reports its end" migrates_slowly

keeps_mode() {
    dfw "${NODE[$SOURCE]}" vport set "$VPORT" --mode monitor && migrate $MAC &&
        opens "$LAN" $IP 7001 &&
        dfw "${NODE[$SOURCE]}" vport set "$VPORT" --mode enforce && all_is_kept
}
it "monitor mode migrates with the VM" keeps_mode

for_both() { dfw "${NODE[$SOURCE]}" "$1" "$VPORT" && dfw "${NODE[$SOURCE]}" "$1" "$POD_VPORT"; }
# lan_leads_to POD: has the network learned that the guest is on this pod's node?
lan_leads_to() { [[ $(bridge -n "$LAN" fdb) == *"$MAC dev lan${NODE[$1]#node} "* ]]; }
is_isolated() { closed "$LAN" $IP 7000 && not pod_answers "$TARGET"; }
# A failure shows whether the network has missed the silent guest's move, or dfw drops the packets.
is_released() {
    opens "$LAN" $IP 7000 && pod_answers "$SOURCE" && return
    { echo "the guest is on ${NODE[$SOURCE]}" && bridge -n "$LAN" -s fdb | grep $MAC
      nodes dfwctl "${NODE[$SOURCE]}" drops | tail -n 10; } 2>&1 | sed 's/^/# /'
    return 1
}
keeps_quarantine() {
    for_both quarantine && begin_migration && vports_are_in "$TARGET" true && switch_over &&
        until_true 30 lan_leads_to "$TARGET" && is_isolated && complete_migration &&
        is_isolated && for_both unquarantine && is_released
}
it "so does a quarantine, in both networks" keeps_quarantine

quarantined_by_standby() {
    local node standby
    node=$(other_node)
    launcher "$node" && standby=${ID:0:16}:$TARGET:$NIC && dfw "$node" quarantine "$standby" &&
        begin_copy && until_true 60 has_vports "$TARGET" true && closed "$LAN" $IP 7000 &&
        switch_over && complete_migration && closed "$LAN" $IP 7000 &&
        dfw "$node" unquarantine "$VPORT" && is_released
}
it "a quarantine of the target pod's NIC is that of the VM's" quarantined_by_standby

# The guest's announcements are dropped, so the LAN learns its place from dfwd's.
arrives_early() {
    local node=${NODE[$SOURCE]} pid status
    for_both quarantine && launcher "$(other_node)" && pid=$(nodes on "$node" pgrep -x dfwsyncd) &&
        nodes on "$node" kill -STOP "$pid" || return 1
    begin_copy && switch_over && ip -n "$LAN" neighbour flush $IP && is_isolated
    status=$?
    nodes on "$node" kill -CONT "$pid" && ((status == 0)) && complete_migration &&
        until_true 30 lan_leads_to "$TARGET" && is_isolated && for_both unquarantine &&
        is_released
}
it "the quarantine also holds for a guest that arrives before its vports" arrives_early

leaves_nothing() {
    pod_end "$SOURCE" && until_true 60 says_no "${ID:0:16}:" nodes dfwctl node1 -j vport list &&
        dfw node1 status && dfw node2 status
}
it "the vports end with the VM, and both nodes are healthy" leaves_nothing

# ---- with IPAM -----------------------------------------------------------------------------------

restarts_with_ipam() {
    local pod=db-$((NR_PODS + 1))
    HAS_IPAM=yes IP=$(ipam_address $pod) POD_VPORT=${ID:0:16}:$pod
    VPORT=$POD_VPORT:$NIC
    saying kube delete virtualmachineinstance db && boots && closed "$LAN" "$IP" 7001
}
must "with IPAM, the guest leases its pod's address from the launcher" restarts_with_ipam

keeps_lease() {
    background talk-leased talk_slowly "$IP"
    talks leased && migrate && talks leased && opens "$LAN" "$IP" 7000 && closed "$LAN" "$IP" 7001
}
must "it keeps that address and its connection in a pod with another address" keeps_lease

# The guest asks DHCP anew, as at a reboot.
leases_anew() { in_guest "(exec >/dev/null 2>&1 3>&- 4>&-; sleep 1; /script lease) & :"; }
has_only() {
    dfw "${NODE[$SOURCE]}" -j vport show "$VPORT" &&
        jq -e --arg ip "$1" '.ips == [$ip]' "$TMP/out" >/dev/null
}
takes_offer() {
    leases_anew && IP=$(ipam_address "$SOURCE") && until_true 60 opens "$LAN" "$IP" 7000 &&
        closed "$LAN" "$IP" 7001 && until_true 60 has_only "$IP"
}
it "its next lease is the new pod's address, which replaces the old one" takes_offer

is_ready() {
    local dfwctl=(nodes dfwctl "${NODE[$SOURCE]}")
    dfw "${NODE[$SOURCE]}" vport set "$VPORT" --mode monitor &&
        prints '169\.254\.75\.11' "${dfwctl[@]}" -j drops --all --reason source-mac --last 500 &&
        prints "$VPORT" "${dfwctl[@]}" vport readiness "$VPORT" &&
        says_no source-mac cat "$TMP/said"
}
it "the launcher's own frames do not keep the VM from being ready" is_ready
it "its vports end with it, too" leaves_nothing
