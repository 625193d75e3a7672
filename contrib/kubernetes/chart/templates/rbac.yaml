{{- /* SPDX-License-Identifier: GPL-2.0 */}}
{{- /* The account of the nodes' pods reads no Secrets, and changes nothing. */}}
{{- define "dfw.nodeAccount" }}
name: dfw
cluster:
  - {verbs: [list, watch], apiGroups: [""], resources: [namespaces, pods]}
  - {verbs: [list, watch], apiGroups: [k8s.cni.cncf.io], resources: [multi-networkpolicies]}
  - {verbs: [list, watch], apiGroups: [kubevirt.io], resources: [virtualmachineinstances]}
  - verbs: [list, watch]
    apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
  {{- if eq .Values.networks "all" }}
  - {verbs: [list, watch], apiGroups: [""], resources: [nodes, services]}
  - {verbs: [list, watch], apiGroups: [discovery.k8s.io], resources: [endpointslices]}
  - {verbs: [list, watch], apiGroups: [networking.k8s.io], resources: [networkpolicies]}
  - verbs: [list, watch]
    apiGroups: [policy.networking.k8s.io]
    resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
  {{- end }}
{{- end }}
{{- if not .Values.uninstall }}
{{ include "dfw.account" (list $ "dfw.nodeAccount") }}
{{- end }}
