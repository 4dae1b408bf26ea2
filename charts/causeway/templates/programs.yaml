{{- if eq .Values.mode "cluster" }}
{{ include "causeway.statefulSet" (dict "root" . "component" "controller" "replicas" .Values.controller.replicas "resources" .Values.controller.resources
  "command" (list "/usr/local/bin/causeway-controller" "--config" "/etc/causeway/causeway.yaml")) }}
---
{{ include "causeway.statefulSet" (dict "root" . "component" "worker" "replicas" .Values.worker.replicas "resources" .Values.worker.resources
  "scaled" .Values.worker.autoscaling.enabled "storage" .Values.worker.storage
  "command" (list "/usr/local/bin/causeway-worker" "--config" "/etc/causeway/causeway.yaml")) }}
{{- else if eq .Values.mode "standalone" }}
{{ include "causeway.statefulSet" (dict "root" . "component" "standalone" "replicas" 1 "resources" .Values.worker.resources "storage" .Values.standalone.storage
  "command" (list "/usr/local/bin/causeway" "standalone" "--config" "/etc/causeway/causeway.yaml")) }}
{{- end }}
