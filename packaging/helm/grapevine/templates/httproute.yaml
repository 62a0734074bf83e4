{{- $route := .Values.httpRoute | default dict }}
{{- if $route.enabled }}
{{- if not $route.parentRefs }}
{{- fail "\nThe HTTPRoute needs a Gateway. Add --set 'httpRoute.parentRefs[0].name=GATEWAY'" }}
{{- end }}
{{- $own := dict "name" (include "grapevine.name" .) "port" .Values.service.port "weight" $route.weight }}
{{- $backends := prepend ($route.otherBackendRefs | default list) $own }}
{{- $total := 0 }}
{{- range $backends }}{{ $total = add $total .weight }}{{ end }}
{{- if eq (int $total) 0 }}
{{- fail "\nAll weights of the HTTPRoute are 0, so every request would fail. Raise httpRoute.weight or one in httpRoute.otherBackendRefs" }}
{{- end }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{- include "grapevine.metadata" . | nindent 2 }}
  annotations: {{ toJson $route.annotations }}
spec:
  parentRefs: {{ toJson $route.parentRefs }}
  hostnames: {{ toJson $route.hostnames }}
  rules:
    - matches: {{ required "httpRoute.matches must name the paths that clients may reach" $route.matches | toJson }}
      backendRefs: {{ toJson $backends }}
      timeouts:
        request: 0s # a gateway's default would cut queued requests and long streams
    {{- with $route.extraRules }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}
