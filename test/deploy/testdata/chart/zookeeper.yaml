---
# Source: causeway/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: mirror-causeway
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
    coordination:
      auth:
        password_file: /etc/causeway/zookeeper/password
        username: causeway
      cluster: causeway
      tls:
        ca_file: /etc/causeway/zookeeper/ca.crt
        cert_file: /etc/causeway/zookeeper/tls.crt
        key_file: /etc/causeway/zookeeper/tls.key
      zookeeper: zk-0.zk:2281,zk-1.zk:2281/mirrors
    log:
      format: json
    route:
      source:
        bootstrap:
        - source-kafka:9092
        name: source
      target:
        bootstrap:
        - target-kafka:9092
        name: target
      topics:
        include:
        - .*
    server:
      allowed_hosts:
      - mirror-causeway
      - mirror-causeway-peers
      - '*.mirror-causeway-peers'
      - mirror-causeway.mirrors
      - mirror-causeway-peers.mirrors
      - '*.mirror-causeway-peers.mirrors'
      - mirror-causeway.mirrors.svc
      - mirror-causeway-peers.mirrors.svc
      - '*.mirror-causeway-peers.mirrors.svc'
      - mirror-causeway.mirrors.svc.cluster.local
      - mirror-causeway-peers.mirrors.svc.cluster.local
      - '*.mirror-causeway-peers.mirrors.svc.cluster.local'
      listen: :8080
      read_only: true
    worker:
      id: ${POD_NAME}
      memory: 256MiB
      shutdown_timeout: 30s
---
# Source: causeway/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mirror-causeway-controller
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
  name: mirror-causeway-worker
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
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mirror-causeway-controller
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: controller
spec:
  replicas: 2
  serviceName: mirror-causeway-peers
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
      annotations:
        checksum/config: d014542df0964c64228ca8c721d201536f3e2084642ec6b8dff940aeed36ed3c
    spec:
      serviceAccountName: mirror-causeway
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - name: config
          configMap: {name: mirror-causeway}
        - name: secret-0
          secret: {secretName: causeway-zookeeper, defaultMode: 0440}
      terminationGracePeriodSeconds: 45
      # Controllers and workers reach each other by pod name.
      dnsConfig:
        searches: ["mirror-causeway-peers.mirrors.svc.cluster.local"]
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
          image: "causeway:dev"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command: ["/usr/local/bin/causeway-controller","--config","/etc/causeway/causeway.yaml"]
          ports:
            - {name: http, containerPort: 8080}
          # Liveness only checks that the process responds. A mirror that is waiting for Kafka is not ready, but a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTP}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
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
            - {name: secret-0, mountPath: /etc/causeway/zookeeper, readOnly: true}
---
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mirror-causeway-worker
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: worker
spec:
  replicas: 3
  serviceName: mirror-causeway-peers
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
      annotations:
        checksum/config: d014542df0964c64228ca8c721d201536f3e2084642ec6b8dff940aeed36ed3c
    spec:
      serviceAccountName: mirror-causeway
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - name: config
          configMap: {name: mirror-causeway}
        - name: secret-0
          secret: {secretName: causeway-zookeeper, defaultMode: 0440}
      terminationGracePeriodSeconds: 45
      # Controllers and workers reach each other by pod name.
      dnsConfig:
        searches: ["mirror-causeway-peers.mirrors.svc.cluster.local"]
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
          image: "causeway:dev"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command: ["/usr/local/bin/causeway-worker","--config","/etc/causeway/causeway.yaml"]
          ports:
            - {name: http, containerPort: 8080}
          # Liveness only checks that the process responds. A mirror that is waiting for Kafka is not ready, but a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTP}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 384Mi
            requests:
              cpu: "1"
              memory: 384Mi
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: causeway.yaml, readOnly: true}
            - {name: secret-0, mountPath: /etc/causeway/zookeeper, readOnly: true}
---
# Source: causeway/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mirror-causeway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
automountServiceAccountToken: false
---
# Source: causeway/templates/services.yaml
# The API and the web UI. Any controller can serve them, because a standby forwards leader-only requests to the leader.
apiVersion: v1
kind: Service
metadata:
  name: mirror-causeway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
spec:
  type: ClusterIP
  # A pod is not ready while its route is degraded, and that is when operators need the web UI and the API.
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 8080, targetPort: http}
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
  name: mirror-causeway-peers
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
  name: mirror-causeway-check
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: check
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: mirror-causeway
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  volumes:
    - name: config
      configMap: {name: mirror-causeway}
    - name: secret-0
      secret: {secretName: causeway-zookeeper, defaultMode: 0440}
  containers:
    - name: check
      image: "causeway:dev"
      imagePullPolicy: IfNotPresent
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
      command: ["/usr/local/bin/causeway", "check", "--config", "/etc/causeway/causeway.yaml"]
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: causeway.yaml, readOnly: true}
        - {name: secret-0, mountPath: /etc/causeway/zookeeper, readOnly: true}
