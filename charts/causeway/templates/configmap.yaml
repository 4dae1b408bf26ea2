{{- if ne .Values.mode "gateway" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "causeway.fullname" . }}
  labels: {{- include "causeway.labels" . | nindent 4 }}
data:
  causeway.yaml: |
    {{- include "causeway.config" . | nindent 4 }}
{{- end }}
