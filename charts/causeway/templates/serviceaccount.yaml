{{- if .Values.serviceAccount.create }}
{{- $annotations := merge (include "causeway.earlyWave" . | fromYaml) (.Values.serviceAccount.annotations | default dict) }}
apiVersion: v1
kind: ServiceAccount
{{ include "causeway.metadata" (dict "root" $ "name" (include "causeway.serviceAccount" .) "annotations" $annotations) }}
automountServiceAccountToken: false
{{- if and (include "causeway.gateway.on" .) (ne .Values.mode "gateway") }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "causeway.metadata" (dict "root" $ "name" (include "causeway.gateway.serviceAccount" .) "component" "gateway") }}
automountServiceAccountToken: false
{{- end }}
{{- end }}
