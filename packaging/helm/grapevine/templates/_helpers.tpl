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

{{/*
The names of the Secrets that the chart makes, by their key in `secrets`. Without a cluster, as in `helm template`, it
makes none: it could not see the earlier ones, and each rendering would replace the keys.
*/}}
{{- define "grapevine.madeSecrets" -}}
{{- if not (hasKey . "seesCluster") }}
{{- $_ := set . "seesCluster" (not (empty (lookup "v1" "Service" .Release.Namespace ""))) }}
{{- end }}
{{- $config := .Values.config }}
{{- if .seesCluster }}
{{- if not (or .Values.secrets.meshKeyring $config.mesh_keyring $config.mesh_insecure) }}
meshKeyring: {{ include "grapevine.name" . }}-keyring
{{- end }}
{{- if not (or .Values.secrets.controlPlaneApiKeys $config.control_plane_api_keys_file) }}
controlPlaneApiKeys: {{ include "grapevine.name" . }}-operators
{{- end }}
{{- end }}
{{- end }}

{{/* All Secrets with keys that the pods mount. */}}
{{- define "grapevine.secrets" -}}
{{ include "grapevine.madeSecrets" . }}
{{- range $kind, $name := .Values.secrets }}{{ if $name }}
{{ $kind }}: {{ quote $name }}
{{- end }}{{ end }}
{{- end }}

{{/*
The pods' volume for their state: "claim", "emptyDir", or empty if the values provide another one.
`persistence` is missing after `helm upgrade --reuse-values` from 0.7.0.
*/}}
{{- define "grapevine.stateVolume" -}}
{{- $hasOwn := .Values.config.state_dir }}
{{- range .Values.extraVolumeMounts }}{{ $hasOwn = or $hasOwn (eq .mountPath "/var/lib/grapevine") }}{{ end }}
{{- if not $hasOwn }}{{ dig "enabled" true (.Values.persistence | default dict) | ternary "claim" "emptyDir" }}{{ end -}}
{{- end }}

{{/* The options that follow from values other than `config`. */}}
{{- define "grapevine.derivedConfig" -}}
{{- $workers := .Values.workers }}
{{- $secrets := include "grapevine.secrets" . | fromYaml }}
admin_access: operators
state_dir: /var/lib/grapevine
{{- if or $secrets.meshKeyring .Values.config.mesh_keyring .Values.config.mesh_insecure }}
seeds: [{{ include "grapevine.name" . }}-mesh.{{ .Release.Namespace }}.svc]
{{- else if gt (int .Values.replicas) 1 }}
{{- fail (print "\nWithout access to the cluster, as in `helm template` or Argo CD, the chart cannot make the key ring. Run\n"
  "  vinectl keys generate mesh.keys\n"
  "  kubectl -n " .Release.Namespace " create secret generic grapevine-keyring --from-file=mesh.keys\n"
  "and add --set secrets.meshKeyring=grapevine-keyring") }}
{{- end }}
{{- range $name, $secret := $secrets }}
{{- $options := dict "meshKeyring" "mesh_keyring" "apiKeys" "api_key_file" "tenantApiKeys" "tenant_api_keys_file"
  "controlPlaneApiKeys" "control_plane_api_keys_file" "workerApiKey" "worker_api_key_file"
  "workerAdminApiKey" "worker_admin_api_key_file" }}
{{ get $options $name }}: /run/grapevine/{{ kebabcase $name }}/{{ eq $name "meshKeyring" | ternary "mesh.keys" "keys" }}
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
