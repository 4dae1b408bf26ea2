{{- if ne .Values.mode "gateway" }}
# `helm test` runs `causeway check`, which connects with the mirror's settings and changes nothing.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "causeway.fullname" . }}-check
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
    app.kubernetes.io/component: check
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "causeway.serviceAccount" . }}
  {{- include "causeway.podSettings" . | nindent 2 }}
  {{- include "causeway.volumes" . | nindent 2 }}
  containers:
    - name: check
      {{- include "causeway.containerSettings" . | nindent 6 }}
      {{- include "causeway.env" .Values.extraEnv | nindent 6 }}
      command: ["/usr/local/bin/causeway", "check", "--config", "/etc/causeway/causeway.yaml"]
      volumeMounts:
        {{- include "causeway.mounts" . | nindent 8 }}
{{- end }}
