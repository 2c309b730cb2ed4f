# Alerts for statefun-kafka. The runbook of each is a section of the manual: what it means, how to see more, what to do.
#
# Any job name works: an alert is of one application, which is one job. With the Prometheus operator, put "groups" into the spec of a
# PrometheusRule.
groups:
  - name: statefun-kafka
    rules:
      - alert: StatefunPartitionsDown
        # The number is remembered for 6 hours after the last worker has gone.
        expr: |
          (
            max by (namespace, job) (statefun_application_partitions)
            or max by (namespace, job) (last_over_time(statefun_application_partitions[6h]))
          ) - (
            sum by (namespace, job) (statefun_worker_partitions{stage="running"})
            or 0 * max by (namespace, job) (last_over_time(statefun_application_partitions[6h]))
          ) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $value }} partitions do not run'
          description: 'No worker of {{ $labels.job }} runs {{ $value }} of its partitions. Their records are not processed until a worker has taken them over.'
          runbook_url: docs/operate/troubleshooting.md#partitions-are-not-running
      - alert: StatefunNothingCommitted
        expr: max by (namespace, job, instance) (statefun_worker_uncommitted_seconds) > 10
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: worker {{ $labels.instance }} commits nothing'
          description: 'Worker {{ $labels.instance }} of {{ $labels.job }} has waited for {{ $value | humanizeDuration }} for Kafka to commit a transaction. Until then it writes no output.'
          runbook_url: docs/operate/troubleshooting.md#no-output-appears
      - alert: StatefunRecordsLost
        # Without last_over_time a gap in the metrics would look like a new loss an hour later.
        expr: |
          sum by (namespace, job, topic) (
            statefun_worker_truncated_logs_total
              - (last_over_time(statefun_worker_truncated_logs_total[6h] offset 1h) or 0 * statefun_worker_truncated_logs_total)
          ) > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: Kafka has lost records of {{ $labels.topic }}'
          description: 'Kafka has lost records of the topic {{ $labels.topic }} that {{ $labels.job }} had processed. What was written since then may be missing too.'
          runbook_url: docs/operate/troubleshooting.md#kafka-has-lost-records
      - alert: StatefunEndpointDown
        # One address is enough if no connection is made. If the functions answer with errors, it takes several: the open circuit. A circuit
        # closes when a call succeeds, so one that nobody needs can stay open.
        expr: |
          max by (namespace, job, endpoint) (
            statefun_invoker_circuit_state{state="open"} == 1
              and on (namespace, job, instance, endpoint) max_over_time(statefun_endpoint_ready_addresses[5m]) > 0
            or on (namespace, job, instance, endpoint)
              increase(statefun_invoker_connection_attempts_total[3m]) > 0
              unless on (namespace, job, instance, endpoint) increase(statefun_invoker_connections_opened_total[3m]) > 0
          ) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the functions {{ $labels.endpoint }} do not answer'
          description: '{{ $labels.job }} cannot reach the endpoint of {{ $labels.endpoint }}. The inputs of these functions wait, and nothing is lost.'
          runbook_url: docs/operate/troubleshooting.md#a-function-is-down
      - alert: StatefunAddressesFail
        expr: max by (namespace, job, function) (statefun_function_failing_seconds) > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.function }} has failed for {{ $value | humanizeDuration }}'
          description: 'An address of the function {{ $labels.function }} of {{ $labels.job }} has failed for {{ $value | humanizeDuration }}. Its inputs wait and are tried again. The command status shows whether it holds others.'
          runbook_url: docs/operate/troubleshooting.md#a-message-fails
      - alert: StatefunAddressHoldsOthers
        # The address and what waits for it may be on different workers. Both series begin after 8 s, so the rule needs no "for".
        expr: |
          max by (namespace, job, function) (statefun_function_holding_seconds)
            and max by (namespace, job, function) (statefun_function_awaited_seconds)
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: an address of {{ $labels.function }} holds others'
          description: 'Timers, expiry or records of {{ $labels.job }} wait for an address of {{ $labels.function }}. The command statefun-kafka status names it. The wait ends with a fix, skip, resume, onFailure or times_out.'
          runbook_url: docs/operate/monitor.md#an-address-holds-others
      - alert: StatefunTimersWait
        # For the waits that no address explains, as for a partition that cannot be read.
        expr: |
          max by (namespace, job) (statefun_timers_waiting_seconds) > 60
            unless on (namespace, job) (
              max by (namespace, job, function) (statefun_function_holding_seconds)
                and max by (namespace, job, function) (statefun_function_awaited_seconds)
            )
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: timers have waited for {{ $value | humanizeDuration }}'
          description: 'Due timers of {{ $labels.job }} wait for earlier records, without a limit unless the module states timersWait. The command statefun-kafka status names the topic.'
          runbook_url: docs/operate/troubleshooting.md#the-backlog-grows
      - alert: StatefunInputsWait
        expr: |
          max by (namespace, job, function) (statefun_function_oldest_input_seconds) > 600
            unless max by (namespace, job, function) (statefun_function_failing_addresses) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: inputs of {{ $labels.function }} wait for {{ $value | humanizeDuration }}'
          description: 'The oldest input of the function {{ $labels.function }} of {{ $labels.job }} has waited for {{ $value | humanizeDuration }}, and no address of the function fails.'
          runbook_url: docs/operate/troubleshooting.md#the-backlog-grows
      - alert: StatefunDeadLetters
        expr: round(sum by (namespace, job) (increase(statefun_worker_dead_letters_total[10m]))) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} records were dead-lettered'
          description: '{{ $labels.job }} wrote {{ $value | humanize }} records to its dead-letter topic in the last 10 minutes. They are not processed unless you replay them.'
          runbook_url: docs/operate/troubleshooting.md#dead-letters
      - alert: StatefunWorkflowRunsFail
        # A series begins with the first run that ends, and increase() does not see its first value.
        expr: >-
          round(sum by (namespace, job, function) (
          (max_over_time(statefun_workflow_unexpected_failures_total[10m]) unless statefun_workflow_unexpected_failures_total offset 10m)
          or increase(statefun_workflow_unexpected_failures_total[10m]))) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} runs of {{ $labels.function }} have failed'
          description: '{{ $value | humanize }} runs of the workflow {{ $labels.function }} of {{ $labels.job }} have failed in the last 10 minutes. They do not run again unless you retry them.'
          runbook_url: docs/operate/workflows.md#a-run-has-failed
      - alert: StatefunFunctionNotServed
        expr: sum by (namespace, job) (statefun_worker_unserved_addresses) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: no endpoint serves the function of {{ $value }} addresses'
          description: '{{ $labels.job }} has inputs for {{ $value }} addresses whose function no endpoint of the module serves. They are kept.'
          runbook_url: docs/operate/troubleshooting.md#the-backlog-grows
      - alert: StatefunDiskForInputsFull
        expr: |
          max by (namespace, job) (
              max by (namespace, job, instance) (statefun_worker_pending_bytes)
              / max by (namespace, job, instance) (statefun_worker_pending_limit_bytes)
            ) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: waiting inputs fill {{ $value | humanizePercentage }} of limits.pending'
          description: 'Waiting inputs of a partition of {{ $labels.job }} fill {{ $value | humanizePercentage }} of their place on disk. When it is full, the partition reads no more records, or writes them to the dead-letter topic if the module says so.'
          runbook_url: docs/operate/troubleshooting.md#the-backlog-grows
      - alert: StatefunWorkerUnstable
        expr: round(sum by (namespace, job, instance) (increase(statefun_worker_losses_total[30m]))) > 2
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: worker {{ $labels.instance }} keeps losing its partitions'
          description: 'Worker {{ $labels.instance }} of {{ $labels.job }} lost all its partitions {{ $value | humanize }} times in the last 30 minutes. Nothing is lost, but processing stops for seconds each time.'
          runbook_url: docs/operate/troubleshooting.md#partitions-are-not-running
      # A step may take minutes to fail. Losses and refusals count only while they go on, because a deployment has some.
      - alert: StatefunStepFails
        expr: |
          sum by (namespace, job, step) (increase(statefun_step_attempts_total{outcome="error"}[15m])) >= 3
              unless sum by (namespace, job, step) (increase(statefun_step_attempts_total{outcome=~"succeeded|failed"}[15m])) > 0
            or sum by (namespace, job, step) (increase(statefun_step_attempts_total{outcome=~"error|refused|lost|unreachable"}[3m])) > 0
              unless sum by (namespace, job, step) (increase(statefun_step_attempts_total{outcome=~"succeeded|failed"}[3m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.step }} only fails'
          description: 'The attempts of {{ $labels.step }} in {{ $labels.job }} fail, are lost or are refused, and none has a result. Its runs wait or fail. The command status has the last error.'
          runbook_url: docs/reference/workflows.md#steps-in-production
      # A healthy step, or its queue, may be of any age.
      - alert: StatefunOtherClusterAway
        expr: |
          max by (namespace, job, ingress) (statefun_worker_ingress_waits) > 0
            or max by (namespace, job, target) (statefun_outbox_oldest_row_age_seconds) > 300
              unless on (namespace, job, target) label_replace(statefun_step_attempts_total, "target", "$1", "step", "(.+)")
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ with $labels.ingress }}ingress {{ . }}{{ end }}{{ with $labels.target }}egress {{ . }}{{ end }} waits for its cluster'
          description: 'The cluster of {{ with $labels.ingress }}the ingress {{ . }}{{ end }}{{ with $labels.target }}the egress {{ . }}{{ end }} does not answer {{ $labels.job }}. Records wait, and nothing is lost.'
          runbook_url: docs/operate/troubleshooting.md#no-output-appears
