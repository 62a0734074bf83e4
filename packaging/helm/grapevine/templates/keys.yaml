{{- /*
The keys that the chart makes. Each Secret is a hook that is rendered only while it is missing. So it is no part of a
revision, and no upgrade or rollback undoes what an operator has changed in it.
*/}}
{{- $made := include "grapevine.madeSecrets" . | fromYaml }}
{{- range $kind, $name := $made }}
{{- if not (lookup "v1" "Secret" $.Release.Namespace $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "grapevine.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
stringData:
  {{- if eq $kind "meshKeyring" }}
  mesh.keys: |
    key - {{ randBytes 32 }} active
  {{- else }}
  {{- $admin := randAlphaNum 43 }}
  {{- $reader := randAlphaNum 43 }}
  admin.key: {{ quote $admin }}
  read-only.key: {{ quote $reader }}
  keys: |
    chart-admin:admin:admin:{{ $admin }}
    chart-read-only:read-only:user:{{ $reader }}
  {{- end }}
{{- end }}
{{- end }}
