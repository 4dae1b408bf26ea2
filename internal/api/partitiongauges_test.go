package api

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestPartitionGaugesAreWrittenAsTheClientLibraryWouldWriteThem(t *testing.T) {
	t.Parallel()
	lagging := &status.Partition{Topic: "a\"\\\n", Partition: 3, LagRecords: 12_000_000, LagBytes: -1, LagSeconds: 0.25}
	unknown := new(status.UnknownPartition(route.Partition{Topic: "b"}))
	parts := status.Partitions{lagging, unknown}
	var written bytes.Buffer
	buffered := bufio.NewWriterSize(&written, 64) // smaller than a line
	writePartitionGauges(buffered, []partitionValues{
		{route: route.ID{Name: "one"}, reported: parts, measured: map[route.Partition]int64{{Topic: "b"}: 7}},
		{
			route: route.ID{Name: "two", Direction: route.Reverse}, reported: parts,
			verdict: &status.Status{Route: status.Route{Partial: true, Totals: status.Totals{RecoveryPointSeconds: 9}}, Partitions: parts},
		},
	})
	require.NoError(t, buffered.Flush())

	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(written.Bytes()))
	require.NoError(t, err)
	var again bytes.Buffer
	series := map[string]int{}
	for _, gauge := range partitionGauges() {
		if family := families[gauge.name]; family != nil {
			series[gauge.name] = len(family.GetMetric())
			_, err = expfmt.MetricFamilyToText(&again, family)
			require.NoError(t, err)
		}
	}
	require.Equal(t, again.String(), written.String())
	require.Equal(t, map[string]int{
		"causeway_controller_lag_records": 1,
		"causeway_lag_records":            2,
		"causeway_lag_seconds":            2,
		"causeway_recovery_point_seconds": 2,
	}, series, "an unknown value has no series")
	require.Contains(t, written.String(), `causeway_recovery_point_seconds{direction="reverse",partition="",route="two",topic=""} 9`)
}

func TestOnlyTheLagInRecordsHasASeriesForEachPartitionByDefault(t *testing.T) {
	t.Parallel()
	values := partitionValues{measured: map[route.Partition]int64{}}
	for n := range int32(3) {
		p := &status.Partition{Topic: "a", Partition: n, Copying: n > 0, LagRecords: 1, LagBytes: 10, RecoveryPointSeconds: float64(n)}
		p.LagSeconds = p.RecoveryPointSeconds
		values.reported = append(values.reported, p)
		values.measured[p.Source()] = 5
	}
	values.verdict = &status.Status{Partitions: values.reported}
	ofRoute := route.Partition{Partition: -1}
	want := map[string]map[route.Partition]float64{
		"causeway_controller_lag_records": {ofRoute: 10, {Topic: "a"}: 5},
		"causeway_lag_bytes":              {ofRoute: 30},
		"causeway_lag_records":            {{Topic: "a"}: 1, {Topic: "a", Partition: 1}: 1, {Topic: "a", Partition: 2}: 1},
		"causeway_lag_seconds":            {ofRoute: 2},
		"causeway_recovery_point_seconds": {{Topic: "a", Partition: -1}: 2},
	}

	for _, gauge := range partitionGauges() {
		series := func(detailed bool) map[route.Partition]float64 {
			found := map[route.Partition]float64{}
			values.detailed = detailed
			gauge.series(&values, func(p route.Partition, value float64) { found[p] = value })
			return found
		}
		require.Equal(t, want[gauge.name], series(false), gauge.name)
		require.Len(t, series(true), 3, gauge.name)
	}
}
