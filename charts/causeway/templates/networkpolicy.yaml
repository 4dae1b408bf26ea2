{{- if and .Values.networkPolicy.enabled (ne .Values.mode "gateway") }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "causeway.fullname" . }}
  labels: {{- include "causeway.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "causeway.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: http}]
      from:
        - podSelector:
            matchLabels: {{- include "causeway.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
