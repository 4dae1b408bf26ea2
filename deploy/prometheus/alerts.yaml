# Alert rules for Causeway. docs/metrics.md says what the metrics mean, docs/runbook.md what to do about each alert.
# Events are counters that begin at 0 with their process. "or (… unless … offset 15m)" finds those that a process of a new name had counted
# before it was scraped for the first time.
groups:
  - name: causeway-data
    rules:
      - alert: CausewayDataSkipped
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="range_skipped"}[15m]) > 0
          or (causeway_events_total{type="range_skipped"} unless causeway_events_total{type="range_skipped"} offset 15m)) > 0
        labels: {severity: critical}
        annotations:
          summary: "Records of {{ $labels.route }} were not copied and will not be: the copy has a gap."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydataskipped
      - alert: CausewayTargetChanged
        expr: >-
          sum by (route, instance) (increase(causeway_error_events_total{type="target_changed"}[15m]) > 0
          or (causeway_error_events_total{type="target_changed"} unless causeway_error_events_total{type="target_changed"} offset 15m)) > 0
        labels: {severity: critical}
        annotations:
          summary: "The target of {{ $labels.route }} no longer holds what it had acknowledged: copied records may be gone, and their partitions stand still."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaytargetchanged
      - alert: CausewaySourceChanged
        expr: >-
          sum by (route, instance, type) (increase(causeway_events_total{type=~"source_diverged|source_truncated|topic_recreated|topic_deleted|checkpoint_missing"}[15m]) > 0
          or (causeway_events_total{type=~"source_diverged|source_truncated|topic_recreated|topic_deleted|checkpoint_missing"}
          unless causeway_events_total{type=~"source_diverged|source_truncated|topic_recreated|topic_deleted|checkpoint_missing"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.type }} on {{ $labels.route }}: the source is not what it was, so copy and source may differ."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaysourcechanged
      - alert: CausewayForeignWriter
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="foreign_writer"}[15m]) > 0
          or (causeway_events_total{type="foreign_writer"} unless causeway_events_total{type="foreign_writer"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "Somebody else writes to a target topic of {{ $labels.route }}: the copy holds records that its source does not have."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayforeignwriter
      - alert: CausewayDuplicatesPossible
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="duplicates_possible"}[15m]) > 0
          or (causeway_events_total{type="duplicates_possible"} unless causeway_events_total{type="duplicates_possible"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "Some records of {{ $labels.route }} may be on the target twice."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayduplicatespossible

  - name: causeway-progress
    rules:
      - alert: CausewayPartitionHalted
        expr: causeway_partitions{state="halted"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.route }} stand still on {{ $labels.instance }}: their records do not arrive, and are lost when the source's retention takes them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionhalted
      - alert: CausewayPartitionInTrouble
        expr: sum by (route, instance) (causeway_partitions{state=~"starting|degraded"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.route }} on {{ $labels.instance }} have waited for their source or target for ten minutes: their records arrive late."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionintrouble
      - alert: CausewayTransactionStalled
        expr: >-
          sum by (route, topic) (causeway_held_back_records)
          and on (route, topic) causeway_partitions_at_risk{kind="open_transaction"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "An open transaction on the source holds back {{ $value }} records of topic {{ $labels.topic }} of {{ $labels.route }}: they are not on the target, and the lag does not count them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaytransactionstalled
      - alert: CausewayDataAtRisk
        expr: sum by (route, topic, kind) (causeway_partitions_at_risk{kind!="open_transaction"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The data of topic {{ $labels.topic }} of {{ $labels.route }} is copied, but is not safe on the target ({{ $labels.kind }})."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydataatrisk
      - alert: CausewayPartitionUnmirrored
        expr: >-
          count by (route) (causeway_controller_lag_records > 0 unless on (route, topic, partition) causeway_lag_records) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.route }} have records to copy, and no worker copies them: they are with nobody, or paused."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitionunmirrored
      - alert: CausewayRouteDegraded
        expr: >-
          (causeway_events_total{type="route_degraded"} - ignoring (type) causeway_events_total{type="route_recovered"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a cluster of {{ $labels.route }}, or makes no progress: nothing, or only a part, is being copied there."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayroutedegraded
      - alert: CausewayLagGrows
        expr: >-
          max by (route, topic) (causeway_lag_seconds) > 60
          and on (route, topic) sum by (route, topic) (deriv(causeway_lag_records[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} of {{ $labels.route }} is {{ $value | humanizeDuration }} behind and falls further behind: readers of the copy see old records."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaylaggrows
      - alert: CausewayNothingArrives
        expr: >-
          sum by (route) (causeway_lag_records) > 0
          and sum by (route) (rate(causeway_records_total[5m])) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} records of {{ $labels.route }} wait, and not one has arrived on the target for five minutes."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaynothingarrives
      - alert: CausewayCommitOld
        expr: causeway_commit_age_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not been able to store positions of {{ $labels.route }} for {{ $value | humanizeDuration }}: copying goes on, a restart takes longer."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycommitold
      - alert: CausewayProduceErrors
        expr: sum by (route, instance, error) (rate(causeway_produce_errors_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The target of {{ $labels.route }} keeps answering {{ $labels.error }}: batches are sent again, and arrive late."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayproduceerrors

  - name: causeway-coordination
    rules:
      - alert: CausewayNoLeader
        # Before ZooKeeper has answered for the first time a controller has no causeway_controller_leader, but causeway_workers.
        expr: >-
          max by (route) (causeway_controller_leader) == 0
          or max by (route) (causeway_workers) == 0 unless on (route) causeway_controller_leader
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No controller leads {{ $labels.route }}: what is assigned is copied on, but a lost worker's partitions stay where they are, and nothing can be changed."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaynoleader
      - alert: CausewayWorkerLost
        expr: >-
          max by (route) (causeway_workers) < max by (route) (max_over_time(causeway_workers[1h]))
          and on (route) max by (route) (causeway_controller_leader) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.route }} has fewer workers than within the last hour, {{ $value }}: its partitions are copied by those that are left, perhaps too slowly."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayworkerlost
      - alert: CausewayNoWorker
        expr: >-
          max by (route) (causeway_workers) == 0
          and on (route) max by (route) (causeway_controller_leader) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.route }} has no worker: nothing is copied."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaynoworker
      - alert: CausewaySuspended
        expr: causeway_helix_suspended == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} hears nothing from ZooKeeper and has suspended its partitions of {{ $labels.route }}: it copies nothing."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaysuspended
      - alert: CausewayPartitionInError
        expr: max by (route) (causeway_controller_partitions{state="error"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.route }} are in ERROR and have not left it by themselves: they may not be copied."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaypartitioninerror
      - alert: CausewayControllerTaskFails
        expr: sum by (route, instance, task) (increase(causeway_controller_job_errors_total[10m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The controller of {{ $labels.route }} fails at its task {{ $labels.task }} again and again: copying goes on, but new topics, lag or balance may be out of date."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycontrollertaskfails

  - name: causeway-process
    rules:
      - alert: CausewayDown
        expr: up{job=~"causeway.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer: if it is a worker alone, nothing is copied; in a cluster the others take over; the clients of a gateway need another one."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydown
      - alert: CausewayAbsent
        expr: absent(causeway_build_info)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus sees no process of a mirror at all: either nothing is copied, or nobody is watching."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayabsent
      - alert: CausewayDiskFull
        expr: >-
          causeway_state_free_bytes < 100e6
          or sum by (route, instance) (increase(causeway_error_events_total{type="disk_full"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk with the positions of {{ $labels.route }} on {{ $labels.instance }} is full, or nearly: the mirror stops when it cannot store them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaydiskfull
      - alert: CausewaySpillFull
        # As an error disk_full is of the positions' disk, as a warning of the spill.
        expr: >-
          sum by (route, instance) (increase(causeway_events_total{type="disk_full"}[15m]) > 0
          or (causeway_events_total{type="disk_full"} unless causeway_events_total{type="disk_full"} offset 15m)) > 0
          unless on (route, instance) increase(causeway_error_events_total{type="disk_full"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no more room to spill {{ $labels.route }} to: what the target does not take waits at the source, as long as its retention lasts."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayspillfull
      - alert: CausewaySpillFails
        expr: >-
          sum by (route, instance, type) (increase(causeway_events_total{type=~"spill_failed|spill_corrupt|spill_set_aside"}[15m]) > 0
          or (causeway_events_total{type=~"spill_failed|spill_corrupt|spill_set_aside"}
          unless causeway_events_total{type=~"spill_failed|spill_corrupt|spill_set_aside"} offset 15m)) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.type }} on {{ $labels.instance }}: the spill of {{ $labels.route }} cannot be used, so its records arrive only if the source still has them."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayspillfails
      - alert: CausewayCertificateExpires
        expr: >-
          causeway_certificate_expiry_seconds < 14 * 86400
          or causeway_server_certificate_expiry_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} for {{ or $labels.cluster \"its API\" }} ends in {{ $value | humanizeDuration }}: then connections are refused, and nothing is copied."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewaycertificateexpires
      - alert: CausewayRestarts
        expr: changes(process_start_time_seconds{job=~"causeway.*"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been started {{ $value }} times within 15 minutes: what goes through it pauses each time."
          runbook_url: https://github.com/causeway-mirror/causeway/blob/main/docs/runbook.md#causewayrestarts
