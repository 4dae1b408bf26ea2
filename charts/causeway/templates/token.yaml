{{- if and (ne .Values.mode "gateway") (not .Values.auth.secret) }}
{{- $name := include "causeway.tokenSecret" . }}
{{- /* An upgrade keeps the token, because clients have stored it, and old and new pods must accept each other. */}}
{{- $existing := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "causeway.labels" . | nindent 4 }}
data:
  {{ .Values.auth.key }}: {{ get $existing .Values.auth.key | default (randAlphaNum 43 | b64enc) | quote }}
{{- end }}
