# Alert rules for Causeway. docs/reference/metrics.md describes the metrics, and docs/reference/runbook.md describes each alert and each condition.
#
# The rules have no health check of their own. They read the verdict that `causeway status` shows. Routes of different
# deployments may have the same name, so each deployment needs its own scrape job, whose name starts with "causeway".
# Each direction of a route has its own verdict. Only the reverse direction has the label direction.
# The Helm chart replaces the thresholds (prometheusRule.thresholds), so they must be plain integers.
groups:
  # The order matters: a rule that reads ALERTS sees the results of the rules before it.
  - name: causeway-routes
    rules:
      # Conditions count only if their process also exports the verdict. A worker alone cannot know, for example, that
      # its unreachable source has been retired. A fault that Kafka can repair by itself, such as the loss of one broker,
      # becomes an error only after 50 seconds, so the rules need no long delay of their own.
      - alert: CausewayRouteError
        expr: >-
          max by (job, route, direction, condition) (causeway_conditions{severity="error"}
          and on (job, instance, route, direction) causeway_route_healthy)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }}{{ with $labels.direction }} ({{ . }} direction){{ end }} has the error {{ $labels.condition }}."
          runbook_url: "https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#{{ $labels.condition }}"
      - alert: CausewayFailedOver
        expr: max by (job, route, direction, condition) (causeway_conditions{condition="failed_over"} and on (job, instance, route, direction) causeway_route_healthy)
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }}{{ with $labels.direction }} ({{ . }} direction){{ end }} has failed over. New records are not replicated."
          runbook_url: "https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#{{ $labels.condition }}"
      - alert: CausewayRouteWarning
        expr: >-
          max by (job, route, direction, condition) (
          (causeway_conditions{severity="warning",condition!="failed_over"} or causeway_conditions{condition="cutover_in_progress"})
          and on (job, instance, route, direction) causeway_route_healthy)
          unless on (job, route, direction) ALERTS{alertname="CausewayRouteError",alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }}{{ with $labels.direction }} ({{ . }} direction){{ end }} has had the condition {{ $labels.condition }} for 5 minutes."
          runbook_url: "https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#{{ $labels.condition }}"
      # This rule catches a route whose conditions alternate or come and go, so that no rule above fires.
      - alert: CausewayRouteUnhealthy
        expr: >-
          min by (job, route, direction) (avg_over_time(causeway_route_healthy[5m]) and causeway_route_healthy) < 0.5
          unless on (job, route, direction)
          ALERTS{alertname=~"CausewayRouteError|CausewayFailedOver|CausewayRouteWarning",alertstate="firing"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }}{{ with $labels.direction }} ({{ . }} direction){{ end }} has been unhealthy for most of the last 10 minutes."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewayrouteunhealthy
      # An unhealthy route has one of the alerts above. The label failover is empty if a condition has no effect on it.
      - alert: CausewayFailoverNotReady
        expr: >-
          (max by (job, route, direction, condition) (causeway_conditions{severity="info",failover!=""}
          and on (job, instance, route, direction) causeway_route_failover_ready == 0)
          or on (job, route, direction) min by (job, route, direction) (causeway_route_failover_ready) == 0)
          unless on (job, route, direction) causeway_route_healthy == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }}{{ with $labels.direction }} ({{ . }} direction){{ end }} is healthy, but a failover would not cover everything{{ with $labels.condition }}: {{ . }}{{ end }}."
          runbook_url: "https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#{{ or $labels.condition \"causewayfailovernotready\" }}"
      # Replace 300 with your recovery point objective in seconds. The route's metric also grows for the topics that a
      # promote has moved on purpose, so the metric of the topics replaces it then, and while it is unknown.
      - alert: CausewayRecoveryPointHigh
        expr: >-
          (max by (job, route) (causeway_route_recovery_point_seconds) unless on (job, route) causeway_conditions{condition="promoted"}
          or max by (job, route) (causeway_recovery_point_seconds)) > 300
          unless on (job, route) causeway_conditions{condition="failed_over"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "If the source of route {{ $labels.route }} were lost now, the records of the last {{ $value | humanizeDuration }} could be lost."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewayrecoverypointhigh
      # A high recovery point pages unless an error has already paged.
      - alert: CausewayRouteLagging
        expr: >-
          max by (job, route) (ALERTS{alertname="CausewayRecoveryPointHigh",alertstate="firing"})
          unless on (job, route) ALERTS{alertname="CausewayRouteError",alertstate="firing"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} exceeds its recovery point objective, and no error explains it."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewayroutelagging
      # A route that has ended has no failover readiness.
      - alert: CausewayRecoveryPointUnknown
        expr: >-
          group by (job, route) (causeway_route_failover_ready) unless on (job, route) causeway_route_recovery_point_seconds
          unless on (job, route) causeway_conditions{condition="failed_over"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The recovery point of route {{ $labels.route }} is unknown. Any number of records may be missing from the standby."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewayrecoverypointunknown

  # These alerts report events after which the route may be healthy again. increase() misses the events that were
  # counted before the first scrape of a series, or during a gap in it. The rules therefore also compare a counter with
  # the last value that it had 15 minutes ago or earlier.
  - name: causeway-events
    rules:
      # If the loss has halted a partition, CausewayRouteError has already paged.
      - alert: CausewayRecordsLost
        expr: >-
          sum by (job, route, direction, type) (increase(causeway_events_total{type="range_skipped"}[15m]) > 0
          or (causeway_events_total{type="range_skipped"}
          unless causeway_events_total{type="range_skipped"} == last_over_time(causeway_events_total{type="range_skipped"}[1d] offset 15m))) > 0
          or (sum by (job, route, direction, type) (increase(causeway_error_events_total{type="target_changed"}[15m]) > 0
          or (causeway_error_events_total{type="target_changed"}
          unless causeway_error_events_total{type="target_changed"} == last_over_time(causeway_error_events_total{type="target_changed"}[1d] offset 15m))) > 0
          unless on (job, route, direction) max_over_time(ALERTS{alertname="CausewayRouteError",alertstate="firing",condition="data_loss"}[15m]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }}{{ with $labels.direction }} ({{ . }} direction){{ end }} reported {{ $labels.type }}. The target lacks records of the source."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewayrecordslost
      - alert: CausewayDataAtRisk
        expr: >-
          sum by (job, route, direction, type) (
          increase(causeway_events_total{type=~"duplicates_possible|foreign_writer|source_diverged|topic_recreated|disk_full|spill_failed|spill_corrupt|spill_set_aside"}[15m]) > 0
          or (causeway_events_total{type=~"duplicates_possible|foreign_writer|source_diverged|topic_recreated|disk_full|spill_failed|spill_corrupt|spill_set_aside"}
          unless causeway_events_total == last_over_time(causeway_events_total[1d] offset 15m))) > 0
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }}{{ with $labels.direction }} ({{ . }} direction){{ end }} reported {{ $labels.type }}. The target may differ from the source."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewaydataatrisk

  - name: causeway-processes
    rules:
      # The four parts: a route without a controller, all gateways down, all processes down, and no scrape targets.
      - alert: CausewayAbsent
        expr: >-
          (count by (job, route, direction) (causeway_route_info) unless on (job, route, direction) causeway_route_healthy)
          or count by (job, route) (label_replace((max_over_time(causeway_gateway_brokers[1d]) and on (job, instance) up == 0)
          unless on (job, route) causeway_gateway_brokers, "route", "gateway", "", ""))
          or on (job) max by (job) (up{job=~"causeway.*"}) == 0
          or on () absent(causeway_build_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no status of {{ with $labels.route }}route {{ . }}{{ else }}Causeway{{ end }}. Either its processes have stopped or scraping is broken."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewayabsent
      - alert: CausewayDiskFull
        expr: min by (job, instance) (causeway_state_free_bytes) < 100000000
        labels: {severity: critical}
        annotations:
          summary: "The disk of the state directory on {{ $labels.instance }} is almost full. Mirroring stops if checkpoints cannot be stored."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewaydiskfull
      # These problems of one process may not show in the verdict, because the other processes do its work.
      # 1209600 seconds are 14 days.
      - alert: CausewayProcessWarning
        expr: >-
          max by (job, instance, reason) (
          label_replace(up{job=~"causeway.*"} == 0, "reason", "down", "", "")
          or label_replace(changes(process_start_time_seconds{job=~"causeway.*"}[15m]) > 2, "reason", "restarts", "", "")
          or label_replace(causeway_route_running == 0, "reason", "route_failed", "", "")
          or label_replace(causeway_routes_incomplete == 1, "reason", "routes_incomplete", "", "")
          or label_replace(increase(causeway_controller_job_errors_total{task="backup"}[15m]) > 1, "reason", "backup_failed", "", "")
          or label_replace(causeway_server_certificate_expiry_seconds < 1209600, "reason", "api_certificate_expiring", "", ""))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Process {{ $labels.instance }} has the problem {{ $labels.reason }}."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewayprocesswarning
      # A switch takes seconds. By default, a Java producer fails a record after 2 minutes (delivery.timeout.ms).
      - alert: CausewayGatewayHolding
        expr: max by (job, instance) (causeway_gateway_holding) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Gateway {{ $labels.instance }} has paused its clients for a minute, because a cutover has not finished."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewaygatewayholding
      - alert: CausewayGatewayNoContact
        expr: time() - max by (job, instance) (causeway_gateway_last_contact_timestamp_seconds) > 120
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Gateway {{ $labels.instance }} has no contact with the leader of its route. A cutover cannot move its clients."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#causewaygatewaynocontact
