---
# Source: causeway/templates/autoscaling.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: sjc1-dca1-worker
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: sjc1-dca1-worker}
  minReplicas: 4
  maxReplicas: 20
  metrics:
    - type: External
      external:
        metric:
          name: causeway_controller_lag_records
          selector:
            matchLabels:
              namespace: "mirrors"
              helm_release: "mirror"
        target: {type: AverageValue, averageValue: "500000"}
  behavior:
    # Every scaling step moves partitions, so scale up only for sustained lag, and scale down slowly.
    scaleUp: {stabilizationWindowSeconds: 60}
    scaleDown: {stabilizationWindowSeconds: 900, policies: [{type: Pods, value: 1, periodSeconds: 300}]}
---
# Source: causeway/templates/before-upgrade.yaml
apiVersion: v1
kind: Pod
metadata:
  name: sjc1-dca1-before-upgrade
  labels:
    app.kubernetes.io/component: check
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
    team: data
  annotations:
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
    argocd.argoproj.io/sync-wave: "-1"
    causeway.io/config: |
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
        advertise: ${POD_IP}
        auth:
          protect_reads: true
          token_file: /etc/causeway/auth/token
        listen: :8080
        max_connections_per_address: 500
        tls:
          ca_file: /etc/causeway/tls/ca.crt
          cert_file: /etc/causeway/tls/tls.crt
          key_file: /etc/causeway/tls/tls.key
          peer_name: sjc1-dca1.mirrors.svc
      worker:
        id: ${POD_NAME}
        memory: 1GiB
        shutdown_timeout: 120s
    example.com/team: data
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  serviceAccountName: sjc1-dca1
  automountServiceAccountToken: false
  securityContext:
    fsGroup: 65532
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  imagePullSecrets:
  - name: registry
  priorityClassName: high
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
  restartPolicy: Never
  activeDeadlineSeconds: 600 # a pod that waits for a missing Secret must not block a sync forever
  volumes:
    - name: config
      downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
    - {"name":"tls","secret":{"defaultMode":288,"secretName":"causeway-tls"}}
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
    - {"name":"identity","projected":{"sources":[{"serviceAccountToken":{"audience":"https://login.example.com","path":"token"}}]}}
    - name: secret-0
      secret: {secretName: "kafka-source", defaultMode: 0440}
    - name: secret-1
      secret: {secretName: "kafka-target", defaultMode: 0440}
    - csi:
        driver: secrets-store.csi.k8s.io
        readOnly: true
        volumeAttributes:
          secretProviderClass: kafka
      name: vault
  containers:
    - name: check
      image: "registry.example.com/causeway:1.2.3@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
      imagePullPolicy: IfNotPresent
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      command: ["/usr/local/bin/causeway","check","--config","/etc/causeway/causeway.yaml"]
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: CAUSEWAY_TOKEN_FILE
          value: /etc/causeway/auth/token
        - name: KAFKA_USER
          valueFrom:
            secretKeyRef:
              key: user
              name: kafka-source
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 128Mi
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
        - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
        - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
        - {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
        - {name: secret-0, mountPath: /etc/causeway/source, readOnly: true}
        - {name: secret-1, mountPath: /etc/causeway/target, readOnly: true}
        - mountPath: /etc/causeway/vault
          name: vault
          readOnly: true
---
# Source: causeway/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sjc1-dca1-controller
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  # During an outage of Kafka, the replacement of an evicted pod is not ready. maxUnavailable would then block the drain.
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # a pod that is not ready must not block a node drain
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
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  # During an outage of Kafka, the replacement of an evicted pod is not ready. maxUnavailable would then block the drain.
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # a pod that is not ready must not block a node drain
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
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # a pod that is not ready must not block a node drain
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: gateway
---
# Source: causeway/templates/gateway/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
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
      # The alerts and the dashboard identify processes by these labels.
      relabelings:
        - {targetLabel: job, replacement: causeway}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {targetLabel: helm_release, replacement: "mirror"}
        - {targetLabel: namespace, replacement: "mirrors"}
---
# Source: causeway/templates/gateway/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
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
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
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
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    causeway.io/scraped: gateway
    helm.sh/chart: causeway-0.1.0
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
# Source: causeway/templates/gateway/workload.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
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
        app.kubernetes.io/component: gateway
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: causeway
        app.kubernetes.io/version: 0.1.0
        helm.sh/chart: causeway-0.1.0
        team: data
      annotations:
        causeway.io/config: |
          advertise: sjc1-dca1-gateway.mirrors.svc.cluster.local
          broker_names: b{id}.kafka.example.com
          drain_timeout: 120s
          listen: :9093
          log_format: json
          memory: 341MiB
          metrics: :8080
          tls_cert: /etc/causeway/tls/tls.crt
          tls_client_ca: /etc/causeway/tls/ca.crt
          tls_key: /etc/causeway/tls/tls.key
          upstream:
          - kafka-a:9093
          upstream_config: /etc/causeway/upstream/client.properties
        example.com/team: data
    spec:
      serviceAccountName: sjc1-dca1-gateway
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      imagePullSecrets:
      - name: registry
      priorityClassName: high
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
      terminationGracePeriodSeconds: 135
      topologySpreadConstraints:
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"gateway","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"gateway","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
        - {"name":"tls","secret":{"defaultMode":288,"secretName":"gateway-tls"}}
        - name: secret-0
          secret: {secretName: "gateway-upstream", defaultMode: 0440}
      containers:
        - name: gateway
          image: "registry.example.com/causeway:1.2.3@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command: ["/usr/local/bin/causeway","gateway","--config","/etc/causeway/gateway.yaml"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports: [{"containerPort":8080,"name":"metrics"},{"containerPort":9093,"name":"kafka"}]
          livenessProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTP}
            failureThreshold: 6
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/gateway.yaml, subPath: config.yaml, readOnly: true}
            - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
            - {name: secret-0, mountPath: /etc/causeway/upstream, readOnly: true}
---
# Source: causeway/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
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
        credentials: {name: "causeway-token", key: "token"}
      # The alerts and the dashboard identify processes by these labels.
      relabelings:
        - {targetLabel: job, replacement: causeway}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {targetLabel: helm_release, replacement: "mirror"}
        - {targetLabel: namespace, replacement: "mirrors"}
---
# Source: causeway/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
    release: prometheus
spec:
  groups: omitted
---
# Source: causeway/templates/monitoring.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: sjc1-dca1-dashboard
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: "1"
    helm.sh/chart: causeway-0.1.0
data:
  # Grafana's sidecar stores the dashboards of all releases in one directory, under their keys.
  causeway-mirrors-mirror.json: omitted
---
# Source: causeway/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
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
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  replicas: 3
  serviceName: sjc1-dca1-peers
  # A rollout still replaces one pod at a time, and stops at a pod that is not ready. With OrderedReady, that pod would
  # also block the corrected upgrade, and an outage would keep the pods after the first one from starting.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/component: controller
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: causeway
        app.kubernetes.io/version: 0.1.0
        helm.sh/chart: causeway-0.1.0
        team: data
      annotations:
        causeway.io/config: |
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
            advertise: ${POD_IP}
            auth:
              protect_reads: true
              token_file: /etc/causeway/auth/token
            listen: :8080
            max_connections_per_address: 500
            tls:
              ca_file: /etc/causeway/tls/ca.crt
              cert_file: /etc/causeway/tls/tls.crt
              key_file: /etc/causeway/tls/tls.key
              peer_name: sjc1-dca1.mirrors.svc
          worker:
            id: ${POD_NAME}
            memory: 1GiB
            shutdown_timeout: 120s
        example.com/team: data
    spec:
      serviceAccountName: sjc1-dca1
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      imagePullSecrets:
      - name: registry
      priorityClassName: high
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
      terminationGracePeriodSeconds: 135
      topologySpreadConstraints:
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"controller","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"controller","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
        - {"name":"tls","secret":{"defaultMode":288,"secretName":"causeway-tls"}}
        - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
        - {"name":"identity","projected":{"sources":[{"serviceAccountToken":{"audience":"https://login.example.com","path":"token"}}]}}
        - name: secret-0
          secret: {secretName: "kafka-source", defaultMode: 0440}
        - name: secret-1
          secret: {secretName: "kafka-target", defaultMode: 0440}
        - csi:
            driver: secrets-store.csi.k8s.io
            readOnly: true
            volumeAttributes:
              secretProviderClass: kafka
          name: vault
      containers:
        - name: controller
          image: "registry.example.com/causeway:1.2.3@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command: ["/usr/local/bin/causeway-controller","--config","/etc/causeway/causeway.yaml"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: CAUSEWAY_TOKEN_FILE
              value: /etc/causeway/auth/token
            - name: KAFKA_USER
              valueFrom:
                secretKeyRef:
                  key: user
                  name: kafka-source
          ports: [{"containerPort":8080,"name":"http"}]
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            failureThreshold: 6
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /startupz, port: http, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
            - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
            - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
            - {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
            - {name: secret-0, mountPath: /etc/causeway/source, readOnly: true}
            - {name: secret-1, mountPath: /etc/causeway/target, readOnly: true}
            - mountPath: /etc/causeway/vault
              name: vault
              readOnly: true
---
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sjc1-dca1-worker
  labels:
    app.kubernetes.io/component: worker
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  serviceName: sjc1-dca1-peers
  # A rollout still replaces one pod at a time, and stops at a pod that is not ready. With OrderedReady, that pod would
  # also block the corrected upgrade, and an outage would keep the pods after the first one from starting.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: worker
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: causeway
        app.kubernetes.io/version: 0.1.0
        helm.sh/chart: causeway-0.1.0
        team: data
      annotations:
        causeway.io/config: |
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
            advertise: ${POD_IP}
            auth:
              protect_reads: true
              token_file: /etc/causeway/auth/token
            listen: :8080
            max_connections_per_address: 500
            tls:
              ca_file: /etc/causeway/tls/ca.crt
              cert_file: /etc/causeway/tls/tls.crt
              key_file: /etc/causeway/tls/tls.key
              peer_name: sjc1-dca1.mirrors.svc
          worker:
            id: ${POD_NAME}
            memory: 1GiB
            shutdown_timeout: 120s
        example.com/team: data
    spec:
      serviceAccountName: sjc1-dca1
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      imagePullSecrets:
      - name: registry
      priorityClassName: high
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
      terminationGracePeriodSeconds: 135
      topologySpreadConstraints:
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"worker","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"worker","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
        - {"name":"tls","secret":{"defaultMode":288,"secretName":"causeway-tls"}}
        - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
        - {"name":"identity","projected":{"sources":[{"serviceAccountToken":{"audience":"https://login.example.com","path":"token"}}]}}
        - name: secret-0
          secret: {secretName: "kafka-source", defaultMode: 0440}
        - name: secret-1
          secret: {secretName: "kafka-target", defaultMode: 0440}
        - csi:
            driver: secrets-store.csi.k8s.io
            readOnly: true
            volumeAttributes:
              secretProviderClass: kafka
          name: vault
      containers:
        - name: worker
          image: "registry.example.com/causeway:1.2.3@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command: ["/usr/local/bin/causeway-worker","--config","/etc/causeway/causeway.yaml"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: CAUSEWAY_TOKEN_FILE
              value: /etc/causeway/auth/token
            - name: KAFKA_USER
              valueFrom:
                secretKeyRef:
                  key: user
                  name: kafka-source
          ports: [{"containerPort":8080,"name":"http"}]
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            failureThreshold: 6
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /startupz, port: http, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 1536Mi
            requests:
              cpu: "2"
              memory: 1536Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
            - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
            - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
            - {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
            - {name: secret-0, mountPath: /etc/causeway/source, readOnly: true}
            - {name: secret-1, mountPath: /etc/causeway/target, readOnly: true}
            - mountPath: /etc/causeway/vault
              name: vault
              readOnly: true
---
# Source: causeway/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
  annotations:
    argocd.argoproj.io/sync-wave: "-2"
    example.com/role: mirror
automountServiceAccountToken: false
---
# Source: causeway/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sjc1-dca1-gateway
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
automountServiceAccountToken: false
---
# Source: causeway/templates/services.yaml
# The API and the web UI. Any ready pod can serve them, because it forwards requests to the leader.
apiVersion: v1
kind: Service
metadata:
  name: sjc1-dca1
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
  annotations:
    example.com/internal: "true"
spec:
  type: LoadBalancer
  ports:
    - {name: http, port: 443, targetPort: http}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/component: controller
---
# Source: causeway/templates/services.yaml
# All pods, for Prometheus and for the StatefulSets.
apiVersion: v1
kind: Service
metadata:
  name: sjc1-dca1-peers
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    causeway.io/scraped: "true"
    helm.sh/chart: causeway-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 8080, targetPort: http}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
---
# Source: causeway/templates/state.yaml
# Records where the checkpoints are. It is immutable, so a sync that would abandon them fails before it replaces a pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mirror-causeway-state
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    argocd.argoproj.io/sync-wave: "-2"
immutable: true
data:
  location: "zookeeper/sjc1-dca1/sjc1-dca1"
---
# Source: causeway/templates/tests/check.yaml
apiVersion: v1
kind: Pod
metadata:
  name: sjc1-dca1-check
  labels:
    app.kubernetes.io/component: check
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
    team: data
  annotations:
    causeway.io/config: |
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
        advertise: ${POD_IP}
        auth:
          protect_reads: true
          token_file: /etc/causeway/auth/token
        listen: :8080
        max_connections_per_address: 500
        tls:
          ca_file: /etc/causeway/tls/ca.crt
          cert_file: /etc/causeway/tls/tls.crt
          key_file: /etc/causeway/tls/tls.key
          peer_name: sjc1-dca1.mirrors.svc
      worker:
        id: ${POD_NAME}
        memory: 1GiB
        shutdown_timeout: 120s
    example.com/team: data
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  serviceAccountName: sjc1-dca1
  automountServiceAccountToken: false
  securityContext:
    fsGroup: 65532
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  imagePullSecrets:
  - name: registry
  priorityClassName: high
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
  restartPolicy: Never
  activeDeadlineSeconds: 600 # a pod that waits for a missing Secret must not block a sync forever
  volumes:
    - name: config
      downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
    - {"name":"tls","secret":{"defaultMode":288,"secretName":"causeway-tls"}}
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
    - {"name":"identity","projected":{"sources":[{"serviceAccountToken":{"audience":"https://login.example.com","path":"token"}}]}}
    - name: secret-0
      secret: {secretName: "kafka-source", defaultMode: 0440}
    - name: secret-1
      secret: {secretName: "kafka-target", defaultMode: 0440}
    - csi:
        driver: secrets-store.csi.k8s.io
        readOnly: true
        volumeAttributes:
          secretProviderClass: kafka
      name: vault
  containers:
    - name: check
      image: "registry.example.com/causeway:1.2.3@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
      imagePullPolicy: IfNotPresent
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      command: ["/usr/local/bin/causeway","check","--config","/etc/causeway/causeway.yaml"]
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: CAUSEWAY_TOKEN_FILE
          value: /etc/causeway/auth/token
        - name: KAFKA_USER
          valueFrom:
            secretKeyRef:
              key: user
              name: kafka-source
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 128Mi
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
        - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
        - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
        - {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
        - {name: secret-0, mountPath: /etc/causeway/source, readOnly: true}
        - {name: secret-1, mountPath: /etc/causeway/target, readOnly: true}
        - mountPath: /etc/causeway/vault
          name: vault
          readOnly: true
