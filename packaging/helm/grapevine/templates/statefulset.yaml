{{- $config := .Values.config -}}
{{- $name := include "grapevine.name" . -}}
{{- $secrets := include "grapevine.secrets" . | fromYaml -}}
{{- $volume := include "grapevine.stateVolume" . -}}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if and $present (ne (eq $volume "claim") (not (empty $present.spec.volumeClaimTemplates))) -}}
{{- fail (print "\nKubernetes cannot add or remove the volume for the state of a StatefulSet that exists. Run\n"
  "  kubectl -n " .Release.Namespace " delete statefulset " $name " --cascade=orphan\n"
  "which leaves the pods running, and repeat this command"
  (eq $volume "claim" | ternary ". Then delete the pods one at a time, from the first on,\nas CHANGELOG.md shows for the chart of 0.7.0" "")) -}}
{{- end -}}
{{- $madeRing := (include "grapevine.madeSecrets" . | fromYaml).meshKeyring -}}
{{- range dig "spec" "template" "spec" "volumes" list $present -}}
{{- if and $madeRing (eq .name "mesh-keyring") (ne (dig "secret" "secretName" $madeRing .) $madeRing) -}}
{{- fail (print "\nA new key ring would split the cluster. Add --set secrets.meshKeyring=" .secret.secretName) -}}
{{- end -}}
{{- end -}}
# A StatefulSet, so that a pod that replaces a dead one has its name in the mesh.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "grapevine.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "grapevine.name" . }}-mesh
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "grapevine.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "grapevine.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- $checksum := dict "checksum/config" (include "grapevine.config" . | sha256sum) }}
        {{- merge $checksum .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ .Values.serviceAccountName | default (include "grapevine.name" .) }}
      automountServiceAccountToken: {{ not (empty (include "grapevine.watchesPods" .)) }}
      enableServiceLinks: false # they would set GRAPEVINE_PORT and GRAPEVINE_MESH_PORT
      terminationGracePeriodSeconds: {{ add $config.drain_settle_secs $config.shutdown_grace_period_secs 10 }}
      {{- /* By default, kubelet opens all files to the group at each start, and a node refuses such a file with a key. */}}
      securityContext: {{- merge (deepCopy (.Values.podSecurityContext | default dict)) (dict "fsGroupChangePolicy" "OnRootMismatch") | toYaml | nindent 8 }}
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "grapevine.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - name: grapevine
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [--config, /run/grapevine/config/grapevine.yaml]
          env:
            - name: GRAPEVINE_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: GRAPEVINE_MESH_ADVERTISE_HOST
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: http, containerPort: {{ $config.port }}}
            - {name: admin, containerPort: {{ $config.prometheus_port }}}
            - {name: probes, containerPort: {{ $config.health_check_port }}}
            - {name: mesh, containerPort: {{ $config.mesh_port }}}
            - {name: mesh-udp, containerPort: {{ $config.mesh_port }}, protocol: UDP}
          # The port for probes has neither TLS nor keys. Liveness does not depend on workers.
          startupProbe:
            httpGet: {path: /liveness, port: probes}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /liveness, port: probes}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readiness, port: probes}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /run/grapevine/config, readOnly: true}
            {{- /* Whole Secrets are mounted, since kubelet does not update a subPath. */}}
            {{- range $kind, $_ := $secrets }}
            - {name: {{ kebabcase $kind }}, mountPath: /run/grapevine/{{ kebabcase $kind }}, readOnly: true}
            {{- end }}
            {{- if $volume }}
            - {name: grapevine-state, mountPath: /var/lib/grapevine}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          secret: {secretName: {{ $name }}-config, defaultMode: 0440}
        {{- range $kind, $secret := $secrets }}
        - name: {{ kebabcase $kind }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}
        {{- if eq $volume "emptyDir" }}
        - {name: grapevine-state, emptyDir: {}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if eq $volume "claim" }}
  {{- $persistence := .Values.persistence | default dict }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: grapevine-state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $persistence.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $persistence.size | default "3Gi" | quote }}
  {{- end }}
