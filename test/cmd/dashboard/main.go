// Dashboard writes the Grafana dashboard to standard output as JSON. It uses Grafana's Foundation SDK. The file rows.go
// defines the content, and panels.go defines how each kind of panel looks.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
)

func main() {
	if err := write(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "failed to generate the dashboard:", err)
		os.Exit(1)
	}
}

func write(w io.Writer) error {
	//nolint:staticcheck // only recent versions of Grafana can import the schema that replaces this one
	builder := dashboard.NewDashboardBuilder("Causeway").
		Uid("causeway").
		Description("Kafka topic mirroring. See docs/guides/monitoring.md.").
		Tags([]string{"kafka", "causeway"}).
		Tooltip(dashboard.DashboardCursorSyncCrosshair).
		Refresh("30s").
		Time("now-3h", "now").
		WithVariable(dashboard.NewDatasourceVariableBuilder("source").Label("Data source").Type("prometheus")).
		WithVariable(variable("route", "Route", "label_values(causeway_route_info, route)")).
		WithVariable(variable("process", "Process", "label_values(causeway_route_info"+ofRoute+", instance)")).
		WithVariable(variable("topic", "Topic", "label_values(causeway_lag_records"+ofRoute+", topic)")).
		WithVariable(dashboard.NewTextBoxVariableBuilder("objective").Label("RPO in seconds").
			DefaultValue(dashboard.StringOrMap{String: new("300")})).
		Annotation(annotation("Data", "red", "range_skipped|target_changed|source_diverged|duplicates_possible|foreign_writer")).
		Annotation(annotation("Workers", "blue", "worker_joined|worker_lost|leader_changed"))

	// The panels of an open row follow the row. The panels of a collapsed row are nested in it.
	for _, r := range []row{safety(), lag(), causes()} {
		builder.WithRow(dashboard.NewRowBuilder(r.title))
		for _, p := range r.panels {
			builder.WithPanel(p)
		}
	}
	for _, r := range []row{rpo(), topics(), dataPath(), sync(), cutovers(), processes()} {
		collapsed := dashboard.NewRowBuilder(r.title).Collapsed(true)
		for _, p := range r.panels {
			collapsed.WithPanel(p)
		}
		builder.WithRow(collapsed)
	}
	built, err := builder.Build()
	if err != nil {
		return err
	}
	assignIDs(built.Panels)

	// The Helm chart edits the queries as text, and needs each query on its own line.
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false)
	return out.Encode(built)
}

// assignIDs numbers the rows and panels, which the SDK does not do. A link to a panel needs its ID.
func assignIDs(all []dashboard.PanelOrRowPanel) {
	var id uint32
	for _, p := range all {
		id++
		if p.Panel != nil {
			p.Panel.Id = new(id)
			continue
		}
		p.RowPanel.Id = id
		for i := range p.RowPanel.Panels {
			id++
			p.RowPanel.Panels[i].Id = new(id)
		}
	}
}

// variable returns a selector for any number of label values. All values are selected at first.
func variable(name, label, values string) *dashboard.QueryVariableBuilder {
	return dashboard.NewQueryVariableBuilder(name).
		Label(label).
		Datasource(source()).
		Query(dashboard.StringOrMap{Map: map[string]any{"query": values, "refId": name}}).
		Definition(values).
		Refresh(dashboard.VariableRefreshOnTimeRangeChanged).
		Sort(dashboard.VariableSortAlphabeticalAsc).
		Multi(true).
		IncludeAll(true).
		AllValue(".*").
		Current(dashboard.VariableOption{
			Text:  dashboard.StringOrArrayOfString{String: new("All")},
			Value: dashboard.StringOrArrayOfString{String: new("$__all")},
		})
}

// annotation marks the events of the given types on the graphs.
func annotation(name, color, types string) *dashboard.AnnotationQueryBuilder {
	return dashboard.NewAnnotationQueryBuilder().
		Name(name).
		Datasource(source()).
		IconColor(color).
		TitleFormat("{{type}}").
		TextFormat("{{route}} {{direction}} on {{instance}}").
		Step("60s").
		Expr("sum by (route, direction, type, instance) (increase(causeway_events_total" + ofTypes(types) + "[1m])) > 0")
}
