# promtool test rules alerts_test.yaml
# Scenarios that query ALERTS list every firing alert, so they also detect a rule that fires when it should not.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: group sync fails for one route, and has a wrong pattern in another
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="c1"}', values: "1x30"}
      - {series: 'causeway_group_sync_age_seconds{route="r",instance="c1"}', values: "3+60x10 3x20"}
      - {series: 'causeway_group_sync_age_seconds{route="s",instance="c1"}', values: "3x30"}
      - {series: 'causeway_group_sync_unmatched_patterns{route="r",instance="c1"}', values: "1 0x29"}
      - {series: 'causeway_group_sync_unmatched_patterns{route="s",instance="c1"}', values: "1x30"}
    promql_expr_test:
      - eval_time: 8m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayGroupSyncStale"}', value: 1}
      - eval_time: 20m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayGroupPatternUnmatched"}', value: 1}

  - name: one route fails to start, one stays paused, and one has both problems briefly
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="brief",instance="c1"}', values: "1x70"}
      - {series: 'causeway_route_running{route="failed",instance="c1"}', values: "1x70"}
      - {series: 'causeway_route_running{route="failed",instance="c2"}', values: "0x10 1x59"}
      - {series: 'causeway_route_running{route="brief",instance="c1"}', values: "1x3 0 1x65"}
      - {series: 'causeway_route_paused{route="paused",instance="c1"}', values: "1x30 stale"}
      - {series: 'causeway_route_paused{route="paused",instance="c2"}', values: "_x32 1x38"}
      - {series: 'causeway_route_paused{route="brief",instance="c1"}', values: "0x20 1x49"}
    promql_expr_test:
      - eval_time: 4m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayRouteFailed"}', value: 1}
      - eval_time: 65m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayRoutePaused"}', value: 1}

  - name: a producer writes to a promoted topic for ten minutes, and the leader changes afterwards
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="c2"}', values: "1x120"}
      - {series: 'causeway_source_written_after_cutover_records{route="r",instance="c1",topic="t"}', values: "0x5 1+1x9 10x20 stale"}
      - {series: 'causeway_source_written_after_cutover_records{route="r",instance="c2",topic="t"}', values: "_x36 10x84"}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 7m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewaySourceWrittenAfterCutover"}', value: 1}
      - {eval_time: 90m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: an offset on the target blocks group sync, and a cutover does not finish
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="c1"}', values: "1x30"}
      - {series: 'causeway_group_sync_target_offset_wins_groups{route="r",instance="c1"}', values: "1x30"}
      - {series: 'causeway_cutover_running{route="r",instance="c1"}', values: "1x30"}
    promql_expr_test:
      - {eval_time: 10m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 20m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayGroupTargetOffsetWins"}', value: 1}
          - {labels: '{alertname="CausewayCutoverStalled"}', value: 1}

  - name: a healthy cluster fires no alerts
    interval: 1m
    input_series:
      - {series: 'up{job="causeway",instance="w1"}', values: "1x60"}
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x60"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="mirroring"}', values: "9x60"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="halted"}', values: "0x60"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="degraded"}', values: "0x60"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="starting"}', values: "9 0x59"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="paused"}', values: "1x60"}
      - {series: 'causeway_lag_records{route="r",instance="w1",topic="t",partition="0"}', values: "0 50 10 70 0 30 20 10 0 40 50 60 0 10 20 0 0 0 5 10 0x40"}
      - {series: 'causeway_lag_seconds{route="r",instance="w1",topic="t",partition="0"}', values: "0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 0 0 0 1 1 0x40"}
      - {series: 'causeway_controller_lag_records{route="r",instance="c1",topic="t",partition="0"}', values: "100x60"}
      - {series: 'causeway_records_total{route="r",instance="w1",topic="t"}', values: "0+100x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="range_skipped"}', values: "3x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="topic_discovered"}', values: "0+1x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="route_degraded"}', values: "2x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="route_recovered"}', values: "2x60"}
      - {series: 'causeway_commit_age_seconds{route="r",instance="w1"}', values: "5x60"}
      - {series: 'causeway_helix_suspended{route="r",instance="w1"}', values: "0x60"}
      - {series: 'causeway_controller_leader{route="r",instance="c1"}', values: "1x30 0x30"}
      - {series: 'causeway_controller_leader{route="r",instance="c2"}', values: "0x30 1x30"}
      - {series: 'causeway_workers{route="r",instance="c1"}', values: "2x30 0x30"}
      - {series: 'causeway_workers{route="r",instance="c2"}', values: "0x30 2x30"}
      - {series: 'causeway_controller_partitions{route="r",instance="c1",state="error"}', values: "0 0 3 0x57"}
      - {series: 'causeway_state_free_bytes{route="r",instance="w1"}', values: "20e9x60"}
      - {series: 'causeway_certificate_expiry_seconds{route="r",instance="w1",cluster="a"}', values: "8000000x60"}
      - {series: 'process_start_time_seconds{job="causeway",instance="w1"}', values: "5x20 900x40"}
    promql_expr_test:
      - {eval_time: 45m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}
      - {eval_time: 60m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}

  - name: data integrity events fire for 15 minutes, including the first event of a new process
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="range_skipped"}', values: "0x20 1x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="target_changed"}', values: "_x20 1x40"}
      - {series: 'causeway_error_events_total{route="r",instance="w1",type="target_changed"}', values: "_x20 1x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="source_diverged"}', values: "_x20 1x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="topic_deleted"}', values: "4x20 5x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="foreign_writer"}', values: "7x20 8x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="duplicates_possible"}', values: "0x20 1x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="disk_full"}', values: "0x20 1x40"}
      - {series: 'causeway_error_events_total{route="r",instance="w1",type="disk_full"}', values: "0x20 1x40"}
    promql_expr_test:
      - {eval_time: 19m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}
      - eval_time: 24m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayDataSkipped"}', value: 1}
          - {labels: '{alertname="CausewayTargetChanged"}', value: 1}
          - {labels: '{alertname="CausewaySourceChanged"}', value: 2}
          - {labels: '{alertname="CausewayForeignWriter"}', value: 1}
          - {labels: '{alertname="CausewayDuplicatesPossible"}', value: 1}
          - {labels: '{alertname="CausewayDiskFull"}', value: 1}
      - {eval_time: 40m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}

  - name: a raised size limit fires nothing, and spill problems fire only the spill alerts
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="target_changed"}', values: "0x20 1x40"}
      - {series: 'causeway_error_events_total{route="r",instance="w1",type="target_changed"}', values: "0x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="disk_full"}', values: "0x20 1x40"}
      - {series: 'causeway_error_events_total{route="r",instance="w1",type="disk_full"}', values: "0x60"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="spill_failed"}', values: "0x20 1x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="spill_corrupt"}', values: "0x20 1x40"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="spill_set_aside"}', values: "_x20 1x40"}
    promql_expr_test:
      - {eval_time: 19m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}
      - eval_time: 24m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewaySpillFull"}', value: 1}
          - {labels: '{alertname="CausewaySpillFails"}', value: 3}
      - {eval_time: 40m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}

  - name: one partition is halted, and others are starting or degraded
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x60"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="halted"}', values: "0x5 1x55"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="starting"}', values: "0x20 1x40"}
      - {series: 'causeway_partitions{route="r",instance="w1",state="degraded"}', values: "0x20 2x40"}
    alert_rule_test:
      - {eval_time: 6m, alertname: CausewayPartitionHalted, exp_alerts: []}
      - eval_time: 9m
        alertname: CausewayPartitionHalted
        exp_alerts:
          - exp_labels: {severity: critical, route: r, instance: w1, state: halted}
            exp_annotations:
              summary: "1 partitions of route r are halted on w1. Their records are not being mirrored, and will be lost when the source's retention deletes them."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionhalted
      - {eval_time: 25m, alertname: CausewayPartitionInTrouble, exp_alerts: []}
      - eval_time: 40m
        alertname: CausewayPartitionInTrouble
        exp_alerts:
          - exp_labels: {severity: warning, route: r, instance: w1}
            exp_annotations:
              summary: "3 partitions of route r on w1 have been starting or degraded for 10 minutes. Their records are delayed."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionintrouble

  - name: a stalled transaction and a config conflict fire, but short transactions do not
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x60"}
      - {series: 'causeway_held_back_records{route="r",instance="w1",topic="short",partition="0"}', values: "20x60"}
      - {series: 'causeway_held_back_records{route="r",instance="w1",topic="t",partition="0"}', values: "5001x20"}
      - {series: 'causeway_partitions_at_risk{route="r",instance="w1",topic="t",kind="open_transaction"}', values: "_ 1x19"}
      - {series: 'causeway_partitions_at_risk{route="r",instance="w1",topic="u",kind="config_conflict"}', values: "3x60"}
    alert_rule_test:
      - {eval_time: 2m, alertname: CausewayTransactionStalled, exp_alerts: []}
      - eval_time: 10m
        alertname: CausewayTransactionStalled
        exp_alerts:
          - exp_labels: {severity: warning, route: r, topic: t}
            exp_annotations:
              summary: "An open transaction on the source is blocking 5001 records of topic t on route r. They are not on the target, and are not counted as lag."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaytransactionstalled
      - {eval_time: 40m, alertname: CausewayTransactionStalled, exp_alerts: []}
      - eval_time: 10m
        alertname: CausewayDataAtRisk
        exp_alerts:
          - exp_labels: {severity: warning, route: r, topic: u, kind: config_conflict}
            exp_annotations:
              summary: "Topic u of route r is being mirrored, but its data on the target is at risk (config_conflict)."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydataatrisk

  - name: the recovery point of one topic grows, and that of another becomes unknown
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="c1"}', values: "1x30"}
      - {series: 'causeway_recovery_point_seconds{route="r",instance="c1",topic="t",partition="0"}', values: "0+60x20 0x10"}
      - {series: 'causeway_recovery_point_seconds{route="r",instance="c1",topic="t",partition="1"}', values: "0x30"}
      - {series: 'causeway_recovery_point_seconds{route="r",instance="c1",topic="busy",partition="0"}', values: "1x30"}
      - {series: 'causeway_recovery_point_unknown_partitions{route="r",instance="c1"}', values: "9 0x19 2x10"}
    alert_rule_test:
      - {eval_time: 7m, alertname: CausewayRecoveryPointHigh, exp_alerts: []}
      - eval_time: 10m
        alertname: CausewayRecoveryPointHigh
        exp_alerts:
          - exp_labels: {severity: critical, route: r, topic: t}
            exp_annotations:
              summary: "If the source of route r were lost now, topic t could lose the records of the last 10m 0s."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayrecoverypointhigh
    promql_expr_test:
      - eval_time: 10m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples: [{labels: '{alertname="CausewayRecoveryPointHigh"}', value: 1}]
      - eval_time: 29m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples: [{labels: '{alertname="CausewayRecoveryPointUnknown"}', value: 1}]

  - name: the target is too slow, and then accepts nothing
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x60"}
      - {series: 'causeway_lag_records{route="r",instance="w1",topic="t",partition="0"}', values: "0+600x60"}
      - {series: 'causeway_lag_seconds{route="r",instance="w1",topic="t",partition="0"}', values: "0+60x60"}
      - {series: 'causeway_lag_records{route="r",instance="w1",topic="catching-up",partition="0"}', values: "9000-100x60"}
      - {series: 'causeway_lag_seconds{route="r",instance="w1",topic="catching-up",partition="0"}', values: "0+60x60"}
      - {series: 'causeway_records_total{route="r",instance="w1",topic="t"}', values: "0+100x30 3000x30"}
      - {series: 'causeway_produce_errors_total{route="r",instance="w1",error="NOT_ENOUGH_REPLICAS"}', values: "0x30 0+5x30"}
      - {series: 'causeway_commit_age_seconds{route="r",instance="w1"}', values: "5x30 0+60x30"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="route_degraded"}', values: "0x32 1x28"}
      - {series: 'causeway_events_total{route="r",instance="w1",type="route_recovered"}', values: "0x50 1x10"}
    alert_rule_test:
      - {eval_time: 4m, alertname: CausewayLagGrows, exp_alerts: []}
      - eval_time: 20m
        alertname: CausewayLagGrows
        exp_alerts:
          - exp_labels: {severity: warning, route: r, topic: t}
            exp_annotations:
              summary: "Topic t of route r has been lagging for 20m 0s, and the lag is growing. Consumers on the target see stale data."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaylaggrows
    promql_expr_test:
      - eval_time: 20m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples: [{labels: '{alertname="CausewayLagGrows"}', value: 1}]
      - eval_time: 49m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayLagGrows"}', value: 1}
          - {labels: '{alertname="CausewayNothingArrives"}', value: 1}
          - {labels: '{alertname="CausewayProduceErrors"}', value: 1}
          - {labels: '{alertname="CausewayCommitOld"}', value: 1}
          - {labels: '{alertname="CausewayRouteDegraded"}', value: 1}
      - {eval_time: 55m, expr: 'ALERTS{alertstate="firing",alertname="CausewayRouteDegraded"}', exp_samples: []}

  - name: both workers fail in turn, leaving partitions in ERROR or unassigned
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x90"}
      - {series: 'up{job="causeway",instance="w2"}', values: "1x10 0x80"}
      - {series: 'causeway_controller_leader{route="r",instance="c1"}', values: "1x90"}
      - {series: 'causeway_workers{route="r",instance="c1"}', values: "2x10 1x30 0x50"}
      - {series: 'causeway_controller_partitions{route="r",instance="c1",state="error"}', values: "0x40 2x50"}
      - {series: 'causeway_controller_lag_records{route="r",instance="c1",topic="t",partition="0"}', values: "5x90"}
      - {series: 'causeway_lag_records{route="r",instance="w1",topic="t",partition="0"}', values: "0x40 stale"}
      - {series: 'causeway_controller_job_errors_total{route="r",instance="c1",task="lag"}', values: "0x40 0+1x50"}
    promql_expr_test:
      - eval_time: 20m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayWorkerLost"}', value: 1}
          - {labels: '{alertname="CausewayDown"}', value: 1}
      - eval_time: 65m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayWorkerLost"}', value: 1}
          - {labels: '{alertname="CausewayDown"}', value: 1}
          - {labels: '{alertname="CausewayNoWorker"}', value: 1}
          - {labels: '{alertname="CausewayPartitionInError"}', value: 1}
          - {labels: '{alertname="CausewayPartitionUnmirrored"}', value: 1}
          - {labels: '{alertname="CausewayControllerTaskFails"}', value: 1}

  - name: a rolling upgrade that starts each new worker first loses no worker
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="c1"}', values: "1x60"}
      - {series: 'causeway_controller_leader{route="r",instance="c1"}', values: "1x60"}
      - {series: 'causeway_workers{route="r",instance="c1"}', values: "3x20 4x3 3x35"}
    promql_expr_test:
      - eval_time: 45m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples: []

  - name: ZooKeeper is unreachable and there is no leader
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x60"}
      - {series: 'causeway_controller_leader{route="r",instance="c1"}', values: "1x10 0x50"}
      - {series: 'causeway_controller_leader{route="r",instance="c2"}', values: "0x60"}
      - {series: 'causeway_workers{route="r",instance="c1"}', values: "2x10 0x50"}
      - {series: 'causeway_helix_suspended{route="r",instance="w1"}', values: "0x10 1x50"}
      - {series: 'causeway_workers{route="new",instance="c3"}', values: "0x60"}
    promql_expr_test:
      - eval_time: 20m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayNoLeader"}', value: 2}
          - {labels: '{alertname="CausewaySuspended"}', value: 1}

  - name: config sync is blocked and ACL sync fails, but withheld ACLs and a long interval are normal
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="c1"}', values: "1x30"}
      - {series: 'causeway_sync_age_seconds{route="r",instance="c1",kind="acls"}', values: "0+60x30"}
      - {series: 'causeway_sync_failures_total{route="r",instance="c1",kind="acls"}', values: "0+2x30"}
      - {series: 'causeway_sync_age_seconds{route="r",instance="c1",kind="configs"}', values: "0+60x30"}
      - {series: 'causeway_sync_failures_total{route="r",instance="c1",kind="configs"}', values: "0x30"}
      - {series: 'causeway_sync_pending_changes{route="r",instance="c1",kind="configs",status="blocked"}', values: "2x30"}
      - {series: 'causeway_sync_pending_changes{route="r",instance="c1",kind="acls",status="withheld"}', values: "9x30"}
    promql_expr_test:
      - eval_time: 5m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples: []
      - eval_time: 15m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewaySyncStale"}', value: 1}
          - {labels: '{alertname="CausewaySyncBlocked"}', value: 1}
  - name: expiring certificates, a full disk, restarts and missing metrics
    interval: 1m
    input_series:
      - {series: 'causeway_build_info{route="r",instance="w1"}', values: "1x20 stale"}
      - {series: 'causeway_state_free_bytes{route="r",instance="w1"}', values: "20e9x10 50e6x10"}
      - {series: 'causeway_certificate_expiry_seconds{route="r",instance="w1",cluster="sjc1"}', values: "86400x60"}
      - {series: 'causeway_server_certificate_expiry_seconds{route="r",instance="w1"}', values: "172800x60"}
      - {series: 'process_start_time_seconds{job="causeway",instance="w1"}', values: "0+60x12 720x10"}
    alert_rule_test:
      - eval_time: 5m
        alertname: CausewayCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, route: r, instance: w1, cluster: sjc1}
            exp_annotations:
              summary: "The certificate of w1 for sjc1 expires in 1d 0h 0m 0s. After that, connections that use it will be rejected."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycertificateexpires
          - exp_labels: {severity: warning, route: r, instance: w1}
            exp_annotations:
              summary: "The certificate of w1 for its API expires in 2d 0h 0m 0s. After that, connections that use it will be rejected."
              runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycertificateexpires
    promql_expr_test:
      - eval_time: 15m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayCertificateExpires"}', value: 2}
          - {labels: '{alertname="CausewayDiskFull"}', value: 1}
          - {labels: '{alertname="CausewayRestarts"}', value: 1}
      - eval_time: 40m
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="CausewayCertificateExpires"}', value: 2}
          - {labels: '{alertname="CausewayAbsent"}', value: 1}
