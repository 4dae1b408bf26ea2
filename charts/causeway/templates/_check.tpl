{{- /* A hook that checks the configuration and changes nothing. Arguments: root, name, hook and command. */ -}}
{{- define "causeway.check" -}}
{{- $command := concat (list "/usr/local/bin/causeway") .command (list "--config" "/etc/causeway/causeway.yaml") -}}
{{- with .root -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "causeway.fullname" . }}-{{ $.name }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
    app.kubernetes.io/component: check
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    helm.sh/hook: {{ $.hook }}
    {{- /* `helm test --logs` reads the log after the hook has ended, so that pod must stay. */}}
    helm.sh/hook-delete-policy: before-hook-creation{{ if ne $.hook "test" }},hook-succeeded{{ end }}
    {{- if ne $.hook "test" }}
    helm.sh/hook-output-log-policy: hook-failed
    {{- end }}
    causeway.io/config: |
      {{- include "causeway.config" . | nindent 6 }}
    {{- with .Values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "causeway.serviceAccount" . }}
  {{- include "causeway.podSettings" . | nindent 2 }}
  {{- /* A generated token may not exist before the upgrade. */}}
  {{- include "causeway.volumes" (dict "Values" .Values "Release" .Release "Chart" .Chart "placeholderToken" (not .Values.auth.secret)) | nindent 2 }}
  containers:
    - name: check
      {{- include "causeway.containerSettings" . | nindent 6 }}
      {{- include "causeway.env" .Values.extraEnv | nindent 6 }}
      command: {{ toJson $command }}
      resources: {{- toYaml .Values.check.resources | nindent 8 }}
      volumeMounts:
        {{- include "causeway.mounts" . | nindent 8 }}
{{- end -}}
{{- end -}}
