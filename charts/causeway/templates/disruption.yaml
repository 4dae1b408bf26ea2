{{- if .Values.podDisruptionBudget.enabled }}
{{- $components := get (dict "run" (list "run") "cluster" (list "controller" "worker")) .Values.mode | default list }}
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
  unhealthyPodEvictionPolicy: AlwaysAllow # a pod that cannot start must not block a node drain
  selector:
    matchLabels:
      {{- include "causeway.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
{{- end }}
{{- end }}
