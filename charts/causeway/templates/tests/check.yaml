{{- if ne .Values.mode "gateway" }}
{{ include "causeway.check" (dict "root" . "name" "check" "hook" "test" "command" (list "check")) }}
{{- end }}
