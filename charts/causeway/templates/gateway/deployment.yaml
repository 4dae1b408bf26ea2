{{- if include "causeway.gateway.on" . }}
{{- include "causeway.gateway.validate" . }}
{{- $g := .Values.gateway }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "causeway.fullname" . }}-gateway
  labels:
    {{- include "causeway.gateway.labels" . | nindent 4 }}
spec:
  replicas: {{ $g.replicas }}
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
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
          # /healthz responds once all ports are open. It ignores the brokers, because a broker outage affects every gateway equally.
          readinessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- with $g.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/causeway/gateway.yaml, subPath: config.yaml, readOnly: true}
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
