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
      clusters:
        cloud:
          bootstrap:
          - cloud.example.com:9092
          sasl:
            mechanism: PLAIN
            password_file: /etc/causeway/secrets/cloud-key/secret
            username: ${CLOUD_SASL_USERNAME}
          tls:
            enabled: true
        dca1:
          bootstrap:
          - dca1-kafka-0:9093
          - dca1-kafka-1:9093
          sasl:
            mechanism: SCRAM-SHA-512
            password_file: /etc/causeway/secrets/dca1-user/password
            username: mirror
          tls:
            ca_file: /etc/causeway/secrets/dca1-cluster-ca-cert/ca.crt
            enabled: true
        edge:
          bootstrap:
          - edge.example.com:9093
          sasl:
            client_id: mirror
            client_secret_file: /etc/causeway/secrets/edge-client/secret
            mechanism: OAUTHBEARER
            scope: kafka
            token_endpoint: https://login.example.com/token
          tls:
            enabled: true
            truststore:
              certificates: |-
                ${EDGE_TLS_TRUSTSTORE_CERTIFICATES_0}
                ${EDGE_TLS_TRUSTSTORE_CERTIFICATES_1}
        partner:
          bootstrap:
          - partner.example.com:9093
          sasl:
            client_id: ${PARTNER_ID}
            client_secret_file: /mnt/partner/secret
            mechanism: OAUTHBEARER
            token_endpoint: https://partner.example.com/token
          tls:
            enabled: true
        sjc1:
          bootstrap:
          - sjc1-kafka-bootstrap:9093
          tls:
            ca_file: /etc/causeway/secrets/sjc1-cluster-ca-cert/ca.crt
            cert_file: /etc/causeway/secrets/sjc1-user/user.crt
            enabled: true
            key_file: /etc/causeway/secrets/sjc1-user/user.key
      coordination:
        backend: kafka
        name: mirrors-mirror
      log:
        format: json
      routes:
      - isolation: read_committed
        name: sjc1-dca1
        source: sjc1
        start: target
        sync:
          acls:
            enabled: false
          configs:
            enabled: true
            existing_topics: true
          groups:
            exclude:
            - console-consumer-.*
            - __.*
            include:
            - billing-.*
            interval: 10s
        target: dca1
        topics:
          exclude:
          - payments\.test
          - .*[\-\.]internal
          - __.*
          - \..*
          - ((cloud|dca1|edge|partner|sjc1)\.)*heartbeats
          include:
          - orders|payments\..*
          rename: '{topic}'
          replication_factor: 0
      - isolation: read_committed
        name: cloud-dca1
        source: cloud
        start: target
        sync:
          acls:
            enabled: true
          configs:
            enabled: true
            existing_topics: true
        target: dca1
        topics:
          include:
          - clicks
          rename: '{source}.{topic}'
          replication_factor: 2
      - isolation: read_committed
        name: edge-dca1
        source: edge
        start: target
        sync:
          acls:
            enabled: true
          configs:
            enabled: true
            existing_topics: true
        target: dca1
        topics:
          include:
          - sensors
          rename: '{source}.{topic}'
          replication_factor: 2
      - isolation: read_committed
        name: partner-dca1
        source: partner
        start: target
        sync:
          acls:
            enabled: true
          configs:
            enabled: true
            existing_topics: true
        target: dca1
        topics:
          include:
          - prices
          rename: '{source}.{topic}'
          replication_factor: 2
      server:
        advertise: ${POD_IP}
        auth:
          token_file: /etc/causeway/auth/token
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
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
    - name: secret-0
      secret: {secretName: "sjc1-cluster-ca-cert", defaultMode: 0440}
    - name: secret-1
      secret: {secretName: "sjc1-user", defaultMode: 0440}
    - name: secret-2
      secret: {secretName: "dca1-cluster-ca-cert", defaultMode: 0440}
    - name: secret-3
      secret: {secretName: "dca1-user", defaultMode: 0440}
    - name: secret-4
      secret: {secretName: "cloud-key", defaultMode: 0440}
    - name: secret-5
      secret: {secretName: "edge-client", defaultMode: 0440}
    - name: imported-0
      secret:
        secretName: partner-client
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
        - name: PARTNER_ID
          valueFrom:
            secretKeyRef:
              key: id
              name: partner-client
        - name: CLOUD_SASL_USERNAME
          valueFrom:
            secretKeyRef:
              key: id
              name: cloud-key
        - name: EDGE_TLS_TRUSTSTORE_CERTIFICATES_0
          valueFrom:
            secretKeyRef:
              key: ca.crt
              name: edge-ca
        - name: EDGE_TLS_TRUSTSTORE_CERTIFICATES_1
          valueFrom:
            secretKeyRef:
              key: tls.crt
              name: login-ca
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 128Mi
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
        - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
        - {name: secret-0, mountPath: /etc/causeway/secrets/sjc1-cluster-ca-cert, readOnly: true}
        - {name: secret-1, mountPath: /etc/causeway/secrets/sjc1-user, readOnly: true}
        - {name: secret-2, mountPath: /etc/causeway/secrets/dca1-cluster-ca-cert, readOnly: true}
        - {name: secret-3, mountPath: /etc/causeway/secrets/dca1-user, readOnly: true}
        - {name: secret-4, mountPath: /etc/causeway/secrets/cloud-key, readOnly: true}
        - {name: secret-5, mountPath: /etc/causeway/secrets/edge-client, readOnly: true}
        - mountPath: /mnt/partner
          name: imported-0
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
          clusters:
            cloud:
              bootstrap:
              - cloud.example.com:9092
              sasl:
                mechanism: PLAIN
                password_file: /etc/causeway/secrets/cloud-key/secret
                username: ${CLOUD_SASL_USERNAME}
              tls:
                enabled: true
            dca1:
              bootstrap:
              - dca1-kafka-0:9093
              - dca1-kafka-1:9093
              sasl:
                mechanism: SCRAM-SHA-512
                password_file: /etc/causeway/secrets/dca1-user/password
                username: mirror
              tls:
                ca_file: /etc/causeway/secrets/dca1-cluster-ca-cert/ca.crt
                enabled: true
            edge:
              bootstrap:
              - edge.example.com:9093
              sasl:
                client_id: mirror
                client_secret_file: /etc/causeway/secrets/edge-client/secret
                mechanism: OAUTHBEARER
                scope: kafka
                token_endpoint: https://login.example.com/token
              tls:
                enabled: true
                truststore:
                  certificates: |-
                    ${EDGE_TLS_TRUSTSTORE_CERTIFICATES_0}
                    ${EDGE_TLS_TRUSTSTORE_CERTIFICATES_1}
            partner:
              bootstrap:
              - partner.example.com:9093
              sasl:
                client_id: ${PARTNER_ID}
                client_secret_file: /mnt/partner/secret
                mechanism: OAUTHBEARER
                token_endpoint: https://partner.example.com/token
              tls:
                enabled: true
            sjc1:
              bootstrap:
              - sjc1-kafka-bootstrap:9093
              tls:
                ca_file: /etc/causeway/secrets/sjc1-cluster-ca-cert/ca.crt
                cert_file: /etc/causeway/secrets/sjc1-user/user.crt
                enabled: true
                key_file: /etc/causeway/secrets/sjc1-user/user.key
          coordination:
            backend: kafka
            name: mirrors-mirror
          log:
            format: json
          routes:
          - isolation: read_committed
            name: sjc1-dca1
            source: sjc1
            start: target
            sync:
              acls:
                enabled: false
              configs:
                enabled: true
                existing_topics: true
              groups:
                exclude:
                - console-consumer-.*
                - __.*
                include:
                - billing-.*
                interval: 10s
            target: dca1
            topics:
              exclude:
              - payments\.test
              - .*[\-\.]internal
              - __.*
              - \..*
              - ((cloud|dca1|edge|partner|sjc1)\.)*heartbeats
              include:
              - orders|payments\..*
              rename: '{topic}'
              replication_factor: 0
          - isolation: read_committed
            name: cloud-dca1
            source: cloud
            start: target
            sync:
              acls:
                enabled: true
              configs:
                enabled: true
                existing_topics: true
            target: dca1
            topics:
              include:
              - clicks
              rename: '{source}.{topic}'
              replication_factor: 2
          - isolation: read_committed
            name: edge-dca1
            source: edge
            start: target
            sync:
              acls:
                enabled: true
              configs:
                enabled: true
                existing_topics: true
            target: dca1
            topics:
              include:
              - sensors
              rename: '{source}.{topic}'
              replication_factor: 2
          - isolation: read_committed
            name: partner-dca1
            source: partner
            start: target
            sync:
              acls:
                enabled: true
              configs:
                enabled: true
                existing_topics: true
            target: dca1
            topics:
              include:
              - prices
              rename: '{source}.{topic}'
              replication_factor: 2
          server:
            advertise: ${POD_IP}
            auth:
              token_file: /etc/causeway/auth/token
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
        - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
        - name: secret-0
          secret: {secretName: "sjc1-cluster-ca-cert", defaultMode: 0440}
        - name: secret-1
          secret: {secretName: "sjc1-user", defaultMode: 0440}
        - name: secret-2
          secret: {secretName: "dca1-cluster-ca-cert", defaultMode: 0440}
        - name: secret-3
          secret: {secretName: "dca1-user", defaultMode: 0440}
        - name: secret-4
          secret: {secretName: "cloud-key", defaultMode: 0440}
        - name: secret-5
          secret: {secretName: "edge-client", defaultMode: 0440}
        - name: imported-0
          secret:
            secretName: partner-client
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
            - name: PARTNER_ID
              valueFrom:
                secretKeyRef:
                  key: id
                  name: partner-client
            - name: CLOUD_SASL_USERNAME
              valueFrom:
                secretKeyRef:
                  key: id
                  name: cloud-key
            - name: EDGE_TLS_TRUSTSTORE_CERTIFICATES_0
              valueFrom:
                secretKeyRef:
                  key: ca.crt
                  name: edge-ca
            - name: EDGE_TLS_TRUSTSTORE_CERTIFICATES_1
              valueFrom:
                secretKeyRef:
                  key: tls.crt
                  name: login-ca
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
            - {name: secret-0, mountPath: /etc/causeway/secrets/sjc1-cluster-ca-cert, readOnly: true}
            - {name: secret-1, mountPath: /etc/causeway/secrets/sjc1-user, readOnly: true}
            - {name: secret-2, mountPath: /etc/causeway/secrets/dca1-cluster-ca-cert, readOnly: true}
            - {name: secret-3, mountPath: /etc/causeway/secrets/dca1-user, readOnly: true}
            - {name: secret-4, mountPath: /etc/causeway/secrets/cloud-key, readOnly: true}
            - {name: secret-5, mountPath: /etc/causeway/secrets/edge-client, readOnly: true}
            - mountPath: /mnt/partner
              name: imported-0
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
  location: "kafka/target/mirrors-mirror"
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
      clusters:
        cloud:
          bootstrap:
          - cloud.example.com:9092
          sasl:
            mechanism: PLAIN
            password_file: /etc/causeway/secrets/cloud-key/secret
            username: ${CLOUD_SASL_USERNAME}
          tls:
            enabled: true
        dca1:
          bootstrap:
          - dca1-kafka-0:9093
          - dca1-kafka-1:9093
          sasl:
            mechanism: SCRAM-SHA-512
            password_file: /etc/causeway/secrets/dca1-user/password
            username: mirror
          tls:
            ca_file: /etc/causeway/secrets/dca1-cluster-ca-cert/ca.crt
            enabled: true
        edge:
          bootstrap:
          - edge.example.com:9093
          sasl:
            client_id: mirror
            client_secret_file: /etc/causeway/secrets/edge-client/secret
            mechanism: OAUTHBEARER
            scope: kafka
            token_endpoint: https://login.example.com/token
          tls:
            enabled: true
            truststore:
              certificates: |-
                ${EDGE_TLS_TRUSTSTORE_CERTIFICATES_0}
                ${EDGE_TLS_TRUSTSTORE_CERTIFICATES_1}
        partner:
          bootstrap:
          - partner.example.com:9093
          sasl:
            client_id: ${PARTNER_ID}
            client_secret_file: /mnt/partner/secret
            mechanism: OAUTHBEARER
            token_endpoint: https://partner.example.com/token
          tls:
            enabled: true
        sjc1:
          bootstrap:
          - sjc1-kafka-bootstrap:9093
          tls:
            ca_file: /etc/causeway/secrets/sjc1-cluster-ca-cert/ca.crt
            cert_file: /etc/causeway/secrets/sjc1-user/user.crt
            enabled: true
            key_file: /etc/causeway/secrets/sjc1-user/user.key
      coordination:
        backend: kafka
        name: mirrors-mirror
      log:
        format: json
      routes:
      - isolation: read_committed
        name: sjc1-dca1
        source: sjc1
        start: target
        sync:
          acls:
            enabled: false
          configs:
            enabled: true
            existing_topics: true
          groups:
            exclude:
            - console-consumer-.*
            - __.*
            include:
            - billing-.*
            interval: 10s
        target: dca1
        topics:
          exclude:
          - payments\.test
          - .*[\-\.]internal
          - __.*
          - \..*
          - ((cloud|dca1|edge|partner|sjc1)\.)*heartbeats
          include:
          - orders|payments\..*
          rename: '{topic}'
          replication_factor: 0
      - isolation: read_committed
        name: cloud-dca1
        source: cloud
        start: target
        sync:
          acls:
            enabled: true
          configs:
            enabled: true
            existing_topics: true
        target: dca1
        topics:
          include:
          - clicks
          rename: '{source}.{topic}'
          replication_factor: 2
      - isolation: read_committed
        name: edge-dca1
        source: edge
        start: target
        sync:
          acls:
            enabled: true
          configs:
            enabled: true
            existing_topics: true
        target: dca1
        topics:
          include:
          - sensors
          rename: '{source}.{topic}'
          replication_factor: 2
      - isolation: read_committed
        name: partner-dca1
        source: partner
        start: target
        sync:
          acls:
            enabled: true
          configs:
            enabled: true
            existing_topics: true
        target: dca1
        topics:
          include:
          - prices
          rename: '{source}.{topic}'
          replication_factor: 2
      server:
        advertise: ${POD_IP}
        auth:
          token_file: /etc/causeway/auth/token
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
    - {"name":"auth","projected":{"defaultMode":288,"sources":[{"secret":{"items":[{"key":"token","path":"token"}],"name":"causeway-token"}}]}}
    - name: secret-0
      secret: {secretName: "sjc1-cluster-ca-cert", defaultMode: 0440}
    - name: secret-1
      secret: {secretName: "sjc1-user", defaultMode: 0440}
    - name: secret-2
      secret: {secretName: "dca1-cluster-ca-cert", defaultMode: 0440}
    - name: secret-3
      secret: {secretName: "dca1-user", defaultMode: 0440}
    - name: secret-4
      secret: {secretName: "cloud-key", defaultMode: 0440}
    - name: secret-5
      secret: {secretName: "edge-client", defaultMode: 0440}
    - name: imported-0
      secret:
        secretName: partner-client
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
        - name: PARTNER_ID
          valueFrom:
            secretKeyRef:
              key: id
              name: partner-client
        - name: CLOUD_SASL_USERNAME
          valueFrom:
            secretKeyRef:
              key: id
              name: cloud-key
        - name: EDGE_TLS_TRUSTSTORE_CERTIFICATES_0
          valueFrom:
            secretKeyRef:
              key: ca.crt
              name: edge-ca
        - name: EDGE_TLS_TRUSTSTORE_CERTIFICATES_1
          valueFrom:
            secretKeyRef:
              key: tls.crt
              name: login-ca
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 128Mi
      volumeMounts:
        - {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
        - {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
        - {name: secret-0, mountPath: /etc/causeway/secrets/sjc1-cluster-ca-cert, readOnly: true}
        - {name: secret-1, mountPath: /etc/causeway/secrets/sjc1-user, readOnly: true}
        - {name: secret-2, mountPath: /etc/causeway/secrets/dca1-cluster-ca-cert, readOnly: true}
        - {name: secret-3, mountPath: /etc/causeway/secrets/dca1-user, readOnly: true}
        - {name: secret-4, mountPath: /etc/causeway/secrets/cloud-key, readOnly: true}
        - {name: secret-5, mountPath: /etc/causeway/secrets/edge-client, readOnly: true}
        - mountPath: /mnt/partner
          name: imported-0
