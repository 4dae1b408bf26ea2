# Converted from the configuration of MirrorMaker 2.
# Stop MirrorMaker 2 before you start Causeway with this file.
#
# Set these environment variables:
#   SJC1_TLS_KEY_PASSWORD: the value of clusters.sjc1.tls.key_password, which is key in /etc/kafka/secrets.properties
#   KEYSTORE_PASSWORD: the value of clusters.sjc1.tls.keystore.password
#   SJC1_SASL_PASSWORD: the value of clusters.sjc1.sasl.password
#   DCA1_SASL_USERNAME: the value of clusters.dca1.sasl.username
#   DCA1_SASL_PASSWORD: the value of clusters.dca1.sasl.password
#
# No equivalent, or different in Causeway:
#   sjc1.ssl.cipher.suites: cipher suites are not configurable; Go's secure defaults are used
#   emit.heartbeats.enabled: Causeway neither writes nor mirrors heartbeats; monitor the recovery point instead
#   topics.exclude: topics that end with -internal or .internal are excluded, as in Kafka 3; if you run MirrorMaker 2 of Kafka 4, replace that pattern with mm2.*\.internal and .*\.checkpoints\.internal
#   topics: patterns skip the topics of the platform, such as _schemas and connect-offsets; to mirror one, add its name to route.topics.include
#   sync.topic.configs.enabled: is on, and Causeway syncs retention, compaction, compression and max.message.bytes; list other configs in sync.configs.include; a value that would make an existing copy delete records earlier is held until you run `causeway sync apply`
#   emit.checkpoints.enabled: Causeway writes no checkpoints topic, so RemoteClusterUtils no longer translates offsets
#   groups.exclude: the groups of sink connectors are synced too; if they stay at their site, add connect-.* to sync.groups.exclude
#   sync.topic.acls.enabled: is on, and Causeway also copies the ACLs of consumer groups; set sync.acls.enabled to false if a cluster has no authorizer
#   isolation.level: aborted transactions are no longer copied; set isolation to read_uncommitted for the default of MirrorMaker 2
#   emit.checkpoints.enabled: Causeway writes no checkpoints topic, so RemoteClusterUtils no longer translates offsets; set sync.groups.include if consumers must be able to fail over
#   dca1.producer.compression.type: batches keep the compression of the source; target_codecs selects other codecs
#   errors.tolerance: has no equivalent, or MirrorMaker 2 ignores it too
#   sjc1->dcal.topics: has no equivalent, or MirrorMaker 2 ignores it too
#
# Not needed in Causeway:
#   config.providers
#   config.providers.dir.class
#   config.providers.env.class
#   config.providers.file.class
#   dca1.producer.linger.ms
#   offset.storage.replication.factor
#   old->dca1.topics: belongs to no enabled flow
#   old.bootstrap.servers: belongs to no enabled flow
#   tasks.max

clusters:
  sjc1:
    bootstrap: ["kafka-a1:9093", "kafka-a2:9093"]
    tls:
      enabled: true
      key_password: "${SJC1_TLS_KEY_PASSWORD}"
      truststore:
        location: "/etc/kafka/truststore.jks"
        password_file: "/run/secrets/truststore"
      keystore:
        location: "/etc/kafka/keystore.jks"
        password: "${KEYSTORE_PASSWORD}"
    sasl:
      mechanism: "SCRAM-SHA-512"
      username: "mirror"
      password: "${SJC1_SASL_PASSWORD}"
  dca1:
    bootstrap: ["kafka-b:9093"]
    tls:
      enabled: true
    sasl:
      mechanism: "PLAIN"
      username: "${DCA1_SASL_USERNAME}"
      password: "${DCA1_SASL_PASSWORD}"
routes:
  - name: sjc1-dca1
    source: sjc1
    target: dca1
    start: target
    isolation: read_committed
    topics:
      include:
        - .*
      exclude:
        - .*[\-\.]internal
        - .*\.replica
        - __.*
        - \..*
        - ((sjc1|dca1|old)\.)*heartbeats
        - (.*\.)?dca1\..+
      rename: '{source}.{topic}'
      replication_factor: 3
      discover_interval: 60s
    sync:
      configs: {enabled: true, existing_topics: true, exclude: [retention.ms, retention.bytes]}
      acls: {enabled: true}
      groups:
        include:
          - .*
        exclude:
          - console-consumer-.*
          - __.*
        interval: 10s
  - name: dca1-sjc1
    source: dca1
    target: sjc1
    start: target
    isolation: read_committed
    topics:
      include:
        - orders
        - audit
      rename: '{source}.{topic}'
      replication_factor: 0
      discover_interval: 60s
    sync:
      configs: {enabled: false}
      acls: {enabled: false}
