{{- $keda := .Values.keda }}
{{- if $keda.enabled }}
{{- $_ := required "keda.prometheus.serverAddress is needed, such as http://prometheus.monitoring:9090" $keda.prometheus.serverAddress }}
{{- $series := $keda.seriesSelector | default (printf "namespace=%q,service=\"%s-mesh\"" .Release.Namespace (include "grapevine.name" .)) }}
{{- range $keda.models }}
{{- $least := int (dig "minReplicas" 1 .) }}
{{- if gt $least (int .maxReplicas) }}{{ fail (printf "keda.models: minReplicas of %s is above its maxReplicas" .model) }}{{ end }}
{{- $names := list }}
{{- range prepend (.alsoServes | default list) .model }}{{ $names = append $names (regexQuoteMeta .) }}{{ end }}
{{- $models := printf "%s,model=~%q" $series (join "|" $names) }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ .scaleTargetRef.name | quote }}
  namespace: {{ .namespace | default $.Values.workers.namespace | default $.Release.Namespace | quote }}
  labels: {{- include "grapevine.labels" $ | nindent 4 }}
spec:
  scaleTargetRef: {{ toJson .scaleTargetRef }}
  minReplicaCount: {{ $least }}
  maxReplicaCount: {{ int .maxReplicas }}
  pollingInterval: {{ int $keda.pollingInterval }}
  cooldownPeriod: {{ int $keda.cooldownPeriod }}
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown:
          stabilizationWindowSeconds: {{ int $keda.scaleDownStabilizationSeconds }}
  triggers:
    - type: prometheus
      metricType: AverageValue
      {{- with $keda.authenticationRef }}
      authenticationRef: {{ toJson . }}
      {{- end }}
      metadata:
        {{- range $name, $value := omit $keda.prometheus "threshold" "ignoreNullValues" "query" }}
        {{ $name }}: {{ include "grapevine.labelValue" $value | quote }}
        {{- end }}
        threshold: "1"
        ignoreNullValues: "false" # missing series are an error, and no reason to stop engines
        # gv_model_engines_needed over all names of the engines; at least 1 after a request that found none.
        query: |
          ceil(max(
            sum by (part) (max by (model, part) (gv_model_demand_engines{ {{- $models }},pool={{ .pool | default "regular" | quote }}}))
            or clamp_max(sum(increase(gv_model_requests_unserved_total{ {{- $models }}}[2m])), 1)
          ))
{{- end }}
{{- end }}
