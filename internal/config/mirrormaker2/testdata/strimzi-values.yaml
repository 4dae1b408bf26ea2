# Values for the Helm chart of Causeway. Install it in the namespace of the Secrets.
# Stop MirrorMaker 2 before you start Causeway with this file.
#
# No equivalent, or different in Causeway:
#   standby/spec.template.connectContainer.env[1]: the value of OTHER is not copied to extraEnv, because it may be a secret
#   standby/spec.clusters[0].tls.trustedCertificates[0].pattern: only the key ca.crt of the Secret is trusted
#   standby/spec.clusters[3].authentication.tlsTrustedCertificates: the brokers and the token endpoint share one truststore
#   standby/spec.rack: is not converted; charts/causeway/values.yaml lists the values of the chart
#   standby/spec.mirrors[0].sourceConnector.config.replication.policy.class: MirrorMaker 2 still adds the source alias to topics whose names end with heartbeats; if your applications have such a topic, give it that name in topics.rules
#   topics.exclude: topics that end with -internal or .internal are excluded, as in Kafka 3; if you run MirrorMaker 2 of Kafka 4, replace that pattern with mm2.*\.internal and .*\.checkpoints\.internal
#   isolation.level: aborted transactions are no longer copied; set isolation to read_uncommitted for the default of MirrorMaker 2
#   sync.topic.configs.enabled: is on, and Causeway syncs retention, compaction, compression and max.message.bytes; list other configs in sync.configs.include; a value that would make an existing copy delete records earlier is held until you run `causeway sync apply`
#   standby/spec.mirrors[0].checkpointConnector: Causeway writes no checkpoints topic, so RemoteClusterUtils no longer translates offsets
#   sync.topic.acls.enabled: is on, and Causeway also copies the ACLs of consumer groups; set sync.acls.enabled to false if a cluster has no authorizer
#
# Not needed in Causeway:
#   standby/spec.clusters[3].authentication.readTimeoutSeconds
#   standby/spec.mirrors[0].sourceConnector.tasksMax
#   standby/spec.replicas
#   standby/spec.version
#   standby/spec.clusters[1].config.config.providers
#   standby/spec.clusters[1].config.config.providers.secrets.class
#   standby/spec.clusters[1].config.config.storage.replication.factor

config:
  clusters:
    sjc1:
      bootstrap: ["sjc1-kafka-bootstrap:9093"]
      tls:
        enabled: true
        ca_file: "/etc/causeway/secrets/sjc1-cluster-ca-cert/ca.crt"
        cert_file: "/etc/causeway/secrets/sjc1-user/user.crt"
        key_file: "/etc/causeway/secrets/sjc1-user/user.key"
    dca1:
      bootstrap: ["dca1-kafka-0:9093", "dca1-kafka-1:9093"]
      tls:
        enabled: true
        ca_file: "/etc/causeway/secrets/dca1-cluster-ca-cert/ca.crt"
      sasl:
        mechanism: "SCRAM-SHA-512"
        username: "mirror"
        password_file: "/etc/causeway/secrets/dca1-user/password"
    cloud:
      bootstrap: ["cloud.example.com:9092"]
      tls:
        enabled: true
      sasl:
        mechanism: "PLAIN"
        username: "${CLOUD_SASL_USERNAME}"
        password_file: "/etc/causeway/secrets/cloud-key/secret"
    edge:
      bootstrap: ["edge.example.com:9093"]
      tls:
        enabled: true
        truststore:
          certificates: "${EDGE_TLS_TRUSTSTORE_CERTIFICATES_0}\n${EDGE_TLS_TRUSTSTORE_CERTIFICATES_1}"
      sasl:
        mechanism: "OAUTHBEARER"
        token_endpoint: "https://login.example.com/token"
        client_id: "mirror"
        client_secret_file: "/etc/causeway/secrets/edge-client/secret"
        scope: "kafka"
    partner:
      bootstrap: ["partner.example.com:9093"]
      tls:
        enabled: true
      sasl:
        mechanism: "OAUTHBEARER"
        token_endpoint: "https://partner.example.com/token"
        client_id: "${PARTNER_ID}"
        client_secret_file: "/mnt/partner/secret"
  routes:
    - name: sjc1-dca1
      source: sjc1
      target: dca1
      start: target
      isolation: read_committed
      topics:
        include:
          - orders|payments\..*
        exclude:
          - payments\.test
          - .*[\-\.]internal
          - __.*
          - \..*
          - ((cloud|dca1|edge|partner|sjc1)\.)*heartbeats
        rename: '{topic}'
        replication_factor: 0
      sync:
        configs: {enabled: true, existing_topics: true}
        acls: {enabled: false}
        groups:
          include:
            - billing-.*
          exclude:
            - console-consumer-.*
            - __.*
          interval: 10s
    - name: cloud-dca1
      source: cloud
      target: dca1
      start: target
      isolation: read_committed
      topics:
        include:
          - clicks
        rename: '{source}.{topic}'
        replication_factor: 2
      sync:
        configs: {enabled: true, existing_topics: true}
        acls: {enabled: true}
    - name: edge-dca1
      source: edge
      target: dca1
      start: target
      isolation: read_committed
      topics:
        include:
          - sensors
        rename: '{source}.{topic}'
        replication_factor: 2
      sync:
        configs: {enabled: true, existing_topics: true}
        acls: {enabled: true}
    - name: partner-dca1
      source: partner
      target: dca1
      start: target
      isolation: read_committed
      topics:
        include:
          - prices
        rename: '{source}.{topic}'
        replication_factor: 2
      sync:
        configs: {enabled: true, existing_topics: true}
        acls: {enabled: true}
secretMounts:
  - secret: sjc1-cluster-ca-cert
    mountPath: /etc/causeway/secrets/sjc1-cluster-ca-cert
  - secret: sjc1-user
    mountPath: /etc/causeway/secrets/sjc1-user
  - secret: dca1-cluster-ca-cert
    mountPath: /etc/causeway/secrets/dca1-cluster-ca-cert
  - secret: dca1-user
    mountPath: /etc/causeway/secrets/dca1-user
  - secret: cloud-key
    mountPath: /etc/causeway/secrets/cloud-key
  - secret: edge-client
    mountPath: /etc/causeway/secrets/edge-client
extraEnv:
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
extraVolumes:
  - name: imported-0
    secret:
      secretName: partner-client
extraVolumeMounts:
  - mountPath: /mnt/partner
    name: imported-0
