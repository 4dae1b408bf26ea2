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
        credentials: {name: {{ include "causeway.tokenSecret" . }}, key: {{ .Values.auth.key }}}
      {{- end }}
      {{- include "causeway.relabelings" . | nindent 6 }}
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
  {{- include "causeway.alerts" . | nindent 2 }}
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
  # Grafana's sidecar stores the dashboards of all releases in one directory, under their keys.
  causeway-{{ .Release.Namespace }}-{{ .Release.Name }}.json: {{ include "causeway.dashboard" . | toJson }}
{{- end }}
