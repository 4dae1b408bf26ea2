{{- define "causeway.gateway.on" -}}{{ if or .Values.gateway.enabled (eq .Values.mode "gateway") }}true{{ end }}{{- end -}}

{{- /* Not empty if the gateway follows a route of this release. The release's token is never sent to another API. */ -}}
{{- define "causeway.gateway.ownAPI" -}}
{{- if and .Values.gateway.config.target_upstream (not .Values.gateway.config.api) }}true{{ end -}}
{{- end -}}

{{- /* The first entry of auth.tokens that has the role gateway, as JSON. It is an empty object if there is none. */ -}}
{{- define "causeway.gateway.token" -}}
{{- $found := dict -}}
{{- range .Values.auth.tokens -}}
{{- if and (not $found) (eq .role "gateway") }}{{ $found = . }}{{ end -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{- define "causeway.gateway.selector" -}}
{{ include "causeway.selector" . }}
app.kubernetes.io/component: gateway
{{- end -}}

{{- /* The counterpart of causeway.mirrorRole. */ -}}
{{- define "causeway.gateway.role" -}}
configPath: /etc/causeway/gateway.yaml
config: |
  {{- include "causeway.gateway.config" . | nindent 2 }}
ports:
  # If this port were named "http", the mirror's ServiceMonitor would also scrape it, possibly with TLS.
  - {name: metrics, containerPort: 8080}
  - {name: kafka, containerPort: {{ .Values.gateway.port }}}
scheme: HTTP
# /readyz responds once the gateway knows the active cluster. It ignores outages of the brokers and of the mirror,
# because they affect every gateway equally.
readinessPath: /readyz
volumes:
  {{- with .Values.gateway.tls.secret }}
  - name: tls
    mountPath: /etc/causeway/tls
    secret: {secretName: {{ quote . }}, defaultMode: 0440}
  {{- end }}
  {{- /* Clients can reach a gateway, so it must never hold a token that can start a cutover. */}}
  {{- $needsToken := not .Values.gateway.config.token_file }}
  {{- if and (include "causeway.gateway.ownAPI" .) (or $needsToken .Values.tls.secret) }}
  - name: api
    mountPath: /etc/causeway/auth
    projected:
      defaultMode: 0440
      sources:
        {{- if $needsToken }}
        {{- $token := include "causeway.gateway.token" . | fromJson }}
        - secret: {name: {{ quote $token.secret }}, items: [{key: {{ $token.key | default "token" | quote }}, path: token}]}
        {{- end }}
        {{- with .Values.tls.secret }}
        - secret: {name: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
  {{- end }}
{{- end -}}

{{- /* Rejects values with which the pods would not start or would be unreachable. */ -}}
{{- define "causeway.gateway.validate" -}}
{{- $g := .Values.gateway -}}
{{- if not $g.config.upstream -}}
{{- fail "gateway.config.upstream: must list the bootstrap brokers" -}}
{{- end -}}
{{- if and (or $g.config.api $g.config.route) (not $g.config.target_upstream) -}}
{{- fail "gateway.config.target_upstream: must list the bootstrap brokers of the route's target" -}}
{{- end -}}
{{- if include "causeway.gateway.ownAPI" . -}}
{{- if or (eq .Values.mode "gateway") (not (include "causeway.configured" .)) -}}
{{- fail "gateway.config.api: must be the URL of the mirror's API, because this release has no mirror" -}}
{{- else if and (or .Values.config.routes (not .Values.config.route)) (not $g.config.route) -}}
{{- fail "gateway.config.route: must name the route that the gateway follows" -}}
{{- else if not (include "causeway.gateway.token" . | fromJson) -}}
{{- fail (printf "auth.tokens: must have a token with the role gateway. Add {name: gateway, role: gateway, secret: causeway-gateway-token}, and run: kubectl --namespace %s create secret generic causeway-gateway-token --from-literal=token=$(openssl rand -hex 32)" .Release.Namespace) -}}
{{- end -}}
{{- end -}}
{{- if and (eq $g.service.type "LoadBalancer") (not $g.config.advertise) -}}
{{- fail "gateway.config.advertise: must be the host name that clients use for the load balancer" -}}
{{- end -}}
{{- if and (or $g.config.broker_names $g.tls.clientCertificates) (not $g.tls.secret) -}}
{{- fail "gateway.tls.secret: must be set if gateway.config.broker_names or gateway.tls.clientCertificates is set" -}}
{{- end -}}
{{- if eq (int $g.port) 8080 -}}
{{- fail "gateway.port: must not be 8080, which is the metrics port" -}}
{{- end -}}
{{- $ports := untilStep (int $g.brokerPorts.first) (int (add1 $g.brokerPorts.last)) 1 -}}
{{- if and (not $g.config.broker_names) (or (not $ports) (has (int $g.port) $ports) (has 8080 $ports)) -}}
{{- fail "gateway.brokerPorts: must be an ascending range that excludes gateway.port and the metrics port 8080" -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled (eq .Values.mode "gateway") (not $g.clients) -}}
{{- fail "gateway.clients: must list the peers that the network policy allows" -}}
{{- end -}}
{{- end -}}

{{- /* The gateway's configuration file: the user's values, plus the settings that must match the Service and the pod. */ -}}
{{- define "causeway.gateway.config" -}}
{{- $g := .Values.gateway -}}
{{- $own := dict "listen" (printf ":%d" (int $g.port)) "metrics" ":8080" "drain_timeout" (printf "%ds" (int .Values.shutdownTimeoutSeconds)) -}}
{{- with include "causeway.config.memory" (list "gateway" $g.resources "gateway.config.memory" $g.config.memory) -}}
{{- $_ := set $own "memory" . -}}
{{- end -}}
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
{{- if $g.config.target_upstream -}}
{{- $_ := set $own "state" "/var/lib/causeway/gateway" -}}
{{- end -}}
{{- if include "causeway.gateway.ownAPI" . -}}
{{- $host := printf "%s-api.%s.svc" (include "causeway.fullname" .) .Release.Namespace -}}
{{- $_ := set $own "api" (printf "%s://%s:%d" (include "causeway.scheme" . | lower) $host (int .Values.service.port)) -}}
{{- $_ := set $own "route" ($g.config.route | default "default") -}}
{{- $_ := set $own "token_file" ($g.config.token_file | default "/etc/causeway/auth/token") -}}
{{- if .Values.tls.secret -}}
{{- $_ := set $own "api_ca" ($g.config.api_ca | default "/etc/causeway/auth/ca.crt") -}}
{{- end -}}
{{- end -}}
{{- toYaml (mergeOverwrite (deepCopy $g.config) $own) -}}
{{- end -}}
