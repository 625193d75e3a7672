# SPDX-License-Identifier: GPL-2.0
# The follower of each node; see docs/how-to/kubernetes.md. dfwd runs on the node itself.
apiVersion: v1
kind: ServiceAccount
metadata: {name: dfw-follow, namespace: kube-system}
---
# The follower writes nothing to the API, and reads no Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: dfw-follow}
rules:
  - {verbs: [list, watch], apiGroups: [""], resources: [namespaces, pods]}
  - {verbs: [list, watch], apiGroups: [k8s.cni.cncf.io], resources: [multi-networkpolicies]}
  - {verbs: [list, watch], apiGroups: [kubevirt.io], resources: [virtualmachineinstances]}
  # With networks=secondary, these four can go.
  - {verbs: [list, watch], apiGroups: [""], resources: [nodes, services]}
  - {verbs: [list, watch], apiGroups: [discovery.k8s.io], resources: [endpointslices]}
  - {verbs: [list, watch], apiGroups: [networking.k8s.io], resources: [networkpolicies]}
  - verbs: [list, watch]
    apiGroups: [policy.networking.k8s.io]
    resources: [clusternetworkpolicies]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: dfw-follow}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: dfw-follow}
subjects: [{kind: ServiceAccount, name: dfw-follow, namespace: kube-system}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dfw-follow, namespace: kube-system}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: dfw-follow}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfw-follow}
    spec:
      serviceAccountName: dfw-follow
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      # It looks at the node's devices, and no other pod can start before it.
      hostNetwork: true
      containers:
        - name: follow
          image: localhost/dfw-follow:1 # made by the Containerfile
          command: [/usr/sbin/dfw-follow, kubernetes, node=$(NODE), networks=all]
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          resources:
            requests: {cpu: 20m, memory: 64Mi}
            limits: {memory: 1Gi}
          securityContext:
            runAsUser: 0 # the owner of dfwd's socket
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            seccompProfile: {type: RuntimeDefault}
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: cni, mountPath: /etc/cni/net.d}
            - {name: socket, mountPath: /run/dfw/default/follow-socket, readOnly: true}
            - {name: run, mountPath: /run/dfw/default/follow}
            - {name: report, mountPath: /var/lib/dfw/default/follow}
      # Of dfwd the pod sees only the socket for followers. The other folders are its own.
      volumes:
        - {name: socket, hostPath: {path: /run/dfw/default/follow-socket, type: Directory}}
        - {name: run, hostPath: {path: /run/dfw/default/follow, type: Directory}}
        - {name: report, hostPath: {path: /var/lib/dfw/default/follow, type: DirectoryOrCreate}}
        # The follower keeps dfw-cni chained there. With networks=secondary or cni=none it can go.
        - {name: cni, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
