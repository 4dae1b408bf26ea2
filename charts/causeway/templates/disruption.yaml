{{- if .Values.podDisruptionBudget.enabled }}
{{- $components := ternary (list "controller" "worker") (list) (eq .Values.mode "cluster") }}
{{- if include "causeway.gateway.on" . }}
{{- $components = append $components "gateway" }}
{{- end }}
{{- range $component := $components }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "causeway.fullname" $ }}-{{ $component }}
  labels: {{- include "causeway.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "causeway.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
{{- end }}
{{- end }}
