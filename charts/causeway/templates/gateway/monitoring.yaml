{{- if and .Values.serviceMonitor.enabled (include "causeway.gateway.on" .) }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "causeway.fullname" . }}-gateway
  labels:
    {{- include "causeway.gateway.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "causeway.selector" . | nindent 6 }}
      causeway.io/scraped: gateway
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- include "causeway.relabelings" . | nindent 6 }}
{{- end }}
