{{- define "causeway.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "causeway.selector" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "causeway.labels" -}}
{{ include "causeway.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- /*
The metadata of every object and pod template. Arguments: root and, optionally, component, labels and annotations. The
name is the argument name, or else the full name of the release with the argument suffix. A pod template has an empty name.
The chart's own labels take precedence, because selectors depend on them.
*/ -}}
{{- define "causeway.metadata" -}}
{{- $labels := include "causeway.labels" .root | fromYaml -}}
{{- with .component }}{{ $_ := set $labels "app.kubernetes.io/component" . }}{{ end -}}
metadata:
  {{- with ternary .name (list (include "causeway.fullname" .root) .suffix | compact | join "-") (hasKey . "name") }}
  name: {{ . }}
  {{- end }}
  labels: {{- merge $labels (.labels | default dict) (.root.Values.commonLabels | default dict) | toYaml | nindent 4 }}
  {{- with merge dict (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}

{{- /* Argo CD applies an object with this annotation before the workloads, and stops the sync if that fails. */ -}}
{{- define "causeway.earlyWave" -}}
argocd.argoproj.io/sync-wave: "-2"
{{- end -}}

{{- define "causeway.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "causeway.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{- /* The gateway faces external clients, so it must not get the cloud identity of the mirror's service account. */ -}}
{{- define "causeway.gateway.serviceAccount" -}}
{{- if eq .Values.mode "gateway" -}}
{{- include "causeway.serviceAccount" . -}}
{{- else if .Values.serviceAccount.create -}}
{{- include "causeway.serviceAccount" . }}-gateway
{{- else -}}
default
{{- end -}}
{{- end -}}

{{- /* The component whose pods mirror partitions. */ -}}
{{- define "causeway.workers" -}}{{ ternary "worker" .Values.mode (eq .Values.mode "cluster") }}{{- end -}}

{{- /* Only the pods of run mode without a volume are interchangeable. The others need a stable name as their ID. */ -}}
{{- define "causeway.kind" -}}
{{- ternary "Deployment" "StatefulSet" (and (eq .Values.mode "run") (not .Values.worker.storage.size)) -}}
{{- end -}}

{{- define "causeway.scheme" -}}{{ ternary "HTTPS" "HTTP" (ne .Values.tls.secret "") }}{{- end -}}

{{- /* A Deployment or StatefulSet. Arguments: those of causeway.mirrorPod, replicas and, optionally, scaled. */ -}}
{{- define "causeway.workload" -}}
{{- $root := .root -}}
{{- $kind := include "causeway.kind" $root -}}
apiVersion: apps/v1
kind: {{ $kind }}
{{ include "causeway.metadata" (dict "root" $root "suffix" .component "component" .component) }}
spec:
  {{- if not (include "causeway.configured" $root) }}
  replicas: 0
  {{- else if not .scaled }}
  replicas: {{ .replicas }}
  {{- end }}
  {{- if eq $kind "Deployment" }}
  # An old pod stops only after its replacement has joined, and has kept running for 10 seconds.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  minReadySeconds: 10
  {{- else }}
  serviceName: {{ include "causeway.fullname" $root }}-peers
  # A rollout still replaces one pod at a time, and stops at a pod that is not ready. With OrderedReady, that pod would
  # also block the corrected upgrade, and an outage would keep the pods after the first one from starting.
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels:
      {{- include "causeway.selector" $root | nindent 6 }}
      app.kubernetes.io/component: {{ .component }}
  template: {{- include "causeway.mirrorPod" . | nindent 4 }}
  {{- if (.storage).size }}
  {{- include "causeway.stateClaim" .storage | nindent 2 }}
  {{- end }}
{{- end -}}

{{- /* The volume of each pod of a StatefulSet. Arguments: size and className. */ -}}
{{- define "causeway.stateClaim" -}}
volumeClaimTemplates:
  - metadata: {name: state}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .className }}
      storageClassName: {{ . }}
      {{- end }}
      resources: {requests: {storage: {{ .size }}}}
{{- end -}}
