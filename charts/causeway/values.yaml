# See docs/guides/deploy.md#helm. values.schema.json validates these values, including every key of config.

# run: one Deployment of `causeway run`, which keeps its state in Kafka.
# cluster: controllers and workers, which keep their state in Kafka, or in config.coordination.zookeeper if that is set.
# standalone: one pod of `causeway run --state`, which keeps its state on a volume.
# gateway: only the gateway, without a mirror.
mode: run

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local
commonLabels: {} # for every object and every pod
commonAnnotations: {}

# No image is published yet. Build one with `make image`, push it to your registry, and name it here.
image:
  repository: causeway
  tag: "" # defaults to the chart's appVersion
  digest: "" # such as sha256:…; takes precedence over the tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The configuration file (docs/reference/configuration.md). It needs either route, or clusters and routes. Without them the
# release runs no pods. Refer to the files of a Secret by their path under its mountPath.
#
# The chart sets the IDs, coordination.backend, offsets.dir, worker.spill.dir, worker.shutdown_timeout, server.listen,
# server.advertise, server.tls and server.auth. It also provides these defaults:
# - coordination.name (coordination.cluster with ZooKeeper) is NAMESPACE-RELEASE.
# - worker.memory is two thirds of worker.resources.limits.memory. More than three quarters is rejected.
config:
  # route:
  #   source: {name: sjc1, bootstrap: ["kafka-a:9092"]}
  #   target: {name: dca1, bootstrap: ["kafka-b:9092"]}
  #   topics: {include: ["orders"]}
  # coordination: {zookeeper: "zookeeper:2181", zookeeper_site: dca1} # only if mode=cluster; see ci/zookeeper-values.yaml
  log: {format: json}

# The pod that checks the configuration, for `helm test`, before each upgrade, and before each sync of Argo CD.
check:
  # connect runs `causeway check`, which needs both clusters. validate runs `causeway config validate`, which works
  # during an outage. none skips the check.
  beforeUpgrade: connect
  podAnnotations: {} # for example, to disable an injected sidecar that would keep the pod running
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 256Mi}}

# How long a worker or a gateway may drain during shutdown. Kubernetes kills the pod 15 seconds after that.
shutdownTimeoutSeconds: 30

controller: # only if mode=cluster
  replicas: 2 # one is the leader; the others are standbys
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 256Mi}}

worker: # the pods that mirror; `mode: standalone` uses only worker.resources
  replicas: 3
  resources: {requests: {cpu: "1", memory: 384Mi}, limits: {memory: 384Mi}}
  # A spill volume for each worker. It must be larger than config.worker.spill.max_bytes. An empty size means no volume.
  # With a volume, the pods of run mode form a StatefulSet, so that each keeps its ID and its spilled data.
  storage: {size: "", className: ""}
  # Adds workers when the lag grows. It requires an adapter that provides the metric to Kubernetes as an external metric,
  # with the labels namespace and helm_release that the ServiceMonitor adds.
  autoscaling:
    enabled: false
    minReplicas: 3
    maxReplicas: 12
    metric: causeway_controller_lag_records
    lagPerWorker: "1000000"

standalone:
  storage: {size: 1Gi, className: ""} # for checkpoints and spilled data

# A proxy that exposes a Kafka cluster at a single address. See docs/guides/client-switch.md#operate-the-gateways.
gateway:
  enabled: false # true deploys it alongside the mirror; gateway mode always deploys it
  replicas: 2
  resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 512Mi}}
  # The gateway's configuration file. The chart sets listen, port_range, metrics, drain_timeout, state and the tls_* keys.
  # memory is two thirds of resources.limits.memory, and limits the number of connections. More than three quarters is rejected.
  config:
    upstream: [] # the bootstrap brokers; required
    advertise: "" # the host name that clients use; defaults to the Service's DNS name inside Kubernetes
    log_format: json
    # A client certificate in upstream_config requires tls.clientCertificates, or allow_anonymous_clients: true here.
    # With target_upstream, the gateway follows a route and moves its clients at each cutover (docs/guides/client-switch.md).
    # Unless you set api, it gets the URL and the CA of this release's API, and the first gateway token in auth.tokens.
    # target_upstream: ["kafka-b:9092"]
  storage: {size: 1Gi, className: ""} # only with target_upstream: the volume on which each pod stores the active cluster
  port: 9092
  brokerPorts: {first: 9100, last: 9119} # not used with config.broker_names, where all brokers share one port
  # TLS for clients. The Secret contains tls.crt and tls.key, and also ca.crt if clientCertificates is true.
  tls: {secret: "", clientCertificates: false}
  # ClusterIP or LoadBalancer. NodePort is not supported, because its ports would differ from the advertised ports.
  service: {type: ClusterIP, annotations: {}, loadBalancerSourceRanges: []}
  clients: [] # with networkPolicy: the peers that may use the gateway, in addition to the release's own pods
  # Like the top-level values. The gateway faces external clients, so it does not get the mirror's Kafka secrets.
  secretMounts: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  initContainers: []
  sidecars: []

# Secrets with certificates, keys and passwords for Kafka, schema registries and ZooKeeper, mounted as files. Updates take
# effect without a restart, except for the ZooKeeper password.
secretMounts: []
#  - {secret: kafka-target, mountPath: /etc/causeway/target}

# Environment variables for ${…} references in config.
extraEnv: []
#  - {name: KAFKA_USER, valueFrom: {secretKeyRef: {name: kafka-target, key: user}}}

# Other volumes, such as a CSI secret store or a ConfigMap with a topic mapping file.
extraVolumes: []
extraVolumeMounts: []

# More containers for the pods of the mirror and of the check. They get securityContext unless they have their own.
initContainers: []
sidecars: []

# Sets client_rack of each cluster to a label of the pod, so that the pod fetches from a replica in its zone (KIP-392).
# Kubernetes 1.35 and later copy this label from the node. A pod without the label exits with an error.
rack: {enabled: false, label: topology.kubernetes.io/zone}

auth:
  # Required: the Secret with the bearer token that the pods use among themselves. The token has the operator role.
  #   kubectl create secret generic causeway-token --from-literal=token=$(openssl rand -hex 32)
  secret: ""
  key: token
  # By default, every request needs a token, except the probes and /metrics. true also protects /metrics. false lets
  # every pod of the Kubernetes cluster read the names of topics and groups, and the ACLs.
  protectReads: null
  # Named tokens for people, tools and gateways (docs/guides/security.md#protect-the-api). The role is viewer, operator or gateway.
  tokens: []
  #  - {name: on-call, role: operator, secret: causeway-on-call, key: token}

# HTTPS. The Secret contains tls.crt, tls.key and ca.crt. The pods verify each other's certificate for peerName, which
# defaults to the name of the Service, FULLNAME.NAMESPACE.svc.
tls: {secret: "", peerName: ""}

service: {type: ClusterIP, port: 8080, annotations: {}}

# For the API and the web UI. With tls.secret, add the annotation with which your ingress controller uses HTTPS to the pods.
ingress:
  enabled: false
  className: ""
  annotations: {}
  hosts: [] # such as [{host: causeway.example.com}]; paths defaults to [{path: /, pathType: Prefix}]
  tls: [] # such as [{secretName: causeway-ingress, hosts: [causeway.example.com]}]

# minAvailable, a number or a percentage, applies to each workload with several pods. During an outage of Kafka, new
# pods are not ready, so a higher value blocks a node drain sooner.
podDisruptionBudget: {enabled: true, minAvailable: 1}

networkPolicy:
  enabled: false
  from: [] # the peers that may reach the API and the metrics, in addition to the release's own pods
  prometheus: [] # the peers that scrape the metrics; required with serviceMonitor
  # Egress rules for Kafka, ZooKeeper and login servers. The chart adds DNS and the release's own pods. An empty list
  # does not restrict egress.
  egress: []
  #  - {to: [{ipBlock: {cidr: 10.20.0.0/16}}], ports: [{port: 9093}]}

serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  tlsConfig: {} # required if tls.secret is set
  token: "" # if auth.protectReads is true: the name in auth.tokens that Prometheus uses; defaults to the token of auth.secret

# The alerts and the dashboard select this release by the labels namespace and helm_release, which the ServiceMonitor adds.
prometheusRule:
  enabled: false
  labels: {} # for the PrometheusRule object
  alertLabels: {} # for every alert
  thresholds:
    recoveryPointSeconds: 300 # your recovery point objective
    stateFreeBytes: 100000000
    certificateExpirySeconds: 1209600 # 14 days
    gatewayContactSeconds: 120
  # Overrides enabled, for, labels and annotations of single alerts.
  alerts: {}
  #  CausewayFailoverNotReady: {enabled: false}
  #  CausewayRouteWarning: {for: 15m, labels: {severity: info}}
dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

# Annotations and podLabels give the mirror a cloud identity (docs/guides/security.md#other-logins). With tokenAudience, a service account
# token for that audience is mounted at /var/run/secrets/causeway/token, for sasl.assertion.file.
serviceAccount: {create: true, name: "", annotations: {}, tokenAudience: ""}

# The remaining values apply to all pods, including those of the gateway.
openShift: false # true omits runAsUser, runAsGroup and fsGroup, which OpenShift assigns, and allows egress to its DNS port
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532 # the process reads its Secrets through this group
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# The timing of the probes. The chart sets their paths. An empty startupProbe means none.
livenessProbe: {initialDelaySeconds: 10, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {periodSeconds: 5, timeoutSeconds: 5}
startupProbe: {}
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
# The chart adds the labelSelector of each workload.
topologySpreadConstraints:
  - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
  - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
priorityClassName: ""
