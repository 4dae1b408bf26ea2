{{- define "causeway.gateway.on" -}}{{ if or .Values.gateway.enabled (eq .Values.mode "gateway") }}true{{ end }}{{- end -}}

{{- define "causeway.gateway.selector" -}}
{{ include "causeway.selector" . }}
app.kubernetes.io/component: gateway
{{- end -}}

{{- define "causeway.gateway.labels" -}}
{{ include "causeway.labels" . }}
app.kubernetes.io/component: gateway
{{- end -}}

{{- /* What would give pods that do not start, or that nobody can use. */ -}}
{{- define "causeway.gateway.validate" -}}
{{- $g := .Values.gateway -}}
{{- if not $g.config.upstream -}}
{{- fail "gateway.config.upstream: must name brokers to ask first" -}}
{{- end -}}
{{- if and (eq $g.service.type "LoadBalancer") (not $g.config.advertise) -}}
{{- fail "gateway.config.advertise: must be the name under which clients reach the load balancer" -}}
{{- end -}}
{{- if and (or $g.config.broker_names $g.tls.clientCertificates) (not $g.tls.secret) -}}
{{- fail "gateway.tls.secret: must be named for gateway.config.broker_names and for gateway.tls.clientCertificates" -}}
{{- end -}}
{{- if eq (int $g.port) 8080 -}}
{{- fail "gateway.port: must not be 8080, where the metrics are" -}}
{{- end -}}
{{- $ports := untilStep (int $g.brokerPorts.first) (int (add1 $g.brokerPorts.last)) 1 -}}
{{- if and (not $g.config.broker_names) (or (not $ports) (has (int $g.port) $ports) (has 8080 $ports)) -}}
{{- fail "gateway.brokerPorts: must go up from first to last, and hold neither gateway.port nor 8080, where the metrics are" -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled (eq .Values.mode "gateway") (not $g.clients) -}}
{{- fail "gateway.clients: must say whom networkPolicy lets in" -}}
{{- end -}}
{{- end -}}

{{- /* The gateway's file: what the user says, and what must agree with the service and the pod. */ -}}
{{- define "causeway.gateway.config" -}}
{{- $g := .Values.gateway -}}
{{- $own := dict "listen" (printf ":%d" (int $g.port)) "metrics" ":8080" "drain_timeout" (printf "%ds" (int .Values.shutdownTimeoutSeconds)) -}}
{{- if not $g.config.advertise -}}
{{- $_ := set $own "advertise" (printf "%s-gateway.%s.svc.%s" (include "causeway.fullname" .) .Release.Namespace .Values.clusterDomain) -}}
{{- end -}}
{{- if not $g.config.broker_names -}}
{{- $_ := set $own "port_range" (printf "%d-%d" (int $g.brokerPorts.first) (int $g.brokerPorts.last)) -}}
{{- end -}}
{{- if $g.tls.secret -}}
{{- $_ := set $own "tls_cert" "/etc/causeway/tls/tls.crt" -}}
{{- $_ := set $own "tls_key" "/etc/causeway/tls/tls.key" -}}
{{- end -}}
{{- if $g.tls.clientCertificates -}}
{{- $_ := set $own "tls_client_ca" "/etc/causeway/tls/ca.crt" -}}
{{- end -}}
{{- toYaml (mergeOverwrite (deepCopy $g.config) $own) -}}
{{- end -}}

{{- /* The alerts where there is no mirror: CausewayAbsent as it stands would miss one for ever. */ -}}
{{- define "causeway.gateway.alerts" -}}
{{- $rules := list -}}
{{- range (.Files.Get "files/alerts.yaml" | fromYaml).groups -}}
{{- range .rules -}}
{{- if eq .alert "CausewayAbsent" -}}
{{- $_ := set . "expr" "absent(causeway_gateway_brokers)" -}}
{{- $_ := set .annotations "summary" "Prometheus sees no gateway: either its clients are cut off, or nobody is watching." -}}
{{- end -}}
{{- if has .alert (list "CausewayDown" "CausewayAbsent" "CausewayRestarts") -}}
{{- $rules = append $rules . -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml (dict "groups" (list (dict "name" "causeway-gateway" "rules" $rules))) -}}
{{- end -}}
