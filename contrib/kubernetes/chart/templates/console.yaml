{{- /* SPDX-License-Identifier: GPL-2.0 */}}
{{- if and .Values.console.enabled (not .Values.console.tlsSecret) }}
{{- fail "console.tlsSecret: the console needs a Secret with its certificate" }}
{{- end }}
{{- if include "dfw.hasConsole" . }}
# It runs only on operator hosts, since root on its node sees the users' tokens.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dfw-console
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "console" }}
spec:
  selector:
    matchLabels: {{ include "dfw.labels" "console" }}
  template:
    metadata:
      labels: {{ include "dfw.labels" "console" }}
    spec:
      {{- include "dfw.pod" . | nindent 6 }}
      affinity: {{- include "dfw.trustedAffinity" . | nindent 8 }}
      nodeSelector: {{ include "dfw.operators" . }}
      tolerations: {{ include "dfw.trustedTolerations" . }}
      automountServiceAccountToken: false
      containers:
        - {{- include "dfw.container" (list $ "console" "DAC_OVERRIDE" "NET_ADMIN"
                "SETGID" "SETUID" "SYS_ADMIN") | nindent 10 }}
          args:
            - /usr/share/dfw/node.sh
            - serve
            - {{ quote .Values.console.port }}
            - dfw-api
            - --cert=/etc/dfw/tls.crt
            - --key=/etc/dfw/tls.key
            {{- range .Values.console.options }}
            - {{ quote . }}
            {{- end }}
          ports: [{name: console, containerPort: {{ .Values.console.port }}}]
          startupProbe:
            httpGet: {port: console, scheme: HTTPS, path: /}
            periodSeconds: 3
            timeoutSeconds: 20
            failureThreshold: 200
          volumeMounts:
            {{- include "dfw.mounts" . | nindent 12 }}
            - {name: tls, mountPath: /etc/dfw}
      volumes:
        {{- include "dfw.volumes" . | nindent 8 }}
        - name: tls
          secret: {secretName: {{ quote .Values.console.tlsSecret }}, defaultMode: 0400}
---
apiVersion: v1
kind: Service
metadata:
  name: dfw-console
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "console" }}
spec:
  type: {{ .Values.console.serviceType }}
  selector: {{ include "dfw.labels" "console" }}
  ipFamilyPolicy: PreferDualStack
  # A session is known only to the node that has begun it.
  sessionAffinity: ClientIP
  ports: [{name: https, port: {{ .Values.console.port }}, targetPort: console}]
{{- end }}
