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

{{- /* The name of the Secret with the API token. */ -}}
{{- define "causeway.tokenSecret" -}}
{{- .Values.auth.secret | default (printf "%s-token" (include "causeway.fullname" .)) -}}
{{- end -}}

{{- /* The component whose pods mirror partitions. */ -}}
{{- define "causeway.workers" -}}{{ ternary "worker" .Values.mode (eq .Values.mode "cluster") }}{{- end -}}

{{- /* Only the pods of run mode without a volume are interchangeable. The others need a stable name as their ID. */ -}}
{{- define "causeway.kind" -}}
{{- ternary "Deployment" "StatefulSet" (and (eq .Values.mode "run") (not .Values.worker.storage.size)) -}}
{{- end -}}

{{- define "causeway.scheme" -}}{{ ternary "HTTPS" "HTTP" (ne .Values.tls.secret "") }}{{- end -}}

{{- /* Settings that all pods share. */ -}}
{{- define "causeway.podSettings" -}}
automountServiceAccountToken: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- /* Arguments: root and component. */ -}}
{{- define "causeway.spread" -}}
{{- $labels := set (include "causeway.selector" .root | fromYaml) "app.kubernetes.io/component" .component -}}
topologySpreadConstraints:
  {{- range .root.Values.topologySpreadConstraints }}
  - {{ merge (deepCopy .) (dict "labelSelector" (dict "matchLabels" $labels)) | toJson }}
  {{- end }}
{{- end -}}

{{- /*
Each pod has its configuration file in an annotation. With a shared ConfigMap, an old pod that restarts would read
the file of a failed upgrade.
*/ -}}
{{- define "causeway.configVolume" -}}
- name: config
  downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
{{- end -}}

{{- /* With the argument placeholderToken, the token file has a random value that no process accepts. */ -}}
{{- define "causeway.volumes" -}}
volumes:
  {{- include "causeway.configVolume" . | nindent 2 }}
  {{- with .Values.tls.secret }}
  - name: tls
    secret: {secretName: {{ . }}, defaultMode: 0440}
  {{- end }}
  - name: auth
    {{- if .placeholderToken }}
    downwardAPI: {items: [{path: token, fieldRef: {fieldPath: metadata.uid}}]}
    {{- else }}
    secret: {secretName: {{ include "causeway.tokenSecret" . }}, defaultMode: 0440, items: [{key: {{ .Values.auth.key }}, path: token}]}
    {{- end }}
  {{- range $i, $mount := .Values.secretMounts }}
  - name: secret-{{ $i }}
    secret: {secretName: {{ $mount.secret }}, defaultMode: 0440}
  {{- end }}
  {{- with .Values.serviceAccount.tokenAudience }}
  - name: identity
    projected: {sources: [{serviceAccountToken: {audience: {{ quote . }}, path: token}}]}
  {{- end }}
  {{- with .Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{- define "causeway.containerSettings" -}}
{{- if regexMatch "[:@][^/]*$" .Values.image.repository -}}
{{- fail (printf "image.repository %q: must not contain a tag or a digest; use image.tag or image.digest" .Values.image.repository) -}}
{{- end -}}
image: "{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- /* The container environment. The argument is the user's extra variables. */ -}}
{{- define "causeway.env" -}}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: POD_IP
    valueFrom: {fieldRef: {fieldPath: status.podIP}}
  {{- with . }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{- define "causeway.mounts" -}}
- {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: config.yaml, readOnly: true}
{{- if .Values.tls.secret }}
- {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
{{- end }}
- {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
{{- range $i, $mount := .Values.secretMounts }}
- {name: secret-{{ $i }}, mountPath: {{ $mount.mountPath }}, readOnly: true}
{{- end }}
{{- if .Values.serviceAccount.tokenAudience }}
- {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- /* A server container. Arguments: root, component, command, resources and, optionally, storage. */ -}}
{{- define "causeway.server" -}}
- name: {{ .component }}
  {{- include "causeway.containerSettings" .root | nindent 2 }}
  {{- include "causeway.env" .root.Values.extraEnv | nindent 2 }}
  command: {{ toJson .command }}
  ports:
    - {name: http, containerPort: 8080}
  livenessProbe:
    httpGet: {path: /healthz, port: http, scheme: {{ include "causeway.scheme" .root }}}
    initialDelaySeconds: 10
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 6
  # A pod is ready after it has reached its clusters and joined once, so a rollout with a wrong address stops at the
  # first pod. /readyz would fail on all pods during a later outage. As a startupProbe, /startupz would restart a
  # process that starts during a source outage, although a failover needs that process.
  readinessProbe:
    httpGet: {path: /startupz, port: http, scheme: {{ include "causeway.scheme" .root }}}
    periodSeconds: 5
    timeoutSeconds: 5
  {{- with .resources }}
  resources: {{- toYaml . | nindent 4 }}
  {{- end }}
  volumeMounts:
    {{- include "causeway.mounts" .root | nindent 4 }}
    {{- if (.storage).size }}
    - {name: state, mountPath: /var/lib/causeway}
    {{- end }}
{{- end -}}

{{- /* A Deployment or StatefulSet. Arguments: those of causeway.server, replicas and, optionally, scaled. */ -}}
{{- define "causeway.workload" -}}
{{- $root := .root -}}
{{- $kind := include "causeway.kind" $root -}}
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  name: {{ include "causeway.fullname" $root }}-{{ .component }}
  labels:
    {{- include "causeway.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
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
  template:
    metadata:
      labels:
        {{- include "causeway.labels" $root | nindent 8 }}
        app.kubernetes.io/component: {{ .component }}
        {{- with $root.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        causeway.io/config: |
          {{- include "causeway.config" $root | nindent 10 }}
        {{- with $root.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "causeway.serviceAccount" $root }}
      {{- include "causeway.podSettings" $root | nindent 6 }}
      {{- include "causeway.volumes" $root | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $root.Values.shutdownTimeoutSeconds 15 }}
      {{- include "causeway.spread" . | nindent 6 }}
      containers:
        {{- include "causeway.server" . | nindent 8 }}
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
