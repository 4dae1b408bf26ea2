{{- /*
Runs the new image with the new configuration before any pod is replaced. It finds errors that the schema cannot, such
as an invalid pattern or a wrong password. Without a running pod, an upgrade cannot interrupt anything.
*/}}
{{- $command := get (dict "connect" (list "check") "validate" (list "config" "validate")) .Values.check.beforeUpgrade }}
{{- if and (or .Release.IsUpgrade .Values.check.argoCD) $command (ne .Values.mode "gateway") }}
{{- $running := .Values.check.argoCD }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if and (eq (get (.metadata.labels | default dict) "app.kubernetes.io/instance") $.Release.Name) (eq .status.phase "Running") }}
{{- $running = true }}
{{- end }}
{{- end }}
{{- if $running }}
{{ include "causeway.check" (dict "root" . "name" "before-upgrade" "hook" "pre-upgrade" "command" $command) }}
{{- end }}
{{- end }}
