---
# Source: causeway/templates/before-upgrade.yaml
apiVersion: v1
kind: Pod
metadata:
  name: mirror-causeway-before-upgrade
  labels:
    app.kubernetes.io/component: check
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
  annotations:
    argocd.argoproj.io/hook: PreSync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
    argocd.argoproj.io/sync-wave: "-1"
    causeway.io/config: |
      coordination:
        backend: kafka
        name: mirrors-mirror
      log:
        format: json
      route:
        preserve_offsets: true
        source:
          bootstrap:
          - kafka-a:9092
          name: sjc1
        sync:
          groups:
            include:
            - billing
        target:
          bootstrap:
          - kafka-b:9092
          name: dca1
        topics:
          include:
          - orders
      server:
        advertise: ${POD_IP}
        auth:
          token_file: /etc/causeway/auth/token
          tokens:
          - name: gateway
            role: gateway
            token_file: /etc/causeway/auth/named/gateway
        listen: :8080
      worker:
        memory: 256MiB
        shutdown_timeout: 30s
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  serviceAccountName: default
  automountServiceAccountToken: false
  securityContext:
    fsGroup: 65532
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  restartPolicy: Never
  activeDeadlineSeconds: 600 # a pod that waits for a missing Secret must not block a sync forever
  volumes:
    - name: config
      downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}},{"secret":{"items":[{"key":"token","path":"named/gateway"}],"name":"causeway-gateway-token"}}]}}
  containers:
    - name: check
      image: "causeway:0.1.0"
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
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 128Mi
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
        - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
---
# Source: causeway/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mirror-causeway-run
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
      app.kubernetes.io/component: run
---
# Source: causeway/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mirror-causeway-gateway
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
# Source: causeway/templates/gateway/services.yaml
# The Service uses the same port numbers as the pod, because the gateway advertises those numbers to clients.
apiVersion: v1
kind: Service
metadata:
  name: mirror-causeway-gateway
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
    - {name: kafka, port: 9092}
    - {name: kafka-9100, port: 9100}
    - {name: kafka-9101, port: 9101}
    - {name: kafka-9102, port: 9102}
    - {name: kafka-9103, port: 9103}
    - {name: kafka-9104, port: 9104}
    - {name: kafka-9105, port: 9105}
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
  name: mirror-causeway-gateway-metrics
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
kind: StatefulSet
metadata:
  name: mirror-causeway-gateway
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  replicas: 2
  # A replaced pod keeps its name and its volume. It therefore keeps its registration, and starts while the mirror is down.
  serviceName: mirror-causeway-gateway-metrics
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # The volume of a removed gateway misses later switches, so a new pod must not start from it.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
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
      annotations:
        causeway.io/config: |
          advertise: mirror-causeway-gateway.mirrors.svc.cluster.local
          api: http://mirror-causeway-api.mirrors.svc:8080
          drain_timeout: 30s
          listen: :9092
          log_format: json
          memory: 341MiB
          metrics: :8080
          port_range: 9100-9105
          route: default
          state: /var/lib/causeway/gateway
          target_upstream:
          - kafka-b:9092
          token_file: /etc/causeway/auth/token
          upstream:
          - kafka-a:9092
    spec:
      serviceAccountName: mirror-causeway-gateway
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"gateway","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"gateway","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
        - {"name":"api","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-gateway-token"}}]}}
      containers:
        - name: gateway
          image: "causeway:0.1.0"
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
          ports: [{"containerPort":8080,"name":"metrics"},{"containerPort":9092,"name":"kafka"}]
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
            - {name: api, mountPath: /etc/causeway/auth, readOnly: true}
            - {name: state, mountPath: /var/lib/causeway}
---
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mirror-causeway-run
  labels:
    app.kubernetes.io/component: run
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  replicas: 3
  # An old pod stops only after its replacement has joined, and has kept running for 10 seconds.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: run
  template:
    metadata:
      labels:
        app.kubernetes.io/component: run
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: causeway
        app.kubernetes.io/version: 0.1.0
        helm.sh/chart: causeway-0.1.0
      annotations:
        causeway.io/config: |
          coordination:
            backend: kafka
            name: mirrors-mirror
          log:
            format: json
          route:
            preserve_offsets: true
            source:
              bootstrap:
              - kafka-a:9092
              name: sjc1
            sync:
              groups:
                include:
                - billing
            target:
              bootstrap:
              - kafka-b:9092
              name: dca1
            topics:
              include:
              - orders
          server:
            advertise: ${POD_IP}
            auth:
              token_file: /etc/causeway/auth/token
              tokens:
              - name: gateway
                role: gateway
                token_file: /etc/causeway/auth/named/gateway
            listen: :8080
          worker:
            memory: 256MiB
            shutdown_timeout: 30s
    spec:
      serviceAccountName: mirror-causeway
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"run","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"run","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
        - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}},{"secret":{"items":[{"key":"token","path":"named/gateway"}],"name":"causeway-gateway-token"}}]}}
      containers:
        - name: run
          image: "causeway:0.1.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command: ["/usr/local/bin/causeway","run","--config","/etc/causeway/causeway.yaml"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: CAUSEWAY_TOKEN_FILE
              value: /etc/causeway/auth/token
          ports: [{"containerPort":8080,"name":"http"}]
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTP}
            failureThreshold: 6
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /startupz, port: http, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 384Mi
            requests:
              cpu: "1"
              memory: 384Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
            - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
---
# Source: causeway/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mirror-causeway
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
  annotations:
    argocd.argoproj.io/sync-wave: "-2"
automountServiceAccountToken: false
---
# Source: causeway/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mirror-causeway-gateway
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
  name: mirror-causeway
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  type: ClusterIP
  ports:
    - {name: http, port: 8080, targetPort: http}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/component: run
---
# Source: causeway/templates/services.yaml
# The API for the gateways. A pod that starts while the source is down is not ready, but a failover must reach the gateways.
apiVersion: v1
kind: Service
metadata:
  name: mirror-causeway-api
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 8080, targetPort: http}
  selector:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/component: run
---
# Source: causeway/templates/services.yaml
# All pods, for Prometheus and for the StatefulSets.
apiVersion: v1
kind: Service
metadata:
  name: mirror-causeway-peers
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
  location: "kafka/dca1/mirrors-mirror"
---
# Source: causeway/templates/tests/check.yaml
apiVersion: v1
kind: Pod
metadata:
  name: mirror-causeway-check
  labels:
    app.kubernetes.io/component: check
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
  annotations:
    causeway.io/config: |
      coordination:
        backend: kafka
        name: mirrors-mirror
      log:
        format: json
      route:
        preserve_offsets: true
        source:
          bootstrap:
          - kafka-a:9092
          name: sjc1
        sync:
          groups:
            include:
            - billing
        target:
          bootstrap:
          - kafka-b:9092
          name: dca1
        topics:
          include:
          - orders
      server:
        advertise: ${POD_IP}
        auth:
          token_file: /etc/causeway/auth/token
          tokens:
          - name: gateway
            role: gateway
            token_file: /etc/causeway/auth/named/gateway
        listen: :8080
      worker:
        memory: 256MiB
        shutdown_timeout: 30s
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  serviceAccountName: mirror-causeway
  automountServiceAccountToken: false
  securityContext:
    fsGroup: 65532
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  restartPolicy: Never
  activeDeadlineSeconds: 600 # a pod that waits for a missing Secret must not block a sync forever
  volumes:
    - name: config
      downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}},{"secret":{"items":[{"key":"token","path":"named/gateway"}],"name":"causeway-gateway-token"}}]}}
  containers:
    - name: check
      image: "causeway:0.1.0"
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
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 128Mi
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
        - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
