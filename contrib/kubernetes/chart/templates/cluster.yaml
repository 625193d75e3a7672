{{- /* SPDX-License-Identifier: GPL-2.0 */}}
{{- /* This account's token makes a node a member, so the follower must not have it. */}}
{{- define "dfw.joinAccount" }}
name: dfw-join
cluster:
  - verbs: [create, get]
    apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
namespace:
  - {verbs: [get], apiGroups: [""], resources: [configmaps], resourceNames: [dfw-cluster]}
{{- end }}

{{- define "dfw.caAccount" }}
name: dfw-ca
cluster:
  - {verbs: [get], apiGroups: [""], resources: [nodes]}
  - {verbs: [list], apiGroups: [certificates.k8s.io], resources: [certificatesigningrequests]}
  - verbs: [update]
    apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests/approval, certificatesigningrequests/status]
  - verbs: [approve, sign]
    apiGroups: [certificates.k8s.io]
    resources: [signers]
    resourceNames: [dfw.internal/node]
namespace:
  - {verbs: [get], apiGroups: [""], resources: [pods]}
  - {verbs: [get], apiGroups: [""], resources: [configmaps], resourceNames: [dfw-policy]}
  - verbs: [get, update]
    apiGroups: ["", coordination.k8s.io]
    resources: [configmaps, leases, secrets]
    resourceNames: [dfw-cluster]
{{- end }}

{{- /* The pod of `dfw-follow --TASK`. The argument is: list $ TASK */}}
{{- define "dfw.membershipPod" -}}
{{- $root := first . -}}
{{- $task := last . -}}
{{ include "dfw.pod" $root }}
serviceAccountName: dfw-{{ $task }}
containers:
  - {{- include "dfw.container" (list $root $task "CHOWN" "DAC_OVERRIDE") | nindent 4 }}
    args:
      - dfw-follow
      - --{{ $task }}
      {{- if $root.Values.cluster.takeOver }}
      - --take-ownership
      {{- end }}
      - kubernetes
      - namespace={{ $root.Release.Namespace }}
      - node=$(NODE)
      - address=$(ADDRESS)
      - pod=$(POD)
      {{- if eq $task "ca" }}
      - nodes={{ include "dfw.nodes" $root.Values.nodeSelector }}
      {{- with include "dfw.operators" $root | fromJson }}
      - operators={{ include "dfw.nodes" . }}
      {{- else }}
      {{- with include "dfw.operatorNode" $root }}
      - operators=metadata.name={{ . }}
      {{- else }}
      - operators=node-role.kubernetes.io/control-plane
      {{- end }}
      {{- end }}
      {{- end }}
    env:
      - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
      - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    volumeMounts:
      - {name: run, mountPath: /run/dfw}
      - {name: state, mountPath: /var/lib/dfw}
      {{- if eq $task "ca" }}
      - {name: ca, mountPath: /var/lib/dfw/default/ca}
      {{- end }}
volumes:
  - {name: run, hostPath: {path: /run/dfw, type: DirectoryOrCreate}}
  - {name: state, hostPath: {path: /var/lib/dfw, type: DirectoryOrCreate}}
  {{- if eq $task "ca" }}
  - {name: ca, emptyDir: {medium: Memory, sizeLimit: 32Mi}}
  {{- end }}
{{- end }}

{{- if and .Values.policy (not .Values.cluster.enabled) }}
{{- fail "policy: it needs cluster.enabled, since dfw-ca applies it" }}
{{- end }}
{{- if and .Values.cluster.enabled (not .Values.uninstall) }}
apiVersion: v1
kind: ConfigMap
metadata: {name: dfw-policy, namespace: {{ .Release.Namespace }}}
data: {policy: {{ .Values.policy | default "" | toJson }}}
---
{{ include "dfw.account" (list $ "dfw.joinAccount") }}
---
{{ include "dfw.account" (list $ "dfw.caAccount") }}
{{- range $kind, $api := dict "ConfigMap" "v1" "Secret" "v1" "Lease" "coordination.k8s.io/v1" }}
---
# dfw-ca fills this in, and an upgrade leaves the content alone.
apiVersion: {{ $api }}
kind: {{ $kind }}
metadata: {name: dfw-cluster, namespace: {{ $.Release.Namespace }}}
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dfw-join
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "join" }}
spec:
  selector:
    matchLabels: {{ include "dfw.labels" "join" }}
  updateStrategy:
    rollingUpdate: {maxUnavailable: 100%}
  template:
    metadata:
      labels: {{ include "dfw.labels" "join" }}
    spec:
      {{- include "dfw.membershipPod" (list $ "join") | nindent 6 }}
      affinity: {{- include "dfw.nodeAffinity" . | nindent 8 }}
      tolerations: [{operator: Exists}]
      priorityClassName: system-node-critical
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dfw-ca
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "ca" }}
spec:
  {{- /* By default, a second replica is asked for only where Helm sees a control plane. */}}
  {{- $isSingle := or (include "dfw.operatorNode" .) (not (lookup "v1" "Node" "" "")) }}
  {{- $ca := .Values.cluster.ca }}
  replicas: {{ if and $isSingle (not $ca.nodeSelector) }}1{{ else }}{{ $ca.replicas }}{{ end }}
  selector:
    matchLabels: {{ include "dfw.labels" "ca" }}
  strategy:
    # There may be no spare node for a new pod.
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 100%}
  template:
    metadata:
      labels: {{ include "dfw.labels" "ca" }}
    spec:
      {{- include "dfw.membershipPod" (list $ "ca") | nindent 6 }}
      priorityClassName: system-cluster-critical
      nodeSelector: {{ include "dfw.operators" . }}
      tolerations: {{ include "dfw.trustedTolerations" . }}
      affinity:
        {{- include "dfw.trustedAffinity" . | nindent 8 }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {{ include "dfw.labels" "ca" }}}
{{- end }}
