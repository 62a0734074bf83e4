{{- /* Each namespace with InferencePools gets a Role for exactly those pools, and for its pods. */}}
{{- $config := include "grapevine.config" . | fromYaml }}
{{- if and $config.inference_pool (not .Values.serviceAccountName) }}
{{- $byNamespace := dict }}
{{- /* The option is a list, or one text with several names. */}}
{{- range regexFindAll "[^, ]+" (join "," $config.inference_pool) -1 }}
{{- $namespace := contains "/" . | ternary (dir .) ($config.service_discovery_namespace | default $.Release.Namespace) }}
{{- $_ := set $byNamespace $namespace (append (get $byNamespace $namespace | default list) (base .)) }}
{{- end }}
{{- $name := print .Release.Namespace "-" (include "grapevine.name" .) "-pools" }}
{{- range $namespace, $pools := $byNamespace }}
{{- $metadata := dict "name" $name "namespace" $namespace "labels" (include "grapevine.labels" $ | fromYaml) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  - apiGroups: [inference.networking.k8s.io]
    resources: [inferencepools]
    resourceNames: {{ toJson $pools }}
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "grapevine.name" $ }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- end }}
