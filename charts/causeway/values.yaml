# One release mirrors one route. docs/deploy.md explains it; every key is checked by values.schema.json.

# cluster: controllers and workers, which meet in a ZooKeeper. standalone: one process, with its positions on a volume.
# gateway: no mirror, but the gateway by itself.
mode: cluster

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

image:
  repository: causeway # as `make image` names it; put your registry's before it
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The native file, as docs/cli.md describes it. The chart itself sets worker.id, controller.id, worker.shutdown_timeout, server.listen, and
# server.tls and server.auth if their secrets are named below; offsets.dir too, in mode standalone. Files of secrets are below their mountPath.
config:
  route:
    source: {name: source, bootstrap: ["source-kafka:9092"]}
    target: {name: target, bootstrap: ["target-kafka:9092"]}
    topics: {include: [".*"]}
  worker: {memory: 256MiB}
  # Without coordination.auth, any ZooKeeper client can change offsets and topics. ci/zookeeper-values.yaml sets auth and tls from a Secret.
  coordination: {zookeeper: "zookeeper:2181", cluster: causeway}
  log: {format: json}

# How long a worker or a gateway may take to drain when it is stopped. Kubernetes waits 15 seconds longer before it kills.
shutdownTimeoutSeconds: 30

controller:
  replicas: 2 # one leads, the others stand by
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 256Mi}}

worker: # of mode standalone as well, but for replicas and storage
  replicas: 3
  resources: {requests: {cpu: "1", memory: 384Mi}, limits: {memory: 384Mi}} # more than config.worker.memory
  # A volume for each worker to spill to, larger than config.worker.spill.max_bytes; without a size there is none. The chart sets worker.spill.dir.
  storage: {size: "", className: ""}
  # More workers when lag grows, where an adapter serves the metric to Kubernetes.
  autoscaling:
    enabled: false
    minReplicas: 3
    maxReplicas: 12
    metric: causeway_controller_lag_records
    lagPerWorker: "1000000"

standalone:
  storage: {size: 1Gi, className: ""} # for positions, and for what is spilled

# One entry to a Kafka cluster: docs/gateway.md.
gateway:
  enabled: false # true: beside the mirror; mode gateway has it anyway
  replicas: 2
  resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 512Mi}}
  # Its file. The chart itself sets listen, port_range, metrics, drain_timeout and the tls_ keys.
  config:
    upstream: [] # brokers to ask first; required
    advertise: "" # the name under which clients reach the service; empty: its name within Kubernetes
    log_format: json
    # A client certificate in upstream_config requires tls.clientCertificates, or allow_anonymous_clients: true here.
  port: 9092
  brokerPorts: {first: 9100, last: 9119} # not used with config.broker_names, where all is on the one port
  # TLS for clients. The secret has tls.crt and tls.key, and ca.crt if clients must show certificates.
  tls: {secret: "", clientCertificates: false}
  # ClusterIP or LoadBalancer. A NodePort would have other numbers than clients are told.
  service: {type: ClusterIP, annotations: {}, loadBalancerSourceRanges: []}
  clients: [] # with networkPolicy: peers that may reach Kafka through it, besides the release's own pods
  # As those of the mirror below, which a pod that faces the outside is not given.
  secretMounts: []
  extraEnv: []

# Secrets with certificates, keys and passwords for Kafka and ZooKeeper. They are mounted as files; new contents are used without a restart,
# except for the ZooKeeper password.
secretMounts: []
#  - {secret: kafka-target, mountPath: /etc/causeway/target}

# Environment for ${…} in config.
extraEnv: []
#  - {name: KAFKA_USER, valueFrom: {secretKeyRef: {name: kafka-target, key: user}}}

# The bearer token without which nothing is changed over HTTP. Without it the API is read-only, unless config.server.read_only is false,
# and accepts only the names of the chart's Services and those in config.server.allowed_hosts (add the name of an Ingress there).
# protectReads requires the token for reads and metrics too; the ServiceMonitor then sends it.
auth: {secret: "", key: token, protectReads: false}

# HTTPS. The secret has tls.crt, tls.key and ca.crt. The certificate is for the names of the pods and of the services.
tls: {secret: ""}

service: {type: ClusterIP, port: 8080, annotations: {}}

podDisruptionBudget: {enabled: true}

networkPolicy:
  enabled: false
  from: [] # peers that may reach the API and the metrics, besides the release's own pods

serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  tlsConfig: {} # needed with tls.secret

prometheusRule: {enabled: false, labels: {}}
dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

serviceAccount: {create: true, name: "", annotations: {}}
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
