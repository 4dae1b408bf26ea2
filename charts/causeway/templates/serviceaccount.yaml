{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "causeway.serviceAccount" . }}
  labels: {{- include "causeway.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- if and (include "causeway.gateway.on" .) (ne .Values.mode "gateway") }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "causeway.gateway.serviceAccount" . }}
  labels: {{- include "causeway.gateway.labels" . | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
{{- end }}
