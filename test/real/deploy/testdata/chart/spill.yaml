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
      controller:
        id: ${POD_NAME}
      coordination:
        cluster: mirrors-mirror
        zookeeper: zookeeper:2181
      log:
        format: json
      route:
        source:
          bootstrap:
          - kafka-a:9092
          name: sjc1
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
        listen: :8080
      worker:
        id: ${POD_NAME}
        memory: 256MiB
        shutdown_timeout: 30s
        spill:
          dir: /var/lib/causeway/spill
          max_bytes: 8GiB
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
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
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
  name: mirror-causeway-controller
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
  name: mirror-causeway-worker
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
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mirror-causeway-controller
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  replicas: 2
  serviceName: mirror-causeway-peers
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
      annotations:
        causeway.io/config: |
          controller:
            id: ${POD_NAME}
          coordination:
            cluster: mirrors-mirror
            zookeeper: zookeeper:2181
          log:
            format: json
          route:
            source:
              bootstrap:
              - kafka-a:9092
              name: sjc1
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
            listen: :8080
          worker:
            id: ${POD_NAME}
            memory: 256MiB
            shutdown_timeout: 30s
            spill:
              dir: /var/lib/causeway/spill
              max_bytes: 8GiB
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
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"controller","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"controller","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
        - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
      containers:
        - name: controller
          image: "causeway:0.1.0"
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
              memory: 256Mi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
            - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
---
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mirror-causeway-worker
  labels:
    app.kubernetes.io/component: worker
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  replicas: 3
  serviceName: mirror-causeway-peers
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
      annotations:
        causeway.io/config: |
          controller:
            id: ${POD_NAME}
          coordination:
            cluster: mirrors-mirror
            zookeeper: zookeeper:2181
          log:
            format: json
          route:
            source:
              bootstrap:
              - kafka-a:9092
              name: sjc1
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
            listen: :8080
          worker:
            id: ${POD_NAME}
            memory: 256MiB
            shutdown_timeout: 30s
            spill:
              dir: /var/lib/causeway/spill
              max_bytes: 8GiB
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
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"worker","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"worker","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
        - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
      containers:
        - name: worker
          image: "causeway:0.1.0"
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
            - {name: state, mountPath: /var/lib/causeway}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: fast
        resources: {requests: {storage: 10Gi}}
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
    app.kubernetes.io/component: controller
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
  location: "zookeeper/mirrors-mirror"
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
      controller:
        id: ${POD_NAME}
      coordination:
        cluster: mirrors-mirror
        zookeeper: zookeeper:2181
      log:
        format: json
      route:
        source:
          bootstrap:
          - kafka-a:9092
          name: sjc1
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
        listen: :8080
      worker:
        id: ${POD_NAME}
        memory: 256MiB
        shutdown_timeout: 30s
        spill:
          dir: /var/lib/causeway/spill
          max_bytes: 8GiB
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
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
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
