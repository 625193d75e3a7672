#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck disable=SC2015,SC2016,SC2317
# Real nodes of Kubernetes become one cluster by themselves: the common view, who may join, and
# nodes that are lost, added, deleted, rebooted and installed again.

# shellcheck source=selftests/support/lib.sh
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/kubernetes/nodes_lib.sh
. "$HERE/support/kubernetes/nodes_lib.sh"

nodes_up
must "the console has a certificate" make_console_secret
must "dfw is installed, and the nodes join" saying nodes install_dfw --set console.tlsSecret=console

system() { nodes kubectl --namespace dfw-system "$@"; }
# pod_of COMPONENT NODE
pod_of() {
    system get pod -l "app.kubernetes.io/component=$1" --field-selector "spec.nodeName=$2" \
        -o 'jsonpath={.items[0].metadata.name}'
}
active_ca() { system get lease dfw-cluster -o 'jsonpath={.spec.holderIdentity}'; }
at_ca() { system exec "$(active_ca)" -- dfwctl "$@"; }
# cluster NODE FILTER: applies a filter of jq to the cluster as that node sees it
cluster() { nodes dfwctl "$1" -j cluster status | jq -er "$2"; }
# host_field NODE HOST FIELD
host_field() { cluster "$1" ".hosts[] | select(.host == \"$2\")$3"; }
# are_all NODE..: each of them knows exactly these hosts, and all are alive
are_all() {
    local node wanted
    wanted=$(printf '%s:alive\n' "$@" | sort | xargs)
    for node; do
        prints "^$wanted$" cluster "$node" '[.hosts[] | .host + ":" + .state] | sort | join(" ")' ||
            return 1
    done
}

FOUNDER=$(cluster node1 '.hosts[] | select(.id == 1).host')
OTHER=node$((3 - ${FOUNDER#node}))

# ---- one view ------------------------------------------------------------------------------------

begin() {
    network_policy db 'podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: 5432}]}]' &&
        pod web "$FOUNDER" 'app: web' && pod db "$OTHER" 'app: db' "$ECHO_SERVER" &&
        are_ready --all && DB=$(addresses pod/db) && WEB=$(addresses pod/web) &&
        DB=${DB% *} WEB=${WEB% *} && soon connects web "$DB"
}
must "a client and a server run on different nodes" begin
it "status is green in the DaemonSet's pod" soon saying system exec daemonset/dfw -- dfwctl status

shows_drop() {
    not connects web "$DB" 80 &&
        soon prints "$ID:web.*$ID:db" nodes dfwctl "$FOUNDER" drops --vport "$ID:db"
}
it "the client's node shows the other's drop, with both pods' names" shows_drop
traces() {
    local to
    for to in "$ID:db" "$DB"; do
        prints "dropped by rule .*$ID.db.isolate-in" \
            nodes dfwctl "$FOUNDER" trace --from "$ID:web" --to "$to" http &&
            says_no dropped nodes dfwctl "$FOUNDER" trace --from "$ID:web" --to "$to" "tcp 5432" ||
            return 1
    done
}
it "trace judges both ends, by name and by address" traces
finds_flow() {
    connects web "$DB" &&
        prints "$ID:web.*$FOUNDER.*$ID:db.*$OTHER" \
            nodes dfwctl "$OTHER" flow list --pairs --port 5432
}
it "flow list --pairs names both pods and their nodes" soon finds_flow
# brakes NODE: from there, a block and a quarantine hold on the server's node
brakes() {
    connects control "$DB" && saying nodes dfwctl "$1" block 192.0.2.254 --force &&
        soon not connects control "$DB" && saying nodes dfwctl "$1" unblock 192.0.2.254 &&
        soon connects control "$DB" && saying nodes dfwctl "$1" quarantine "$ID:db" &&
        not connects control "$DB" && saying nodes dfwctl "$1" unquarantine "$ID:db" &&
        soon connects control "$DB"
}
it "block and quarantine act on another node" brakes "$FOUNDER"
console() {
    local token
    token=$(nodes dfwctl "$OTHER" -j token add admin --role operator | jq -er .token) &&
        soon prints "$ID:db" nodes on control curl -ksS -H "Authorization: Bearer $token" \
            "https://192.0.2.${FOUNDER#node}:9443/api/v1/operations/vport-list" -d {}
}
it "a node's console takes the other's token, and lists its pods" console

# ---- the founder is lost -------------------------------------------------------------------------

# writes NODE PORT: applies a policy there, which closes that port to the machine `control`
writes() {
    echo "tier site { closed: drop in from 192.0.2.254 service tcp $2 }" |
        nodes dfwctl "$1" policy apply - --force
}
it "the founder writes a policy" saying writes "$FOUNDER" 23
it "the CA's key is on no node's disk" not compgen -G "$DFW_NODES/node?/root/var/lib/dfw/*/ca/*"
# An upgrade or a slow machine may have moved the Lease.
founder_has_ca() {
    local active
    active=$(active_ca) && [[ $active ]] || return 1
    [[ $active == "$(pod_of ca "$FOUNDER")" ]] || { system delete pod "$active" && false; }
}
must "the founder's node has the active CA" soon founder_has_ca
nodes off "$FOUNDER"

writer_fails_over() {
    soon prints "^$OTHER$" cluster "$OTHER" .writer && connects control "$DB" &&
        prints generation writes "$OTHER" 5432 && soon not connects control "$DB" &&
        prints generation writes "$OTHER" 24 && soon connects control "$DB"
}
it "without the founder, the other node becomes the writer" writer_fails_over
third_joins() {
    saying nodes add node3 && soon prints alive host_field "$OTHER" node3 .state &&
        soon prints 'tcp 24' nodes dfwctl node3 policy show
}
must "a third node joins meanwhile, and gets the policy" third_joins
renews() {
    local before
    is_newer() { (($(host_field node3 node3 .certificate.serial) > before)); }
    before=$(host_field node3 node3 .certificate.serial) && saying at_ca cluster renew node3 &&
        soon is_newer
}
it "the CA renews a certificate" renews
is_forgotten() {
    prints "$ID:web" nodes dfwctl "$OTHER" vport list && saying kube delete node "$FOUNDER" &&
        soon are_all "$OTHER" node3 && soon says_no "$ID:web" nodes dfwctl node3 vport list
}
it "the founder and its pods are forgotten with its Node" is_forgotten
it "the new node writes the policy" saying writes node3 25
it "it blocks and quarantines, too" brakes node3

# ---- who may join --------------------------------------------------------------------------------

# token_of ACCOUNT [POD]
token_of() { system create token "$1" ${2:+--bound-object-kind Pod --bound-object-name "$2"}; }
# asks TOKEN HOST: requests a certificate as that host, and prints the answer
asks() {
    local request name=$ID-$RANDOM
    request=$(openssl req -new -newkey ed25519 -nodes -keyout /dev/null -subj "/CN=$2" | base64 -w0)
    nodes kubectl --token "$1" create --validate=false -f - <<END || return
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: $name}
spec:
  signerName: dfw.internal/node
  usages: [digital signature]
  request: $request
  username: system:serviceaccount:dfw-system:dfw-join
  extra: {authentication.kubernetes.io/node-name: [$2]}
END
    kube wait "csr/$name" --for 'jsonpath={.status.conditions[0].type}' --timeout 120s &&
        kube get "csr/$name" -o 'jsonpath={.status.conditions[0].type} {..message}'
}
it "the follower's token cannot ask" \
    prints forbidden asks "$(token_of dfw "$(pod_of node node3)")" node3
other_pod() {
    saying kube create clusterrolebinding "$ID" --clusterrole dfw-join \
        --serviceaccount "$ID:default" &&
        prints 'Denied only .*dfw-join' asks \
            "$(kube create token default --bound-object-kind Pod --bound-object-name db)" "$OTHER"
}
it "another pod is refused, even if it may make requests" other_pod
it "another node's token is refused" \
    prints "Denied a pod on $OTHER" asks "$(token_of dfw-join "$(pod_of join "$OTHER")")" node3
it "a token of no pod is refused" \
    prints 'Denied .*names no pod' asks "$(token_of dfw-join)" node3
stray_pod() {
    saying system run stray --image local/box:1 --overrides '{"spec": {"nodeName": "node3",
        "serviceAccountName": "dfw-join", "hostNetwork": true}}' &&
        prints 'Denied .*DaemonSet' asks "$(token_of dfw-join stray)" node3
}
it "so is a pod with the right account that is not the DaemonSet's" stray_pod
reads_secret() { system --token "$(token_of "$1")" get secret dfw-cluster; }
only_ca_reads() {
    prints Forbidden reads_secret dfw && prints Forbidden reads_secret dfw-join &&
        saying reads_secret dfw-ca
}
it "only the CA's account reads its Secret" only_ca_reads
# has_new_id NODE OLD-ID
has_new_id() { are_all "$OTHER" node3 && (($(host_field "$OTHER" "$1" .id) != $2)); }
own_token() {
    local before
    before=$(host_field node3 node3 .id) &&
        prints Approved asks "$(token_of dfw-join "$(pod_of join node3)")" node3 &&
        soon has_new_id node3 "$before"
}
it "the node's own token is accepted, and the displaced node joins again" own_token
revokes() {
    local before
    before=$(host_field node3 node3 .id) && saying at_ca cluster revoke node3 &&
        prints 'Denied .*revoked' asks "$(token_of dfw-join "$(pod_of join node3)")" node3 &&
        saying at_ca cluster forget node3 && soon has_new_id node3 "$before"
}
it "a revoked node stays out until it is forgotten" revokes

# ---- nodes come back -----------------------------------------------------------------------------

stored_key() {
    system get secret dfw-cluster -o json | jq -er '.data["ca.json"] | @base64d | fromjson |
        .invitation | fromjson | .invitation.secret' | cksum
}
rotates() {
    local before
    is_stored() { [[ $(stored_key) != "$before" ]]; }
    before=$(stored_key) && saying at_ca cluster rotate --ca && soon is_stored &&
        soon saying at_ca cluster rotate --ca --retire
}
it "a new key of the CA reaches the Secret" rotates
reboots() {
    local before
    before=$(host_field node3 node3 .id) && nodes off node3 && saying nodes boot node3 &&
        soon are_all "$OTHER" node3 && prints "^$before$" host_field node3 node3 .id
}
it "a rebooted node is the same host" reboots
reinstalls() {
    local before
    before=$(host_field node3 "$OTHER" .id) && nodes off "$OTHER" &&
        rm -r "$DFW_NODES/$OTHER/root/var/lib/dfw" && saying nodes boot "$OTHER" &&
        soon has_new_id "$OTHER" "$before" &&
        soon prints 'tcp 25' nodes dfwctl "$OTHER" policy show && soon saying writes "$OTHER" 26
}
it "the node with the CA and the writer comes back with an empty disk" reinstalls
founder_returns() {
    object v1 Node "$FOUNDER" "podCIDR: 10.244.${FOUNDER#node}.0/24" &&
        saying nodes boot "$FOUNDER" && soon are_all node{1..3} &&
        soon prints 'tcp 26' nodes dfwctl "$FOUNDER" policy show
}
it "the forgotten founder comes back with its old disk" founder_returns
new_ca() {
    has_founder() { cluster node3 '.hosts[] | select(.id == 1).host' && are_all node{1..3}; }
    saying nodes dfwctl node3 block 198.51.100.7 &&
        saying system patch secret dfw-cluster -p '{"data": null}' && soon has_founder &&
        soon prints 'tcp 26' nodes dfwctl "$FOUNDER" policy show &&
        soon prints 198.51.100.7 nodes dfwctl "$FOUNDER" group show dfw-blocked &&
        soon saying writes "$FOUNDER" 27
}
it "after the Secret is emptied, a new cluster has the same policy and blocks" new_ca
own_policy() {
    local node mark=/var/lib/dfw/default/joins-by-itself
    only_ca() { system get pods -l app.kubernetes.io/component=ca -o 'jsonpath={..nodeName}'; }
    saying system scale deployment dfw-ca --replicas 1 && soon prints '^node.$' only_ca &&
        node=$(only_ca) && nodes on "$node" rm $mark &&
        saying nodes dfwctl "$node" cluster leave --force=last-ca,writer,lockout &&
        soon prints 'not joined.*cluster.takeOver' nodes dfwctl "$node" status &&
        nodes on "$node" touch $mark && soon are_all node{1..3}
}
it "a node with its own policy says why it waits, and the CA's only pod admits its own" own_policy
it "status is green in the end" soon saying nodes dfwctl node3 status
