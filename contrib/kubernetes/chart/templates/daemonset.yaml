{{- /* SPDX-License-Identifier: GPL-2.0 */}}
{{- if not .Values.uninstall }}
{{- $chains := and .Values.cni.confDir (eq .Values.networks "all") }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dfw
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dfw.labels" "node" }}
spec:
  selector:
    matchLabels: {{ include "dfw.labels" "node" }}
  updateStrategy:
    rollingUpdate: {maxUnavailable: {{ .Values.maxUnavailable }}}
  template:
    metadata:
      labels: {{ include "dfw.labels" "node" }}
      annotations:
        kubectl.kubernetes.io/default-container: dfwd
        dfw/config: {{ quote .Values.config }}
    spec:
      {{- include "dfw.pod" . | nindent 6 }}
      affinity: {{- include "dfw.nodeAffinity" . | nindent 8 }}
      tolerations: [{operator: Exists}]
      priorityClassName: system-node-critical
      serviceAccountName: dfw
      automountServiceAccountToken: false
      initContainers:
        - {{- include "dfw.container" (list $ "install" "DAC_OVERRIDE") | nindent 10 }}
          args:
            - /usr/share/dfw/node.sh
            - install
            - {{ quote .Values.cni.binDir }}
            - {{ .Values.networks }}
          volumeMounts:
            {{- include "dfw.mounts" . | nindent 12 }}
            {{- include "dfw.cniMounts" . | nindent 12 }}
      # The programs' systemd units explain their capabilities.
      containers:
        # The last two are for dfwctl, which works on the files of dfwsyncd's user.
        - {{- include "dfw.container" (list $ "dfwd" "BPF" "NET_ADMIN" "NET_RAW" "PERFMON"
                "SYS_ADMIN" "SYS_NICE" "CHOWN" "DAC_OVERRIDE") | nindent 10 }}
          args: [dfwd]
          volumeMounts:
            {{- include "dfw.mounts" . | nindent 12 }}
            - {name: config, mountPath: /etc/dfw}
            - {name: tmp, mountPath: /tmp}

        # The runtime's seccomp profile refuses bpf() to a container without BPF. KILL lets tini
        # pass signals to dfwsyncd's user.
        - {{- include "dfw.container" (list $ "sync" "BPF" "CHOWN" "DAC_OVERRIDE" "FOWNER" "KILL"
                "SETGID" "SETPCAP" "SETUID" "SYS_NICE") | nindent 10 }}
          args: [dfwsyncd]
          volumeMounts:
            - {name: run, mountPath: /run/dfw}
            - {name: state, mountPath: /var/lib/dfw}

        # It reads what tenants write. Of the daemons it sees only the sockets for followers.
        - {{- include "dfw.container" (list $ "follow") | nindent 10 }}
          args:
            - dfw-follow
            - kubernetes
            - node=$(NODE)
            - networks={{ .Values.networks }}
            - {{ if $chains }}cni-copy=yes{{ else }}cni=none{{ end }}
            {{- if .Values.cni.cacheDir }}
            - cni-cache=/var/lib/cni
            {{- end }}
            {{- if .Values.policy }}
            - await-policy=yes
            {{- end }}
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          startupProbe:
            exec: {command: [/usr/share/dfw/node.sh, filters]}
            periodSeconds: 3
            timeoutSeconds: 20
            failureThreshold: 200
          # After `dfwctl shutdown --detach`, only a new container sees the new folders.
          livenessProbe:
            exec: {command: [test, -S, /run/dfw/default/follow/cni.sock]}
            periodSeconds: 30
            timeoutSeconds: 20
          volumeMounts:
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
            - {name: follow-socket, mountPath: /run/dfw/default/follow-socket, readOnly: true}
            - {name: sync-socket, mountPath: /run/dfw/default/sync-follower, readOnly: true}
            - {name: follow-run, mountPath: /run/dfw/default/follow}
            - {name: follow-state, mountPath: /var/lib/dfw/default/follow}
            {{- if $chains }}
            - {name: cni-conf, mountPath: /etc/cni/net.d}
            {{- end }}
            {{- if .Values.cni.cacheDir }}
            - {name: cni-cache, mountPath: /var/lib/cni, readOnly: true}
            {{- end }}

        {{- if .Values.metrics.enabled }}
        - {{- include "dfw.container" (list $ "metrics" "DAC_READ_SEARCH" "NET_ADMIN"
                "SETGID" "SETUID" "SYS_ADMIN") | nindent 10 }}
          args: [/usr/share/dfw/node.sh, serve, "{{ .Values.metrics.port }}", dfw-export, metrics]
          ports: [{name: metrics, containerPort: {{ .Values.metrics.port }}}]
          startupProbe:
            httpGet: {port: metrics, path: /metrics}
            periodSeconds: 3
            timeoutSeconds: 20
            failureThreshold: 200
          volumeMounts:
            - {name: run, mountPath: /run/dfw, readOnly: true}
            - {name: state, mountPath: /var/lib/dfw, readOnly: true}
            - {name: bpf, mountPath: /sys/fs/bpf}
        {{- end }}
      volumes:
        {{- include "dfw.volumes" . | nindent 8 }}
        {{- include "dfw.cniVolumes" . | nindent 8 }}
        - name: follow-socket
          hostPath: {path: /run/dfw/default/follow-socket, type: DirectoryOrCreate}
        - name: sync-socket
          hostPath: {path: /run/dfw/default/sync-follower, type: DirectoryOrCreate}
        - name: follow-run
          hostPath: {path: /run/dfw/default/follow, type: DirectoryOrCreate}
        - name: follow-state
          hostPath: {path: /var/lib/dfw/default/follow, type: DirectoryOrCreate}
        {{- with .Values.cni.cacheDir }}
        - name: cni-cache
          hostPath: {path: {{ quote . }}, type: DirectoryOrCreate}
        {{- end }}
        - name: tmp
          emptyDir: {sizeLimit: 1Gi}
        - name: config
          downwardAPI:
            items:
              - {path: default.conf, fieldRef: {fieldPath: "metadata.annotations['dfw/config']"}}
        - name: account
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end }}
