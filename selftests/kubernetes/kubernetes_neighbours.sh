#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2317
#
# The chart beside other software, from a trial on one node to each way of stepping back. node1 is
# of the control plane. node2 is a worker with routed pods, behind a stand-in for Multus.
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/kubernetes/nodes_lib.sh
. "$HERE/support/kubernetes/nodes_lib.sh"

PLANE=node-role.kubernetes.io/control-plane
ROOT1=$DFW_NODES/node1/root
ROOT2=$DFW_NODES/node2/root
MONITOR='profile default { monitor on }'
VPN='profile vpn { guard-address off }'

system() { nodes kubectl --namespace dfw-system "$@"; }
helm() { nodes helm --namespace dfw-system "$@"; }
# upgrade [OPTION OF HELM..]: does not wait
upgrade() { saying helm upgrade --install dfw ./chart --create-namespace --reset-values "$@"; }
rolls_out() { saying system rollout status daemonset/dfw --timeout 300s; }
address() { addresses "$1" | cut -d ' ' -f 1; }
inside() { nsenter --net="$(netns_of "$1")" "${@:2}"; }
is_green() { saying nodes dfwctl node1 status; }
has_error() { prints "follower-error.*$1" nodes dfwctl node1 status && not is_green; }
# starts POD NODE: a new pod runs there, and answers although a policy isolates it
starts() {
    pod "$1" "$2" 'app: db' "$ECHO_SERVER" && are_ready "$1" &&
        soon connects stranger "$(address "pod/$1")"
}
is_unchained() { not grep -rq dfw "$1/etc/cni/net.d"; }

begin() {
    cp "$(command -v gojq)" "$DFW_NODES/shared/" &&
        cp "$HERE/support/kubernetes/multus.sh" "$ROOT2/opt/cni/bin/multus" &&
        jq '.plugins[0].type = "ptp" | .plugins[0].ipam.routes = [{dst: "0.0.0.0/0"}]
            | {cniVersion, name: "multus", type: "multus", delegates: [.]}' \
            "$ROOT2/etc/cni/net.d/10-pods.conflist" >"$ROOT2/etc/cni/net.d/00-multus.conf" &&
        saying kube label node node1 $PLANE= && saying nodes upload_dfw &&
        network_policy db "podSelector: {matchLabels: {app: db}}, ingress: [$FROM_CONTROL]" &&
        pod db1 node1 'app: db' "$ECHO_SERVER" && pod db2 node2 'app: db' "$ECHO_SERVER" &&
        pod open node1 'app: open' "$ECHO_SERVER" && pod stranger node1 'app: stranger' &&
        are_ready --all && DB1=$(address pod/db1) DB2=$(address pod/db2) OPEN=$(address pod/open) &&
        soon connects stranger "$DB1" && soon connects stranger "$DB2"
}
nodes_up
must "the nodes have no dfw" saying helm uninstall dfw --ignore-not-found
must "pods run without it" begin

# ---- the first day -------------------------------------------------------------------------------

refuses_values() {
    prints "'bindir' not allowed" helm template ./chart --set cni.bindir=/usr/lib/cni &&
        prints 'needs a Secret' helm template ./chart --set console.enabled=true &&
        prints 'no node matches' helm install dfw ./chart --set nodeSelector.trail=yes
}
it "misspelt values are refused" refuses_values
refuses_workers() {
    prints 'cluster.ca.nodeSelector: no node' helm install dfw ./chart --create-namespace &&
        not system get daemonset dfw 2>/dev/null
}
managed() { saying kube label node node1 $PLANE- && refuses_workers; }
it "without a control plane, the operator hosts must be named" managed
forged_lease() {
    local status
    saying nodes kubectl create -f - <<<'{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"namespace": "kube-system", "name": "another", "labels": {
            "apiserver.kubernetes.io/identity": "kube-apiserver",
            "kubernetes.io/hostname": "node2"}}}' && refuses_workers
    status=$?
    saying nodes kubectl --namespace kube-system delete lease another && return $status
}
it "...also if a second Lease calls a worker the API server" forged_lease
unlabelled_plane() {
    local status
    saying kube create -f - <<<'{"apiVersion": "v1", "kind": "Node",
        "metadata": {"name": "control"}}' &&
        prints 'metadata.name.*"control"' helm template ./chart --dry-run=server \
            --show-only templates/cluster.yaml
    status=$?
    saying kube delete node control && return $status
}
it "...but not if the API server runs on a node" unlabelled_plane
# trusts NODE: the pods of dfw-ca and dfw-taint run there, and nowhere else
trusts() {
    local nodes
    nodes=$(system get pods -l 'app.kubernetes.io/component in (ca, taint)' \
        -o 'jsonpath={..spec.nodeName}') && [[ $(xargs -n 1 <<<"$nodes" | sort -u) == "$1" ]] ||
        because "trusted: $nodes"
}
worker_trial() {
    upgrade --set 'nodeSelector.kubernetes\.io/hostname=node2' --set-literal "policy=$MONITOR" &&
        rolls_out && soon trusts node2 && is_unchained "$ROOT1"
}
it "...nor for a trial on one worker" worker_trial
impostor() {
    saying kube label --overwrite node node1 kubernetes.io/hostname=node2 &&
        soon prints 'node2 .* alive' nodes dfwctl node1 cluster status && trusts node2 &&
        prints operator nodes dfwctl node1 policy apply - <<<'default drop' &&
        says_no nodeSelector nodes dfwctl node2 status
}
it "another node with that worker's label does not get its role" impostor
ends_trial() {
    saying helm uninstall dfw --timeout 10m &&
        saying kube label --overwrite node node1 kubernetes.io/hostname=node1 $PLANE=
}
must "the trial ends, and node1 is of the control plane again" ends_trial
wrong_folder() {
    upgrade --set cni.binDir=/opt/elsewhere &&
        soon prints 'elsewhere lacks the plugin' system logs daemonset/dfw -c install &&
        starts despite node1 && is_unchained "$ROOT1" && is_unchained "$ROOT2" &&
        [[ -z $(kube get nodes -o 'jsonpath={..taints}') ]]
}
it "a wrong folder of plugins is refused by name, and changes nothing" wrong_folder
it "it can be uninstalled after that" saying helm uninstall dfw --timeout 10m
wrong_folders() {
    upgrade --set cni.binDir=/opt/elsewhere,cni.confDir=/etc/elsewhere && rolls_out &&
        soon has_error 'set cni.confDir'
}
it "with both folders wrong, status names the value" wrong_folders
must "that is uninstalled, too" saying helm uninstall dfw --timeout 10m
trial() { upgrade --set-json "nodeSelector={\"$PLANE\": \"\"}" --set-literal "policy=$1"; }
invalid_policy() {
    trial 'profile default { monitr on }' && soon has_error 'policy:1:.*monitr' &&
        is_unchained "$ROOT1" && connects stranger "$DB1"
}
it "an invalid policy is named, and nothing is enforced without it" invalid_policy
monitors() {
    trial "$MONITOR" && rolls_out && connects stranger "$DB1" &&
        prints ':db1 .*monitor' nodes dfwctl node1 vport list && is_unchained "$ROOT2" &&
        not nodes on node2 pgrep dfw
}
it "a trial runs on one node, in monitor mode" monitors
enforces() {
    saying nodes install_dfw --set-literal "policy=$VPN" && soon not connects stranger "$DB1" &&
        connects control "$DB1" && soon is_green
}
must "the next values enforce on all nodes" enforces
listens() { nodes on "$1" ss -Hltnp | grep -oP ':\K\d+(?= .*"dfw)' | sort | xargs; }
it "only the cluster's ports are open" prints '^7472 7473$' listens node1

# ---- the chain -----------------------------------------------------------------------------------

picks_up() { not connects stranger "$DB2" && connects control "$DB2"; }
it "a running pod whose result has no MAC is filtered" picks_up
# first_call POD: it calls as it starts on node2, and ends. Prints the answer
first_call() {
    object v1 Pod "$1" "nodeName: node2, restartPolicy: Never, containers: [{name: c,
        image: 'local/box:1', command: [sh, -c, 'echo yes | nc -w 1 $OPEN 5432 || echo no']}]" \
        "labels: {app: $1}" &&
        saying kube wait "pod/$1" --for 'jsonpath={.status.phase}=Succeeded' --timeout 120s &&
        kube logs "$1"
}
behind_multus() {
    network_policy denied 'podSelector: {matchLabels: {app: denied}}, policyTypes: [Egress]' &&
        prints '^yes$' first_call allowed && prints '^no$' first_call denied
}
it "behind Multus, a pod's first packet meets its policy" behind_multus
bypass() {
    nodes on node2 sh -c 'echo dfw-cni >/run/skipped-plugin' && saying first_call slipped
    nodes on node2 rm /run/skipped-plugin && soon has_error "$ID/slipped has started without" &&
        saying first_call next && soon is_green
}
it "a short pod that starts without dfw-cni is an error, until the next starts with it" bypass
mesh() {
    local first=$ROOT1/etc/cni/net.d/10-pods+dfw.conflist
    jq '.plugins += [{type: "tuning", sysctl: {"net.core.somaxconn": "321"}}]' "$first" \
        >"$first.new" && mv "$first.new" "$first" && pod meshed node1 '' && are_ready meshed &&
        prints 321 inside meshed sysctl net.core.somaxconn && grep -q tuning "$first"
}
it "a plugin that a mesh appends to the first file is called" mesh

# ---- rules ---------------------------------------------------------------------------------------

dns_cache() {
    local dns status
    object v1 Service dns 'selector: {app: open}, ports: [{name: a, port: 53, targetPort: 5432},
        {name: b, port: 5432}]' && dns=$(address service/dns) &&
        network_policy asker "podSelector: {matchLabels: {app: asker}}, policyTypes: [Egress],
            egress: [{to: [{ipBlock: {cidr: $dns/32}}]}]" && pod asker node1 'app: asker' &&
        are_ready asker && soon connects stranger "$dns" 53 && not connects asker "$dns" 53 &&
        nodes on node1 sh -ec "ip link add nodelocaldns type bridge
            ip address add $dns dev nodelocaldns
            iptables -t raw -A PREROUTING -d $dns -p tcp --dport 53 -j NOTRACK
            iptables -t raw -A OUTPUT -s $dns -p tcp --sport 53 -j NOTRACK" || return 1
    background cache exec nsenter --net="$(netns_of node1)" nc -lk "$dns" 53
    soon connects asker "$dns" 53 && not connects asker "$dns" && connects stranger "$dns"
    status=$?
    nodes on node1 sh -c 'ip link del nodelocaldns; iptables -t raw -F' && ((status == 0)) &&
        soon not connects asker "$dns" 53
}
it "an ipBlock opens the DNS Service only while the node answers there" dns_cache
vpn() {
    forwards() { inside vpn nc -z -w 2 -s 10.8.0.2 "$OPEN" 5432; }
    start_vpn() {
        pod vpn node1 '' && are_ready vpn && inside vpn ip address add 10.8.0.2 dev lo &&
            inside open ip route replace 10.8.0.2 via "$(address pod/vpn)"
    }
    start_vpn && connects vpn "$OPEN" && not forwards &&
        saying kube label namespace "$ID" dfw/profile=vpn && soon forwards &&
        saying kube delete pod vpn && start_vpn && soon forwards &&
        saying kube label namespace "$ID" dfw/profile- && soon not forwards
}
it "a namespace's label lets a pod forward others' packets, and its replacement" vpn
# applies NODE TEXT
applies() { nodes dfwctl "$1" policy apply - --wait <<<"$2"; }
suggestion() {
    suggest() { nodes dfwctl node1 policy suggest --by vport --not-scanner "$ID:stranger"; }
    soon prints 'allow from .*stranger.* to .*open' suggest &&
        saying applies node1 "$(suggest 2>/dev/null)" && connects stranger "$OPEN" &&
        not connects meshed "$OPEN" && saying nodes dfwctl node1 policy rollback &&
        soon connects meshed "$OPEN"
}
it "a suggested policy stops a pod that has never called" suggestion

# ---- roles ---------------------------------------------------------------------------------------

is_worker() {
    prints operator applies node2 'tier open { all: allow }' &&
        prints operator nodes dfwctl node2 vport set "$ID:db1" --mode monitor &&
        not connects stranger "$DB1"
}
it "root on the worker opens no pod of the other node" is_worker
brakes() {
    saying system exec deployment/dfw-ca -- dfwctl quarantine "$ID:db2" &&
        not connects control "$DB2" &&
        saying system exec deployment/dfw-ca -- dfwctl unquarantine "$ID:db2" &&
        saying system exec -i deployment/dfw-ca -- dfwctl policy apply - <<<"default drop" &&
        saying system exec deployment/dfw-ca -- dfwctl block 198.51.100.7
}
it "a pod of dfw-ca changes any node" brakes
changes_role() {
    saying system scale deployment dfw-ca --replicas 1 && saying kube label node node2 $PLANE= &&
        soon saying applies node2 "default drop log" && saying kube label node node2 $PLANE- &&
        soon prints '"is_worker":true' ca_state && is_worker && soon is_green
}
ca_state() { system get secret dfw-cluster -o json | jq -c '.data[] | @base64d | fromjson.nodes'; }
it "a node's role follows its label" changes_role

# ---- stepping back -------------------------------------------------------------------------------

excludes() {
    saying kube label node node2 dfw/exclude= && starts excluded node2 &&
        soon is_unchained "$ROOT2" && soon is_green &&
        soon says_no dfw/filtering kube get node node2 --show-labels
}
it "a node that is excluded later is cleaned up, and forgotten" excludes
secondary() {
    upgrade --force-conflicts --set networks=secondary && rolls_out && starts secondary node1 &&
        connects stranger "$DB1" && is_unchained "$ROOT1" && grep -rq tuning "$ROOT1/etc/cni"
}
it "networks=secondary gives the pod network back, with the mesh's plugin" secondary
it "without the value, the policy is empty" \
    soon says_no 'drop log' nodes dfwctl node1 -j policy show
must "the chart is uninstalled" saying helm uninstall dfw --timeout 10m

render() { helm template dfw ./chart "$@"; }
it "two renderings are equal" cmp <(render) <(render)
rendered_runs() {
    saying kube label node node2 dfw/exclude- && saying kube label node node1 $PLANE- &&
        saying system apply -f - < <(render) && rolls_out && soon not connects stranger "$DB1"
}
it "a rendering can be applied as it is" rendered_runs
trusts_nobody() {
    soon prints 'Unschedulable' system get pods -l app.kubernetes.io/component=ca -o json &&
        trusts ''
}
names_value() { trusts_nobody && soon prints cluster.ca.nodeSelector nodes dfwctl node2 status; }
it "without a control plane it trusts no node, and status names the value" names_value
rendered_joins() {
    saying kube label node node1 $PLANE=true &&
        soon prints 'node2 .* alive' nodes dfwctl node1 cluster status && soon is_green
}
it "with one, the nodes join" rendered_joins
trusts_plane() { trusts node1 && soon is_worker && says_no nodeSelector nodes dfwctl node1 status; }
it "it trusts only the control plane" trusts_plane
keeps_ca() {
    local before
    before=$(ca_state) && saying system apply -f - < <(render) && [[ $(ca_state) == "$before" ]]
}
it "a second apply keeps the cluster" keeps_ca
unlabelled() {
    saying kube label node node1 $PLANE- &&
        soon prints "cluster.ca.nodeSelector.*: node1" nodes dfwctl node2 status
}
it "status names a node that keeps dfw-ca after it has lost the label" unlabelled
drained() {
    saying kube drain node1 --pod-selector 'app.kubernetes.io/component in (ca, taint)' \
        --delete-emptydir-data && trusts_nobody && is_worker
}
it "the worker does not get the role when that node is drained" drained
kube uncordon node1 >/dev/null
pruned() {
    saying system delete -f - < <(render) && not connects stranger "$DB1" &&
        saying system apply -f - < <(render --set uninstall=true) &&
        saying system wait --for condition=Complete --timeout 5m job/dfw-release &&
        saying system delete -f - < <(render --set uninstall=true) && starts pruned node1 &&
        is_unchained "$ROOT1"
}
it "after its objects are deleted, the value uninstall frees the nodes" pruned

kube delete pods --all &>/dev/null
kube label nodes --all $PLANE- dfw/exclude- &>/dev/null
rm "$ROOT2/etc/cni/net.d/00-multus.conf"
