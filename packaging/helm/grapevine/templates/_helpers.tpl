{{/* Short enough for the names and labels that a StatefulSet derives from it. */}}
{{- define "grapevine.name" -}}
{{- $name := contains "grapevine" .Release.Name | ternary .Release.Name (print .Release.Name "-grapevine") -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "grapevine.selector" -}}
app.kubernetes.io/name: grapevine
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "grapevine.labels" -}}
{{ include "grapevine.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "grapevine.metadata" -}}
name: {{ include "grapevine.name" . }}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "grapevine.labels" . | nindent 2 }}
{{- end }}

{{/* Not empty if the routers watch pods by their own selectors, whether `workers` or `config` says so. */}}
{{- define "grapevine.selectsPods" -}}
{{- $config := include "grapevine.config" . | fromYaml -}}
{{- $hasSelector := or $config.selector $config.prefill_selector $config.decode_selector $config.router_selector -}}
{{- if $config.inference_pool }}{{ if $hasSelector }}true{{ end -}}
{{- else if or $config.service_discovery (eq (lower (toString $config.discovery_provider)) "kubernetes") }}true{{ end -}}
{{- end }}

{{/* Not empty if the routers ask the Kubernetes API. */}}
{{- define "grapevine.watchesPods" -}}
{{- if or (include "grapevine.selectsPods" .) (include "grapevine.config" . | fromYaml).inference_pool }}true{{ end -}}
{{- end }}

{{/* Helm reads the numbers of a values file as floats, and would print large ones with an exponent. */}}
{{- define "grapevine.labelValue" -}}
{{- if kindIs "float64" . }}{{ int64 . }}{{ else }}{{ . }}{{ end -}}
{{- end }}

{{/* The options that follow from values other than `config`. */}}
{{- define "grapevine.derivedConfig" -}}
{{- $workers := .Values.workers }}
{{- if or .Values.secrets.meshKeyring .Values.config.mesh_insecure }}
seeds: [{{ include "grapevine.name" . }}-mesh.{{ .Release.Namespace }}.svc]
{{- else if gt (int .Values.replicas) 1 }}
{{- fail (print "\nThe nodes need a key ring. Run\n  vinectl keys generate mesh.keys\n"
  "  kubectl -n " .Release.Namespace " create secret generic grapevine-mesh --from-file=mesh.keys\n"
  "and add --set secrets.meshKeyring=grapevine-mesh") }}
{{- end }}
{{- range $name, $secret := .Values.secrets }}
{{- if $secret }}
{{- $options := dict "meshKeyring" "mesh_keyring" "apiKeys" "api_key_file"
  "controlPlaneApiKeys" "control_plane_api_keys_file" "workerApiKey" "worker_api_key_file"
  "workerAdminApiKey" "worker_admin_api_key_file" }}
{{ get $options $name }}: /run/grapevine/{{ kebabcase $name }}/{{ eq $name "meshKeyring" | ternary "mesh.keys" "keys" }}
{{- end }}
{{- end }}
{{- if .Values.keda.enabled }}
{{- $known := list }}
{{- $reachesZero := false }}
{{- range .Values.keda.models }}
{{- $known = concat $known (list .model) (.alsoServes | default list) }}
{{- $reachesZero = or $reachesZero (eq (int (dig "minReplicas" 1 .)) 0) }}
{{- end }}
known_model: {{ uniq $known | toJson }}
{{- if $reachesZero }}
worker_wait_secs: {{ int .Values.keda.workerWaitSeconds }}
{{- end }}
{{- end }}
worker_urls: {{ toJson $workers.urls }}
{{- with $workers.inferencePools }}
inference_pool:
{{- range . }}
  - {{ or (contains "/" .) (empty $workers.namespace) | ternary . (print $workers.namespace "/" .) | quote }}
{{- end }}
{{- end }}
{{- if or $workers.selector $workers.prefillSelector $workers.decodeSelector }}
service_discovery: true
service_discovery_port: {{ $workers.port }}
{{- if not $workers.allNamespaces }}
service_discovery_namespace: {{ $workers.namespace | default .Release.Namespace | quote }}
{{- end }}
pd_disaggregation: {{ not (empty (or $workers.prefillSelector $workers.decodeSelector)) }}
{{- range $name, $labels := pick $workers "selector" "prefillSelector" "decodeSelector" }}
{{ snakecase $name }}: [{{ range $key, $value := $labels }}"{{ $key }}={{ include "grapevine.labelValue" $value }}", {{ end }}]
{{- end }}
{{- end }}
{{- end }}

{{- define "grapevine.config" -}}
{{ mergeOverwrite (include "grapevine.derivedConfig" . | fromYaml) .Values.config | toYaml }}
{{- end }}
