#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# kube-scheduler 1.34.3 (conda-forge): a pod that is kept off a node by another pod's anti-affinity
# stays pending after that pod is deleted.
#
# It is scheduled only when the scheduler retries all such pods, after five minutes. A pod that has
# the same anti-affinity itself is scheduled at once. So a Deployment stalls in the update that
# removes its anti-affinity.
#
# Output seen, 30 seconds after the old pods are deleted:
#   new-with node
#   new-without <none>
#
# Needs root, micromamba and openssl. Exit status 1: the scheduler behaves differently now. 77: it
# cannot run here.
set -euo pipefail
if [[ ${1-} != inside ]]; then
    { command -v micromamba && unshare -n true; } >/dev/null || exit 77
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    micromamba create -y -q -r "$folder/mamba" -p "$folder/env" -c conda-forge etcd=3.4.16 \
        kubernetes-{server,client}=1.34.3 >/dev/null || exit 77
    unshare -npf --kill-child env -i -C "$folder" HOME="$folder" PATH="$folder/env/bin:$PATH" \
        bash "$(realpath "$0")" inside
    exit
fi

ip link set lo up
openssl genrsa -out key 2048 2>/dev/null
echo secret,admin,1,system:masters >tokens
export KUBECONFIG=config
cat >config <<END
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
users: [{name: u, user: {token: secret}}]
clusters: [{name: c, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]
END
etcd &>/dev/null &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --token-auth-file tokens \
    --advertise-address 192.0.2.1 --service-account-issuer https://issuer.test \
    --service-account-key-file key --service-account-signing-key-file key \
    --disable-admission-plugins ServiceAccount,TaintNodesByCondition &>/dev/null &
timeout 300 sh -c 'until kubectl get namespace default; do sleep 3; done' &>/dev/null || exit 77
create() { kubectl create --validate=false -f - >/dev/null; }
create <<END
apiVersion: v1
kind: Node
metadata: {name: node, labels: {kubernetes.io/hostname: node}}
status: {capacity: {pods: 10}}
END
kube-scheduler --kubeconfig config --leader-elect=false --secure-port 0 &>/dev/null &

# pod AGE APP IS-SCHEDULED [apart]
pod() {
    local apart="podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [
        {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: $2}}}]}"
    create <<END
apiVersion: v1
kind: Pod
metadata: {name: $1-$2, labels: {app: $2}}
spec: {containers: [{name: c, image: none}], affinity: {${4:+$apart}}}
END
    kubectl wait "pod/$1-$2" --for "condition=PodScheduled=$3" --timeout 120s >/dev/null || exit 77
}
pod old with True apart
pod old without True apart
pod new with False apart
pod new without False
kubectl delete pod old-with old-without --force &>/dev/null
sleep 30
kubectl get pods --no-headers -o custom-columns=:.metadata.name,:.spec.nodeName | tr -s ' ' >out
cat out
diff - out <<END || { echo "the scheduler behaves differently now"; exit 1; }
new-with node
new-without <none>
END
