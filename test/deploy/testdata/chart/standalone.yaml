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
    log:
      format: json
    offsets:
      dir: /var/lib/causeway/state
      store: file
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
# Source: causeway/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: mirror-causeway
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      causeway.io/scraped: "true"
  endpoints:
    - port: http
      interval: 15s
      scheme: http
      relabelings:
        # The alerts and the dashboard identify processes by this job name and by pod name.
        - {targetLabel: job, replacement: causeway}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
---
# Source: causeway/templates/programs.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mirror-causeway-standalone
  labels:
    app.kubernetes.io/name: causeway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: causeway-0.1.0
    app.kubernetes.io/component: standalone
spec:
  replicas: 1
  serviceName: mirror-causeway-peers
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: causeway
      app.kubernetes.io/instance: mirror
      app.kubernetes.io/component: standalone
  template:
    metadata:
      labels:
        app.kubernetes.io/name: causeway
        app.kubernetes.io/instance: mirror
        app.kubernetes.io/version: "dev"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: causeway-0.1.0
        app.kubernetes.io/component: standalone
      annotations:
        checksum/config: 488609a49d36ea6327107937cfe50fee6fcf353e0408b04053d3b9dc6d1813bb
    spec:
      serviceAccountName: default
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
              app.kubernetes.io/component: standalone
      containers:
        - name: standalone
          image: "causeway:dev"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command: ["/usr/local/bin/causeway","standalone","--config","/etc/causeway/causeway.yaml"]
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
            - {name: state, mountPath: /var/lib/causeway}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: fast
        resources: {requests: {storage: 5Gi}}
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
    app.kubernetes.io/component: standalone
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
  serviceAccountName: default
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
