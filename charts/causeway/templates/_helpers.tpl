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

{{- /* The configuration file: the user's values, overridden by the settings that the chart controls. */ -}}
{{- define "causeway.config" -}}
{{- $config := deepCopy .Values.config -}}
{{- $worker := dict "id" "${POD_NAME}" "shutdown_timeout" (printf "%ds" (int .Values.shutdownTimeoutSeconds)) -}}
{{- $server := dict "listen" ":8080" -}}
{{- if .Values.tls.secret -}}
{{- $_ := set $server "tls" (dict "cert_file" "/etc/causeway/tls/tls.crt" "key_file" "/etc/causeway/tls/tls.key" "ca_file" "/etc/causeway/tls/ca.crt") -}}
{{- end -}}
{{- if .Values.auth.secret -}}
{{- $_ := set $server "auth" (dict "token_file" "/etc/causeway/auth/token") -}}
{{- if .Values.auth.protectReads -}}
{{- $_ := set $server.auth "protect_reads" true -}}
{{- end -}}
{{- else if .Values.auth.protectReads -}}
{{- fail "auth.protectReads: requires auth.secret" -}}
{{- else if not (hasKey ($config.server | default dict) "read_only") -}}
{{- $_ := set $server "read_only" true -}}
{{- end -}}
{{- $hosts := ($config.server | default dict).allowed_hosts | default list -}}
{{- if or $hosts (not .Values.auth.secret) -}}
{{- $name := include "causeway.fullname" . -}}
{{- $namespace := printf ".%s" .Release.Namespace -}}
{{- range list "" $namespace (printf "%s.svc" $namespace) (printf "%s.svc.%s" $namespace .Values.clusterDomain) -}}
{{- $hosts = concat $hosts (list (print $name .) (print $name "-peers" .) (print "*." $name "-peers" .)) -}}
{{- end -}}
{{- $_ := set $server "allowed_hosts" $hosts -}}
{{- end -}}
{{- $own := dict "worker" $worker "server" $server -}}
{{- if eq .Values.mode "standalone" -}}
{{- $_ := unset $config "coordination" -}}
{{- $_ := set $own "offsets" (dict "store" "file" "dir" "/var/lib/causeway/state") -}}
{{- else -}}
{{- $_ := set $own "controller" (dict "id" "${POD_NAME}") -}}
{{- if .Values.worker.storage.size -}}
{{- $_ := set $worker "spill" (dict "dir" "/var/lib/causeway/spill") -}}
{{- else if not (regexMatch "^0+ *[A-Za-z]*$" (dig "worker" "spill" "max_bytes" 0 $config | default 0 | toString)) -}}
{{- fail "config.worker.spill.max_bytes: needs a volume, because the root file system is read-only; set worker.storage.size to more than max_bytes" -}}
{{- end -}}
{{- end -}}
{{- toYaml (mergeOverwrite $config $own) -}}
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

{{- define "causeway.volumes" -}}
volumes:
  - name: config
    configMap: {name: {{ include "causeway.fullname" . }}}
  {{- with .Values.tls.secret }}
  - name: tls
    secret: {secretName: {{ . }}, defaultMode: 0440}
  {{- end }}
  {{- with .Values.auth.secret }}
  - name: auth
    secret: {secretName: {{ . }}, defaultMode: 0440, items: [{key: {{ $.Values.auth.key }}, path: token}]}
  {{- end }}
  {{- range $i, $mount := .Values.secretMounts }}
  - name: secret-{{ $i }}
    secret: {secretName: {{ $mount.secret }}, defaultMode: 0440}
  {{- end }}
  {{- with .Values.serviceAccount.tokenAudience }}
  - name: identity
    projected: {sources: [{serviceAccountToken: {audience: {{ quote . }}, path: token}}]}
  {{- end }}
{{- end -}}

{{- define "causeway.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}"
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
  {{- with . }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{- define "causeway.mounts" -}}
- {name: config, mountPath: /etc/causeway/causeway.yaml, subPath: causeway.yaml, readOnly: true}
{{- if .Values.tls.secret }}
- {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
{{- end }}
{{- if .Values.auth.secret }}
- {name: auth, mountPath: /etc/causeway/auth, readOnly: true}
{{- end }}
{{- range $i, $mount := .Values.secretMounts }}
- {name: secret-{{ $i }}, mountPath: {{ $mount.mountPath }}, readOnly: true}
{{- end }}
{{- if .Values.serviceAccount.tokenAudience }}
- {name: identity, mountPath: /var/run/secrets/causeway, readOnly: true}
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
  # Liveness only checks that the process responds. A mirror that is waiting for Kafka is not ready, but a restart would not help.
  livenessProbe:
    httpGet: {path: /healthz, port: http, scheme: {{ include "causeway.scheme" .root }}}
    initialDelaySeconds: 10
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 6
  readinessProbe:
    httpGet: {path: /readyz, port: http, scheme: {{ include "causeway.scheme" .root }}}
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

{{- /* A StatefulSet gives stable pod names, which are used as the worker and controller IDs. */ -}}
{{- define "causeway.statefulSet" -}}
{{- $root := .root -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "causeway.fullname" $root }}-{{ .component }}
  labels:
    {{- include "causeway.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
spec:
  {{- if not .scaled }}
  replicas: {{ .replicas }}
  {{- end }}
  serviceName: {{ include "causeway.fullname" $root }}-peers
  podManagementPolicy: Parallel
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
        checksum/config: {{ include "causeway.config" $root | sha256sum }}
        {{- with $root.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "causeway.serviceAccount" $root }}
      {{- include "causeway.podSettings" $root | nindent 6 }}
      {{- include "causeway.volumes" $root | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $root.Values.shutdownTimeoutSeconds 15 }}
      # Controllers and workers reach each other by pod name.
      dnsConfig:
        searches: ["{{ include "causeway.fullname" $root }}-peers.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}"]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "causeway.selector" $root | nindent 14 }}
              app.kubernetes.io/component: {{ .component }}
      containers:
        {{- include "causeway.server" . | nindent 8 }}
  {{- if (.storage).size }}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .storage.size }}}}
  {{- end }}
{{- end -}}
