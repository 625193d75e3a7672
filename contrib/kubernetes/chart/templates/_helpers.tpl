{{/* SPDX-License-Identifier: GPL-2.0 */}}

{{/* The labels of a component, whose name is the argument. */}}
{{- define "dfw.labels" -}}
{app.kubernetes.io/name: dfw, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{/* Every pod has the node's network, since no other pod can start before dfw. */}}
{{- define "dfw.pod" -}}
hostNetwork: true
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
{{- end }}

{{/* The nodes that run dfw. "dfw.nodes" and "dfw.operatorNode" test the same labels. */}}
{{- define "dfw.nodeAffinity" -}}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms:
      - matchExpressions:
          - {key: kubernetes.io/os, operator: NotIn, values: [windows]}
          - {key: dfw/exclude, operator: DoesNotExist}
          {{- range $key, $value := .Values.nodeSelector }}
          - {key: {{ quote $key }}, operator: In, values: [{{ quote $value }}]}
          {{- end }}
{{- end }}

{{/* Writes a map of labels as a label selector, which also leaves out the excluded nodes. */}}
{{- define "dfw.nodes" -}}
!dfw/exclude{{ range $key, $value := . }},{{ $key }}={{ $value }}{{ end }}
{{- end }}

{{/* The labels of the operator hosts, in JSON. Without any, those are the control plane. */}}
{{- define "dfw.operators" -}}
{{- .Values.cluster.ca.nodeSelector | default dict | toJson }}
{{- end }}

{{/*
Is empty if labels select the operator hosts, and fails if Helm sees none. Otherwise it gives the
name of the only one: the node of a trial, beside which no node has a firewall, or that of an API
server without the usual label. A kubelet can change its label "hostname", but not its name.
*/}}
{{- define "dfw.operatorNode" -}}
{{- $given := .Values.cluster.ca.nodeSelector }}
{{- $trial := get (.Values.nodeSelector | default dict) "kubernetes.io/hostname" }}
{{- $nodes := (lookup "v1" "Node" "" "").items }}
{{- $selected := list }}
{{- $isLabelled := false }}
{{- range $node := $nodes }}
  {{- $labels := $node.metadata.labels | default dict }}
  {{- $matches := not (hasKey $labels "dfw/exclude") }}
  {{- range $selector := list $given $.Values.nodeSelector }}
    {{- range $key, $value := $selector }}
      {{- $matches = and $matches (hasKey $labels $key) (eq (get $labels $key) $value) }}
    {{- end }}
  {{- end }}
  {{- if $matches }}
    {{- $selected = append $selected $node.metadata.name }}
    {{- $isLabelled = or $isLabelled (hasKey $labels "node-role.kubernetes.io/control-plane") }}
  {{- end }}
{{- end }}
{{- if and $nodes (not $selected) }}
  {{- fail "no node matches both nodeSelector and cluster.ca.nodeSelector" }}
{{- end }}
{{- if or $given $isLabelled }}
{{- else if not $nodes }}
  {{- $trial }}
{{- else if and $trial (eq (len $selected) 1) }}
  {{- first $selected }}
{{- else }}
  {{- $servers := list }}
  {{- range (lookup "coordination.k8s.io/v1" "Lease" "kube-system" "").items }}
    {{- if dig "labels" "apiserver.kubernetes.io/identity" "" .metadata }}
      {{- $servers = append $servers (get .metadata.labels "kubernetes.io/hostname") }}
    {{- end }}
  {{- end }}
  {{- /* Other programs write Leases there, too, so a second one is not believed. */}}
  {{- if or (ne (len $servers) 1) (not (has (first $servers) $selected)) }}
    {{- fail (cat "cluster.ca.nodeSelector: no node that would run dfw is labelled as the control"
          "plane. Set this value to the labels of the nodes that may change the firewall of all") }}
  {{- end }}
  {{- first $servers }}
{{- end }}
{{- end }}

{{/*
Keeps a pod on the operator hosts, together with "dfw.operators" as its nodeSelector. Root on the
node of dfw-ca, dfw-taint or the console can change the firewall of all.
*/}}
{{- define "dfw.trustedAffinity" -}}
{{- $node := include "dfw.operatorNode" . -}}
{{ include "dfw.nodeAffinity" . }}
        {{- if $node }}
        matchFields: [{key: metadata.name, operator: In, values: [{{ quote $node }}]}]
        {{- else if eq (include "dfw.operators" .) "{}" }}
          - {key: node-role.kubernetes.io/control-plane, operator: Exists}
        {{- end }}
{{- end }}

{{- define "dfw.trustedTolerations" -}}
{{- $own := dict "key" .Values.taint.key "operator" "Exists" }}
{{- append (.Values.cluster.ca.tolerations | default list) $own | toJson }}
{{- end }}

{{/* Is empty unless the console runs. */}}
{{- define "dfw.hasConsole" -}}
{{- if and (dig "enabled" true .Values.console) (not .Values.uninstall) }}
{{- .Values.console.tlsSecret }}
{{- end }}
{{- end }}

{{- define "dfw.image" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.Version }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* A container that works on the node's files. The argument is: list $ NAME CAPABILITY.. */}}
{{- define "dfw.container" -}}
{{- $capabilities := rest (rest .) -}}
name: {{ index . 1 }}
{{ include "dfw.image" (first .) }}
resources: {{ get (first .).Values.resources (index . 1) | default dict | toJson }}
securityContext:
  runAsUser: 0
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL], add: {{ toJson $capabilities }}}
  seccompProfile: {type: RuntimeDefault}
  seLinuxOptions: {type: spc_t, level: s0}
  {{- if has "SYS_ADMIN" $capabilities }}
  # The runtime's profile forbids mounts, and writing to /sys/fs/bpf.
  appArmorProfile: {type: Unconfined}
  {{- end }}
{{- end }}

{{/* The pod of a step of cluster.sh, which only calls the API. The argument is: list $ STEP */}}
{{- define "dfw.clusterStep" -}}
{{- $root := first . -}}
{{ include "dfw.pod" $root }}
priorityClassName: system-cluster-critical
# Whoever has this pod's token can label any Node, and so attract the pods of dfw-ca.
nodeSelector: {{ include "dfw.operators" $root }}
tolerations: {{ include "dfw.trustedTolerations" $root }}
containers:
  - name: {{ last . }}
    {{- include "dfw.image" $root | nindent 4 }}
    args: [/usr/share/dfw/cluster.sh, {{ last . }}]
    env:
      - {name: TAINT, value: {{ $root.Values.taint.key }}}
      - {name: SELECTOR, value: {{ include "dfw.nodes" $root.Values.nodeSelector | quote }}}
    resources: {{ toJson $root.Values.resources.taint }}
    securityContext:
      runAsUser: 65534
      runAsGroup: 65534
      readOnlyRootFilesystem: true
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The firewall's folders on the node. */}}
{{- define "dfw.volumes" -}}
- {name: run, hostPath: {path: /run/dfw, type: DirectoryOrCreate}}
- {name: state, hostPath: {path: /var/lib/dfw, type: DirectoryOrCreate}}
- {name: bpf, hostPath: {path: /sys/fs/bpf, type: Directory}}
{{- end }}

{{- define "dfw.cniVolumes" -}}
- {name: cni-bin, hostPath: {path: {{ quote .Values.cni.binDir }}, type: DirectoryOrCreate}}
{{- with .Values.cni.confDir }}
- {name: cni-conf, hostPath: {path: {{ quote . }}, type: DirectoryOrCreate}}
{{- end }}
{{- end }}

{{- define "dfw.cniMounts" -}}
- {name: cni-bin, mountPath: /opt/cni/bin}
{{- if .Values.cni.confDir }}
- {name: cni-conf, mountPath: /etc/cni/net.d}
{{- end }}
{{- end }}

{{- define "dfw.mounts" -}}
- {name: run, mountPath: /run/dfw}
- {name: state, mountPath: /var/lib/dfw}
- {name: bpf, mountPath: /sys/fs/bpf}
{{- end }}

{{/*
A service account and its rights. The argument is: list $ TEMPLATE. That template gives `name`, the
rules for the `cluster` and for the chart's `namespace`, and optionally `annotations`.
*/}}
{{- define "dfw.account" -}}
{{- $namespace := (first .).Release.Namespace }}
{{- $account := include (last .) (first .) | fromYaml }}
{{- $global := pick $account "name" "annotations" }}
{{- $local := merge (dict "namespace" $namespace) $global -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ toJson $local }}
{{- range $kind, $rules := dict "ClusterRole" $account.cluster "Role" $account.namespace }}
{{- if $rules }}
{{- $metadata := ternary $local $global (eq $kind "Role") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{ toJson $metadata }}
rules: {{- toYaml $rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $account.name }}}
subjects: [{kind: ServiceAccount, name: {{ $account.name }}, namespace: {{ $namespace }}}]
{{- end }}
{{- end }}
{{- end }}
