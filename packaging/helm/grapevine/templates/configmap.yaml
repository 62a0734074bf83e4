apiVersion: v1
kind: ConfigMap
metadata: {{- include "grapevine.metadata" . | nindent 2 }}
data:
  grapevine.yaml: | {{- include "grapevine.config" . | nindent 4 }}
