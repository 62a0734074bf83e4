{{- if not .Values.serviceAccountName }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "grapevine.metadata" . | nindent 2 }}
{{- if include "grapevine.selectsPods" . }}
{{- $namespace := (include "grapevine.config" . | fromYaml).service_discovery_namespace }}
{{- $kind := empty $namespace | ternary "ClusterRole" "Role" }}
{{- /* Releases of one name in two namespaces may watch the same pods. */}}
{{- $name := print .Release.Namespace "-" (include "grapevine.name" .) }}
{{- $metadata := dict "name" $name "labels" (include "grapevine.labels" . | fromYaml) }}
{{- if eq $kind "Role" }}
{{- $_ := set $metadata "namespace" $namespace }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "grapevine.name" . }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
{{- end }}
