# For `promtool test rules`: the alerts about missing workers, over times that are too long to wait for.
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

  - name: without scaling from zero, and at a node without that gauge, a missing worker is critical
    interval: 1m
    input_series:
      - {series: 'gv_worker_wait_limit_seconds{job="scaled", instance="a"}', values: 600x9}
      - {series: 'gv_worker_wait_limit_seconds{job="fixed", instance="b"}', values: 0x9}
      - {series: 'gv_workers{job="fixed", instance="b", pool="regular", state="ready"}', values: 1 0x8}
      - {series: 'gv_model_workers_ready{job="fixed", instance="b", pool="regular", model="m"}', values: 1 0x8}
      - {series: 'gv_workers{job="old", instance="c", pool="regular", state="ready"}', values: 1 0x8}
      - {series: 'gv_model_workers_ready{job="old", instance="c", pool="regular", model="m"}', values: 1 0x8}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 4m
        exp_samples: [{labels: '{job="fixed"}', value: 2}, {labels: '{job="old"}', value: 2}]
