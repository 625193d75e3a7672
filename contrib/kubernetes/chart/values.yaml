# SPDX-License-Identifier: GPL-2.0
# The chart's settings; see docs/how-to/kubernetes.md.

image:
  repository: localhost/dfw # made by `make image`
  tag: "" # by default the chart's version
  pullPolicy: IfNotPresent
  pullSecrets: [] # such as [{name: registry}]

# `all`, or `secondary` if another program enforces the policies of the pod network.
networks: all

# The labels of the nodes that run dfw, such as {kubernetes.io/hostname: node7} for a trial.
nodeSelector: {}

# Your own policy; see dfw-policy(5). "profile default { monitor on }" drops nothing.
policy: ""

# The container runtime's folders on the nodes. The manual has those of Debian, k3s and RKE2.
cni:
  binDir: /opt/cni/bin
  # With "", you chain dfw-cni into the pod network yourself.
  confDir: /etc/cni/net.d
  # With "", pods that have started without dfw-cni get no vport.
  cacheDir: /var/lib/cni

# Keeps pods off a new node until it filters. The Cluster Autoscaler knows this key's prefix.
taint:
  enabled: true
  key: startup-taint.cluster-autoscaler.kubernetes.io/dfw

# Joins the nodes into one cluster of dfw, over the TCP ports 7472 and 7473.
cluster:
  enabled: true
  # Also joins a node that has a policy of its own, or was joined by hand. It loses both.
  takeOver: false
  ca:
    replicas: 2
    # The operator hosts: root there can change the firewall of all nodes, and read the CA's key.
    # By default they are the nodes of the control plane, so a managed cluster needs this value.
    # With `helm template`, there is only one replica until you set it.
    nodeSelector: {}
    tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - {key: node-role.kubernetes.io/etcd, operator: Exists}
      - {key: CriticalAddonsOnly, operator: Exists}

# The Service dfw-console. Each operator host listens at this port.
console:
  # A Secret of the type kubernetes.io/tls. With it the console runs, unless `enabled` is false.
  tlsSecret: ""
  port: 9443
  serviceType: ClusterIP
  options: [] # of dfw-api(8)

# The Service dfw-metrics. Each node listens at this port, and tells any caller its pods' names.
metrics:
  enabled: false
  port: 9479

# The text of dfwd's configuration file; see dfwd(8).
config: ""

# The number or percentage of nodes that `helm upgrade` changes at a time.
maxUnavailable: 1

# Replaces all objects by those that remove dfw from the nodes, for use without `helm uninstall`.
uninstall: false

# By container. The kernel charges the flows of all pods to dfwd, so it has no limit. It takes about
# 50Mi, 2.5Mi more for each pod, and 320 bytes for each flow.
resources:
  dfwd: {requests: {cpu: 50m, memory: 512Mi}}
  sync: {requests: {cpu: 20m, memory: 32Mi}}
  follow: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 1Gi}}
  console: {requests: {cpu: 5m, memory: 16Mi}, limits: {memory: 2Gi}}
  metrics: {requests: {cpu: 5m, memory: 16Mi}, limits: {memory: 1Gi}}
  join: {requests: {cpu: 1m, memory: 16Mi}, limits: {memory: 256Mi}}
  ca: {requests: {cpu: 5m, memory: 32Mi}, limits: {memory: 1Gi}}
  taint: {requests: {cpu: 5m, memory: 16Mi}, limits: {memory: 1Gi}}
