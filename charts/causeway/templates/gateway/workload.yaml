{{- if include "causeway.gateway.on" . }}
{{- include "causeway.gateway.validate" . }}
{{- $g := .Values.gateway }}
{{- $follows := not (empty $g.config.target_upstream) }}
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "Deployment" $follows }}
metadata:
  name: {{ include "causeway.fullname" . }}-gateway
  labels:
    {{- include "causeway.gateway.labels" . | nindent 4 }}
spec:
  replicas: {{ $g.replicas }}
  {{- if $follows }}
  # A replaced pod keeps its name and its volume. It therefore keeps its registration, and starts while the mirror is down.
  serviceName: {{ include "causeway.fullname" . }}-gateway-metrics
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # The volume of a removed gateway misses later switches, so a new pod must not start from it.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}
  {{- include "causeway.stateClaim" $g.storage | nindent 2 }}
  {{- else }}
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  {{- end }}
  selector:
    matchLabels: {{- include "causeway.gateway.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "causeway.gateway.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        causeway.io/config: |
          {{- include "causeway.gateway.config" . | nindent 10 }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "causeway.gateway.serviceAccount" . }}
      {{- include "causeway.podSettings" . | nindent 6 }}
      volumes:
        {{- include "causeway.configVolume" . | nindent 8 }}
        {{- with $g.tls.secret }}
        - name: tls
          secret: {secretName: {{ . }}, defaultMode: 0440}
        {{- end }}
        {{- if include "causeway.gateway.ownAPI" . }}
        - name: api
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "causeway.tokenSecret" . }}, items: [{key: {{ .Values.auth.key }}, path: token}]}
              {{- with .Values.tls.secret }}
              - secret: {name: {{ . }}, items: [{key: ca.crt, path: ca.crt}]}
              {{- end }}
        {{- end }}
        {{- range $i, $mount := $g.secretMounts }}
        - name: secret-{{ $i }}
          secret: {secretName: {{ $mount.secret }}, defaultMode: 0440}
        {{- end }}
        {{- with $g.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.shutdownTimeoutSeconds 15 }}
      {{- include "causeway.spread" (dict "root" . "component" "gateway") | nindent 6 }}
      containers:
        - name: gateway
          {{- include "causeway.containerSettings" . | nindent 10 }}
          {{- include "causeway.env" $g.extraEnv | nindent 10 }}
          command: ["/usr/local/bin/causeway", "gateway", "--config", "/etc/causeway/gateway.yaml"]
          ports:
            # If this port were named "http", the mirror's ServiceMonitor would also scrape it, possibly with TLS.
            - {name: metrics, containerPort: 8080}
            - {name: kafka, containerPort: {{ $g.port }}}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # /readyz responds once the gateway knows the active cluster. It ignores outages of the brokers and of the mirror,
          # because they affect every gateway equally.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- with $g.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/gateway.yaml, subPath: config.yaml, readOnly: true}
            {{- if $follows }}
            - {name: state, mountPath: /var/lib/causeway}
            {{- end }}
            {{- if include "causeway.gateway.ownAPI" . }}
            - {name: api, mountPath: /etc/causeway/auth, readOnly: true}
            {{- end }}
            {{- if $g.tls.secret }}
            - {name: tls, mountPath: /etc/causeway/tls, readOnly: true}
            {{- end }}
            {{- range $i, $mount := $g.secretMounts }}
            - {name: secret-{{ $i }}, mountPath: {{ $mount.mountPath }}, readOnly: true}
            {{- end }}
            {{- with $g.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
{{- end }}
