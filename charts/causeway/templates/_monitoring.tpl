{{- /* The Prometheus labels that identify the series and the alerts of this release. */ -}}
{{- define "causeway.releaseLabels" -}}
namespace: {{ quote .Release.Namespace }}
helm_release: {{ quote .Release.Name }}
{{- end -}}

{{- define "causeway.relabelings" -}}
# The alerts and the dashboard identify processes by these labels.
relabelings:
  - {targetLabel: job, replacement: causeway}
  - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
  {{- range $label, $value := include "causeway.releaseLabels" . | fromYaml }}
  - {targetLabel: {{ $label }}, replacement: {{ quote $value }}}
  {{- end }}
{{- end -}}

{{- /*
Limits every selector of a PromQL query to this release. The argument is [root, query]. Single quotes need no escape
inside the dashboard's JSON.
*/ -}}
{{- define "causeway.scoped" -}}
{{- $release := (first .).Release -}}
{{- $scope := printf "{namespace='%s',helm_release='%s'" $release.Namespace $release.Name -}}
{{- regexReplaceAll `\b((causeway|process|go)_\w+|up|ALERTS)\b` (last .) (print "${1}" $scope "}") | replace (print $scope "}{") (print $scope ",") -}}
{{- end -}}

{{- /* The alert rules of this release. Gateway mode has no mirror process, so it gets only the alerts about processes. */ -}}
{{- define "causeway.alerts" -}}
{{- $gateway := eq .Values.mode "gateway" -}}
{{- $groups := list -}}
{{- range (.Files.Get "files/alerts.yaml" | fromYaml).groups -}}
{{- $rules := list -}}
{{- range .rules -}}
{{- if and $gateway (eq .alert "CausewayAbsent") -}}
{{- $_ := set . "expr" "absent(causeway_gateway_brokers)" -}}
{{- $_ := set .annotations "summary" "Prometheus has no metrics from any gateway. Either the gateways are down or scraping is broken." -}}
{{- end -}}
{{- $_ := set . "expr" (include "causeway.scoped" (list $ .expr)) -}}
{{- $_ := merge .labels (include "causeway.releaseLabels" $ | fromYaml) -}}
{{- if or (not $gateway) (regexMatch "^Causeway(Absent|ProcessWarning|Gateway)" .alert) -}}
{{- $rules = append $rules . -}}
{{- end -}}
{{- end -}}
{{- if $rules -}}
{{- $groups = append $groups (set . "rules" $rules) -}}
{{- end -}}
{{- end -}}
{{- toYaml (dict "groups" $groups) -}}
{{- end -}}

{{- /* The dashboard of this release. The file has each query on its own line. A Grafana uid has at most 40 characters. */ -}}
{{- define "causeway.dashboard" -}}
{{- $text := .Files.Get "files/dashboard.json" -}}
{{- range regexFindAll `"(expr|query|definition)": ".*"` $text -1 | uniq -}}
{{- $text = replace . (include "causeway.scoped" (list $ .)) $text -}}
{{- end -}}
{{- $release := printf "%s/%s" .Release.Namespace .Release.Name -}}
{{- $own := dict "uid" (sha256sum $release | trunc 16 | print "causeway-") "title" (print "Causeway " $release) -}}
{{- mergeOverwrite (mustFromJson $text) $own | toRawJson -}}
{{- end -}}
