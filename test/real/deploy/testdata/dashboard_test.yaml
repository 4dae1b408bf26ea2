# A promtool test. TestDashboardDuringIncidents replaces each PANEL with the query that has this title and letter.
evaluation_interval: 1m
tests:
  # The selected period has 100 minutes, and the objective is 5.
  - name: a period has a failover of 20 minutes, a scrape gap of 10 minutes, and then another leader
    interval: 1m
    input_series:
      - {series: 'causeway_route_recovery_point_seconds{route="drill",instance="c1"}', values: "5x30 60+60x19 5x9 stale"}
      - {series: 'causeway_route_recovery_point_seconds{route="drill",instance="c2"}', values: "_x71 5x30"}
      - {series: 'causeway_route_recovery_point_seconds{route="good"}', values: "5x101"}
      - {series: 'causeway_route_info{route="drill",direction="reverse"}', values: "1x101"}
      - {series: 'causeway_route_info{route="unknown"}', values: "1x101"}
    promql_expr_test:
      - expr: PANEL(Worst recovery point, A)
        eval_time: 100m30s
        exp_samples:
          - {labels: '{route="drill"}', value: 1200}
          - {labels: '{route="good"}', value: 5}
          - {labels: '{route="unknown"}', value: -1}
      - expr: PANEL(Time within the RPO, A)
        eval_time: 100m30s
        exp_samples:
          - {labels: '{route="drill"}', value: 0.75}
          - {labels: '{route="good"}', value: 1}
          - {labels: '{route="unknown"}', value: -1}
      - expr: PANEL(Time without data, A)
        eval_time: 100m30s
        exp_samples:
          - {labels: '{route="drill"}', value: 600}
          - {labels: '{route="good"}', value: 0}
          - {labels: '{route="unknown"}', value: 6000}

  - name: the lag includes a partition without a worker, and omits a route without a source
    interval: 1h
    input_series:
      - {series: 'causeway_lag_records{route="a",topic="orders",partition="0"}', values: "1"}
      - {series: 'causeway_controller_lag_records{route="a",topic="orders",partition="0"}', values: "20"}
      - {series: 'causeway_controller_lag_records{route="a",topic="orders",partition="1"}', values: "300"}
      - {series: 'causeway_controller_lag_records{route="a"}', values: "4000"} # the partitions that are being copied
      - {series: 'causeway_lag_records{route="b",topic="orders",partition="0"}', values: "0"}
      - {series: 'causeway_conditions{route="b",condition="source_unreachable"}', values: "1"}
    promql_expr_test:
      - expr: PANEL(Lag, A)
        exp_samples: [{labels: '{route="a",topic="orders"}', value: 301}]

  - name: a loss stays visible for a day, also if it preceded the first scrape of a process that has stopped
    interval: 1h
    input_series:
      - {series: 'causeway_events_total{route="old",type="range_skipped"}', values: "0 1+0x29"}
      - {series: 'causeway_events_total{route="stopped",type="range_skipped"}', values: "_x20 2 2"}
      - {series: 'causeway_error_events_total{route="recent",type="target_changed"}', values: "5+0x20 6+0x9"}
    promql_expr_test:
      - expr: PANEL(Loss or duplicates in 24 hours, A)
        eval_time: 30h
        exp_samples:
          - {labels: '{route="stopped",type="range_skipped"}', value: 2}
          - {labels: '{route="recent",type="target_changed"}', value: 1}
