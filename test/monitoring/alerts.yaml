# Unit tests of the alert rules, for "promtool test rules". An alert that is expected is listed; no others may fire.
rule_files:
  - ../../deploy/prometheus/alerts.yaml
evaluation_interval: 1m
tests:
  - name: a healthy application, one of whose partitions moves
    interval: 1m
    input_series:
      - {series: 'statefun_application_partitions{job="shop", instance="a"}', values: '4x60'}
      - {series: 'statefun_worker_partitions{job="shop", instance="a", stage="running"}', values: '2x20 1x3 2x37'}
      - {series: 'statefun_worker_partitions{job="shop", instance="b", stage="running"}', values: '2x60'}
      - {series: 'statefun_worker_uncommitted_seconds{job="shop", instance="a"}', values: '0.1x60'}
      - {series: 'statefun_invoker_circuit_state{job="shop", instance="a", endpoint="shop/*", state="open"}', values: '0x60'}
      - {series: 'statefun_endpoint_ready_addresses{job="shop", instance="a", endpoint="shop/*"}', values: '5x60'}
      - {series: 'statefun_invoker_connection_attempts_total{job="shop", instance="a", endpoint="shop/*"}', values: '0+1x20 50+20x2 91+1x37'}
      - {series: 'statefun_invoker_connections_opened_total{job="shop", instance="a", endpoint="shop/*"}', values: '0+1x20 20x2 21+1x37'}
      - {series: 'statefun_invoker_connection_attempts_total{job="shop", instance="a", endpoint="shop/old"}', values: '9x60'}
      - {series: 'statefun_function_failing_seconds{job="shop", instance="a", function="shop/cart"}', values: '0x20 30x2 0x38'}
      - {series: 'statefun_function_failing_addresses{job="shop", instance="a", function="shop/cart"}', values: '0x20 1x2 0x38'}
      - {series: 'statefun_function_oldest_input_seconds{job="shop", instance="a", function="shop/cart"}', values: '0.2x60'}
      - {series: 'statefun_worker_dead_letters_total{job="shop", instance="a"}', values: '7x60'}
      - {series: 'statefun_worker_unserved_addresses{job="shop", instance="a", partition="0"}', values: '0x60'}
      - {series: 'statefun_worker_pending_bytes{job="shop", instance="a", partition="0"}', values: '100x60'}
      - {series: 'statefun_worker_pending_limit_bytes{job="shop", instance="a"}', values: '1000x60'}
      - {series: 'statefun_worker_losses_total{job="shop", instance="a"}', values: '0x30 1x30'}
      - {series: 'statefun_worker_ingress_waits{job="shop", instance="a", ingress="shop/orders"}', values: '0x60'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a rescale to fewer partitions, and a gap in the metrics after an old loss
    interval: 1m
    input_series:
      - {series: 'statefun_application_partitions{job="shop", instance="a"}', values: '8x10 stale'}
      - {series: 'statefun_worker_partitions{job="shop", instance="a", stage="running"}', values: '8x10 stale'}
      - {series: 'statefun_application_partitions{job="shop", instance="b"}', values: '_x12 4x400'}
      - {series: 'statefun_worker_partitions{job="shop", instance="b", stage="running"}', values: '_x12 4x400'}
      - {series: 'statefun_worker_truncated_logs_total{job="shop", instance="b", topic="orders"}', values: '1x200 _x10 1x200'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="StatefunPartitionsDown", alertstate="firing"}[6h])', eval_time: 6h, exp_samples: []}
      - {expr: 'count_over_time(ALERTS{alertname="StatefunRecordsLost", alertstate="firing"}[4h])', eval_time: 6h, exp_samples: []}

  - name: all workers are gone, and the targets with them
    interval: 1m
    input_series:
      - {series: 'statefun_application_partitions{job="shop", instance="a"}', values: '4x10 stale'}
      - {series: 'statefun_worker_partitions{job="shop", instance="a", stage="running"}', values: '4x10 stale'}
    alert_rule_test:
      - {eval_time: 10m, alertname: StatefunPartitionsDown, exp_alerts: []}
      - eval_time: 20m
        alertname: StatefunPartitionsDown
        exp_alerts:
          - exp_labels: {severity: critical, job: shop}
            exp_annotations:
              summary: 'shop: 4 partitions do not run'
              description: 'No worker of shop runs 4 of its partitions. Their records are not processed until a worker has taken them over.'
              runbook_url: 'docs/operate/troubleshooting.md#partitions-are-not-running'

  - name: everything that can be wrong, in two applications
    interval: 1m
    input_series:
      - {series: 'statefun_application_partitions{job="shop", instance="a", namespace="one"}', values: '4x60'}
      - {series: 'statefun_worker_partitions{job="shop", instance="a", namespace="one", stage="running"}', values: '3x60'}
      - {series: 'statefun_application_partitions{job="shop", instance="a", namespace="two"}', values: '4x60'}
      - {series: 'statefun_worker_partitions{job="shop", instance="a", namespace="two", stage="running"}', values: '4x60'}
      - {series: 'statefun_worker_uncommitted_seconds{job="shop", instance="a"}', values: '0+60x60'}
      - {series: 'statefun_invoker_circuit_state{job="shop", instance="a", endpoint="shop/*", state="open"}', values: '1x60'}
      - {series: 'statefun_endpoint_ready_addresses{job="shop", instance="a", endpoint="shop/*"}', values: '5x60'}
      - {series: 'statefun_invoker_circuit_state{job="shop", instance="a", endpoint="shop/old", state="open"}', values: '1x60'}
      - {series: 'statefun_endpoint_ready_addresses{job="shop", instance="a", endpoint="shop/old"}', values: '0x60'}
      - {series: 'statefun_invoker_circuit_state{job="shop", instance="a", endpoint="shop/rare", state="open"}', values: '0x60'}
      - {series: 'statefun_invoker_connection_attempts_total{job="shop", instance="a", endpoint="shop/rare"}', values: '3+2x60'}
      - {series: 'statefun_invoker_connections_opened_total{job="shop", instance="a", endpoint="shop/rare"}', values: '3x60'}
      - {series: 'statefun_function_failing_seconds{job="shop", instance="a", function="shop/cart"}', values: '0+60x60'}
      - {series: 'statefun_function_failing_addresses{job="shop", instance="a", function="shop/cart"}', values: '1x60'}
      - {series: 'statefun_function_oldest_input_seconds{job="shop", instance="a", function="shop/cart"}', values: '0+60x60'}
      - {series: 'statefun_function_oldest_input_seconds{job="shop", instance="a", function="shop/slow"}', values: '0+60x60'}
      - {series: 'statefun_worker_dead_letters_total{job="shop", instance="a"}', values: '0+1x60'}
      - {series: 'statefun_worker_unserved_addresses{job="shop", instance="a", partition="0"}', values: '3x60'}
      - {series: 'statefun_worker_pending_bytes{job="shop", instance="a", partition="0"}', values: '100x60'}
      - {series: 'statefun_worker_pending_bytes{job="shop", instance="a", partition="1"}', values: '900x60'}
      - {series: 'statefun_worker_pending_limit_bytes{job="shop", instance="a"}', values: '1000x60'}
      - {series: 'statefun_worker_losses_total{job="shop", instance="a"}', values: '0+1x60'}
      - {series: 'statefun_worker_truncated_logs_total{job="shop", instance="a", topic="orders"}', values: '_x30 1x30'}
      - {series: 'statefun_worker_ingress_waits{job="shop", instance="a", ingress="shop/orders"}', values: '1x60'}
      - {series: 'statefun_outbox_oldest_row_age_seconds{job="shop", instance="a", target="shop/mails"}', values: '0+60x60'}
    promql_expr_test:
      - expr: 'count by (alertname, severity, function, ingress, target, topic, endpoint, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="StatefunPartitionsDown", severity="critical", namespace="one"}', value: 1}
          - {labels: '{alertname="StatefunNothingCommitted", severity="critical"}', value: 1}
          - {labels: '{alertname="StatefunRecordsLost", severity="critical", topic="orders"}', value: 1}
          - {labels: '{alertname="StatefunEndpointDown", severity="critical", endpoint="shop/*"}', value: 1}
          - {labels: '{alertname="StatefunEndpointDown", severity="critical", endpoint="shop/rare"}', value: 1}
          - {labels: '{alertname="StatefunAddressesFail", severity="warning", function="shop/cart"}', value: 1}
          - {labels: '{alertname="StatefunInputsWait", severity="warning", function="shop/slow"}', value: 1}
          - {labels: '{alertname="StatefunDeadLetters", severity="warning"}', value: 1}
          - {labels: '{alertname="StatefunFunctionNotServed", severity="warning"}', value: 1}
          - {labels: '{alertname="StatefunDiskForInputsFull", severity="warning"}', value: 1}
          - {labels: '{alertname="StatefunWorkerUnstable", severity="warning"}', value: 1}
          - {labels: '{alertname="StatefunOtherClusterAway", severity="warning", ingress="shop/orders"}', value: 1}
          - {labels: '{alertname="StatefunOtherClusterAway", severity="warning", target="shop/mails"}', value: 1}
    alert_rule_test:
      - eval_time: 20m
        alertname: StatefunOtherClusterAway
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, ingress: shop/orders}
            exp_annotations:
              summary: 'shop: ingress shop/orders waits for its cluster'
              description: 'The cluster of the ingress shop/orders does not answer shop. Records wait, and nothing is lost.'
              runbook_url: 'docs/operate/troubleshooting.md#no-output-appears'
          - exp_labels: {severity: warning, job: shop, target: shop/mails}
            exp_annotations:
              summary: 'shop: egress shop/mails waits for its cluster'
              description: 'The cluster of the egress shop/mails does not answer shop. Records wait, and nothing is lost.'
              runbook_url: 'docs/operate/troubleshooting.md#no-output-appears'
  - name: only unexpected failures of runs count, also those of a worker that has stopped
    interval: 1m
    input_series:
      - {series: 'statefun_workflow_runs_total{job="shop", function="shop/declined", state="failed"}', values: '0+1x60'}
      - {series: 'statefun_workflow_unexpected_failures_total{job="shop", function="shop/declined"}', values: '0x60'}
      - {series: 'statefun_workflow_unexpected_failures_total{job="shop", function="shop/mended"}', values: '3x60'}
      - {series: 'statefun_workflow_unexpected_failures_total{job="shop", function="shop/again"}', values: '1x55 2x5'}
      - {series: 'statefun_workflow_unexpected_failures_total{job="shop", function="shop/stopped"}', values: '_x53 1 1 stale'}
    promql_expr_test:
      - expr: 'count by (alertname, function) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="StatefunWorkflowRunsFail", function="shop/again"}', value: 1}
          - {labels: '{alertname="StatefunWorkflowRunsFail", function="shop/stopped"}', value: 1}
  - name: steps only fail, or are long and healthy
    interval: 1m
    input_series:
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.broken", outcome="error"}', values: '0+5x60'}
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.broken", outcome="succeeded"}', values: '9x60'}
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.slow", outcome="error"}', values: '0x48 4x12'}
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.missing", outcome="refused"}', values: '0+9x60'}
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.flaky", outcome="error"}', values: '0+5x60'}
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.flaky", outcome="succeeded"}', values: '0+5x60'}
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.declined", outcome="failed"}', values: '0+5x60'}
      - {series: 'statefun_step_attempts_total{job="shop", step="shop/step.long", outcome="lost"}', values: '0x50 60x10'}
      - {series: 'statefun_outbox_oldest_row_age_seconds{job="shop", target="shop/step.long"}', values: '0+60x60'}
      - {series: 'statefun_outbox_oldest_row_age_seconds{job="shop", target="shop/step.removed"}', values: '0+60x60'}
    promql_expr_test:
      - expr: 'count by (alertname, step, target) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="StatefunStepFails", step="shop/step.broken"}', value: 1}
          - {labels: '{alertname="StatefunStepFails", step="shop/step.slow"}', value: 1}
          - {labels: '{alertname="StatefunStepFails", step="shop/step.missing"}', value: 1}
          - {labels: '{alertname="StatefunOtherClusterAway", target="shop/step.removed"}', value: 1}
  - name: runs of workflows fail, also the first one that ends
    interval: 1m
    input_series:
      - {series: 'statefun_workflow_unexpected_failures_total{job="shop", function="shop/first"}', values: '_x55 1x5'}
      - {series: 'statefun_workflow_unexpected_failures_total{job="shop", function="shop/again"}', values: '1x55 2x5'}
      - {series: 'statefun_workflow_unexpected_failures_total{job="shop", function="shop/mended"}', values: '3x60'}
      - {series: 'statefun_workflow_runs_total{job="shop", function="shop/mended", state="done"}', values: '0+1x60'}
    promql_expr_test:
      - expr: 'count by (alertname, function) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="StatefunWorkflowRunsFail", function="shop/first"}', value: 1}
          - {labels: '{alertname="StatefunWorkflowRunsFail", function="shop/again"}', value: 1}

  - name: an address on one worker holds timers on two others, and a second one holds nothing
    interval: 1m
    input_series:
      - {series: 'statefun_function_holding_seconds{job="shop", instance="a", function="shop/pay"}', values: '_x5 8+60x4 stale'}
      - {series: 'statefun_function_holding_seconds{job="shop", instance="a", function="shop/mail"}', values: '8+60x20'}
      - {series: 'statefun_function_awaited_seconds{job="shop", instance="b", function="shop/pay"}', values: '_x5 8+60x4 stale'}
      - {series: 'statefun_function_awaited_seconds{job="shop", instance="c", function="shop/pay"}', values: '_x5 8+60x15'}
      - {series: 'statefun_function_awaited_seconds{job="shop", instance="c", function="shop/stock"}', values: '_x5 8+60x15'}
      - {series: 'statefun_timers_waiting_seconds{job="shop", instance="c"}', values: '0x4 8+60x15'}
    alert_rule_test:
      - {eval_time: 4m, alertname: StatefunAddressHoldsOthers, exp_alerts: []}
      - eval_time: 5m # the first evaluation that sees both series
        alertname: StatefunAddressHoldsOthers
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, function: shop/pay}
            exp_annotations:
              summary: 'shop: an address of shop/pay holds others'
              description: 'Timers, expiry or records of shop wait for an address of shop/pay. The command statefun-kafka status names it. The wait ends with a fix, skip, resume, onFailure or times_out.'
              runbook_url: 'docs/operate/monitor.md#an-address-holds-others'
      - {eval_time: 9m, alertname: StatefunTimersWait, exp_alerts: []}
      - {eval_time: 10m, alertname: StatefunAddressHoldsOthers, exp_alerts: []}
      - eval_time: 11m # the address has gone on, and the timers of one worker have not
        alertname: StatefunTimersWait
        exp_alerts:
          - exp_labels: {severity: warning, job: shop}
            exp_annotations:
              summary: 'shop: timers have waited for 6m 8s'
              description: 'Due timers of shop wait for earlier records, without a limit unless the module states timersWait. The command statefun-kafka status names the topic.'
              runbook_url: 'docs/operate/troubleshooting.md#the-backlog-grows'
