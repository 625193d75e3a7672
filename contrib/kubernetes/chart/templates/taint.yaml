{{- /* SPDX-License-Identifier: GPL-2.0 */}}
{{- define "dfw.taintAccount" }}
name: dfw-taint
cluster:
  - {verbs: [list, watch, patch], apiGroups: [""], resources: [nodes]}
namespace:
  - {verbs: [list], apiGroups: [""], resources: [pods]}
  - {verbs: [get], apiGroups: [apps], resources: [daemonsets], resourceNames: [dfw]}
{{- end }}
{{- if and .Values.taint.enabled (not .Values.uninstall) }}
{{ include "dfw.account" (list $ "dfw.taintAccount") }}
---
# Both replicas act, since a new node is often the replacement of a lost one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dfw-taint
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "taint" }}
spec:
  replicas: 2
  selector:
    matchLabels: {{ include "dfw.labels" "taint" }}
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  template:
    metadata:
      labels: {{ include "dfw.labels" "taint" }}
    spec:
      {{- include "dfw.clusterStep" (list $ "taint") | nindent 6 }}
      affinity: {{- include "dfw.trustedAffinity" . | nindent 8 }}
      serviceAccountName: dfw-taint
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          matchLabelKeys: [pod-template-hash]
          labelSelector: {matchLabels: {{ include "dfw.labels" "taint" }}}
{{- end }}
