#!/bin/ash
# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=dash disable=SC2016,SC3040
#
# The chart's steps for the whole cluster. They run in the image. $TAINT is the start-up taint's
# key, and $SELECTOR has the labels of the nodes that run dfw.
#
# cluster.sh taint    keeps that taint on each new node until dfw filters there for the first time
# cluster.sh stop     begins `helm uninstall`: ends the daemons, if all nodes can be cleaned up
# cluster.sh release  ends it: waits until all nodes are clean, and removes the taints and labels
set -eu -o pipefail
ACCOUNT=/var/run/secrets/kubernetes.io/serviceaccount
NAMESPACE=$(cat $ACCOUNT/namespace)
APPS=/apis/apps/v1/namespaces/$NAMESPACE
PODS="/api/v1/namespaces/$NAMESPACE/pods?labelSelector=app.kubernetes.io/name=dfw"
NODES="/api/v1/nodes?labelSelector=kubernetes.io/os!=windows,$SELECTOR"
# A node that has filtered has this label. Its value is the DaemonSet's UID.
export LABEL=dfw/filtering

case $KUBERNETES_SERVICE_HOST in
*:*) SERVER="[$KUBERNETES_SERVICE_HOST]:$KUBERNETES_SERVICE_PORT" ;;
*) SERVER=$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT ;;
esac

# api PATH [OPTION OF CURL..]. The token is kept out of the command line, which all users can read.
api() {
    local path="$1"
    shift
    sed 's/^/Authorization: Bearer /' $ACCOUNT/token |
        curl -fsSg --connect-timeout 5 --max-time 60 --cacert $ACCOUNT/ca.crt -H @- "$@" \
            "https://$SERVER$path"
}

# A patch fails if the node has changed meanwhile, so that the taints of others are never lost.
PATCHES='
def other_taints: [.spec.taints[]? | select(.key != env.TAINT)];
def is_tainted: any(.spec.taints[]?; .key == env.TAINT);
def patch($mark; $taints):
    {metadata: {resourceVersion: .metadata.resourceVersion, labels: {(env.LABEL): $mark}},
     spec: {taints: (other_taints + $taints)}} as $patch
    | "\(.metadata.name) \($patch)";'

# Reads the lines that patch() prints.
patch_nodes() {
    local node patch status=0
    while read -r node patch; do
        echo "patching $node: $patch"
        api "/api/v1/nodes/$node" -X PATCH -H 'Content-Type: application/merge-patch+json' \
            -d "$patch" -o /dev/null || status=1
    done
    return $status
}

# NoExecute also keeps off the pods that name their node. It would evict those that run already, so
# only a node that has just joined gets it. Older nodes than dfw get no taint, so that an
# installation that fails does not stop the cluster.
TAINTING='
def created: .metadata.creationTimestamp | fromdate;
def filters: any(.status.containerStatuses[]?; .name == "follow" and .ready);
input as $set | input.items as $nodes
| INDEX(input.items[] | select(filters); .spec.nodeName) as $pods
| $nodes[]
| $pods[.metadata.name] as $pod
| if $pod then patch($set.metadata.uid; [])
  elif is_tainted or created <= ($set | created) then empty
  elif now - created < 300 then patch(null; [{key: env.TAINT, effect: "NoExecute"}])
  else patch(null; [{key: env.TAINT, effect: "NoSchedule"}])
  end'

taint_once() {
    local set waiting
    set=$(api "$APPS/daemonsets/dfw") || return
    waiting="$NODES,$LABEL!=$(printf %s "$set" | jq -r .metadata.uid)"
    # A watch begins with the nodes that match already. curl ends when it cannot write the first.
    api "$waiting&watch=true&timeoutSeconds=50" --no-buffer -o /dev/full 2>/dev/null && return
    { printf %s "$set" && api "$waiting" && api "$PODS"; } | jq -nr "$PATCHES $TAINTING" |
        patch_nodes
}
IS_READY='def is_ready: any(.status.conditions[]?; .type == "Ready" and .status == "True");'
# A node's pod of dfw-cleanup ends with the label.
unmark_clean_nodes() {
    api "$PODS,app.kubernetes.io/component=cleanup" | jq -r "$IS_READY"'
        .items[] | select(is_ready)
        | "\(.spec.nodeName) \({metadata: {labels: {(env.LABEL): null}}})"' | patch_nodes
}
taint() {
    while :; do
        unmark_clean_nodes || echo "trying again" >&2
        taint_once || echo "trying again" >&2
        sleep 2
    done
}

# await_none WHAT COMMAND..: waits until the command succeeds and prints nothing
await_none() {
    local what="$1" names
    shift
    until names=$("$@") && [ -z "$names" ]; do
        echo "waiting for $what: $names"
        sleep 2
    done
}

daemon_pods() { api "$PODS,!dfw/uninstall" | jq -r '[.items[].metadata.name] | join(" ")'; }

stop() {
    local away kind names name
    away=$(api "$NODES" |
        jq -r "$IS_READY"'[.items[] | select(is_ready | not).metadata.name] | join(" ")')
    if [ -n "$away" ]; then
        echo "dfw stays installed, since it cannot be removed from nodes that are not ready:" \
            "$away. Start them, or delete their Nodes." >&2
        exit 1
    fi
    for kind in deployments daemonsets; do
        names=$(api "$APPS/$kind?labelSelector=app.kubernetes.io/name=dfw,!dfw/uninstall" |
            jq -r '.items[].metadata.name')
        for name in $names; do api "$APPS/$kind/$name" -X DELETE -o /dev/null; done
    done
    await_none "these pods to end" daemon_pods
}

unclean_nodes() {
    { api "$NODES" && api "$PODS,dfw/uninstall=node"; } | jq -nr "$IS_READY"'
        [input.items[].metadata.name] as $all
        | $all - [input.items[] | select(is_ready).spec.nodeName] | join(" ")'
}
unmark_nodes() {
    api /api/v1/nodes | jq -r "$PATCHES"'
        .items[] | select(is_tainted or .metadata.labels[env.LABEL]) | patch(null; [])' |
        patch_nodes
}
release() {
    await_none "these nodes to be cleaned up" unclean_nodes
    until unmark_nodes; do sleep 2; done
}

case ${1-} in
taint | stop | release) "$1" ;;
*) echo "cluster.sh: give taint, stop or release" >&2 && exit 2 ;;
esac
