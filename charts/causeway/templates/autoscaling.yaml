{{- if and .Values.worker.autoscaling.enabled (eq .Values.mode "cluster") }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "causeway.fullname" . }}-worker
  labels: {{- include "causeway.labels" . | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ include "causeway.fullname" . }}-worker}
  minReplicas: {{ .Values.worker.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.worker.autoscaling.maxReplicas }}
  metrics:
    - type: External
      external:
        metric: {name: {{ .Values.worker.autoscaling.metric }}}
        target: {type: AverageValue, averageValue: {{ .Values.worker.autoscaling.lagPerWorker | quote }}}
  behavior:
    # Every scaling step moves partitions, so scale up only for sustained lag, and scale down slowly.
    scaleUp: {stabilizationWindowSeconds: 60}
    scaleDown: {stabilizationWindowSeconds: 900, policies: [{type: Pods, value: 1, periodSeconds: 300}]}
{{- end }}
