package main

import (
	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/table"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// The default size of a panel. Grafana's grid has 24 columns, and the panels of each line must fill them exactly.
const (
	width  = 8
	height = 7
)

// The texts of a panel without series. A query never turns an absent series into 0, because a series is also absent if
// its process is not scraped.
const (
	unknown      = "unknown"       // a healthy deployment always has the series
	noneReported = "none reported" // the series exist only while there is something to count
)

const runbookURL = "https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md"

type panel = cog.Builder[dashboard.Panel]

// row is a titled group of panels.
type row struct {
	title  string
	panels []panel
}

// source refers to the Prometheus data source that the user has selected.
func source() common.DataSourceRef {
	return common.DataSourceRef{Type: new("prometheus"), Uid: new("${source}")}
}

func query(legend, expr string) *prometheus.DataqueryBuilder {
	return prometheus.NewDataqueryBuilder().Datasource(source()).RefId("A").Expr(expr).LegendFormat(legend)
}

// neutral replaces Grafana's default thresholds, which show a missing value in green.
func neutral() *dashboard.ThresholdsConfigBuilder {
	return dashboard.NewThresholdsConfigBuilder().
		Mode(dashboard.ThresholdsModeAbsolute).
		Steps([]dashboard.Threshold{{Color: "text"}})
}

// valueTexts maps values to the texts that replace them.
type valueTexts = map[string]dashboard.ValueMappingResult

func colored(text, color string) dashboard.ValueMappingResult {
	return dashboard.ValueMappingResult{Text: &text, Color: &color}
}

// byRoute returns a panel with the current value of each route. The value -1 means unknown, and is the default for a
// route that expr does not return. The value -2 means that the route has ended. The query is instant, so that an old
// value is not shown as the current one.
func byRoute(title, help, expr string, texts valueTexts) *stat.PanelBuilder {
	return statPanel(title, help, expr+" or -1 * group by (route, direction) (causeway_route_info"+ofRoute+")", texts)
}

// wholeRoute is like byRoute for a value that covers both directions.
func wholeRoute(title, help, expr string) *stat.PanelBuilder {
	return statPanel(title, help, expr+" or -1 * group by (route) (causeway_route_info"+ofRoute+")", valueTexts{})
}

func statPanel(title, help, expr string, texts valueTexts) *stat.PanelBuilder {
	texts["-1"], texts["-2"] = colored(unknown, "red"), colored("route has ended", "blue")
	return stat.NewPanelBuilder().
		Title(title).
		Description(help).
		Span(width).
		Height(height).
		Datasource(source()).
		WithTarget(query("{{route}} {{direction}}", expr).Instant()).
		NoValue(unknown).
		Thresholds(neutral()).
		Mappings([]dashboard.ValueMapping{{ValueMap: &dashboard.ValueMap{Type: dashboard.MappingTypeValueToText, Options: texts}}}).
		Orientation(common.VizOrientationAuto).
		GraphMode(common.BigValueGraphModeNone).
		TextMode(common.BigValueTextModeValueAndName).
		ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"last"}))
}

// graph returns a time series panel. A gap in the data is a gap in the line.
func graph(title, unit, help string, queries ...*prometheus.DataqueryBuilder) *timeseries.PanelBuilder {
	builder := timeseries.NewPanelBuilder().
		Title(title).
		Description(help).
		Span(width).
		Height(height).
		Datasource(source()).
		Unit(unit).
		Min(0).
		NoValue(unknown).
		Thresholds(neutral()).
		FillOpacity(10).
		Legend(common.NewVizLegendOptionsBuilder().
			ShowLegend(true).
			DisplayMode(common.LegendDisplayModeList).
			Placement(common.LegendPlacementBottom)).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).Sort(common.SortOrderDescending))
	for i, q := range queries {
		builder.WithTarget(q.RefId(string(rune('A' + i))).Range())
	}
	return builder
}

// list returns a table of the current series of expr, with a column for each label and one for the value.
func list(title, valueTitle, help, expr string) *table.PanelBuilder {
	return table.NewPanelBuilder().
		Title(title).
		Description(help).
		Span(width).
		Height(height).
		Datasource(source()).
		WithTarget(query("", expr).Instant().Format(prometheus.PromQueryFormatTable)).
		NoValue(noneReported).
		Thresholds(neutral()).
		WithTransformation(dashboard.DataTransformerConfig{Id: "organize", Options: map[string]any{
			"excludeByName": map[string]bool{"Time": true},
			"renameByName":  map[string]string{"Value": valueTitle},
		}})
}

// runbookLink makes each cell of a column link to the runbook entry with that name.
func runbookLink() []dashboard.DynamicConfigValue {
	link := map[string]any{"title": "Runbook", "url": runbookURL + "#${__value.raw}", "targetBlank": true}
	return []dashboard.DynamicConfigValue{{Id: "links", Value: []any{link}}}
}
