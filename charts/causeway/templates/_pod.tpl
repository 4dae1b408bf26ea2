{{- /*
The metadata and the spec of every pod. Arguments:
- root, component, command, resources and serviceAccount.
- role: the output of causeway.mirrorRole or causeway.gateway.role.
- extras: the values that hold secretMounts, extraEnv, extraVolumes, extraVolumeMounts, initContainers and sidecars.
- storage (optional): the pod mounts the volume of causeway.stateClaim if storage has a size.
- name and annotations (optional): only for a hook, which is a pod that runs once.
*/ -}}
{{- define "causeway.pod" -}}
{{- $values := .root.Values -}}
{{- /*
Each pod has its configuration file in an annotation. With a shared ConfigMap, an old pod that restarts would read
the file of a failed upgrade.
*/ -}}
{{- $annotations := merge (dict "causeway.io/config" .role.config) (.annotations | default dict) ($values.podAnnotations | default dict) -}}
{{ include "causeway.metadata" (dict "root" .root "name" .name "component" .component "labels" $values.podLabels "annotations" $annotations) }}
spec:
  serviceAccountName: {{ .serviceAccount }}
  automountServiceAccountToken: false
  securityContext: {{- include "causeway.securityContext" (list .root $values.podSecurityContext) | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
  {{- with get $values $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- $initContainers := .extras.initContainers | default list }}
  {{- $sidecars := .extras.sidecars }}
  {{- if .name }}
  restartPolicy: Never
  activeDeadlineSeconds: 600 # a pod that waits for a missing Secret must not block a sync forever
  {{- /* Kubernetes stops a native sidecar when the check ends. An ordinary container would keep the hook running. */}}
  {{- range $sidecars }}
  {{- $initContainers = append $initContainers (merge (dict "restartPolicy" "Always") .) }}
  {{- end }}
  {{- $sidecars = list }}
  {{- else }}
  terminationGracePeriodSeconds: {{ add $values.shutdownTimeoutSeconds 15 }}
  {{- $labels := set (include "causeway.selector" .root | fromYaml) "app.kubernetes.io/component" .component }}
  topologySpreadConstraints:
    {{- range $values.topologySpreadConstraints }}
    - {{ merge (deepCopy .) (dict "labelSelector" (dict "matchLabels" $labels)) | toJson }}
    {{- end }}
  {{- end }}
  volumes:
    - name: config
      downwardAPI: {items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['causeway.io/config']"}}]}
    {{- range .role.volumes }}
    - {{ omit . "mountPath" | toJson }}
    {{- end }}
    {{- range $i, $mount := .extras.secretMounts }}
    - name: secret-{{ $i }}
      secret: {secretName: {{ quote $mount.secret }}, defaultMode: 0440}
    {{- end }}
    {{- with .extras.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $initContainers }}
  initContainers: {{- include "causeway.extraContainers" (list $.root .) | nindent 4 }}
  {{- end }}
  containers:
    {{- include "causeway.container" . | nindent 4 }}
    {{- with $sidecars }}
    {{- include "causeway.extraContainers" (list $.root .) | nindent 4 }}
    {{- end }}
{{- end -}}

{{- /* The container that runs Causeway. The arguments are those of causeway.pod. */ -}}
{{- define "causeway.container" -}}
{{- $values := .root.Values -}}
{{- if regexMatch "[:@][^/]*$" $values.image.repository -}}
{{- fail (printf "image.repository %q: must not contain a tag or a digest; use image.tag or image.digest" $values.image.repository) -}}
{{- end -}}
- name: {{ .component }}
  image: "{{ $values.image.repository }}:{{ default .root.Chart.AppVersion $values.image.tag }}{{ with $values.image.digest }}@{{ . }}{{ end }}"
  imagePullPolicy: {{ $values.image.pullPolicy }}
  securityContext: {{- include "causeway.securityContext" (list .root $values.securityContext) | nindent 4 }}
  command: {{ concat .command (list "--config" .role.configPath) | toJson }}
  env:
    - name: POD_NAME
      valueFrom: {fieldRef: {fieldPath: metadata.name}}
    - name: POD_IP
      valueFrom: {fieldRef: {fieldPath: status.podIP}}
    {{- with concat (.role.env | default list) (.extras.extraEnv | default list) }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- if not .name }}
  ports: {{ toJson .role.ports }}
  {{- range $probe, $path := dict "livenessProbe" "/healthz" "startupProbe" "/healthz" "readinessProbe" .role.readinessPath }}
  {{- $timing := get $values $probe }}
  {{- if or $timing (ne $probe "startupProbe") }}
  {{ $probe }}:
    httpGet: {path: {{ $path }}, port: {{ (first $.role.ports).name }}, scheme: {{ $.role.scheme }}}
    {{- with $timing }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- with .resources }}
  resources: {{- toYaml . | nindent 4 }}
  {{- end }}
  volumeMounts:
    - {name: config, mountPath: {{ .role.configPath }}, subPath: config.yaml, readOnly: true}
    {{- range .role.volumes }}
    - {name: {{ .name }}, mountPath: {{ .mountPath }}, readOnly: true}
    {{- end }}
    {{- range $i, $mount := .extras.secretMounts }}
    - {name: secret-{{ $i }}, mountPath: {{ $mount.mountPath }}, readOnly: true}
    {{- end }}
    {{- if (.storage).size }}
    - {name: state, mountPath: /var/lib/causeway}
    {{- end }}
    {{- with .extras.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}

{{- /* OpenShift assigns the IDs from a range of the namespace, and rejects other IDs. The argument is [root, context]. */ -}}
{{- define "causeway.securityContext" -}}
{{- $context := last . | default dict -}}
{{- ternary (omit $context "runAsUser" "runAsGroup" "fsGroup") $context (first .).Values.openShift | toYaml -}}
{{- end -}}

{{- /* A container of the user gets the chart's securityContext, unless it has its own. The argument is [root, containers]. */ -}}
{{- define "causeway.extraContainers" -}}
{{- $context := include "causeway.securityContext" (list (first .) (first .).Values.securityContext) | fromYaml -}}
{{- $containers := deepCopy (last .) -}}
{{- range $containers -}}
{{- if not (hasKey . "securityContext") }}{{ $_ := set . "securityContext" $context }}{{ end -}}
{{- end -}}
{{- toYaml $containers -}}
{{- end -}}

{{- /* A pod with the mirror's configuration. It provides the arguments role, extras and serviceAccount of causeway.pod. */ -}}
{{- define "causeway.mirrorPod" -}}
{{- $_ := set . "role" (include "causeway.mirrorRole" .root | fromYaml) -}}
{{- $_ = set . "extras" .root.Values -}}
{{- $_ = set . "serviceAccount" (.serviceAccount | default (include "causeway.serviceAccount" .root)) -}}
{{- include "causeway.pod" . -}}
{{- end -}}

{{- /* The settings in which the mirror's pods differ from the gateway's pods. The probes use the first port. */ -}}
{{- define "causeway.mirrorRole" -}}
configPath: /etc/causeway/causeway.yaml
config: |
  {{- include "causeway.config" . | nindent 2 }}
ports: [{name: http, containerPort: 8080}]
scheme: {{ include "causeway.scheme" . }}
# A pod is ready after it has reached its clusters and joined once, so a rollout with a wrong address stops at the
# first pod. /readyz would fail on all pods during a later outage. As a startupProbe, /startupz would restart a
# process that starts during a source outage, although a failover needs that process.
readinessPath: /startupz
env:
{{- if .Values.rack.enabled }}
  - name: POD_ZONE
    valueFrom: {fieldRef: {fieldPath: {{ printf "metadata.labels['%s']" .Values.rack.label | quote }}}}
{{- end }}
  - {name: CAUSEWAY_TOKEN_FILE, value: /etc/causeway/auth/token} # for `kubectl exec POD -- causeway status`
volumes:
  {{- with .Values.tls.secret }}
  - name: tls
    mountPath: /etc/causeway/tls
    secret: {secretName: {{ quote . }}, defaultMode: 0440}
  {{- end }}
  {{- if .Values.auth.secret }}
  - name: auth
    mountPath: /etc/causeway/auth
    projected:
      defaultMode: 0440
      sources:
        - secret: {name: {{ quote .Values.auth.secret }}, items: [{key: {{ quote .Values.auth.key }}, path: token}]}
        {{- range .Values.auth.tokens }}
        - secret: {name: {{ quote .secret }}, items: [{key: {{ .key | default "token" | quote }}, path: named/{{ .name }}}]}
        {{- end }}
  {{- end }}
  {{- with .Values.serviceAccount.tokenAudience }}
  - name: identity
    mountPath: /var/run/secrets/causeway
    projected: {sources: [{serviceAccountToken: {audience: {{ quote . }}, path: token}}]}
  {{- end }}
{{- end -}}
