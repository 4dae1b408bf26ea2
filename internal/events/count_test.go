package events

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// One event type can be either a warning (a limit was raised) or an error (the target has lost records). Alert rules
// must be able to distinguish the two.
func TestWarningIsNotCountedAsError(t *testing.T) {
	t.Parallel()
	l := NewLog(route.Route{}, "w1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	require.Len(t, Types(), testutil.CollectAndCount(l.errors), "every series starts at 0")
	l.Emit(Event{Type: TargetChanged, Severity: Warning})
	l.Emit(Event{Type: TargetChanged, Severity: Error})
	require.InDelta(t, 2, testutil.ToFloat64(l.total.WithLabelValues(string(TargetChanged))), 0)
	require.InDelta(t, 1, testutil.ToFloat64(l.errors.WithLabelValues(string(TargetChanged))), 0)
}

func TestRepeatedEventsAreCounted(t *testing.T) {
	t.Parallel()
	var all []Event
	now := time.Unix(1000, 0)
	add := func(worker string, e Event) {
		now = now.Add(time.Second)
		e.ID = int64(len(all) + 1)
		e.Time = now
		e.Worker = worker
		all = append(all, e)
	}
	of := func(p int32, kind Type) Event {
		return Of(route.Partition{Topic: "orders", Partition: p}, kind, Error, "")
	}
	add("w2", of(2, PartitionHalted).Range(7, 7).Because("denied"))
	add("w1", of(0, PartitionHalted).Range(7, 7).Because("too large"))
	add("w1", of(1, PartitionHalted).Range(9, 9).Because("denied"))
	add("w1", of(1, PartitionHalted).Range(9, 9).Because("denied"))
	require.Equal(t, []Counted{
		{Event: all[1], Count: 1, FirstID: 2, FirstTime: all[1].Time, Partitions: []int32{0}, Workers: []string{"w1"}},
		{Event: all[3], Count: 3, FirstID: 1, FirstTime: all[0].Time, Partitions: []int32{1, 2}, Workers: []string{"w1", "w2"}},
	}, Count(all))

	now = now.Add(incidentGap)
	add("w1", of(1, PartitionHalted).Range(9, 9).Because("denied"))
	require.Len(t, Count(all), 3, "a later incident has its own entry")

	all = nil
	add("w1", of(0, RangeSkipped).Range(0, 0))
	add("w1", of(1, RangeSkipped).Range(0, 0))
	add("w1", of(1, RangeSkipped).Range(0, 5))
	add("w1", of(1, RangeSkipped).Range(3, 5))
	require.Len(t, Count(all), 4, "every skipped range is listed")
}
