# A Secret, because options such as tenant_api_keys contain keys.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "grapevine.name" . }}-config
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "grapevine.labels" . | nindent 4 }}
stringData:
  grapevine.yaml: | {{- include "grapevine.config" . | nindent 4 }}
