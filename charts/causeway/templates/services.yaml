{{- if ne .Values.mode "gateway" }}
# The API and the web UI. Any controller can serve them, because a standby forwards leader-only requests to the leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "causeway.fullname" . }}
  labels: {{- include "causeway.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  # A pod is not ready while its route is degraded, and that is when operators need the web UI and the API.
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
  selector:
    {{- include "causeway.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ ternary "controller" "standalone" (eq .Values.mode "cluster") }}
---
# DNS names for the pods. Pods must reach each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "causeway.fullname" . }}-peers
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
    causeway.io/scraped: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 8080, targetPort: http}
  selector: {{- include "causeway.selector" . | nindent 4 }}
{{- end }}
