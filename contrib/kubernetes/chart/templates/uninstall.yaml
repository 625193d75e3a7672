{{- /* SPDX-License-Identifier: GPL-2.0 */}}
{{- /*
The kernel filters on when dfw's pods end. So to uninstall, a Job stops the daemons, a DaemonSet
cleans up each node, and another Job waits for that. They are hooks of `helm uninstall`, or ordinary
objects with the value `uninstall`. The argument is: list $ ORDER
*/}}
{{- define "dfw.uninstallStep" -}}
{{- if not (first .).Values.uninstall -}}
annotations:
  helm.sh/hook: pre-delete
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed
{{- end }}
{{- end }}

{{- define "dfw.cleanupPod" -}}
{{ include "dfw.pod" . }}
tolerations: [{operator: Exists}]
priorityClassName: system-node-critical
automountServiceAccountToken: false
initContainers:
  - {{- include "dfw.container" (list $ "uninstall" "BPF" "DAC_OVERRIDE" "NET_ADMIN" "PERFMON"
          "SYS_ADMIN") | nindent 4 }}
    args: [/usr/share/dfw/node.sh, uninstall]
    volumeMounts:
      {{- include "dfw.mounts" . | nindent 6 }}
      {{- include "dfw.cniMounts" . | nindent 6 }}
containers:
  - {{- include "dfw.container" (list $ "done") | nindent 4 }}
    args: [sleep, inf]
volumes:
  {{- include "dfw.volumes" . | nindent 2 }}
  {{- include "dfw.cniVolumes" . | nindent 2 }}
{{- end }}

{{- define "dfw.uninstallAccount" }}
name: dfw-uninstall
{{ include "dfw.uninstallStep" (list $ 0) }}
cluster:
  - {verbs: [list, patch], apiGroups: [""], resources: [nodes]}
namespace:
  - {verbs: [list], apiGroups: [""], resources: [pods]}
  - {verbs: [list, delete], apiGroups: [apps], resources: [daemonsets, deployments]}
{{- end }}

{{- /* `helm template` sees no cluster. Its hooks would be applied like any other object. */}}
{{- if or .Values.uninstall (lookup "v1" "Namespace" "" "kube-system") }}
{{ include "dfw.account" (list $ "dfw.uninstallAccount") }}

{{- range $step, $order := dict "stop" 1 "release" 3 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: dfw-{{ $step }}
  namespace: {{ $.Release.Namespace }}
  {{- include "dfw.uninstallStep" (list $ $order) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfw, dfw/uninstall: {{ $step }}}
    spec:
      {{- include "dfw.clusterStep" (list $ $step) | nindent 6 }}
      {{- if lookup "v1" "Namespace" "" "kube-system" }}
      affinity: {{- include "dfw.trustedAffinity" $ | nindent 8 }}
      {{- else }}
      # A rendering must be removable even if it has never had an operator host.
      affinity: {{- include "dfw.nodeAffinity" $ | nindent 8 }}
      {{- end }}
      serviceAccountName: dfw-uninstall
      restartPolicy: Never
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dfw-uninstall
  namespace: {{ .Release.Namespace }}
  {{- include "dfw.uninstallStep" (list $ 2) | nindent 2 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: dfw, dfw/uninstall: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfw, dfw/uninstall: node}
    spec:
      {{- include "dfw.cleanupPod" . | nindent 6 }}
      affinity: {{- include "dfw.nodeAffinity" . | nindent 8 }}
{{- end }}

{{- if not .Values.uninstall }}
---
# Cleans up a node that has run dfw, and is no longer selected. No pod could start there otherwise.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dfw-cleanup
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "cleanup" }}
spec:
  selector:
    matchLabels: {{ include "dfw.labels" "cleanup" }}
  template:
    metadata:
      labels: {{ include "dfw.labels" "cleanup" }}
    spec:
      {{- include "dfw.cleanupPod" . | nindent 6 }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: dfw/filtering, operator: Exists}
                  - {key: dfw/exclude, operator: Exists}
              {{- range $key, $value := .Values.nodeSelector }}
              - matchExpressions:
                  - {key: dfw/filtering, operator: Exists}
                  - {key: {{ quote $key }}, operator: NotIn, values: [{{ quote $value }}]}
              {{- end }}
{{- end }}
