#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2317
#
# The chart of release 0.9.0 is upgraded to this tree's, under the monitor's traffic.
# DFW_RELEASE_BUILD names a build of that release, in its source tree.
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/kubernetes/nodes_lib.sh
. "$HERE/support/kubernetes/nodes_lib.sh"

PLANE=node-role.kubernetes.io/control-plane
# The control plane has one node, so a second replica of dfw-ca would stay pending.
VALUES=console.tlsSecret=console,metrics.enabled=true,cluster.ca.replicas=1
OLD=${DFW_RELEASE_BUILD-}
[[ $OLD || $(release 0.9.0) ]] || skip_all "needs the repository's history, or DFW_RELEASE_BUILD"

system() { nodes kubectl --namespace dfw-system "$@"; }
helm() { nodes helm --namespace dfw-system "$@"; }
# writes NODE PORT
writes() {
    nodes dfwctl "$1" policy apply - --wait <<<"tier site { closed: drop in service tcp $2 }"
}
host_ids() { nodes dfwctl node1 -j cluster status | jq -c '[.hosts[] | [.id, .state]] | sort'; }

# The old console's pages are never opened, so this tree's stand in for them.
install_release() {
    [[ $OLD ]] || OLD=$(build_of "$(release 0.9.0)" -O0) || return 1
    CFLAGS=-O0 saying make -s -C "$OLD/.." WERROR= FORTIFY= build/dfw-{api,cni,export,follow} &&
        cp -rn "$BUILD/console" "$OLD/" && saying helm uninstall dfw --ignore-not-found &&
        saying kube label node node1 $PLANE= && make_console_secret &&
        DFW_BUILD=$OLD saying "$OLD/../selftests/support/kubernetes/nodes.sh" install_dfw \
            --set $VALUES
}
begin() {
    pod a node1 'app: ring' && pod b node2 'app: ring' &&
        network_policy ring "podSelector: {}, ingress: [$FROM_CONTROL,
            {from: [{podSelector: {matchLabels: {app: ring}}}], ports: [{port: 5432}]}]" &&
        are_ready a b && soon saying writes node1 23 && IDS=$(host_ids) && saying nodes upload_dfw
}
nodes_up
must "release 0.9.0 is installed" install_release
must "pods run, and the control plane writes the policy" begin
MONITORED=(a b)

ill_answers() { connects control "$(addresses pod/ill | cut -d ' ' -f 1)"; }
quarantines() {
    pod ill node2 '' "$ECHO_SERVER" && are_ready ill && soon ill_answers &&
        soon saying nodes dfwctl node1 quarantine "$ID:ill" && not ill_answers
}
must "a further pod is in quarantine" quarantines

updates() { saying system patch daemonset dfw -p "spec: {updateStrategy: {type: $1}}"; }
# In a large cluster the new dfw-ca and dfw-join work with the old daemons for a long time.
begins() {
    updates OnDelete && saying helm upgrade dfw ./chart --set $VALUES &&
        saying system rollout status deployment/dfw-ca --timeout 300s && soon saying writes node1 23
}
scenario "the cluster works while its daemons are still old" begins
ends() {
    updates RollingUpdate && saying system rollout status daemonset/dfw --timeout 600s &&
        soon saying nodes dfwctl node1 status
}
scenario "the rollout loses no connection, and opens nothing" ends
releases() {
    not ill_answers && saying nodes dfwctl node1 unquarantine "$ID:ill" && soon ill_answers
}
it "the quarantine has lasted, until it is ended" releases
it "the nodes are the same hosts" test "$(host_ids)" = "$IDS"
it "the policy has stayed" prints 'tcp 23' nodes dfwctl node2 policy show
only_plane_writes() { saying writes node1 25 && prints operator writes node2 26; }
it "only the control plane changes it" only_plane_writes
servers_answer() {
    local token
    saying system rollout status daemonset/dfw-console --timeout 300s &&
        token=$(system exec service/dfw-console -- dfwctl -j token add "$ID" --role viewer) &&
        soon prints "$ID:b" nodes on control curl -ksS -d {} \
            -H "Authorization: Bearer $(jq -r .token <<<"$token")" \
            https://192.0.2.1:9443/api/v1/operations/vport-list &&
        prints '^dfw_vport_enforced.* 1$' nodes on control curl -sS 192.0.2.2:9479/metrics
}
it "the console and the metrics answer" servers_answer
pod_starts() { pod c node2 '' && are_ready c; }
it "a new pod starts" pod_starts
kube label node node1 $PLANE- &>/dev/null
