{{- /* The name depends only on the release, so that it is found after a change of fullnameOverride. */}}
{{- $name := printf "%s-causeway-state" .Release.Name }}
{{- $old := ((lookup "v1" "ConfigMap" .Release.Namespace $name).data).location | default "none" }}
{{- $new := ternary (include "causeway.stateLocation" .) "none" (not (empty (include "causeway.configured" .))) }}
{{- /* Helm applies the other objects even if Kubernetes rejects this one, so an upgrade by Helm must stop here. */}}
{{- if not (has $old (list "none" $new)) }}
{{- fail (printf "this upgrade changes the location of the checkpoints from %s to %s, so the mirror would not resume where it stopped. Restore the previous mode and config. Or move the checkpoints (docs/guides/zookeeper.md#move-the-state), and then run: kubectl --namespace %s delete configmap %s" $old $new .Release.Namespace $name) }}
{{- end }}
{{- if ne $new "none" }}
{{- $annotations := set (include "causeway.earlyWave" . | fromYaml) "argocd.argoproj.io/sync-options" "Prune=false" }}
# Records where the checkpoints are. It is immutable, so a sync that would abandon them fails before it replaces a pod.
apiVersion: v1
kind: ConfigMap
{{ include "causeway.metadata" (dict "root" . "name" $name "annotations" $annotations) }}
immutable: true
data:
  location: {{ quote $new }}
{{- end }}
