{{- if ne .Values.mode "gateway" }}
# The API and the page: of any controller, which passes on what only the leader can do.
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
  # A pod is not ready while its route is in trouble, which is when people need the page and the API.
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
  selector:
    {{- include "causeway.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ ternary "controller" "standalone" (eq .Values.mode "cluster") }}
---
# The names of the pods, also of those that are not ready: they call each other before.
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
