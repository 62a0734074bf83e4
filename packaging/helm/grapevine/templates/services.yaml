apiVersion: v1
kind: Service
metadata: {{- include "grapevine.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "grapevine.selector" . | nindent 4 }}
  ports:
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
      {{- with .Values.service.appProtocol }}
      appProtocol: {{ quote . }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "grapevine.name" . }}-mesh
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "grapevine.labels" . | nindent 4 }}
    app.kubernetes.io/component: mesh
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a node joins the mesh before it is ready
  selector: {{- include "grapevine.selector" . | nindent 4 }}
  ports:
    - {name: admin, port: {{ .Values.config.prometheus_port }}}
    - {name: mesh, port: {{ .Values.config.mesh_port }}}
    - {name: mesh-udp, port: {{ .Values.config.mesh_port }}, protocol: UDP}
