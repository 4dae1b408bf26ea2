{{- /* Not empty if the values name any Kafka cluster. */ -}}
{{- define "causeway.configured" -}}
{{- if or .Values.config.route .Values.config.routes .Values.config.clusters }}true{{ end -}}
{{- end -}}

{{- /* The configuration file: the chart's defaults, then the user's values, then the settings that the chart controls. */ -}}
{{- define "causeway.config" -}}
{{- include "causeway.config.validate" . -}}
{{- $name := printf "%s-%s" .Release.Namespace .Release.Name -}}
{{- $worker := dict "shutdown_timeout" (printf "%ds" (int .Values.shutdownTimeoutSeconds)) -}}
{{- $defaults := dict -}}
{{- $own := dict "worker" $worker "server" (include "causeway.config.server" . | fromYaml) -}}
{{- with include "causeway.config.memory" (list "worker" .Values.worker.resources "config.worker.memory" (.Values.config.worker).memory) -}}
{{- $_ := set $worker "memory" . -}}
{{- end -}}
{{- /* A pod of a Deployment uses a new ID after each restart, so it need not wait for its old session to expire. */ -}}
{{- if eq (include "causeway.kind" .) "StatefulSet" -}}
{{- $_ := set $worker "id" "${POD_NAME}" -}}
{{- end -}}
{{- if eq .Values.mode "standalone" -}}
{{- $_ := set $own "offsets" (dict "dir" "/var/lib/causeway/state") -}}
{{- else if .Values.worker.storage.size -}}
{{- $_ := set $worker "spill" (dict "dir" "/var/lib/causeway/spill") -}}
{{- end -}}
{{- if (.Values.config.coordination).zookeeper -}}
{{- $_ := set $defaults "coordination" (dict "cluster" $name) -}}
{{- else if ne .Values.mode "standalone" -}}
{{- $_ := set $defaults "coordination" (dict "backend" "kafka" "name" $name) -}}
{{- end -}}
{{- if eq .Values.mode "cluster" -}}
{{- $_ := set $own "controller" (dict "id" "${POD_NAME}") -}}
{{- end -}}
{{- $config := mergeOverwrite $defaults (deepCopy .Values.config) $own -}}
{{- /* Helm reads YAML 1.1, in which the unquoted key on means true. */ -}}
{{- range $route := append ($config.routes | default list) ($config.route | default dict) -}}
{{- if hasKey $route "true" -}}
{{- $_ := set $route "on" (merge ($route.on | default dict) (get $route "true" | default dict)) -}}
{{- $_ := unset $route "true" -}}
{{- end -}}
{{- end -}}
{{- /* Every cluster gets the rack, because a failback fetches from the target. A missing label gives an empty variable. */ -}}
{{- if .Values.rack.enabled -}}
{{- range concat (values ($config.clusters | default dict)) (list ($config.route).source ($config.route).target) | compact -}}
{{- if not (hasKey . "client_rack") }}{{ $_ := set . "client_rack" "${POD_ZONE:?}" }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{- /* Rejects combinations of values with which the pods would not start. */ -}}
{{- define "causeway.config.validate" -}}
{{- $config := .Values.config -}}
{{- $zookeeper := ($config.coordination).zookeeper -}}
{{- if and $zookeeper (ne .Values.mode "cluster") -}}
{{- fail (printf "config.coordination.zookeeper: is not used in %s mode; remove it, or set mode: cluster" .Values.mode) -}}
{{- end -}}
{{- with $config.route -}}
{{- range $side := list "source" "target" -}}
{{- if not (get $config.route $side | default dict).bootstrap -}}
{{- fail (printf "config.route.%s.bootstrap: must list the bootstrap brokers" $side) -}}
{{- end -}}
{{- end -}}
{{- if and (not (.topics).include) (ne $.Values.mode "cluster") -}}
{{- fail "config.route.topics.include: must list the topics to mirror, because nothing is mirrored by default" -}}
{{- end -}}
{{- end -}}
{{- $clusters := $config.clusters | default dict | keys -}}
{{- with $config.route -}}
{{- $clusters = concat $clusters (list (.source.name | default "source") (.target.name | default "target")) -}}
{{- end -}}
{{- $known := printf "must be the name of a cluster: %s" (sortAlpha $clusters | join ", ") -}}
{{- range $i, $route := $config.routes -}}
{{- range $side := list "source" "target" -}}
{{- if not (has (get $route $side) $clusters) -}}
{{- fail (printf "config.routes[%d].%s %q: %s" $i $side (get $route $side) $known) -}}
{{- end -}}
{{- end -}}
{{- if and (not (.topics).include) (ne $.Values.mode "cluster") -}}
{{- fail (printf "config.routes[%d].topics.include: must list the topics to mirror" $i) -}}
{{- end -}}
{{- end -}}
{{- with ($config.coordination).zookeeper_site -}}
{{- if not $zookeeper -}}
{{- fail (printf "config.coordination.zookeeper_site %q: needs config.coordination.zookeeper; remove it" .) -}}
{{- else if and $clusters (not (has . (append $clusters "independent"))) -}}
{{- fail (printf "config.coordination.zookeeper_site %q: %s, or independent" . $known) -}}
{{- end -}}
{{- end -}}
{{- $state := (($config.coordination).kafka).cluster | default "" -}}
{{- if and $state $clusters (not $config.route) (ne .Values.mode "standalone") (not $zookeeper) (not (has $state $clusters)) -}}
{{- fail (printf "config.coordination.kafka.cluster %q: %s" $state $known) -}}
{{- end -}}
{{- $spill := (($config.worker).spill).max_bytes | default 0 | toString -}}
{{- if not (regexMatch "^0+ *[A-Za-z]*$" $spill) -}}
{{- $owner := ternary "standalone" "worker" (eq .Values.mode "standalone") -}}
{{- $key := printf "%s.storage.size" $owner -}}
{{- $size := (get .Values $owner).storage.size -}}
{{- if not $size -}}
{{- fail (printf "config.worker.spill.max_bytes: needs a volume, because the root file system is read-only; set %s to more than max_bytes" $key) -}}
{{- else if ge (include "causeway.bytes" (list "config.worker.spill.max_bytes" $spill) | int64) (include "causeway.bytes" (list $key $size) | int64) -}}
{{- fail (printf "config.worker.spill.max_bytes: %s does not fit on a volume of %v; raise %s" $spill $size $key) -}}
{{- end -}}
{{- end -}}
{{- /* The chart generates no token, because a random value would differ at each rendering. */ -}}
{{- if and (include "causeway.configured" .) (not .Values.auth.secret) -}}
{{- fail (printf "auth.secret: must name the Secret with the API token. Set auth.secret=causeway-token, and run: kubectl --namespace %s create secret generic causeway-token --from-literal=%s=$(openssl rand -hex 32)" .Release.Namespace .Values.auth.key) -}}
{{- end -}}
{{- end -}}

{{- /* The server section. The pods reach each other by IP address, so they do not depend on DNS. */ -}}
{{- define "causeway.config.server" -}}
{{- $name := include "causeway.fullname" . -}}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace -}}
listen: ":8080"
advertise: "${POD_IP}"
auth:
  token_file: /etc/causeway/auth/token
  {{- if kindIs "bool" .Values.auth.protectReads }}
  protect_reads: {{ .Values.auth.protectReads }}
  {{- end }}
  {{- with .Values.auth.tokens }}
  tokens:
    {{- range . }}
    {{- if has .name (list "deployment" "anonymous") }}
    {{- fail (printf "auth.tokens: the name %q is reserved" .name) }}
    {{- else if and (eq .secret $.Values.auth.secret) (eq (.key | default "token") $.Values.auth.key) }}
    {{- fail (printf "auth.tokens: %q must not use the token of auth.secret; every token must be different" .name) }}
    {{- end }}
    - {name: {{ quote .name }}, role: {{ .role }}, token_file: /etc/causeway/auth/named/{{ .name }}}
    {{- end }}
  {{- end }}
{{- if .Values.tls.secret }}
tls:
  cert_file: /etc/causeway/tls/tls.crt
  key_file: /etc/causeway/tls/tls.key
  ca_file: /etc/causeway/tls/ca.crt
  peer_name: {{ .Values.tls.peerName | default $service | quote }}
{{- end }}
{{- with (.Values.config.server).allowed_hosts }}
{{- $forGateways := ternary (list) (list (printf "%s-api.%s.svc" $name $.Release.Namespace)) (empty (include "causeway.gateway.ownAPI" $)) }}
{{- $hosts := . }}
{{- if $.Values.ingress.enabled }}
{{- range $.Values.ingress.hosts }}{{ $hosts = append $hosts .host }}{{ end }}
{{- end }}
allowed_hosts: {{ concat $hosts $forGateways (list $name (printf "%s.%s" $name $.Release.Namespace) $service (printf "%s.%s" $service $.Values.clusterDomain)) | toJson }}
{{- end }}
{{- end -}}

{{- /*
The default of a memory key, or nothing if the values set it or the container has no limit. A process uses up to
1.25 times that value plus about 35 MB (docs/concepts/guarantees.md), so a value above 3/4 of the limit is rejected.
The argument is [component, its resources, key, value of the key].
*/ -}}
{{- define "causeway.config.memory" -}}
{{- $limitKey := printf "%s.resources.limits.memory" (index . 0) -}}
{{- $resources := index . 1 | default dict -}}
{{- $key := index . 2 -}}
{{- $memory := index . 3 -}}
{{- with ($resources.limits).memory -}}
{{- $limit := include "causeway.bytes" (list $limitKey .) | int64 -}}
{{- if lt $limit 100663296 -}}
{{- fail (printf "%s: %v is too low; it must be at least 96Mi" $limitKey .) -}}
{{- else if not $memory -}}
{{- div (mul $limit 2) (mul 3 1048576) | printf "%dMiB" -}}
{{- else if gt (include "causeway.bytes" (list $key $memory) | mul 4) (mul $limit 3) -}}
{{- fail (printf "%s: %v is more than three quarters of %s (%v), so the pods could be killed; raise the limit, or remove %s" $key $memory $limitKey . $key) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Converts a Kubernetes quantity (1.5Gi) or a Causeway size (256MiB) to bytes. The argument is [key, value]. */ -}}
{{- define "causeway.bytes" -}}
{{- $text := last . | toString | nospace | trimSuffix "B" -}}
{{- $unit := regexFind "[A-Za-z]*$" $text -}}
{{- $number := trimSuffix $unit $text | float64 -}}
{{- $units := dict "" 1 "k" 1e3 "K" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- if not (and $number (hasKey $units $unit)) -}}
{{- fail (printf "%s: cannot compare %v with other sizes; write a number with a unit" (first .) (last .)) -}}
{{- end -}}
{{- mulf $number (get $units $unit) | int64 -}}
{{- end -}}

{{- /* Identifies the place of the checkpoints. Pods with another location do not find them. */ -}}
{{- define "causeway.stateLocation" -}}
{{- if eq .Values.mode "gateway" -}}
none
{{- else if eq .Values.mode "standalone" -}}
volume/{{ include "causeway.fullname" . }}
{{- else -}}
{{- $config := include "causeway.config" . | fromYaml -}}
{{- if not $config.coordination.zookeeper -}}
{{- $cluster := ($config.coordination.kafka).cluster | default "target" -}}
{{- if has $cluster (list "source" "target") -}}
{{- $cluster = dig "route" $cluster "name" $cluster $config -}}
{{- end -}}
kafka/{{ $cluster }}/{{ $config.coordination.name }}
{{- else -}}
zookeeper/{{ $config.coordination.cluster }}{{ with ($config.offsets).group }}/{{ . }}{{ end }}
{{- end -}}
{{- end -}}
{{- end -}}
