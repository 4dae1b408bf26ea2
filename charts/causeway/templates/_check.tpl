{{- /*
A hook that checks the configuration and changes nothing. Arguments: root, suffix, command, annotations and, optionally,
serviceAccount.
*/ -}}
{{- define "causeway.check" -}}
apiVersion: v1
kind: Pod
{{ include "causeway.mirrorPod" (dict "root" .root "component" "check" "serviceAccount" .serviceAccount
  "name" (printf "%s-%s" (include "causeway.fullname" .root) .suffix)
  "command" (prepend .command "/usr/local/bin/causeway") "resources" .root.Values.check.resources
  "annotations" (merge .annotations (.root.Values.check.podAnnotations | default dict))) }}
{{- end -}}
