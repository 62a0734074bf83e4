# For `promtool test rules`: alerts over times that are too long to wait for.
rule_files: [../../packaging/monitoring/alerts.yaml]
tests:
  - name: a model idles at zero engines, is asked for, starts in eight minutes, and idles again
    interval: 1m
    input_series:
      - {series: 'gv_worker_wait_limit_seconds{job="j", instance="a"}', values: 600x60}
      - {series: 'gv_workers{job="j", instance="a", pool="regular", state="ready"}', values: 0x27 1x4 0x27}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="regular", model="m"}', values: 0x27 1x4 0x27}
      - {series: 'gv_model_engines_ready{job="j", instance="a", pool="regular", model="m"}', values: 0x27 1x4 0x27}
      - {series: 'gv_model_engines_needed{job="j", instance="a", pool="regular", model="m"}', values: 0x19 1x9 0x30}
    promql_expr_test:
      - {expr: "max_over_time(ALERTS[1h])", eval_time: 60m, exp_samples: []}

  - name: a model that was asked for does not start, and its client gives up
    interval: 1m
    input_series:
      - {series: 'gv_worker_wait_limit_seconds{job="j", instance="a"}', values: 600x60}
      - {series: 'gv_model_engines_ready{job="j", instance="a", pool="regular", model="m"}', values: 0x60}
      - {series: 'gv_model_engines_needed{job="j", instance="a", pool="regular", model="m"}', values: 0x19 1 0x39}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 29m, exp_samples: []}
      - expr: count by (alertname, model) (ALERTS{alertstate="firing"})
        eval_time: 33m
        exp_samples: [{labels: '{alertname="GrapevineModelUnavailable", model="m"}', value: 1}]

  - name: without scaling from zero, a missing worker is critical
    interval: 1m
    input_series:
      - {series: 'gv_worker_wait_limit_seconds{job="scaled", instance="a"}', values: 600x9}
      - {series: 'gv_worker_wait_limit_seconds{job="fixed", instance="b"}', values: 0x9}
      - {series: 'gv_workers{job="fixed", instance="b", pool="regular", state="ready"}', values: 1 0x8}
      - {series: 'gv_model_workers_ready{job="fixed", instance="b", pool="regular", model="m"}', values: 1 0x8}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 4m
        exp_samples: [{labels: '{job="fixed"}', value: 2}]

  - name: a model with regular workers and pairs is unavailable only without both
    interval: 1m
    input_series:
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="regular", model="regular-left"}', values: 1x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="prefill", model="regular-left"}', values: 1x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="decode", model="regular-left"}', values: 0x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="regular", model="pair-left"}', values: 0x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="prefill", model="pair-left"}', values: 1x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="decode", model="pair-left"}', values: 1x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="regular", model="down"}', values: 0x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="prefill", model="down"}', values: 1x9}
      - {series: 'gv_model_workers_ready{job="j", instance="a", pool="decode", model="down"}', values: 0x9}
    promql_expr_test:
      - expr: count by (model) (ALERTS{alertname="GrapevineModelUnavailable", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{model="down"}', value: 2}]

  - name: an engine's 401 is critical and a client's is not; a 5xx counts once
    interval: 1m
    input_series:
      - {series: 'gv_http_requests_total{job="engine", instance="a", endpoint="chat", status="401"}', values: 0+70x12}
      - {series: 'gv_http_faults_total{job="engine", instance="a", fault="service", cause="engine_key"}', values: 0+70x12}
      - {series: 'gv_http_requests_total{job="client", instance="b", endpoint="chat", status="401"}', values: 0+70x12}
      - {series: 'gv_http_faults_total{job="client", instance="b", fault="client", cause="invalid_api_key"}', values: 0+70x12}
      - {series: 'gv_http_requests_total{job="few", instance="d", endpoint="chat", status="200"}', values: 0+96x12}
      - {series: 'gv_http_requests_total{job="few", instance="d", endpoint="chat", status="500"}', values: 0+4x12}
      - {series: 'gv_http_faults_total{job="few", instance="d", fault="service", cause="failed"}', values: 0+4x12}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{job="engine"}', value: 1}]

  - name: a timestamp wastes prefill, and an occasional compaction does not
    interval: 1m
    input_series:
      - {series: 'gv_prefill_tokens_total{job="j", model="m", tenant="stamps", cause="changed_system"}', values: 0+500x15}
      - {series: 'gv_prefill_tokens_total{job="j", model="m", tenant="compacts", cause="changed_message"}', values: 0+500x15}
      - {series: 'gv_prefill_tokens_total{job="j", model="m", tenant="compacts", cause="cached"}', values: 0+9000x15}
    promql_expr_test:
      - expr: count by (tenant) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{tenant="stamps"}', value: 1}]

  - name: over 1 % of misses raise an alert; unknown results, a few requests and the targets of clients do not
    interval: 1m
    input_series:
      - {series: 'gv_ttft_target_requests_total{job="j", model="m", tenant="late", source="operator", result="met"}', values: 0+980x16}
      - {series: 'gv_ttft_target_requests_total{job="j", model="m", tenant="late", source="operator", result="missed"}', values: 0+20x16}
      - {series: 'gv_ttft_target_requests_total{job="j", model="m", tenant="long", source="operator", result="unknown"}', values: 0+991x16}
      - {series: 'gv_ttft_target_requests_total{job="j", model="m", tenant="long", source="operator", result="missed"}', values: 0+9x16}
      - {series: 'gv_ttft_target_requests_total{job="j", model="m", tenant="idle", source="operator", result="missed"}', values: 0+0.5x16}
      - {series: 'gv_ttft_target_requests_total{job="j", model="m", tenant="hasty", source="operator", result="met"}', values: 0+100x16}
      - {series: 'gv_ttft_target_requests_total{job="j", model="m", tenant="hasty", source="client", result="missed"}', values: 0+100x16}
    promql_expr_test:
      - expr: count by (tenant) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{tenant="late"}', value: 1}]
