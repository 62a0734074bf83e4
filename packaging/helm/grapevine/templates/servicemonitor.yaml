{{- if .Values.serviceMonitor.enabled }}
{{- $endpoint := .Values.serviceMonitor.endpoint | default dict }}
{{- $hasKey := or $endpoint.authorization $endpoint.bearerTokenSecret $endpoint.bearerTokenFile }}
{{- $operators := (include "grapevine.madeSecrets" . | fromYaml).controlPlaneApiKeys }}
{{- if not (or $hasKey $operators) }}
{{- range $option, $value := include "grapevine.config" . | fromYaml }}
{{- if and $value (regexMatch "^((api_key|tenant_api_keys|control_plane_api_keys)(_file)?|prometheus_require_key)$" $option) }}
{{- fail (print "\nThe metrics need an operator's key. Put one with the role `user` into a Secret, and add\n"
  "  --set serviceMonitor.endpoint.authorization.credentials.name=SECRET,serviceMonitor.endpoint.authorization.credentials.key=ENTRY") }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "grapevine.metadata" . | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "grapevine.selector" . | nindent 6 }}
      app.kubernetes.io/component: mesh
  endpoints:
    - port: admin
      honorLabels: true # the router's metrics have a label `endpoint` of their own
      {{- if and $operators (not $hasKey) }}
      authorization:
        credentials: {name: {{ $operators }}, key: read-only.key}
      {{- end }}
      {{- with $endpoint }}{{ toYaml . | nindent 6 }}{{ end }}
{{- end }}
