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
{{- regexReplaceAll `\b((causeway|go)_\w+|process_\w+_(seconds|bytes|total)|up|ALERTS)\b` (last .) (print "${1}" $scope "}") | replace (print $scope "}{") (print $scope ",") -}}
{{- end -}}

{{- /* The rules file, in which each threshold replaces the number that a metric is compared with. */ -}}
{{- define "causeway.alertsFile" -}}
{{- $text := .Files.Get "files/alerts.yaml" -}}
{{- $metrics := dict
  "recoveryPointSeconds" "causeway_recovery_point_seconds"
  "stateFreeBytes" "causeway_state_free_bytes"
  "certificateExpirySeconds" "causeway_server_certificate_expiry_seconds"
  "gatewayContactSeconds" "causeway_gateway_last_contact_timestamp_seconds" -}}
{{- range $key, $threshold := .Values.prometheusRule.thresholds -}}
{{- $text = regexReplaceAll (printf `(%s\)* [<>] )\d+` (get $metrics $key)) $text (printf "${1}%d" (int64 $threshold)) -}}
{{- end -}}
{{- $text -}}
{{- end -}}

{{- /* The alert rules of this release. Gateway mode has no mirror process, so it gets only the alerts about processes. */ -}}
{{- define "causeway.alerts" -}}
{{- $gateway := eq .Values.mode "gateway" -}}
{{- $values := .Values.prometheusRule -}}
{{- $enabled := dict -}}
{{- $groups := list -}}
{{- range (include "causeway.alertsFile" . | fromYaml).groups -}}
{{- $rules := list -}}
{{- range .rules -}}
{{- if and $gateway (eq .alert "CausewayAbsent") -}}
{{- $_ := set . "expr" "absent(causeway_gateway_brokers)" -}}
{{- $_ := set .annotations "summary" "Prometheus has no metrics from any gateway. Either the gateways are down or scraping is broken." -}}
{{- end -}}
{{- $_ := set . "expr" (include "causeway.scoped" (list $ .expr)) -}}
{{- $override := get ($values.alerts | default dict) .alert | default dict -}}
{{- $_ = mergeOverwrite .labels ($values.alertLabels | default dict) -}}
{{- $_ = mergeOverwrite . (omit $override "enabled") -}}
{{- $_ = mergeOverwrite .labels (include "causeway.releaseLabels" $ | fromYaml) -}}
{{- $_ = set $enabled .alert (dig "enabled" true $override) -}}
{{- if and (get $enabled .alert) (or (not $gateway) (regexMatch "^Causeway(Absent|ProcessWarning|Gateway)" .alert)) -}}
{{- $rules = append $rules . -}}
{{- end -}}
{{- end -}}
{{- if $rules -}}
{{- $groups = append $groups (set . "rules" $rules) -}}
{{- end -}}
{{- end -}}
{{- range $name, $_ := $values.alerts -}}
{{- if not (hasKey $enabled $name) -}}
{{- fail (printf "prometheusRule.alerts.%s: must be the name of an alert: %s" $name (keys $enabled | sortAlpha | join ", ")) -}}
{{- end -}}
{{- end -}}
{{- if and $enabled.CausewayRouteLagging (not $enabled.CausewayRecoveryPointHigh) -}}
{{- fail "prometheusRule.alerts.CausewayRecoveryPointHigh: CausewayRouteLagging cannot fire without this alert; disable both or neither" -}}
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
