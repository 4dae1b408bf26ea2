---
# Source: causeway/templates/autoscaling.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: sjc1-dca1-worker
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: sjc1-dca1-worker}
  minReplicas: 4
  maxReplicas: 20
  metrics:
    - type: External
      external:
        metric: {name: causeway_controller_lag_records}
        target: {type: AverageValue, averageValue: "500000"}
  behavior:
    # Every scaling step moves partitions, so scale up only for sustained lag, and scale down slowly.
    scaleUp: {stabilizationWindowSeconds: 60}
    scaleDown: {stabilizationWindowSeconds: 900, policies: [{type: Pods, value: 1, periodSeconds: 300}]}
---
# Source: causeway/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
data:
  causeway.yaml: |
    controller:
      id: ${POD_NAME}
      rebalance:
        delay: 30s
    coordination:
      cluster: sjc1-dca1
      zookeeper: zk-0.zk:2181,zk-1.zk:2181/mirrors
    log:
      format: json
    offsets:
      group: sjc1-dca1
    route:
      id: "7"
      source:
        bootstrap:
        - kafka-a:9093
        name: sjc1
        sasl:
          mechanism: SCRAM-SHA-512
          password_file: /etc/causeway/source/password
          username: ${KAFKA_USER}
        tls:
          ca_file: /etc/causeway/source/ca.crt
      target:
        bootstrap:
        - kafka-b:9093
        name: dca1
        tls:
          ca_file: /etc/causeway/target/ca.crt
          cert_file: /etc/causeway/target/tls.crt
          key_file: /etc/causeway/target/tls.key
      topics:
        include:
        - clicks
        - views\..*
        rename: '{source}.{topic}'
    server:
      auth:
        protect_reads: true
        token_file: /etc/causeway/auth/token
      listen: :8080
      max_connections_per_address: 500
      tls:
        ca_file: /etc/causeway/tls/ca.crt
        cert_file: /etc/causeway/tls/tls.crt
        key_file: /etc/causeway/tls/tls.key
    worker:
      id: ${POD_NAME}
      memory: 1GiB
      shutdown_timeout: 120s
---
# Source: causeway/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sjc1-dca1-controller
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: controller
---
# Source: causeway/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sjc1-dca1-worker
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: worker
---
# Source: causeway/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: gateway
---
# Source: causeway/templates/gateway/deployment.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: gateway
data:
  gateway.yaml: |
    advertise: sjc1-dca1-gateway.mirrors.svc.cluster.local
    broker_names: b{id}.kafka.example.com
    drain_timeout: 120s
    listen: :9093
    log_format: json
    metrics: :8080
    tls_cert: /etc/causeway/tls/tls.crt
    tls_client_ca: /etc/causeway/tls/ca.crt
    tls_key: /etc/causeway/tls/tls.key
    upstream:
    - kafka-a:9093
    upstream_config: /etc/causeway/upstream/client.properties
---
# Source: causeway/templates/gateway/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: gateway
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: causeway
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/version: "dev"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: causeway-0.1.0
        app.kubernetes.io/component: gateway
        team: data
      annotations:
        checksum/config: d0f1cf3295a2033da135e8f828d7bf94b4c10cea55301d150929cf9150b7fa90
        example.com/team: data
    spec:
      serviceAccountName: sjc1-dca1-gateway
      automountServiceAccountToken: false
      imagePullSecrets:
        - name: registry
      priorityClassName: high
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      nodeSelector:
        kubernetes.io/arch: amd64
      tolerations:
        - effect: NoSchedule
          key: mirrors
          operator: Exists
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - preference:
              matchExpressions:
              - key: disk
                operator: In
                values:
                - ssd
            weight: 1
      volumes:
        - name: config
          configMap: {name: sjc1-dca1-gateway}
        - name: tls
          secret: {secretName: gateway-tls, defaultMode: 0440}
        - name: secret-0
          secret: {secretName: gateway-upstream, defaultMode: 0440}
      terminationGracePeriodSeconds: 135
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: causeway
              app.kubernetes.io/instance: mirror
              app.kubernetes.io/component: gateway
      containers:
        - name: gateway
          image: "registry.example.com/causeway:1.2.3"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command: ["/usr/local/bin/causeway", "gateway", "--config", "/etc/causeway/gateway.yaml"]
          ports:
            # If this port were named "http", the mirror's ServiceMonitor would also scrape it, possibly with TLS.
            - {name: metrics, containerPort: 8080}
            - {name: kafka, containerPort: 9093}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # /healthz responds once all ports are open. It ignores the brokers, because a broker outage affects every gateway equally.
          readinessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/gateway.yaml, subPath: gateway.yaml, readOnly: true}
            - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
            - {name: secret-0, mountPath: /etc/causeway/upstream, readOnly: true}
---
# Source: causeway/templates/gateway/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: gateway
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      causeway.io/scraped: gateway
  endpoints:
    - port: metrics
      interval: 15s
      relabelings:
        # The alerts identify processes by this job name and by pod name.
        - {targetLabel: job, replacement: causeway}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
---
# Source: causeway/templates/gateway/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: gateway
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: gateway
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 9093}
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: causeway
              app.kubernetes.io/instance: mirror
    - ports: [{port: metrics}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: causeway/templates/gateway/services.yaml
# The Service uses the same port numbers as the pod, because the gateway advertises those numbers to clients.
apiVersion: v1
kind: Service
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: gateway
spec:
  type: ClusterIP
  ports:
    - {name: kafka, port: 9093}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/component: gateway
---
# Source: causeway/templates/gateway/services.yaml
# The metrics have a separate Service, so that a load balancer does not expose them.
apiVersion: v1
kind: Service
metadata:
  name: sjc1-dca1-gateway-metrics
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: gateway
    causeway.io/scraped: gateway
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: metrics, port: 8080, targetPort: metrics}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/component: gateway
---
# Source: causeway/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      causeway.io/scraped: "true"
  endpoints:
    - port: http
      interval: 15s
      scheme: https
      tlsConfig:
        ca:
          secret:
            key: ca.crt
            name: causeway-tls
        serverName: sjc1-dca1
      authorization:
        credentials: {name: causeway-token, key: token}
      relabelings:
        # The alerts and the dashboard identify processes by this job name and by pod name.
        - {targetLabel: job, replacement: causeway}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
---
# Source: causeway/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    release: prometheus
spec:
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
          expr: >-
            max by (route) (causeway_workers) < max by (route) (max_over_time(causeway_workers[1h]))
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
            summary: "{{ $labels.instance }} is not responding. In standalone mode, mirroring has stopped. In a cluster, the other processes take over. Clients of a gateway must use another gateway."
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
---
# Source: causeway/templates/monitoring.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: sjc1-dca1-dashboard
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    grafana_dashboard: "1"
data:
  causeway.json: "{}"
---
# Source: causeway/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: http}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: causeway
              app.kubernetes.io/instance: mirror
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sjc1-dca1-controller
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: controller
spec:
  replicas: 3
  serviceName: sjc1-dca1-peers
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: causeway
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/version: "dev"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: causeway-0.1.0
        app.kubernetes.io/component: controller
        team: data
      annotations:
        checksum/config: 5f24dcaaf02ee382c020578efeed701822b6136a70751b97281975a2f21791cc
        example.com/team: data
    spec:
      serviceAccountName: sjc1-dca1
      automountServiceAccountToken: false
      imagePullSecrets:
        - name: registry
      priorityClassName: high
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      nodeSelector:
        kubernetes.io/arch: amd64
      tolerations:
        - effect: NoSchedule
          key: mirrors
          operator: Exists
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - preference:
              matchExpressions:
              - key: disk
                operator: In
                values:
                - ssd
            weight: 1
      volumes:
        - name: config
          configMap: {name: sjc1-dca1}
        - name: tls
          secret: {secretName: causeway-tls, defaultMode: 0440}
        - name: auth
          secret: {secretName: causeway-token, defaultMode: 0440, items: [{key: token, path: token}]}
        - name: secret-0
          secret: {secretName: kafka-source, defaultMode: 0440}
        - name: secret-1
          secret: {secretName: kafka-target, defaultMode: 0440}
        - name: identity
          projected: {sources: [{serviceAccountToken: {audience: "https://login.example.com", path: token}}]}
      terminationGracePeriodSeconds: 135
      # Controllers and workers reach each other by pod name.
      dnsConfig:
        searches: ["sjc1-dca1-peers.mirrors.svc.cluster.local"]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: causeway
              app.kubernetes.io/instance: mirror
              app.kubernetes.io/component: controller
      containers:
        - name: controller
          image: "registry.example.com/causeway:1.2.3"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: KAFKA_USER
              valueFrom:
                secretKeyRef:
                  key: user
                  name: kafka-source
          command: ["/usr/local/bin/causeway-controller","--config","/etc/causeway/causeway.yaml"]
          ports:
            - {name: http, containerPort: 8080}
          # Liveness only checks that the process responds. A mirror that is waiting for Kafka is not ready, but a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: causeway.yaml, readOnly: true}
            - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
            - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
            - {name: secret-0, mountPath: /etc/causeway/source, readOnly: true}
            - {name: secret-1, mountPath: /etc/causeway/target, readOnly: true}
            - {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
---
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sjc1-dca1-worker
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: worker
spec:
  serviceName: sjc1-dca1-peers
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: causeway
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/version: "dev"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: causeway-0.1.0
        app.kubernetes.io/component: worker
        team: data
      annotations:
        checksum/config: 5f24dcaaf02ee382c020578efeed701822b6136a70751b97281975a2f21791cc
        example.com/team: data
    spec:
      serviceAccountName: sjc1-dca1
      automountServiceAccountToken: false
      imagePullSecrets:
        - name: registry
      priorityClassName: high
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      nodeSelector:
        kubernetes.io/arch: amd64
      tolerations:
        - effect: NoSchedule
          key: mirrors
          operator: Exists
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - preference:
              matchExpressions:
              - key: disk
                operator: In
                values:
                - ssd
            weight: 1
      volumes:
        - name: config
          configMap: {name: sjc1-dca1}
        - name: tls
          secret: {secretName: causeway-tls, defaultMode: 0440}
        - name: auth
          secret: {secretName: causeway-token, defaultMode: 0440, items: [{key: token, path: token}]}
        - name: secret-0
          secret: {secretName: kafka-source, defaultMode: 0440}
        - name: secret-1
          secret: {secretName: kafka-target, defaultMode: 0440}
        - name: identity
          projected: {sources: [{serviceAccountToken: {audience: "https://login.example.com", path: token}}]}
      terminationGracePeriodSeconds: 135
      # Controllers and workers reach each other by pod name.
      dnsConfig:
        searches: ["sjc1-dca1-peers.mirrors.svc.cluster.local"]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: causeway
              app.kubernetes.io/instance: mirror
              app.kubernetes.io/component: worker
      containers:
        - name: worker
          image: "registry.example.com/causeway:1.2.3"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: KAFKA_USER
              valueFrom:
                secretKeyRef:
                  key: user
                  name: kafka-source
          command: ["/usr/local/bin/causeway-worker","--config","/etc/causeway/causeway.yaml"]
          ports:
            - {name: http, containerPort: 8080}
          # Liveness only checks that the process responds. A mirror that is waiting for Kafka is not ready, but a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 1280Mi
            requests:
              cpu: "2"
              memory: 1280Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: causeway.yaml, readOnly: true}
            - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
            - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
            - {name: secret-0, mountPath: /etc/causeway/source, readOnly: true}
            - {name: secret-1, mountPath: /etc/causeway/target, readOnly: true}
            - {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
---
# Source: causeway/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
  annotations:
    example.com/role: mirror
automountServiceAccountToken: false
---
# Source: causeway/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: gateway
automountServiceAccountToken: false
---
# Source: causeway/templates/services.yaml
# The API and the web UI. Any controller can serve them, because a standby forwards leader-only requests to the leader.
apiVersion: v1
kind: Service
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
  annotations:
    example.com/internal: "true"
spec:
  type: LoadBalancer
  # A pod is not ready while its route is degraded, and that is when operators need the web UI and the API.
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 443, targetPort: http}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/component: controller
---
# Source: causeway/templates/services.yaml
# DNS names for the pods. Pods must reach each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: sjc1-dca1-peers
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    causeway.io/scraped: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 8080, targetPort: http}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
---
# Source: causeway/templates/tests/check.yaml
# `helm test` runs `causeway check`, which connects with the mirror's settings and changes nothing.
apiVersion: v1
kind: Pod
metadata:
  name: sjc1-dca1-check
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: check
    team: data
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: sjc1-dca1
  automountServiceAccountToken: false
  imagePullSecrets:
    - name: registry
  priorityClassName: high
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  nodeSelector:
    kubernetes.io/arch: amd64
  tolerations:
    - effect: NoSchedule
      key: mirrors
      operator: Exists
  affinity:
    nodeAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - preference:
          matchExpressions:
          - key: disk
            operator: In
            values:
            - ssd
        weight: 1
  volumes:
    - name: config
      configMap: {name: sjc1-dca1}
    - name: tls
      secret: {secretName: causeway-tls, defaultMode: 0440}
    - name: auth
      secret: {secretName: causeway-token, defaultMode: 0440, items: [{key: token, path: token}]}
    - name: secret-0
      secret: {secretName: kafka-source, defaultMode: 0440}
    - name: secret-1
      secret: {secretName: kafka-target, defaultMode: 0440}
    - name: identity
      projected: {sources: [{serviceAccountToken: {audience: "https://login.example.com", path: token}}]}
  containers:
    - name: check
      image: "registry.example.com/causeway:1.2.3"
      imagePullPolicy: IfNotPresent
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: KAFKA_USER
          valueFrom:
            secretKeyRef:
              key: user
              name: kafka-source
      command: ["/usr/local/bin/causeway", "check", "--config", "/etc/causeway/causeway.yaml"]
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: causeway.yaml, readOnly: true}
        - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
        - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
        - {name: secret-0, mountPath: /etc/causeway/source, readOnly: true}
        - {name: secret-1, mountPath: /etc/causeway/target, readOnly: true}
        - {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
