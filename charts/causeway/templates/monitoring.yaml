{{- if and .Values.serviceMonitor.enabled (ne .Values.mode "gateway") }}
{{- if and .Values.tls.secret (not .Values.serviceMonitor.tlsConfig) }}
{{- fail "serviceMonitor.tlsConfig: must be set with tls.secret, so that Prometheus can verify the certificate" }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "causeway.fullname" . }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "causeway.selector" . | nindent 6 }}
      causeway.io/scraped: "true"
  endpoints:
    - port: http
      interval: {{ .Values.serviceMonitor.interval }}
      scheme: {{ include "causeway.scheme" . | lower }}
      {{- with .Values.serviceMonitor.tlsConfig }}
      tlsConfig: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.auth.protectReads }}
      authorization:
        credentials: {name: {{ .Values.auth.secret }}, key: {{ .Values.auth.key }}}
      {{- end }}
      relabelings:
        # The alerts and the dashboard identify processes by this job name and by pod name.
        - {targetLabel: job, replacement: causeway}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "causeway.fullname" . }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- if eq .Values.mode "gateway" }}
  {{- include "causeway.gateway.alerts" . | nindent 2 }}
  {{- else }}
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
  {{- end }}
{{- end }}
{{- if .Values.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "causeway.fullname" . }}-dashboard
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
    {{- with .Values.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  causeway.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
