# promtool test rules alerts_test.yaml
# Each check lists all firing alerts, so it also detects a rule that fires when it should not.
rule_files: [alerts.yaml]
evaluation_interval: 15s
group_eval_order: [causeway-routes, causeway-events, causeway-processes]

tests:
  - name: a source outage of 20 minutes that two processes see pages once
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "1 0x19 1x20"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c2",route="r"}', values: "1 0x19 1x20"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="r"}', values: "1 0x19 1x20"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="source_unreachable",code="source_unreachable",severity="error"}', values: "_ 1x19 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c2",route="r",condition="source_unreachable",code="source_unreachable",severity="error"}', values: "_ 1x19 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="status_unknown",code="partition_not_started",severity="warning"}', values: "_ 4x19 stale"}
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c1",route="r"}', values: "0+60x20 0x20"}
    promql_expr_test:
      - eval_time: 1m15s
        expr: &firing count by (alertname, route, condition, type, reason) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="CausewayRouteError",route="r",condition="source_unreachable"}', value: 1}
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRouteError",route="r",condition="source_unreachable"}', value: 1}
          - {labels: '{alertname="CausewayRecoveryPointHigh",route="r"}', value: 1}
      - eval_time: 22m
        expr: *firing
        exp_samples: []
      - eval_time: 35m
        expr: *firing
        exp_samples: []
    alert_rule_test:
      - eval_time: 2m
        alertname: CausewayRouteError
        exp_alerts:
          - exp_labels: {job: causeway, route: r, condition: source_unreachable, severity: critical}
            exp_annotations:
              summary: "Route r has the error source_unreachable."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#source_unreachable

  - name: a slow start, a rebalance and a rolling restart raise nothing
    interval: 15s
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "0x7 1x11 0 1x9 0x3 stale"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="r"}', values: "0x7 1x11 0 1x9 0x3 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="process_missing",code="no_leader",severity="warning"}', values: "1 1 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="process_missing",code="no_worker",severity="warning"}', values: "_ _ 1 1 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="status_unknown",code="partition_draining",severity="warning"}', values: "_x20 3 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="status_unknown",code="draining",severity="warning"}', values: "_x31 1x3 stale"}
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c1",route="r"}', values: "_x8 5x26 stale"}
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c2",route="r"}', values: "_x36 5x60"}
      - {series: 'up{job="causeway",instance="c1"}', values: "1x34 0 0 stale"}
      - {series: 'up{job="causeway",instance="c2"}', values: "_x30 0 1x60"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c2",route="r"}', values: "_x32 0x3 1x60"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c2",route="r"}', values: "_x32 0x3 1x60"}
      - {series: 'causeway_conditions{job="causeway",instance="c2",route="r",condition="process_missing",code="worker_unresponsive",severity="warning"}', values: "_x34 1 1 stale"}
    promql_expr_test:
      - eval_time: 20m
        expr: *firing
        exp_samples: []
      - eval_time: 20m
        expr: max_over_time(ALERTS{alertstate="firing"}[20m])
        exp_samples: []

  - name: a route has no worker
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "0x30"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="process_missing",code="no_worker",severity="warning"}', values: "1 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="process_missing",code="no_worker",severity="error"}', values: "_ 1x29"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="status_unknown",code="partition_not_started",severity="warning"}', values: "4x30"}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 1m15s
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRouteError",route="r",condition="process_missing"}', value: 1}

  - name: a route fails over and is then retired, while its worker still sees the source as unreachable
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_info{job="causeway",instance="c1",route="r"}', values: "1x60"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "0x19 1x40"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="r"}', values: "0x19 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="failed_over",code="failed_over",severity="warning"}', values: "1x19 stale"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="promoted",code="retired",severity="info"}', values: "_x20 1x40"}
      - {series: 'causeway_conditions{job="causeway",instance="w1",route="r",condition="source_unreachable",code="source_unreachable",severity="error"}', values: "1x60"}
      - {series: 'causeway_conditions{job="causeway",instance="w1",route="r",condition="status_unknown",code="worker_view",severity="info"}', values: "1x60"}
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c1",route="r"}', values: "0+60x19 stale"}
    promql_expr_test:
      - eval_time: 15s
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayFailedOver",route="r",condition="failed_over"}', value: 1}
      - eval_time: 19m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayFailedOver",route="r",condition="failed_over"}', value: 1}
      - eval_time: 21m
        expr: *firing
        exp_samples: []
      - eval_time: 50m
        expr: *firing
        exp_samples: []

  - name: an error of one deployment does not hide a warning of a route with the same name in another
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "0x30"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="paused",code="route_paused",severity="warning"}', values: "1x30"}
      - {series: 'causeway_route_healthy{job="causeway-2",instance="c1",route="r"}', values: "0x30"}
      - {series: 'causeway_conditions{job="causeway-2",instance="c1",route="r",condition="partition_halted",code="acl_missing",severity="error"}', values: "2x30"}
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRouteError",route="r",condition="partition_halted"}', value: 1}
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRouteError",route="r",condition="partition_halted"}', value: 1}
          - {labels: '{alertname="CausewayRouteWarning",route="r",condition="paused"}', value: 1}

  - name: a cutover does not finish
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "1x30"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="cutover_in_progress",code="cutover_in_progress",severity="info"}', values: "1x30"}
    promql_expr_test:
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRouteWarning",route="r",condition="cutover_in_progress"}', value: 1}

  - name: a warning comes and goes
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="cluster_degraded",code="target_failing",severity="warning"}', values: "1 1 1 stale 1 1 1 stale 1 1 1 stale 1 1 1 stale"}
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRouteUnhealthy",route="r"}', value: 1}

  - name: healthy routes are not ready for a failover, with and without a condition
    interval: 1m
    input_series:
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c1",route="r"}', values: "5x30"}
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c1",route="s"}', values: "5x30"}
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "1x30"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="r"}', values: "0x30"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="group_not_selected",code="group_not_selected",failover="not ready",severity="info"}', values: "3x30"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="lagging",code="throttled",severity="info"}', values: "1x30"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="s"}', values: "1x30"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="s"}', values: "0x30"}
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayFailoverNotReady",route="r",condition="group_not_selected"}', value: 1}
          - {labels: '{alertname="CausewayFailoverNotReady",route="s"}', value: 1}

  - name: a wave is promoted on purpose, and the remaining topics later fall behind
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "1x30"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="r"}', values: "1x30"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="promoted",severity="info"}', values: "1x30"}
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c1",route="r"}', values: "0+60x30"}
      - {series: 'causeway_recovery_point_seconds{job="causeway",instance="c1",route="r",topic="a"}', values: "0x19 400x10"}
    promql_expr_test:
      - eval_time: 15m
        expr: *firing
        exp_samples: []
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRecoveryPointHigh",route="r"}', value: 1}
          - {labels: '{alertname="CausewayRouteLagging",route="r"}', value: 1}

  - name: a route with only copy-only topics has no readiness, but a recovery point
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "1x30"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="r"}', values: "NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",severity="info",condition="copy_only",code="copy_only"}', values: "1x30"}
      - {series: 'causeway_route_recovery_point_seconds{job="causeway",instance="c1",route="r"}', values: "0x19 400x10"}
    promql_expr_test:
      - eval_time: 15m
        expr: *firing
        exp_samples: []
      - eval_time: 22m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRecoveryPointHigh",route="r"}', value: 1}

  - name: the recovery point stays unknown
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "1x30"}
      - {series: 'causeway_route_failover_ready{job="causeway",instance="c1",route="r"}', values: "1x30"}
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples: []
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRecoveryPointUnknown",route="r"}', value: 1}

  - name: records are skipped, also by a process before its first scrape
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_events_total{job="causeway",instance="c1",route="r",type="range_skipped"}', values: "0x19 1x40"}
      - {series: 'causeway_events_total{job="causeway",instance="c2",route="s",type="range_skipped"}', values: "_x20 1x40"}
    promql_expr_test:
      - eval_time: 19m
        expr: *firing
        exp_samples: []
      - eval_time: 22m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRecordsLost",route="r",type="range_skipped"}', value: 1}
          - {labels: '{alertname="CausewayRecordsLost",route="s",type="range_skipped"}', value: 1}
      - eval_time: 40m
        expr: *firing
        exp_samples: []

  - name: old events do not fire again when their series return after a gap, but a new event does
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_events_total{job="causeway",instance="c1",route="r",type="range_skipped"}', values: "0x4 1x24 stale _x29 1x20"}
      - {series: 'causeway_events_total{job="causeway",instance="c1",route="r",type="source_diverged"}', values: "0x4 1x24 stale _x29 1x20"}
      - {series: 'causeway_error_events_total{job="causeway",instance="c1",route="r",type="target_changed"}', values: "0x4 1x24 stale _x29 1x20"}
      - {series: 'causeway_events_total{job="causeway",instance="c1",route="s",type="range_skipped"}', values: "0x4 1x24 stale _x29 2x20"}
    promql_expr_test:
      - eval_time: 65m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRecordsLost",route="s",type="range_skipped"}', value: 1}

  - name: the target loses records, which halts one route and not the other
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_healthy{job="causeway",instance="c1",route="r"}', values: "1x19 0x4 1x30"}
      - {series: 'causeway_conditions{job="causeway",instance="c1",route="r",condition="data_loss",code="target_lost_records",severity="error"}', values: "_x20 1x4 stale"}
      - {series: 'causeway_error_events_total{job="causeway",instance="c1",route="r",type="target_changed"}', values: "0x19 1x40"}
      - {series: 'causeway_error_events_total{job="causeway",instance="c1",route="s",type="target_changed"}', values: "0x19 1x40"}
    promql_expr_test:
      - eval_time: 22m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRouteError",route="r",condition="data_loss"}', value: 1}
          - {labels: '{alertname="CausewayRecordsLost",route="s",type="target_changed"}', value: 1}
      - eval_time: 30m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayRecordsLost",route="s",type="target_changed"}', value: 1}
      - eval_time: 37m
        expr: *firing
        exp_samples: []

  - name: duplicates are possible, and the spill is full
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_events_total{job="causeway",instance="c1",route="r",type="duplicates_possible"}', values: "0x19 1x40"}
      - {series: 'causeway_events_total{job="causeway",instance="c2",route="r",type="disk_full"}', values: "_x20 1x40"}
      - {series: 'causeway_events_total{job="causeway",instance="c1",route="r",type="worker_joined"}', values: "0+1x60"}
    promql_expr_test:
      - eval_time: 19m
        expr: *firing
        exp_samples: []
      - eval_time: 21m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayDataAtRisk",route="r",type="duplicates_possible"}', value: 1}
          - {labels: '{alertname="CausewayDataAtRisk",route="r",type="disk_full"}', value: 1}
      - eval_time: 40m
        expr: *firing
        exp_samples: []

  - name: only a worker is scraped
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_route_info{job="causeway",instance="c1",route="r"}', values: "1x30"}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayAbsent",route="r"}', value: 1}

  - name: nothing is scraped
    interval: 1m
    input_series:
      - {series: 'up{job="node",instance="c1"}', values: "1x30"}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayAbsent"}', value: 1}

  - name: all processes are down
    interval: 1m
    input_series:
      - {series: 'up{job="causeway",instance="c1"}', values: "0x30"}
      - {series: 'up{job="causeway",instance="c2"}', values: "0x30"}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayAbsent"}', value: 1}

  - name: all processes of another deployment are down
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'up{job="causeway",instance="c1"}', values: "1x30"}
      - {series: 'up{job="causeway-2",instance="c1"}', values: "0x30"}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayAbsent"}', value: 1}

  - name: the gateways go down one after the other
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'up{job="causeway",instance="c1"}', values: "1x30"}
      - {series: 'up{job="causeway",instance="g1"}', values: "1 0x30"}
      - {series: 'causeway_gateway_brokers{job="causeway",instance="g1",route="r"}', values: "3 stale"}
      - {series: 'up{job="causeway",instance="g2"}', values: "1x9 0x20"}
      - {series: 'causeway_gateway_brokers{job="causeway",instance="g2",route="r"}', values: "3x9 stale"}
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayProcessWarning",reason="down"}', value: 1}
      - eval_time: 13m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayProcessWarning",reason="down"}', value: 1}
          - {labels: '{alertname="CausewayAbsent",route="gateway"}', value: 1}

  - name: processes have problems that the verdict does not show
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_state_free_bytes{job="causeway",instance="c1",route="r"}', values: "5e7x30"}
      - {series: 'process_start_time_seconds{job="causeway",instance="c1"}', values: "0+60x30"}
      - {series: 'causeway_route_running{job="causeway",instance="c1",route="r"}', values: "0x30"}
      - {series: 'causeway_routes_incomplete{job="causeway",instance="c1",route="r"}', values: "1x30"}
      - {series: 'causeway_controller_job_errors_total{job="causeway",instance="c1",route="r",task="backup"}', values: "0+1x30"}
      - {series: 'causeway_server_certificate_expiry_seconds{job="causeway",instance="c1",route="r"}', values: "86400x30"}
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayDiskFull"}', value: 1}
          - {labels: '{alertname="CausewayProcessWarning",reason="restarts"}', value: 1}
          - {labels: '{alertname="CausewayProcessWarning",reason="route_failed"}', value: 1}
          - {labels: '{alertname="CausewayProcessWarning",reason="routes_incomplete"}', value: 1}
          - {labels: '{alertname="CausewayProcessWarning",reason="backup_failed"}', value: 1}
          - {labels: '{alertname="CausewayProcessWarning",reason="api_certificate_expiring"}', value: 1}

  - name: a gateway takes part in a short switch, and later loses contact during a hold
    interval: 15s
    input_series:
      - {series: 'causeway_build_info{job="causeway",instance="c1",route="r"}', values: "1x200"}
      - {series: 'causeway_gateway_holding{job="causeway",instance="g1",route="r"}', values: "0 1 1 0x36 1x40"}
      - {series: 'causeway_gateway_last_contact_timestamp_seconds{job="causeway",instance="g1",route="r"}', values: "0+15x40 600x40"}
    promql_expr_test:
      - {eval_time: 30s, expr: *firing, exp_samples: []}
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - eval_time: 12m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayGatewayHolding"}', value: 1}
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CausewayGatewayHolding"}', value: 1}
          - {labels: '{alertname="CausewayGatewayNoContact"}', value: 1}
