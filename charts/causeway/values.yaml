# One release mirrors one route. See docs/deploy.md. values.schema.json validates these values.

# cluster: controllers and workers, coordinated through ZooKeeper.
# standalone: one process, with its checkpoints on a volume.
# gateway: only the gateway, without a mirror.
mode: cluster

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

image:
  repository: causeway # the name that `make image` builds; prefix it with your registry
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The configuration file (docs/configuration.md). The chart sets worker.id, controller.id, worker.shutdown_timeout and
# server.listen. It sets server.tls and server.auth if tls.secret and auth.secret are set, and offsets.dir in standalone
# mode. Refer to the files of a Secret by their path under its mountPath.
config:
  route:
    source: {name: source, bootstrap: ["source-kafka:9092"]}
    target: {name: target, bootstrap: ["target-kafka:9092"]}
    topics: {include: [".*"]}
  worker: {memory: 256MiB}
  # Without coordination.auth, any ZooKeeper client can change offsets and topics. ci/zookeeper-values.yaml sets auth and tls from a Secret.
  coordination: {zookeeper: "zookeeper:2181", cluster: causeway}
  log: {format: json}

# How long a worker or a gateway may drain during shutdown. Kubernetes kills the pod 15 seconds after that.
shutdownTimeoutSeconds: 30

controller:
  replicas: 2 # one is the leader; the others are standbys
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 256Mi}}

worker: # standalone mode also uses worker.resources
  replicas: 3
  resources: {requests: {cpu: "1", memory: 384Mi}, limits: {memory: 384Mi}} # memory must exceed config.worker.memory
  # A spill volume for each worker. It must be larger than config.worker.spill.max_bytes. An empty size means no volume.
  # The chart sets worker.spill.dir.
  storage: {size: "", className: ""}
  # Adds workers when the lag grows. It requires an adapter that provides the metric to Kubernetes as an external metric.
  autoscaling:
    enabled: false
    minReplicas: 3
    maxReplicas: 12
    metric: causeway_controller_lag_records
    lagPerWorker: "1000000"

standalone:
  storage: {size: 1Gi, className: ""} # for checkpoints and spilled data

# A proxy that exposes a Kafka cluster at a single address. See docs/gateway.md.
gateway:
  enabled: false # true deploys it alongside the mirror; gateway mode always deploys it
  replicas: 2
  resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 512Mi}}
  # The gateway's configuration file. The chart sets listen, port_range, metrics, drain_timeout and the tls_* keys.
  config:
    upstream: [] # the bootstrap brokers; required
    advertise: "" # the host name that clients use; defaults to the Service's DNS name inside Kubernetes
    log_format: json
    # A client certificate in upstream_config requires tls.clientCertificates, or allow_anonymous_clients: true here.
  port: 9092
  brokerPorts: {first: 9100, last: 9119} # not used with config.broker_names, where all brokers share one port
  # TLS for clients. The Secret contains tls.crt and tls.key, and also ca.crt if clientCertificates is true.
  tls: {secret: "", clientCertificates: false}
  # ClusterIP or LoadBalancer. NodePort is not supported, because its ports would differ from the advertised ports.
  service: {type: ClusterIP, annotations: {}, loadBalancerSourceRanges: []}
  clients: [] # with networkPolicy: the peers that may use the gateway, in addition to the release's own pods
  # Like the top-level secretMounts and extraEnv. The gateway faces external clients, so it does not get the mirror's secrets.
  secretMounts: []
  extraEnv: []

# Secrets with certificates, keys and passwords for Kafka and ZooKeeper, mounted as files. Updates take effect without
# a restart, except for the ZooKeeper password.
secretMounts: []
#  - {secret: kafka-target, mountPath: /etc/causeway/target}

# Environment variables for ${…} references in config.
extraEnv: []
#  - {name: KAFKA_USER, valueFrom: {secretKeyRef: {name: kafka-target, key: user}}}

# The Secret with the bearer token that API writes require. Without a token, the API is read-only unless
# config.server.read_only is false. It then also accepts only the host names of the chart's Services and those in
# config.server.allowed_hosts, so add the host name of an Ingress there.
# protectReads also requires the token for reads and metrics. The ServiceMonitor then sends the token.
auth: {secret: "", key: token, protectReads: false}

# HTTPS. The Secret contains tls.crt, tls.key and ca.crt. The certificate must cover the pod names and the Service names.
tls: {secret: ""}

service: {type: ClusterIP, port: 8080, annotations: {}}

podDisruptionBudget: {enabled: true}

networkPolicy:
  enabled: false
  from: [] # the peers that may reach the API and the metrics, in addition to the release's own pods

serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  tlsConfig: {} # required if tls.secret is set

prometheusRule: {enabled: false, labels: {}}
dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

# Annotations and podLabels give the mirror a cloud identity (docs/security.md). With tokenAudience, a service account
# token for that audience is mounted at /var/run/secrets/causeway/token, for sasl.assertion.file.
serviceAccount: {create: true, name: "", annotations: {}, tokenAudience: ""}
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
