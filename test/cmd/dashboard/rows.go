package main

import "fmt"

// Label selectors for the selected routes, processes and topics.
const (
	ofRoute      = `{route=~"$route"}`
	ofProcess    = `{route=~"$route",instance=~"$process"}`
	ofInstance   = `{instance=~"$process"}` // for the metrics of a whole process, whose label route names the deployment
	ofTopic      = `{route=~"$route",topic=~"$topic"}`
	ofPartitions = `{route=~"$route",topic=~"$topic",partition!=""}` // without the series that has a sum
)

func ofTypes(types string) string { return `{route=~"$route",type=~"` + types + `"}` }

const (
	// ended is -2 for a route that is retired or failed back. Such a route has a verdict, but no failover readiness.
	ended = "(-2 * group by (route, direction) (causeway_route_healthy" + ofRoute + ")" +
		" unless on (route, direction) causeway_route_failover_ready" + ofRoute + ")"

	// notAssessed is -3 for a route with only copy-only topics. Its readiness is NaN, which differs from itself.
	notAssessed = "(-3 * group by (route, direction) (causeway_route_failover_ready" + ofRoute +
		" != causeway_route_failover_ready" + ofRoute + "))"

	// conditions omits the processes without a verdict, as the alerts do. A worker alone has only a partial view.
	conditions = "max by (route, direction, severity, condition, code) (causeway_conditions" + ofRoute +
		" and on (instance, route, direction) causeway_route_healthy" + ofRoute + ")"

	// partitionLag uses the leader's measurement for a partition that no worker reports. A route has no lag while its
	// source is unreachable, because the last known log end offsets would show it as caught up.
	partitionLag = "(max by (route, direction, topic, partition) (causeway_lag_records" + ofTopic + ")" +
		" or max by (route, direction, topic, partition) (causeway_controller_lag_records" + ofPartitions + "))" +
		` unless on (route, direction) causeway_conditions{condition="source_unreachable"}` +
		` unless on (route, direction) causeway_conditions{code="source_authentication_failed"}`

	recoveryPoint = "max by (route) (causeway_route_recovery_point_seconds" + ofRoute + ")"

	topicLegend = "{{topic}} ({{route}})" // a topic has only one direction at a time
)

// rate sums the rates of a counter by the given labels.
func rate(labels, counter string) string {
	return "sum by (" + labels + ") (rate(" + counter + "[$__rate_interval]))"
}

// increase sums the increases of a counter by the given labels, and omits the series that have not increased.
func increase(labels, counter string) string {
	return "sum by (" + labels + ") (increase(" + counter + "[$__rate_interval])) > 0"
}

func topTen(expr string) string { return "topk(10, " + expr + ")" }

// inLastDay counts the events of the last 24 hours. increase() misses the events that a process has counted before its
// first scrape, so a series that is new in that time counts with its full value.
func inLastDay(counter string) string {
	return fmt.Sprintf("(max_over_time(%[1]s[1d]) unless %[1]s offset 1d) or increase(%[1]s[1d])", counter)
}

// safety only displays the verdict of the processes. The dashboard has no health check of its own.
func safety() row {
	damage := inLastDay("causeway_events_total"+ofTypes("range_skipped|source_diverged|duplicates_possible")) +
		" or " + inLastDay("causeway_error_events_total"+ofTypes("target_changed"))
	return row{"Is my data safe?", []panel{
		byRoute("Verdict",
			"The verdict that `causeway status` shows. It is unknown if no controller of the route is scraped.",
			"min by (route, direction) (causeway_route_healthy"+ofRoute+")",
			valueTexts{"0": colored("not healthy", "red"), "1": colored("healthy", "green")}).Span(5),
		byRoute("Failover readiness",
			"`causeway failover --to STANDBY --dry-run` lists what a failover would not cover. Alert: CausewayFailoverNotReady.",
			notAssessed+" or min by (route, direction) (causeway_route_failover_ready"+ofRoute+") or "+ended,
			valueTexts{
				"-3": colored("not assessed", "blue"),
				"0":  colored("not ready, or with limits", "orange"),
				"1":  colored("ready", "green"),
			}).Span(5),
		list("Halted topics", "partitions", "`causeway partitions list --filter halted` shows the errors.",
			"max by (route, direction, topic) (causeway_halted_partitions"+ofRoute+")").Span(7),
		list("Loss or duplicates in 24 hours", "events",
			"The clusters may differ although the route is healthy again. `causeway events` shows the offsets.",
			"round(sum by (route, direction, type) ("+damage+")) > 0").Span(7),
	}}
}

func lag() row {
	return row{"How far behind is it?", []panel{
		wholeRoute("Recovery point",
			"The standby has every record that is older. Alert: CausewayRecoveryPointHigh.",
			recoveryPoint+" or -2 * (group by (route) (causeway_route_healthy"+ofRoute+") unless on (route) "+
				"causeway_route_failover_ready"+ofRoute+")").Unit("s").Span(5),
		graph("Recovery point over time", "s", "The line has a gap while the recovery point is unknown.",
			query("{{route}}", recoveryPoint)).Span(7),
		graph("Lag", "short",
			"Records that are not yet on the target, for the top ten topics. Unknown while the source is unreachable.",
			query(topicLegend, topTen("sum by (route, direction, topic) ("+partitionLag+")"))).Span(6),
		graph("Records per second", "short", "Records that the target has acknowledged, for the top ten topics.",
			query(topicLegend, topTen(rate("route, direction, topic", "causeway_records_total"+ofTopic)))).Span(6),
	}}
}

// rpo describes the selected period. It takes one sample each minute, and a minute without one is never within the objective.
func rpo() row {
	const (
		eachMinute = "[$__range:1m])"
		routes     = "group by (route) (max_over_time(causeway_route_info" + ofRoute + "[$__range]))"
	)
	return row{"RPO", []panel{
		wholeRoute("Worst recovery point", "The highest value in the selected period. It omits the time without data.",
			"max by (route) (max_over_time(causeway_route_recovery_point_seconds"+ofRoute+"[$__range]))").Unit("s"),
		wholeRoute("Time within the RPO", "The share of the selected period in which the recovery point was known, and within the objective.",
			"clamp_max(sum_over_time(("+recoveryPoint+" <= bool $objective)"+eachMinute+" / ($__range_s / 60), 1)").
			Unit("percentunit").Decimals(3),
		wholeRoute("Time without data", "The recovery point was unknown, the route did not run, or Prometheus did not scrape its leader.",
			"clamp_min($__range_s - count_over_time(("+recoveryPoint+")"+eachMinute+" * 60, 0) or $__range_s * "+routes).Unit("s"),
	}}
}

func causes() row {
	return row{"Why?", []panel{
		list("Conditions", "subjects",
			"Each condition links to the runbook. The code is its reason. `causeway status` shows the details.",
			conditions).OverrideByName("condition", runbookLink()).Span(12),
		graph("Conditions over time", "short", "The number of topics, partitions or groups that each condition concerns.",
			query("{{condition}}: {{code}} ({{route}}) {{direction}}", conditions)).NoValue(noneReported).Span(12),
		graph("Kafka errors per second", "short", "Failed fetches and unacknowledged batches. NETWORK_EXCEPTION is a connection failure.",
			query("source: {{error}} ({{route}}) {{direction}}", rate("route, direction, error", "causeway_fetch_errors_total"+ofProcess)),
			query("target: {{error}} ({{route}}) {{direction}}", rate("route, direction, error", "causeway_produce_errors_total"+ofProcess)),
		).NoValue(noneReported).Span(12),
		graph("Latency", "s",
			"The 99th percentile of the time from a fetch response to the target's acknowledgement. A slow target raises it.",
			// The comparison drops the NaN of a route without traffic.
			query("{{route}} {{direction}}", "histogram_quantile(0.99, "+
				rate("route, direction, le", "causeway_replication_latency_seconds_bucket"+ofProcess)+") >= 0"),
		).NoValue(noneReported).Span(12),
	}}
}

func topics() row {
	return row{"Topics", []panel{
		list("Partitions with the highest lag", "records", "Records that are not yet on the target.",
			topTen(partitionLag)).NoValue(unknown),
		graph("Bytes per second", "Bps", "The size of the mirrored batches after compression, for the top ten topics.",
			query(topicLegend, topTen(rate("route, direction, topic", "causeway_bytes_total"+ofTopic)))),
		graph("Partitions by state", "short", "The partitions that the workers report.",
			query("{{state}}", "sum by (state) (causeway_partitions"+ofProcess+") > 0")),
		graph("Records held back by open transactions", "short", "These records are not part of the lag.",
			query(topicLegend, topTen("sum by (route, direction, topic) (causeway_held_back_records"+ofTopic+")"))).NoValue(noneReported),
		graph("Skipped offsets", "short", "Source offsets that were not mirrored. Alert: CausewayRecordsLost.",
			query(topicLegend+": {{reason}}", increase("route, direction, topic, reason", "causeway_skipped_records_total"+ofTopic)),
		).NoValue(noneReported),
		graph("Offsets left to pad", "short", "With route.preserve_offsets, the filler records to write before copying starts.",
			query(topicLegend, topTen("sum by (route, direction, topic) (causeway_padding_remaining_offsets"+ofTopic+")")),
		).NoValue(noneReported),
	}}
}

func dataPath() row {
	return row{"Data path", []panel{
		graph("Throughput by worker", "Bps", "The size of the mirrored batches after compression.",
			query("{{instance}}", rate("instance", "causeway_bytes_total"+ofProcess))),
		graph("Batches per second", "short", "Raw batches are forwarded unchanged. Rewritten batches need more CPU time.",
			query("{{path}} ({{route}}) {{direction}}", rate("route, direction, path", "causeway_batches_total"+ofProcess))),
		graph("Throttling", "s", "Throttle time per second because of a broker quota, summed over all connections.",
			query("{{side}} ({{route}}) {{direction}}", rate("route, direction, side", "causeway_throttle_seconds_total"+ofProcess))),
		graph("Buffers", "bytes", "Memory that each route has reserved for batches, and its limit.",
			query("{{route}} {{direction}} on {{instance}}", "causeway_buffer_bytes"+ofProcess),
			query("limit of {{route}} {{direction}} on {{instance}}", "causeway_buffer_limit_bytes"+ofProcess)),
		graph("Checkpoint age", "s", "The age of the oldest acknowledged offset that is not yet in a stored checkpoint.",
			query("{{route}} {{direction}}", "max by (route, direction) (causeway_commit_age_seconds"+ofProcess+")")),
		graph("Disk", "bytes", "The size of the spill files, and the free space for a state directory.",
			query("spill on {{instance}}", "sum by (instance) (causeway_spill_bytes"+ofProcess+")"),
			query("free on {{instance}}", "min by (instance) (causeway_state_free_bytes"+ofProcess+")")).NoValue(noneReported),
	}}
}

func sync() row {
	return row{"Consumer groups, topic configs, ACLs and schemas", []panel{
		graph("Sync age", "s", "The time since the last sync without a failure.",
			query("groups ({{route}}) {{direction}}", "max by (route, direction) (causeway_group_sync_age_seconds"+ofRoute+")"),
			query("{{kind}} ({{route}}) {{direction}}", "max by (route, direction, kind) (causeway_sync_age_seconds"+ofRoute+")")).NoValue(noneReported),
		graph("Groups by state", "short", "Groups in the state exact continue on the target with their next record.",
			query("{{state}}", "sum by (state) (causeway_group_sync_groups"+ofRoute+")")).NoValue(noneReported),
		graph("Differences in configs and ACLs", "short", "`causeway sync plan` lists them. Blocked changes need an operator.",
			query("{{kind}}: {{status}}", "sum by (kind, status) (causeway_sync_pending_changes"+ofRoute+")")).NoValue(noneReported),
		graph("Subjects by state", "short", "`causeway schemas list` shows why a subject is not synced.",
			query("{{state}}", "sum by (state) (causeway_schema_subjects"+ofRoute+")")).NoValue(noneReported),
		graph("Schema versions", "short", "After a failover, consumers cannot decode records that use a missing version.",
			query("missing ({{route}}) {{direction}}", "max by (route, direction) (causeway_schema_versions_missing"+ofRoute+")"),
			query("imported per second ({{route}}) {{direction}}",
				rate("route, direction", "causeway_schema_versions_imported_total"+ofRoute))).NoValue(noneReported),
		// A timestamp of 0 would appear as an age of several decades.
		graph("Schema comparison age", "s", "The time since both schema registries were last read.",
			query("{{route}} {{direction}}",
				"time() - max by (route, direction) (causeway_schema_sync_last_success_timestamp_seconds"+ofRoute+" > 0)"),
		).NoValue(noneReported),
	}}
}

// The gateways' own metrics ignore the dashboard's selectors, because a gateway need not belong to a route.
func cutovers() row {
	return row{"Cutovers and gateways", []panel{
		graph("Records only on the old source", "short", "Offsets of promoted topics that were not mirrored.",
			query(topicLegend, "max by (route, direction, topic) (causeway_stranded_records"+ofRoute+")"),
			query(topicLegend+", written after the cutover",
				"max by (route, direction, topic) (causeway_source_written_after_cutover_records"+ofRoute+")"),
		).NoValue(noneReported).Span(12),
		graph("Gateways", "short", "By the active cluster that they report, and by the state that the leader sees.",
			query("on {{cluster}}", "sum by (cluster) (causeway_gateway_active_cluster)"),
			query("{{state}} ({{route}}) {{direction}}", "max by (route, direction, state) (causeway_gateways"+ofRoute+")")).NoValue(noneReported).Span(12),
		graph("Gateway traffic", "Bps", "Bytes forwarded to brokers (in) and to clients (out).",
			query("{{direction}}", rate("direction", "causeway_gateway_bytes_total"))).NoValue(noneReported).Span(12),
		graph("Gateway failures", "short", "Failures per interval.",
			query("broker connections of {{instance}}", increase("instance", "causeway_gateway_dial_errors_total")),
			query("requests to {{instance}}", increase("instance", "causeway_gateway_requests_refused_total")),
			query("connections to {{instance}}",
				increase("instance", `causeway_network_connections_refused_total{listener="gateway"}`)),
		).NoValue(noneReported).Span(12),
	}}
}

func processes() row {
	const ofCauseway = " and on (instance) causeway_route_info" + ofProcess // other programs export these metrics too
	return row{"Processes", []panel{
		graph("CPU", "short", "Cores in use.",
			query("{{instance}}", rate("instance", "process_cpu_seconds_total"+ofInstance)+ofCauseway)),
		graph("Memory", "bytes", "Resident memory.",
			query("{{instance}}", "process_resident_memory_bytes"+ofInstance+ofCauseway)),
		graph("Workers", "short", "The live workers that the leader sees. A gap means that the route has no leader or no worker.",
			query("{{route}} {{direction}}", "max by (route, direction) (causeway_workers"+ofRoute+") > 0")),
		graph("Events", "short", "Events per interval. See docs/reference/events.md.",
			query("{{type}} ({{route}}) {{direction}}", increase("route, direction, type", "causeway_events_total"+ofProcess))).NoValue(noneReported),
		graph("Time until certificate expiry", "s", "The client certificates for the clusters, and the certificate of the API.",
			query("{{cluster}}", "min by (cluster) (causeway_certificate_expiry_seconds"+ofProcess+")"),
			query("API", "min(causeway_server_certificate_expiry_seconds"+ofInstance+")")).NoValue(noneReported),
		list("Versions", "processes", "More than one version is normal only during an upgrade.",
			"count by (version, revision) (causeway_build_info"+ofInstance+")").NoValue(unknown),
	}}
}
