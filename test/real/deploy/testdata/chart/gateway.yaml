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
# Source: causeway/templates/gateway/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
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
  name: mirror-causeway-gateway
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
        - {port: 9092}
        - {port: 9100, endPort: 9105}
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: causeway
              app.kubernetes.io/instance: mirror
        - ipBlock:
            cidr: 192.0.2.0/24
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
  name: mirror-causeway-gateway
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  type: LoadBalancer
  # Connection quotas and the network policy need the client's address, which a hop through another node would hide.
  externalTrafficPolicy: Local
  loadBalancerSourceRanges: ["192.0.2.0/24"]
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
kind: Deployment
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
      annotations:
        causeway.io/config: |
          advertise: gate.example.com
          drain_timeout: 30s
          listen: :9092
          log_format: json
          memory: 341MiB
          metrics: :8080
          port_range: 9100-9105
          upstream:
          - kafka-b:9092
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
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"gateway","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"gateway","app.kubernetes.io/instance":"mirror","app.kubernetes.io/name":"causeway"}},"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
      volumes:
        - name: config
          downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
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
---
# Source: causeway/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: mirror-causeway
  labels:
    app.kubernetes.io/instance: mirror
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: causeway
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: causeway-0.1.0
spec:
  groups: omitted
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
