# A local trial: two Kafka clusters, a producer, a consumer, two processes of `causeway run`, Prometheus and Grafana.
#   docker compose up --build --detach   then open http://localhost:8080 (web UI) and http://localhost:3000 (Grafana)
#   docker compose run --rm token        prints the API token, which the first start generates
# Prometheus and Grafana have no login, so all ports are published on 127.0.0.1 only.
# See docs/guides/deploy.md#try-it-with-compose.
name: causeway

x-kafka: &kafka
  image: &kafka-image apache/kafka:3.9.2
  healthcheck:
    test: ["CMD", "/opt/kafka/bin/kafka-broker-api-versions.sh", "--bootstrap-server", "localhost:9092"]
    interval: 10s
    timeout: 10s
    retries: 12

x-client: &client
  image: *kafka-image
  depends_on: {source: {condition: service_healthy}}
  logging: {driver: none} # the clients print every record

x-causeway: &causeway
  build: .
  command: [run, --config, /etc/causeway/causeway.yaml]
  environment: {CAUSEWAY_TOKEN_FILE: /secrets/token} # for `docker compose exec mirror-1 causeway ...`
  depends_on: # a failover must also work without the source
    target: {condition: service_healthy}
    token: {condition: service_completed_successfully}
  restart: on-failure
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  volumes:
    - ./deploy/compose/causeway.yaml:/etc/causeway/causeway.yaml:ro
    - secrets:/secrets:ro
  stop_grace_period: 45s # worker.shutdown_timeout plus a margin

volumes:
  secrets: {}

services:
  token:
    image: *kafka-image # only for its shell
    user: "0" # a new volume belongs to root
    network_mode: none
    logging: {driver: none}
    volumes: ["secrets:/secrets"]
    command:
      - sh
      - -c
      - test -s /secrets/token || head -c 33 /dev/urandom | base64 > /secrets/token; cat /secrets/token

  source:
    <<: *kafka
    hostname: source
    environment: &broker
      CLUSTER_ID: Y2F1c2V3YXktc291cmNlMQ # the image has one default ID, and the two clusters must differ
      KAFKA_NUM_PARTITIONS: "4"
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://source:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"

  target:
    <<: *kafka
    hostname: target
    environment:
      <<: *broker
      CLUSTER_ID: Y2F1c2V3YXktdGFyZ2V0MQ
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://target:9092

  producer:
    <<: *client
    command: [/opt/kafka/bin/kafka-verifiable-producer.sh, --bootstrap-server, "source:9092", --topic, orders, --throughput, "100"]

  consumer:
    <<: *client
    command: [/opt/kafka/bin/kafka-console-consumer.sh, --bootstrap-server, "source:9092", --topic, orders, --group, billing, --from-beginning]

  mirror-1:
    <<: *causeway
    hostname: mirror-1
    ports: ["127.0.0.1:8080:8080"]

  mirror-2:
    <<: *causeway
    hostname: mirror-2
    ports: ["127.0.0.1:8081:8080"]

  prometheus:
    image: prom/prometheus:v2.53.2
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./deploy/compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./deploy/prometheus/alerts.yaml:/etc/prometheus/alerts.yaml:ro

  grafana:
    image: grafana/grafana:11.6.0
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/causeway.json
    volumes:
      - ./deploy/compose/grafana-datasource.yaml:/etc/grafana/provisioning/datasources/causeway.yaml:ro
      - ./deploy/compose/grafana-dashboards.yaml:/etc/grafana/provisioning/dashboards/causeway.yaml:ro
      - ./deploy/grafana/causeway.json:/etc/grafana/dashboards/causeway.json:ro
