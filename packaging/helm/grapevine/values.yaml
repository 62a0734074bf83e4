image:
  repository: grapevine # build it with `tools/package image` and push it to your registry
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

replicas: 3

# The engines: the pods of InferencePools, pods with these labels, and URLs, in any combination.
workers:
  inferencePools: [] # each NAME or NAMESPACE/NAME; a pool has its own selector and ports
  selector: {} # e.g. {app: vllm}
  prefillSelector: {} # these two for prefill and decode pairs, also beside `selector`
  decodeSelector: {}
  port: 8000
  namespace: "" # empty: that of the release
  allNamespaces: false
  urls: [] # a headless Service is a worker for each of its pods

# Secrets that you have created. Those with API keys have an entry `keys`, with one key per line. Edits need no restart.
secrets:
  meshKeyring: "" # with the entry `mesh.keys`; empty: the chart makes NAME-keyring
  controlPlaneApiKeys: "" # of operators; empty: the chart makes NAME-operators, with an admin key and a read-only key
  apiKeys: "" # of clients
  tenantApiKeys: "" # lines of the form TENANT:KEY
  workerApiKey: ""
  workerAdminApiKey: "" # the --admin-api-key of SGLang

# A volume for each node's state directory, unless `config.state_dir` names one of `extraVolumeMounts`.
persistence:
  enabled: true # false: an emptyDir, so added workers, model rules and token usage end with the last pod
  storageClassName: "" # empty: the cluster's default
  size: 3Gi # routing.state takes up to 1 GiB, and twice that while it is written

# Any option of docs/reference/options.md, by its key in the configuration file. A change replaces the pods one by one.
config:
  threads: 2
  port: 30000
  prometheus_port: 29000
  health_check_port: 29001
  mesh_port: 39527
  # Longer than gateways keep an idle connection (Envoy: one hour). A node that closes first can lose a request.
  client_idle_timeout_secs: 3700
  # The pods' grace period is the sum of these two and 10 seconds.
  drain_settle_secs: 15 # for gateways and kube-proxy to learn that a pod terminates
  shutdown_grace_period_secs: 180

service:
  type: ClusterIP
  port: 80
  appProtocol: "" # with kubernetes.io/h2c, gateways speak HTTP/2 to the nodes; see docs/deploy/gateways.md
  annotations: {}

httpRoute: # needs the Gateway API; see docs/deploy/gateways.md
  enabled: false
  parentRefs: [] # e.g. [{name: my-gateway}]
  hostnames: []
  matches:
    - path: {type: PathPrefix, value: /v1}
  weight: 100 # of this release's Service
  otherBackendRefs: [] # they share the traffic by weight; see docs/start/migrate-from-llm-d.md
  extraRules: []
  annotations: {}

serviceAccountName: "" # empty: the chart creates one, which may list and watch the workers' pods and InferencePools

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

serviceMonitor: # needs the Prometheus Operator
  enabled: false
  labels: {}
  endpoint: # further fields, such as `tlsConfig`; `authorization` replaces the chart's read-only key
    interval: 15s

keda: # a ScaledObject for each entry of `models`; needs KEDA and Prometheus. See docs/deploy/autoscaling.md
  enabled: false
  prometheus: {} # fields of KEDA's trigger, at least `serverAddress`
  authenticationRef: {}
  seriesSelector: "" # PromQL matchers for this release's series; empty: those that `serviceMonitor` gives
  pollingInterval: 15
  cooldownPeriod: 300 # seconds without demand before the last engine stops
  scaleDownStabilizationSeconds: 300
  workerWaitSeconds: 600 # requests wait so long for an engine, if any entry has `minReplicas: 0`
  models: []
  # - model: Qwen/Qwen3-32B
  #   scaleTargetRef: {name: qwen3} # a Deployment, unless `apiVersion` and `kind` say otherwise
  #   maxReplicas: 16
  #   minReplicas: 1
  #   pool: regular # or prefill, or decode
  #   alsoServes: [] # adapters and other names of the same engines
  #   namespace: "" # empty: that of the workers

resources:
  requests: {cpu: 500m, memory: 1536Mi} # the tries take up to 1 GiB
  limits: {memory: 3Gi}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {} # empty: the pods prefer different machines
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
