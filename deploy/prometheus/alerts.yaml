# Alert rules for Causeway. docs/metrics.md describes the metrics, and docs/runbook.md describes how to handle each alert.
# Event counters start at 0 in each process. increase() misses events that a new instance counted before its first scrape,
# so the event rules add "or (… unless … offset 15m)" to catch them.
groups:
  - name: causeway-data
    rules:
      - alert: CausewayDataSkipped
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="range_skipped"}[15m]) > 0
          or (causeway_events_total{type="range_skipped"} unless causeway_events_total{type="range_skipped"} offset 15m)) > 0
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} skipped records that will not be mirrored. The target has a gap."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydataskipped
      - alert: CausewayTargetChanged
        expr: >-
          sum by (route, instance) (increase(causeway_error_events_total{type="target_changed"}[15m]) > 0
          or (causeway_error_events_total{type="target_changed"} unless causeway_error_events_total{type="target_changed"} offset 15m)) > 0
        labels: {severity: critical}
        annotations:
          summary: "The target of route {{ $labels.route }} no longer has records that it had acknowledged. Mirrored records may be lost, and the affected partitions are halted."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaytargetchanged
      - alert: CausewaySourceChanged
        expr: >-
          sum by (route, instance, type) (increase(causeway_events_total{type=~"source_diverged|source_truncated|topic_recreated|topic_deleted|checkpoint_missing"}[15m]) > 0
          or (causeway_events_total{type=~"source_diverged|source_truncated|topic_recreated|topic_deleted|checkpoint_missing"}
          unless causeway_events_total{type=~"source_diverged|source_truncated|topic_recreated|topic_deleted|checkpoint_missing"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} reported {{ $labels.type }}. The source changed unexpectedly, so source and target may differ."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaysourcechanged
      - alert: CausewayForeignWriter
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="foreign_writer"}[15m]) > 0
          or (causeway_events_total{type="foreign_writer"} unless causeway_events_total{type="foreign_writer"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "Another producer is writing to a target topic of route {{ $labels.route }}. The target has records that are not in the source."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayforeignwriter
      - alert: CausewaySourceWrittenAfterCutover
        expr: >-
          max by (route, topic) (causeway_source_written_after_cutover_records) > 0
          unless max by (route, topic) (causeway_source_written_after_cutover_records offset 1h)
          >= max by (route, topic) (causeway_source_written_after_cutover_records)
        labels: {severity: critical}
        annotations:
          summary: "Promoted topic {{ $labels.topic }} of route {{ $labels.route }} has grown on the old source. These records are not mirrored."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaysourcewrittenaftercutover
      - alert: CausewayDuplicatesPossible
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="duplicates_possible"}[15m]) > 0
          or (causeway_events_total{type="duplicates_possible"} unless causeway_events_total{type="duplicates_possible"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} may have written duplicate records to the target."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayduplicatespossible

  - name: causeway-progress
    rules:
      - alert: CausewayRouteFailed
        expr: count by (route) (causeway_route_running == 0) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} failed to start in {{ $value }} processes. Those processes mirror none of its records."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayroutefailed
      - alert: CausewayRoutePaused
        # Only the leader exports the metric. The range keeps a leader change from restarting the hour.
        expr: max by (route) (max_over_time(causeway_route_paused[2m])) == 1
        for: 60m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} has been paused for an hour. Its records are not being mirrored, and will be lost when the source's retention deletes them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayroutepaused
      - alert: CausewayPartitionHalted
        expr: causeway_partitions{state="halted"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of route {{ $labels.route }} are halted on {{ $labels.instance }}. Their records are not being mirrored, and will be lost when the source's retention deletes them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionhalted
      - alert: CausewayPartitionInTrouble
        expr: sum by (route, instance) (causeway_partitions{state=~"starting|degraded"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of route {{ $labels.route }} on {{ $labels.instance }} have been starting or degraded for 10 minutes. Their records are delayed."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionintrouble
      - alert: CausewayTransactionStalled
        expr: >-
          sum by (route, topic) (causeway_held_back_records)
          and on (route, topic) causeway_partitions_at_risk{kind="open_transaction"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "An open transaction on the source is blocking {{ $value }} records of topic {{ $labels.topic }} on route {{ $labels.route }}. They are not on the target, and are not counted as lag."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaytransactionstalled
      - alert: CausewayDataAtRisk
        expr: sum by (route, topic, kind) (causeway_partitions_at_risk{kind!="open_transaction"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} of route {{ $labels.route }} is being mirrored, but its data on the target is at risk ({{ $labels.kind }})."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydataatrisk
      - alert: CausewaySyncStale
        # The second condition keeps the alert quiet if a long discover_interval is the only reason for the age.
        expr: >-
          max by (route, kind) (causeway_sync_age_seconds) > 600
          and sum by (route, kind) (increase(causeway_sync_failures_total[30m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} has not synced its {{ $labels.kind }} for more than 10 minutes. Changes on the source are missing on the target."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaysyncstale
      - alert: CausewaySyncBlocked
        expr: max by (route, kind) (causeway_sync_pending_changes{status="blocked"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} cannot apply {{ $value }} changes to the {{ $labels.kind }} of its target. The target differs from the source until an operator acts."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaysyncblocked
      - alert: CausewayPartitionUnmirrored
        expr: >-
          count by (route) (causeway_controller_lag_records > 0 unless on (route, topic, partition) causeway_lag_records) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of route {{ $labels.route }} have lag, but no worker is mirroring them. They are unassigned or paused."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionunmirrored
      - alert: CausewayRouteDegraded
        expr: >-
          (causeway_events_total{type="route_degraded"} - ignoring (type) causeway_events_total{type="route_recovered"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a cluster of route {{ $labels.route }}, or is making no progress. Mirroring on this process has partly or completely stopped."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayroutedegraded
      - alert: CausewayRecoveryPointHigh
        # Replace 300 with your recovery point objective in seconds.
        expr: max by (route, topic) (causeway_recovery_point_seconds) > 300
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "If the source of route {{ $labels.route }} were lost now, topic {{ $labels.topic }} could lose the records of the last {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayrecoverypointhigh
      - alert: CausewayRecoveryPointUnknown
        expr: max by (route) (causeway_recovery_point_unknown_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The recovery point of {{ $value }} partitions of route {{ $labels.route }} is unknown. Any number of their records may be missing from the target."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayrecoverypointunknown
      - alert: CausewayLagGrows
        expr: >-
          max by (route, topic) (causeway_lag_seconds) > 60
          and on (route, topic) sum by (route, topic) (deriv(causeway_lag_records[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} of route {{ $labels.route }} has been lagging for {{ $value | humanizeDuration }}, and the lag is growing. Consumers on the target see stale data."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaylaggrows
      - alert: CausewayNothingArrives
        expr: >-
          sum by (route) (causeway_lag_records) > 0
          and sum by (route) (rate(causeway_records_total[5m])) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} has a lag of {{ $value }} records, and no record has reached the target for at least 5 minutes."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaynothingarrives
      - alert: CausewayCommitOld
        expr: causeway_commit_age_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not stored checkpoints for route {{ $labels.route }} for {{ $value | humanizeDuration }}. Mirroring continues, but a restart will take longer."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycommitold
      - alert: CausewayProduceErrors
        expr: sum by (route, instance, error) (rate(causeway_produce_errors_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The target of route {{ $labels.route }} keeps returning {{ $labels.error }}. Batches are being retried and are delayed."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayproduceerrors

  - name: causeway-coordination
    rules:
      - alert: CausewayNoLeader
        # Until its first response from ZooKeeper, a controller exports causeway_workers but not causeway_controller_leader.
        expr: >-
          max by (route) (causeway_controller_leader) == 0
          or max by (route) (causeway_workers) == 0 unless on (route) causeway_controller_leader
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} has no leader controller. Assigned partitions are still mirrored, but a failed worker's partitions are not reassigned, and no changes can be made."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaynoleader
      - alert: CausewayWorkerLost
        # Only a number of workers that lasted for 10 minutes counts, because a rolling upgrade briefly adds a worker.
        expr: >-
          max by (route) (causeway_workers) < max_over_time(min_over_time((max by (route) (causeway_workers))[10m:1m])[1h:1m])
          and on (route) max by (route) (causeway_controller_leader) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} has {{ $value }} workers, fewer than earlier in the last hour. The remaining workers may not keep up."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayworkerlost
      - alert: CausewayNoWorker
        expr: >-
          max by (route) (causeway_workers) == 0
          and on (route) max by (route) (causeway_controller_leader) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} has no workers. Nothing is being mirrored."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaynoworker
      - alert: CausewaySuspended
        expr: causeway_helix_suspended == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost contact with ZooKeeper and has suspended its partitions of route {{ $labels.route }}. It is not mirroring."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaysuspended
      - alert: CausewayPartitionInError
        expr: max by (route) (causeway_controller_partitions{state="error"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of route {{ $labels.route }} are in the Helix ERROR state and have not recovered. They may not be mirrored."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitioninerror
      - alert: CausewayGroupSyncStale
        expr: causeway_group_sync_age_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A consumer group of route {{ $labels.route }} has not been synced for {{ $value | humanizeDuration }}. After a failover, it would continue at an old offset or have none."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaygroupsyncstale
      - alert: CausewayGroupPatternUnmatched
        expr: causeway_group_sync_unmatched_patterns > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A consumer group pattern of route {{ $labels.route }} matches no group. The groups that it was meant to select have no offsets on the target."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaygrouppatternunmatched
      - alert: CausewayGroupTargetOffsetWins
        expr: causeway_group_sync_target_offset_wins_groups > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} consumer groups of route {{ $labels.route }} are not synced, because another client has committed their offsets on the target. After a failover, they may skip records."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaygrouptargetoffsetwins
      - alert: CausewayCutoverStalled
        expr: max by (route) (causeway_cutover_running) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A promote, failover or failback of route {{ $labels.route }} has been running for 15 minutes."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycutoverstalled
      - alert: CausewayControllerTaskFails
        expr: sum by (route, instance, task) (increase(causeway_controller_job_errors_total[10m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The controller task {{ $labels.task }} of route {{ $labels.route }} keeps failing. Mirroring continues, but topic discovery, lag metrics or the assignment may be out of date."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycontrollertaskfails

  - name: causeway-process
    rules:
      - alert: CausewayDown
        expr: up{job=~"causeway.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding. If it is the only process, mirroring has stopped. Otherwise the other processes take over. Clients of a gateway must use another gateway."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydown
      - alert: CausewayAbsent
        expr: absent(causeway_build_info)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no metrics from any Causeway mirror process. Either mirroring has stopped or scraping is broken."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayabsent
      - alert: CausewayDiskFull
        expr: >-
          causeway_state_free_bytes < 100e6
          or sum by (route, instance) (increase(causeway_error_events_total{type="disk_full"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The checkpoint disk of route {{ $labels.route }} on {{ $labels.instance }} is full or almost full. Mirroring stops if checkpoints cannot be stored."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydiskfull
      - alert: CausewaySpillFull
        # disk_full has severity error for the checkpoint disk, and severity warning for the spill space.
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="disk_full"}[15m]) > 0
          or (causeway_events_total{type="disk_full"} unless causeway_events_total{type="disk_full"} offset 15m)) > 0
          unless on (route, instance) increase(causeway_error_events_total{type="disk_full"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The spill space of route {{ $labels.route }} on {{ $labels.instance }} is full. Further records wait on the source, and are lost if its retention deletes them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayspillfull
      - alert: CausewaySpillFails
        expr: >-
          sum by (route, instance, type) (increase(causeway_events_total{type=~"spill_failed|spill_corrupt|spill_set_aside"}[15m]) > 0
          or (causeway_events_total{type=~"spill_failed|spill_corrupt|spill_set_aside"}
          unless causeway_events_total{type=~"spill_failed|spill_corrupt|spill_set_aside"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reported {{ $labels.type }} for route {{ $labels.route }}. Spilled data is unusable, so those records are mirrored only if the source still has them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayspillfails
      - alert: CausewayCertificateExpires
        expr: >-
          causeway_certificate_expiry_seconds < 14 * 86400
          or causeway_server_certificate_expiry_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} for {{ or $labels.cluster \"its API\" }} expires in {{ $value | humanizeDuration }}. After that, connections that use it will be rejected."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycertificateexpires
      - alert: CausewayRestarts
        expr: changes(process_start_time_seconds{job=~"causeway.*"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 15 minutes. Each restart interrupts its traffic."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayrestarts
