package main

// routes has one series with the value 1 for each selected route, even if the route failed to start.
const routes = "max by (route) (causeway_route_info" + ofRoute + ")"

// routeHealth is 0 for a healthy route, and otherwise one of the codes in healthCodes. The first matching line wins. A
// route is healthy only if its leader says so, so missing metrics never look healthy.
const routeHealth = "(4 + (min by (route) (causeway_route_running" + ofRoute + ") == 0)" +
	" or 2 * (max by (route) (causeway_route_paused" + ofRoute + ") == 1)" +
	" or 1 - min by (route) (causeway_route_healthy" + ofRoute + ")" +
	" or 3 * " + routes + ")"

// routeRecoveryPoint is the recovery point of each route in seconds, or -1 if it is unknown.
const routeRecoveryPoint = "(-1 * sgn(max by (route) (causeway_recovery_point_unknown_partitions" + ofRoute + ") > 0)" +
	" or max by (route) (causeway_recovery_point_seconds" + ofRoute + ")" +
	" or max by (route) (causeway_recovery_point_unknown_partitions" + ofRoute + ") and " +
	"min by (route) (causeway_route_healthy" + ofRoute + ") == 1" + // without partitions; an unhealthy route may not know its topics
	" or -1 * " + routes + ")"

func healthCodes() object {
	return object{
		"0": label("healthy", "green"), "1": label("needs attention", "red"), "2": label("paused", "orange"),
		"3": label("no leader", "red"), "4": label("failed to start", "red"),
	}
}

func label(text, color string) object { return object{"text": text, "color": color} }

// mappings makes Grafana show the given labels instead of their values.
func mappings(labels object) []object { return []object{{"type": "value", "options": labels}} }

// health is the first row. It shows whether every route is healthy, how old the copy is, and what is halted.
func health() row {
	good, bad := from(nil, "green"), from(1, "red")
	ages := []object{good, from(60, "orange"), from(300, "red")}
	unknown := object{"-1": label("unknown", "red")}
	large := func(p panel) panel {
		p.width = 8
		return p.absent("No metrics")
	}
	age := stat("Oldest missing record", "s", "min("+routeRecoveryPoint+") < 0 or max("+routeRecoveryPoint+")",
		"The worst recovery point of all routes: the age of the oldest source record that is not yet on the target. Alert: CausewayRecoveryPointHigh.", ages...)
	age.labels = unknown
	named := func(expr string) query {
		return query{"max by (route, name, source, target) (causeway_route_info" + ofRoute + ") * on (route) group_left () " + expr, ""}
	}
	return row{"Health", []panel{
		large(stat("Routes that are not healthy", "short", "sum(sgn("+routeHealth+"))",
			"Routes that failed to start, are paused, have no leader, have a warning, or have partitions that are not mirroring.", good, bad)),
		large(age),
		large(stat("Halted partitions", "short", `sum(causeway_partitions{route=~"$route",state="halted"}) or `+zero,
			"Partitions stopped by an error that needs an operator. Alert: CausewayPartitionHalted.", good, bad)),
		{
			kind: "table", title: "Routes", unit: "short", width: 16, height: height,
			help:    "`causeway status` shows why a route is not healthy. Alerts: CausewayRouteFailed, CausewayRoutePaused, CausewayRouteDegraded.",
			queries: []query{named(routeHealth), named(routeRecoveryPoint)},
			columns: []column{{"Health", "none", healthCodes(), []object{good}}, {"Recovery point", "s", unknown, ages}},
		},
		{
			kind: "table", title: "Halted topics", unit: "short", width: 8, height: height,
			help:    "`causeway partitions list --filter halted` shows the errors.",
			queries: []query{{"max by (route, topic) (causeway_halted_partitions" + ofRoute + ") or on () " + zeroFor("{{route}}{{topic}}"), ""}},
			columns: []column{{"Partitions", "short", object{}, []object{good, bad}}},
		},
	}}
}

// column is a colored column of a table. It shows the result of the query at the same index.
type column struct {
	title, unit string
	labels      object // texts that replace values
	steps       []object
}

// addColumns joins the results of a table's queries into one row per label set, and sorts by the first column.
func addColumns(table object, all []column) {
	names, overrides := object{}, []object{}
	for i, c := range all {
		if len(all) == 1 {
			names["Value"] = c.title
		}
		names["Value #"+refID(i)] = c.title
		overrides = append(overrides, object{"matcher": object{"id": "byName", "options": c.title}, "properties": []object{
			{"id": "unit", "value": c.unit},
			{"id": "mappings", "value": mappings(c.labels)},
			{"id": "thresholds", "value": object{"mode": "absolute", "steps": c.steps}},
			{"id": "custom.displayMode", "value": "color-background-solid"},
		}})
	}
	fields, _ := table["fieldConfig"].(object) // every panel has a fieldConfig
	fields["overrides"] = overrides
	table["options"] = object{"showHeader": true, "sortBy": []object{{"displayName": all[0].title, "desc": true}}}
	table["transformations"] = []object{
		{"id": "merge", "options": object{}},
		{"id": "organize", "options": object{"excludeByName": object{"Time": true}, "renameByName": names}},
	}
}
