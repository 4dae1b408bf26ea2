apiVersion: v1
kind: Secret
metadata: {name: dca1-user, namespace: kafka}
stringData: {password: hunter2}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaMirrorMaker2
metadata: {name: standby, namespace: kafka}
spec:
  version: 3.9.0
  replicas: 2
  connectCluster: dca1
  clusters:
    - alias: sjc1
      bootstrapServers: sjc1-kafka-bootstrap:9093
      tls:
        trustedCertificates:
          - {secretName: sjc1-cluster-ca-cert, pattern: "*.crt"}
      authentication:
        type: tls
        certificateAndKey: {secretName: sjc1-user, certificate: user.crt, key: user.key}
    - alias: dca1
      bootstrapServers: dca1-kafka-0:9093,dca1-kafka-1:9093
      tls:
        trustedCertificates:
          - {secretName: dca1-cluster-ca-cert, certificate: ca.crt}
      authentication:
        type: scram-sha-512
        username: mirror
        passwordSecret: {secretName: dca1-user, password: password}
      config:
        config.storage.replication.factor: -1
        config.providers: secrets
        config.providers.secrets.class: io.strimzi.kafka.KubernetesSecretConfigProvider
    - alias: cloud
      bootstrapServers: cloud.example.com:9092
      tls: {}
      authentication:
        type: plain
        username: ${secrets:kafka/cloud-key:id}
        passwordSecret: {secretName: cloud-key, password: secret}
    - alias: edge
      bootstrapServers: edge.example.com:9093
      tls:
        trustedCertificates:
          - {secretName: edge-ca, certificate: ca.crt}
      authentication:
        type: oauth
        tokenEndpointUri: https://login.example.com/token
        clientId: mirror
        clientSecret: {secretName: edge-client, key: secret}
        scope: kafka
        readTimeoutSeconds: 30
        tlsTrustedCertificates:
          - {secretName: login-ca, certificate: tls.crt}
    - alias: partner
      bootstrapServers: partner.example.com:9093
      tls: {}
      authentication:
        type: custom
        sasl: true
        config:
          sasl.mechanism: OAUTHBEARER
          sasl.login.callback.handler.class: io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler
          sasl.jaas.config: >-
            org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required
            oauth.token.endpoint.uri="https://partner.example.com/token" oauth.client.id="${strimzienv:PARTNER_ID}"
            oauth.client.secret="${strimzidir:/mnt/partner:secret}";
  mirrors:
    - sourceCluster: sjc1
      targetCluster: dca1
      topicsPattern: orders|payments\..*
      topicsBlacklistPattern: payments\.test
      groupsPattern: billing-.*
      sourceConnector:
        tasksMax: 4
        config:
          replication.factor: -1
          sync.topic.acls.enabled: "false"
          replication.policy.class: org.apache.kafka.connect.mirror.IdentityReplicationPolicy
      checkpointConnector:
        config:
          sync.group.offsets.enabled: true
          sync.group.offsets.interval.seconds: 10
          replication.policy.class: org.apache.kafka.connect.mirror.IdentityReplicationPolicy
    - {sourceCluster: cloud, targetCluster: dca1, topicsPattern: clicks, sourceConnector: {}}
    - {sourceCluster: edge, targetCluster: dca1, topicsPattern: sensors, sourceConnector: {}}
    - {sourceCluster: partner, targetCluster: dca1, topicsPattern: prices, sourceConnector: {}}
  rack: {topologyKey: topology.kubernetes.io/zone}
  template:
    pod:
      volumes:
        - {name: auth, secret: {secretName: partner-client}}
    connectContainer:
      env:
        - {name: PARTNER_ID, valueFrom: {secretKeyRef: {name: partner-client, key: id}}}
        - {name: OTHER, value: hunter2}
      volumeMounts:
        - {name: auth, mountPath: /mnt/partner}
