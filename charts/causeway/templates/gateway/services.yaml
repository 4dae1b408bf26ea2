{{- if include "causeway.gateway.on" . }}
{{- $g := .Values.gateway }}
# Each port has the number that it has in the pod, since that is what clients are told.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "causeway.fullname" . }}-gateway
  labels:
    {{- include "causeway.gateway.labels" . | nindent 4 }}
  {{- with $g.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $g.service.type }}
  {{- if eq $g.service.type "LoadBalancer" }}
  # Limits of connections and the network policy go by the client's address, which a hop over another node would hide.
  externalTrafficPolicy: Local
  {{- with $g.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- end }}
  ports:
    - {name: kafka, port: {{ $g.port }}}
    {{- if not $g.config.broker_names }}
    {{- range untilStep (int $g.brokerPorts.first) (int (add1 $g.brokerPorts.last)) 1 }}
    - {name: kafka-{{ . }}, port: {{ . }}}
    {{- end }}
    {{- end }}
  selector: {{- include "causeway.gateway.selector" . | nindent 4 }}
---
# The metrics have a service of their own, so that no load balancer shows them.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "causeway.fullname" . }}-gateway-metrics
  labels:
    {{- include "causeway.gateway.labels" . | nindent 4 }}
    causeway.io/scraped: gateway
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: metrics, port: 8080, targetPort: metrics}
  selector: {{- include "causeway.gateway.selector" . | nindent 4 }}
{{- end }}
