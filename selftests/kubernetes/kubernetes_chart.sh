#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2317
#
# The chart's life on real nodes, under the monitor's traffic: it is installed beside running pods,
# upgraded and uninstalled, a node reboots, and another one joins.
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/kubernetes/nodes_lib.sh
. "$HERE/support/kubernetes/nodes_lib.sh"

CHAIN=etc/cni/net.d/10-pods.conflist
SERVERS=console.tlsSecret=console,metrics.enabled=true
system() { nodes kubectl --namespace dfw-system "$@"; }
ctl() { system exec daemonset/dfw -- dfwctl "$@"; }
# Asks seldom, since kubectl is costly.
eventually() { until_true 120 or_nap "$@" || because "in vain: $*: $FAIL_REASON"; }
or_nap() { "$@" || ! nap 3; }
is_green() { saying nodes dfwctl "$1" status; }
are_green() { eventually is_green node1 && eventually is_green node2; }
# is_filtered POD: the control reaches its port, and the pod `a` does not
is_filtered() {
    local address all
    all=$(addresses "pod/$1") && [[ $all ]] || return 1
    for address in $all; do
        eventually connects control "$address" && not connects a "$address" || return 1
    done
}
# has_event POD TEXT
has_event() { grep -q "$2" <<<"$(kube get events --field-selector "involvedObject.name=$1")"; }

start_pods() {
    local peers='[{podSelector: {matchLabels: {app: ring}}}]'
    pod a node1 'app: ring' && pod b node1 'app: ring' && pod c node2 'app: ring, name: c' &&
        object v1 Service c 'selector: {name: c}, ipFamilyPolicy: RequireDualStack,
            ports: [{port: 5432}]' &&
        network_policy all "podSelector: {}, ingress: [$FROM_CONTROL]" &&
        network_policy ring "podSelector: {matchLabels: {app: ring}},
            ingress: [{from: $peers, ports: [{port: 5432}]}],
            egress: [{to: [{podSelector: {}}]}]" &&
        are_ready a b c && eventually has_service node1
}
has_service() { grep -q "$ID/c ->" <<<"$(nodes on "$1" ip6tables-save)"; }

# A new vport is held until the cluster has confirmed its owner. No rule may deny the allowed port.
install() {
    declares '^passed: ' '^delayed: '
    saying nodes install_dfw --set $SERVERS && are_green &&
        says_no ':postgresql  *rule' nodes dfwctl node1 drops --since 1h
}
upgrade() {
    local before
    before=$(system get pods -l app.kubernetes.io/component=node -o name) &&
        saying nodes install_dfw --set "$SERVERS,config=# another" && are_green &&
        not grep -qF "$before" <<<"$(system get pods -o name)"
}
# The two directions of a vport open one after the other, and a SYN-ACK may come in between.
uninstall() {
    declares '^passed: ' '^delayed: ' '^now .* open$'
    saying nodes helm uninstall dfw --namespace dfw-system --timeout 10m
}

exec_works() { saying ctl status && grep -q ":c .*enforcing" <<<"$(ctl vport list)"; }

# service_hosts NAME: prints both addresses, as they are written in URLs
service_hosts() {
    system get service "$1" -o 'jsonpath={.spec.clusterIPs[0]} [{.spec.clusterIPs[1]}]'
}
metrics_answer() {
    local hosts host
    read -r -a hosts <<<"$(service_hosts dfw-metrics)" && ((${#hosts[@]} == 2)) || return 1
    for host in "${hosts[@]}"; do
        grep -q "^dfw_.*vport=" <<<"$(nodes on node1 curl -fsSg "$host:9479/metrics")" ||
            return 1
    done
}
# console HOST PATH [OPTION OF CURL..]
console() {
    local name=dfw-console.dfw-system.svc:9443
    nodes on node1 curl -fsS --cacert console.crt --resolve "$name:$1" "https://$name$2" "${@:3}"
}
lists_vports() {
    console "$1" /api/v1/operations/vport-list -d '{}' -H "Authorization: Bearer $2" |
        grep -q ':c"'
}
console_answers() {
    local hosts host token
    saying system rollout status daemonset/dfw-console --timeout 120s || return 1
    token=$(ctl -j token add "$ID" --role viewer | jq -r .token)
    read -r -a hosts <<<"$(service_hosts dfw-console)" && ((${#hosts[@]} == 2)) || return 1
    for host in "${hosts[@]}"; do
        grep -qi '<html' <<<"$(console "$host" /)" && eventually lists_vports "$host" "$token" &&
            not lists_vports "$host" wrong 2>/dev/null || return 1
    done
}

has_few_rights() {
    may() { system auth can-i --quiet --as system:serviceaccount:dfw-system:dfw "$@" 2>/dev/null; }
    may list pods && not may get secret/console && not may patch nodes && not may create pods
}

# The node boots as with flannel, whose installer writes its file again. A file in the place of
# /run/dfw keeps dfw's pod from starting.
reboot_node() {
    local root=$DFW_NODES/node2/root
    pod db node2 '' "$ECHO_SERVER" && are_ready db && nodes off node2 || return 1
    cp "$TMP/chain" "$root/$CHAIN"
    echo 'touch /run/dfw; rm /etc/rc.local' >"$root/etc/rc.local"
    saying nodes boot node2 && eventually has_event db 'dfw-follow kubernetes. does not run' &&
        nodes on node2 rm /run/dfw && eventually is_green node2 && are_ready c db &&
        is_filtered db && are_green && eventually has_service node1
}

# The new node lacks dfw's image at first.
add_node() {
    mv "$DFW_NODES/shared/images/dfw.tar" "$TMP/" && saying nodes add node3 &&
        pod named node3 '' && object v1 Pod placed "nodeSelector: {kubernetes.io/hostname: node3},
            terminationGracePeriodSeconds: 1,
            containers: [{name: c, image: 'local/box:1', $ECHO_SERVER}]" &&
        eventually has_event placed 'untolerated taint' &&
        saying kube wait pod/named --for 'jsonpath={.status.phase}=Failed' --timeout 60s &&
        nodes import "$TMP/dfw.tar" && eventually are_ready placed && is_filtered placed
}
revision() { nodes helm status dfw --namespace dfw-system -o json | jq .version; }
refuses_to_strand_a_node() {
    nodes off node3 && saying nodes kubectl patch node node3 --subresource status \
        -p '{"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}' &&
        saying nodes kubectl taint node node3 node.kubernetes.io/unreachable:No{Execute,Schedule} &&
        not nodes helm uninstall dfw --namespace dfw-system &>"$TMP/refusal" &&
        grep -q 'not ready: node3' "$TMP/refusal" && saying system get daemonset dfw &&
        saying nodes helm rollback dfw "$(revision)" --namespace dfw-system
}

is_clean() {
    local node left
    for node in node1 node2; do
        left=$(nodes on $node sh -c 'grep -rl dfw /etc/cni; nft list tables | grep dfw;
            find /run/dfw /var/lib/dfw /sys/fs/bpf/dfw -mindepth 1 2>/dev/null; pgrep -l ^dfw')
        [[ -z $left ]] || because "$node: $left" || return 1
    done
    left=$(system get all,secrets,leases,roles,clusterroles,clusterrolebindings -o name &&
        nodes kubectl get nodes -o 'jsonpath={..labels}{..taints}') && not grep -q dfw <<<"$left"
}
pods_start_as_before() {
    local address
    # A network may still name the plugin.
    jq '.plugins += [{type: "dfw-cni"}]' "$TMP/chain" >"$DFW_NODES/node2/root/$CHAIN"
    pod after1 node1 '' "$ECHO_SERVER" && pod after2 node2 '' "$ECHO_SERVER" &&
        are_ready after1 after2 || return 1
    for address in $(addresses pod/after1) $(addresses pod/after2); do
        eventually connects a "$address" || return 1
    done
}

nodes_up
must "the nodes have no dfw" saying nodes helm uninstall dfw -n dfw-system --ignore-not-found
cp "$DFW_NODES/node2/root/$CHAIN" "$TMP/chain"
must "the console has a certificate" make_console_secret
must "pods run without it" start_pods
MONITORED=(a b c:c)

nodes network vxlan
must "helm install filters the running pods, and loses no connection" monitored install
it "dfwctl works through kubectl exec" exec_works
it "the metrics' Service answers" metrics_answer
it "the console's Service answers" console_answers
it "the nodes' account can neither read Secrets nor change the cluster" has_few_rights
scenario "helm upgrade loses no connection, and opens nothing" upgrade

MONITORED=(a b)
scenario "after a reboot no pod starts before dfw" reboot_node
MONITORED=(a b c:c)
nodes network routed
scenario "a new node takes no pod before it filters" add_node
it "helm uninstall names a node that it cannot clean up" refuses_to_strand_a_node
must "that node is deleted" saying nodes kubectl delete node node3
scenario "helm uninstall loses no connection" uninstall
it "it leaves nothing but the plugin" eventually is_clean
it "pods start as before" pods_start_as_before

scenario "a second installation loses no connection in a routed network" install
it "it filters the pods that have started meanwhile" is_filtered after2
scenario "its upgrade loses no connection" upgrade
