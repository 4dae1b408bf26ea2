package api

// This file writes the gauges that can have a series for each partition, in the text format of Prometheus. The client library
// builds, checks and sorts all series in memory first. For 50,000 partitions, that takes seconds and more memory than the
// rest of the process.

import (
	"bufio"
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// partitionValues holds what this process knows about the partitions of one route.
type partitionValues struct {
	route    route.ID
	detailed bool              // see Config.PartitionMetrics
	reported status.Partitions // by the worker of this process
	verdict  *status.Status    // nil unless this process has evaluated the partitions of the route
	measured map[route.Partition]int64
}

// partitionValuesOf reads the values of a route. server is nil if the route does not run.
func partitionValuesOf(info *RouteInfo, server *RouteServer, detailed bool) partitionValues {
	values := partitionValues{route: info.ID(), detailed: detailed}
	// A worker sees only a part of the route. If it exported a verdict, a route without controllers would look healthy.
	if info.Status.Role != "worker" && info.Status.own != nil {
		values.verdict = info.Status.own
	}
	if server != nil && server.deps.Worker != nil {
		values.reported = server.deps.Worker.Report().Partitions
	}
	if server != nil && server.deps.MeasuredLag != nil {
		values.measured = server.deps.MeasuredLag()
	}
	return values
}

// partitionGauge is a gauge with the labels topic and partition. The function series passes each value to add. A
// partition with the number -1 stands for several partitions of a topic, and without a topic for several of the route.
type partitionGauge struct {
	name, help string
	series     seriesFunc
}

type seriesFunc func(values *partitionValues, add func(route.Partition, float64))

func newPartitionGauge(name, help string, series seriesFunc) partitionGauge {
	return partitionGauge{name: name, help: help, series: series}
}

func partitionGauges() []partitionGauge {
	return []partitionGauge{
		newPartitionGauge(
			"causeway_controller_lag_records",
			"The readable end offset of the source minus the committed offset. "+
				"By default, one series has the sum of the partitions that are being copied.",
			measuredLag,
		),
		newPartitionGauge(
			"causeway_lag_bytes",
			"The lag in bytes, estimated from the mean record size. Absent until a record is copied. "+
				"By default, the sum of the worker's partitions.",
			ofRoute(sum, ofReport(func(p *status.Partition) (float64, bool) { return float64(p.LagBytes), p.LagBytes >= 0 })),
		),
		newPartitionGauge(
			"causeway_lag_records",
			"Records up to the last stable offset that the target has not acknowledged.",
			ofReport(func(p *status.Partition) (float64, bool) { return float64(p.LagRecords), p.LagRecords >= 0 }),
		),
		newPartitionGauge(
			"causeway_lag_seconds",
			"Time since this worker last saw the partition caught up with the source's end offset. "+
				"By default, the maximum of the worker's partitions.",
			ofRoute(math.Max, ofReport(func(p *status.Partition) (float64, bool) { return p.LagSeconds, p.LagRecords >= 0 })),
		),
		newPartitionGauge(
			"causeway_recovery_point_seconds",
			"Age of the oldest source record that is not yet on the target, or 0 if there is none. Absent if it is unknown. "+
				"It grows after a failover. By default, the maximum of each topic.",
			recoveryPoints,
		),
	}
}

func sum(a, b float64) float64 { return a + b }

// ofRoute combines the series of all partitions into one, unless the details are enabled.
func ofRoute(combine func(a, b float64) float64, series seriesFunc) seriesFunc {
	return func(values *partitionValues, add func(route.Partition, float64)) {
		if values.detailed {
			series(values, add)
			return
		}
		total, found := 0.0, false
		series(values, func(_ route.Partition, value float64) {
			total = combine(total, value)
			found = true
		})
		if found {
			add(route.Partition{Partition: -1}, total)
		}
	}
}

// measuredLag keeps the series of a partition that is not being copied, because no worker may report its lag.
func measuredLag(values *partitionValues, add func(route.Partition, float64)) {
	copied := ofRoute(sum, func(values *partitionValues, addCopied func(route.Partition, float64)) {
		var evaluated status.Partitions
		if values.verdict != nil {
			evaluated = values.verdict.Partitions
		}
		for p, records := range values.measured {
			if found := evaluated.Find(p); found != nil && found.Copying {
				addCopied(p, float64(records))
			} else {
				add(p, float64(records))
			}
		}
	})
	copied(values, add)
}

func ofReport(get func(*status.Partition) (value float64, known bool)) seriesFunc {
	return func(values *partitionValues, add func(route.Partition, float64)) {
		for _, p := range values.reported {
			if value, known := get(p); known {
				add(p.Source(), value)
			}
		}
	}
}

func recoveryPoints(values *partitionValues, add func(route.Partition, float64)) {
	verdict := values.verdict
	if verdict == nil {
		return
	}
	for rest := verdict.Partitions; len(rest) > 0; {
		parts := rest.Of(rest[0].Topic)
		rest = rest[len(parts):]

		highest, known := 0.0, true
		for _, p := range parts {
			age := missingAge(verdict, p)
			highest = max(highest, age)
			known = known && age >= 0
			if values.detailed && age >= 0 {
				add(p.Source(), age)
			}
		}
		if !values.detailed && known {
			add(route.Partition{Topic: parts[0].Topic, Partition: -1}, highest)
		}
	}
	if verdict.Route.Partial && verdict.Route.RecoveryPointSeconds >= 0 { // for the partitions of the other processes
		add(route.Partition{Partition: -1}, verdict.Route.RecoveryPointSeconds)
	}
}

// missingAge returns the age of the oldest record of a partition that may have no copy, or -1.
func missingAge(verdict *status.Status, p *status.Partition) float64 {
	failover, failedOver := status.Find(p.Conditions, status.FailedOver)
	if !failedOver {
		return p.RecoveryPointSeconds
	}
	since := cmp.Or(verdict.RecoveryPointOf(p.Topic), failover.Since)
	if since.IsZero() {
		return -1
	}
	return time.Since(since).Round(time.Millisecond).Seconds()
}

// writePartitionGauges writes all gauges. The writer keeps its first error.
func writePartitionGauges(w *bufio.Writer, routes []partitionValues) {
	escaper := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
	for _, gauge := range partitionGauges() {
		header := fmt.Sprintf("# HELP %s %s\n# TYPE %[1]s gauge\n", gauge.name, gauge.help)
		for i := range routes {
			before, after := labelsAroundPartition(labelsOf(routes[i].route), escaper)
			gauge.series(&routes[i], func(p route.Partition, value float64) {
				line := append(w.AvailableBuffer(), header...)
				header = "" // a gauge without series has no header

				line = append(line, gauge.name...)
				line = append(line, before...)
				if p.Partition >= 0 {
					line = strconv.AppendInt(line, int64(p.Partition), 10)
				}
				line = append(line, after...)
				line = append(line, escaper.Replace(p.Topic)...)
				line = append(line, `"} `...)
				line = strconv.AppendFloat(line, value, 'g', -1, 64)
				_, _ = w.Write(append(line, '\n'))
			})
		}
	}
}

// labelsAroundPartition returns the text before the value of the label partition, and the text between that value and
// the value of the label topic. The labels are sorted by name, like those of the other metrics.
func labelsAroundPartition(labels map[string]string, escaper *strings.Replacer) (before, after string) {
	var earlier, later strings.Builder
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		label := name + `="` + escaper.Replace(labels[name]) + `",`
		if name < "partition" {
			earlier.WriteString(label)
		} else {
			later.WriteString(label)
		}
	}
	return "{" + earlier.String() + `partition="`, `",` + later.String() + `topic="`
}
