{{- /* SPDX-License-Identifier: GPL-2.0 */}}
{{- if and .Values.metrics.enabled (not .Values.uninstall) }}
# Each endpoint has the metrics of its own node, also if that does not filter.
apiVersion: v1
kind: Service
metadata:
  name: dfw-metrics
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "metrics" }}
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "{{ .Values.metrics.port }}"}
spec:
  selector: {{ include "dfw.labels" "node" }}
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  ports: [{name: metrics, port: {{ .Values.metrics.port }}, targetPort: metrics}]
{{- end }}
