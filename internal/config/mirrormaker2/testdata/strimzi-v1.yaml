apiVersion: v1
kind: List
items:
  - apiVersion: kafka.strimzi.io/v1
    kind: KafkaMirrorMaker2
    metadata: {name: standby, namespace: kafka}
    spec:
      replicas: 2
      target:
        alias: dca1
        bootstrapServers: dca1-kafka-0:9093,dca1-kafka-1:9093
        groupId: standby
        configStorageTopic: standby-configs
        offsetStorageTopic: standby-offsets
        statusStorageTopic: standby-status
        tls:
          trustedCertificates:
            - {secretName: dca1-cluster-ca-cert, certificate: ca.crt}
        authentication:
          type: scram-sha-512
          username: mirror
          passwordSecret: {secretName: dca1-user, password: password}
      mirrors:
        - source:
            alias: sjc1
            bootstrapServers: sjc1-kafka-bootstrap:9093
            tls:
              trustedCertificates:
                - {secretName: sjc1-cluster-ca-cert, pattern: "*.crt"}
            authentication:
              type: tls
              certificateAndKey: {secretName: sjc1-user, certificate: user.crt, key: user.key}
          topicsPattern: orders|payments\..*
          topicsExcludePattern: payments\.test
          groupsPattern: billing-.*
          sourceConnector:
            config:
              replication.factor: -1
              sync.topic.acls.enabled: false
              replication.policy.class: org.apache.kafka.connect.mirror.IdentityReplicationPolicy
          checkpointConnector:
            config: {sync.group.offsets.enabled: "true", sync.group.offsets.interval.seconds: "10"}
    status:
      connectors:
        - {name: sjc1->dca1.MirrorSourceConnector, connector: {state: RUNNING}}
