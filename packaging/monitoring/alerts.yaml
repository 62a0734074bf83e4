# Alert rules for Prometheus. A job (in Kubernetes: a job in a namespace) is taken to be one cluster.
groups:
  - name: grapevine
    rules:
      - alert: GrapevineNodeDown
        expr: up == 0 and on (job, instance) max_over_time(gv_info[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} does not respond."
          description: "Read its log, and ask another node with `vinectl status`. After a 401, give the job an operator's read-only key."

      - alert: GrapevineNoWorkers
        # With --worker-wait-secs, engines may be scaled to zero.
        expr: |
          sum without (pool, state) (gv_workers{state="ready"}) == 0
          unless on (job, instance) gv_worker_wait_limit_seconds > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} has no ready worker."
          description: "`vinectl workers` shows each worker's state and the reason."

      - alert: GrapevineModelUnavailable
        # Where engines may be scaled to zero, a model needs a worker only ten minutes after it was asked for.
        # A model with regular workers and pairs is available while it has either.
        expr: |
          (
            max by (namespace, job, pool, model) (gv_model_workers_ready) == 0
            unless on (namespace, job) gv_worker_wait_limit_seconds > 0
            or
            max by (namespace, job, pool, model) (max_over_time(gv_model_engines_ready[15m])) == 0
            and on (namespace, job, pool, model) max_over_time(gv_model_engines_needed[5m] offset 10m) > 0
          )
          unless on (namespace, job, model) (
            gv_model_workers_ready{pool="regular"} > 0
            or
            gv_model_workers_ready{pool="prefill"} > 0
            and on (namespace, job, model) gv_model_workers_ready{pool="decode"} > 0
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No {{ $labels.pool }} worker of model {{ $labels.model }} is ready."
          description: "`vinectl workers` shows each worker's state and the reason. If the model was retired, the alert ends after --model-memory-secs."

      - alert: GrapevineHighErrorRate
        expr: |
          sum by (namespace, job) (rate(gv_http_faults_total{fault="service"}[5m]))
          / sum by (namespace, job) (rate(gv_http_requests_total{endpoint!="local"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests fail through no fault of their clients."
          description: "`vinectl status` names the cause, the worker and the next step. gv_http_faults_total has the causes."

      - alert: GrapevineRequestsUnserved
        expr: |
          sum by (namespace, job, cause) (rate(gv_http_faults_total{fault="capacity"}[5m]))
          / on (namespace, job) group_left sum by (namespace, job) (rate(gv_http_requests_total{endpoint!="local"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests are not served for lack of capacity ({{ $labels.cause }})."
          description: "`vinectl status` says whom it affects, and whether to add engines or raise a limit."

      - alert: GrapevinePrefillWasted
        # The second condition spares a tenant that compacts a history now and then, and is otherwise well cached.
        expr: |
          sum by (namespace, job, model, tenant, cause) (rate(gv_prefill_tokens_total{cause=~"changed_.*"}[5m]))
          / on (namespace, job, model) group_left sum by (namespace, job, model) (rate(gv_prefill_tokens_total{cause!="cached"}[5m])) > 0.2
          and on (namespace, job, model, tenant)
          sum by (namespace, job, model, tenant) (rate(gv_prefill_tokens_total{cause=~"changed_.*"}[5m]))
          / sum by (namespace, job, model, tenant) (rate(gv_prefill_tokens_total[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} wastes {{ $value | humanizePercentage }} of the prefill of {{ $labels.model }} ({{ $labels.cause }})."
          description: "Its prompts change where they could stay the same. `vinectl cache` names the client, the place and the remedy."

      - alert: GrapevinePromptsChange
        # One faulty program that many tenants use, none of which need be large.
        expr: |
          sum by (namespace, job, model, cause) (rate(gv_prefill_tokens_total{cause=~"changed_.*"}[5m]))
          / on (namespace, job, model) group_left sum by (namespace, job, model) (rate(gv_prefill_tokens_total[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all prompt tokens of {{ $labels.model }} miss the cache by {{ $labels.cause }}."
          description: "`vinectl cache` names the clients, the place and the remedy."

      - alert: GrapevineWorkerNotReady
        expr: count by (namespace, job, worker) (gv_worker_ready == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.worker }} is not ready on {{ $value }} nodes."
          description: "`vinectl workers` shows the reason. Repair or remove the worker."

      - alert: GrapevineWorkerErrors
        expr: |
          sum by (namespace, job, worker) (rate(gv_worker_requests_total{outcome="error"}[5m]))
          / sum by (namespace, job, worker) (rate(gv_worker_requests_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of attempts at {{ $labels.worker }} fail."
          description: "Retries may hide this from clients. gv_upstream_errors_total has the causes."

      - alert: GrapevineStreamsCut
        expr: sum by (namespace, job, reason) (rate(gv_stream_cuts_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Responses are truncated and do not fail over ({{ $labels.reason }})."
          description: "The log event exchange.leg_failed names the workers."

      - alert: GrapevineRequestsQueued
        expr: gv_admission_waiting > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are queued at the limiter of {{ $labels.instance }}."
          description: "Add workers, or raise --max-concurrent-requests or the rate limit if they have spare capacity."

      - alert: GrapevineWaitingForRoom
        expr: sum by (namespace, job, key) (gv_queue_waiting{scope="node"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are queued by admission control for {{ $labels.key }}."
          description: "Its engines are at capacity. `vinectl top` says whose requests are queued, and why. Add workers or KV memory."

      - alert: GrapevineEngineSaturated
        expr: |
          max by (namespace, job, worker) (
            gv_engine_requests{what="waiting"} and ignoring (what) gv_worker_ready == 1
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are queued inside {{ $labels.worker }}."
          description: "Add workers for its model, or raise the engine's batch size."

      - alert: GrapevineModelSaturated
        # Without the cause, whose changes would start the wait anew.
        expr: max by (namespace, job, key) (gv_model_saturated) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Model {{ $labels.key }} is saturated: its requests are queued."
          description: "`vinectl status` and the dashboard give the cause and what would help."

      - alert: GrapevineTtftTargetMissed
        # Clients can ask for any target, so theirs raise no alert.
        expr: |
          (sum by (namespace, job, model, tenant) (increase(gv_ttft_target_requests_total{source="operator", result="missed"}[5m])) >= 5)
          / sum by (namespace, job, model, tenant) (increase(gv_ttft_target_requests_total{source="operator"}[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests of tenant {{ $labels.tenant }} for {{ $labels.model }} miss their TTFT target."
          description: "`vinectl status` says what is attainable, and how many engines would meet the target. See docs/features/ttft-targets.md."

      - alert: GrapevineTenantAtLimit
        expr: |
          sum by (namespace, job, tenant) (rate(gv_tenant_limited_total[5m]))
          / sum by (namespace, job, tenant) (rate(gv_tenant_ended_total[5m])) > 0.05
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "Rate limits reject {{ $value | humanizePercentage }} of the requests of tenant {{ $labels.tenant }}."
          description: "`vinectl tenants NAME` shows its use by model and key. Raise its limit, or ask it to send less."

      - alert: GrapevineProviderAtLimit
        expr: sum by (namespace, job, provider, window) (rate(gv_provider_limit_refusals_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The token limit per {{ $labels.window }} keeps requests from provider {{ $labels.provider }}."
          description: "`vinectl tenants` shows who uses it. Add engines, or raise --provider-token-limit or --provider-daily-token-limit."

      - alert: GrapevinePrefixCachingOff
        expr: max by (namespace, job, worker) (gv_worker_prefix_caching) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.worker }} finds no prompt in its cache."
          description: "Enable prefix caching in its engine; `vinectl doctor` names the flag."

      - alert: GrapevineTokenIdsIgnored
        expr: time() - max by (namespace, job, worker) (gv_stream_token_ids_ignored_timestamp_seconds) < 3600
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.worker }} has ignored the token ids of a mid-stream failover."
          description: "Such streams are truncated. Start vLLM with --enable-prompt-token-ids; `vinectl doctor` checks all engines."

      - alert: GrapevineNodeAlone
        expr: gv_mesh_alarm{alarm="alone"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has not joined its cluster."
          description: "`vinectl status` at that node says why. Check its --seeds, and that their port is open for TCP and UDP."

      - alert: GrapevineMeshSplit
        expr: |
          min by (namespace, job) (gv_mesh_members{status="alive"})
          < count by (namespace, job) (gv_mesh_members{status="alive"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node sees only {{ $value }} of the nodes that run."
          description: "The cache hit rate suffers. Check --seeds, the key ring and `vinectl reachability`."

      - alert: GrapevineMeshLinkFailing
        expr: gv_mesh_alarm{alarm="link_failing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has a failing link to another node."
          description: "`vinectl reachability` names the link, the transport and the fix."

      - alert: GrapevineMeshAlarm
        expr: gv_mesh_alarm{alarm!~"alone|link_failing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} reports {{ $labels.alarm }}."
          description: "`vinectl gossip -o wide` explains the alarm."

      - alert: GrapevineFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) gv_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          description: "Raise LimitNOFILE, or add nodes."

      - alert: GrapevineCertificateExpires
        expr: gv_tls_certificate_expires_seconds - time() < 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} for {{ $labels.of }} has less than a week left."
          description: "Replace its files. The node reads them again by itself."

      - alert: GrapevineCertificateFilesBad
        expr: gv_tls_files_bad > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot use its new certificate for {{ $labels.of }}."
          description: "It keeps the old one, but would not start again. Its log says what is wrong."

      - alert: GrapevineTracesLost
        expr: sum without (result) (rate(gv_trace_spans_total{result!="sent"}[5m])) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "Node {{ $labels.instance }} loses spans."
          description: "Check the collector (log event trace.export_failed), or lower --otel-sampling-ratio."
