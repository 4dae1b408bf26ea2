package recovery

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// fullTables is a store that accepts no document.
type fullTables struct{ offsets.Store }

func (fullTables) SwapDocument(context.Context, string, []byte, []byte) error {
	return offsets.ErrTableFull
}

// Both logs have the offsets 0 to 9. The checkpoint is at source offset 5 and target offset 10, unless a row changes it.
func TestEveryRangeWithoutACopyIsAKnownGapBeforeTheCheckpoint(t *testing.T) {
	t.Parallel()
	other := route.TopicID{9}
	skipped := func(from, to route.Offset, inexact bool) []offsets.Gap {
		return []offsets.Gap{{Kind: offsets.GapSkipped, From: from, To: to, Inexact: inexact}}
	}
	surplus := func(from route.Offset) []offsets.Gap {
		return []offsets.Gap{{Kind: offsets.GapSurplus, OnTarget: true, From: from, To: 10, Inexact: true}}
	}
	aligned := func(c *offsets.Checkpoint) {
		c.SourceOffset = 14
		c.TargetOffset = 14
		c.Sequence = 14
	}
	for name, row := range map[string]struct {
		change      func(*offsets.Checkpoint)
		restart     mirror.EpochBump
		reset       string
		missing     bool
		logStart    int64
		known, want []offsets.Gap
	}{
		"rejected record":         {restart: mirror.EpochBump{Cause: mirror.RecordSkipped, At: 5}, want: skipped(5, 6, false)},
		"reset forward":           {reset: "8", want: skipped(5, 8, false)},
		"reset after a crash":     {reset: "latest", change: func(c *offsets.Checkpoint) { c.Clean = false }, want: skipped(5, 10, true)},
		"reset in place":          {reset: "5"},
		"reset back":              {reset: "1", known: skipped(2, 4, false), want: append(surplus(1), skipped(2, 4, true)...)},
		"reset back after a gap":  {reset: "4", known: skipped(2, 4, false), want: append(skipped(2, 4, false), surplus(4)...)},
		"reset, checkpoint lost":  {reset: "8", missing: true, logStart: 2, want: skipped(2, 8, true)},
		"reset, source recreated": {reset: "3", change: func(c *offsets.Checkpoint) { c.SourceTopicID = other }, want: append(skipped(0, 3, false), surplus(0)...)},
		"reset, target recreated": {reset: "3", change: func(c *offsets.Checkpoint) { c.TargetTopicID = other }, want: skipped(0, 3, true)},
		"all is copied again":     {reset: "earliest", logStart: 2, change: func(c *offsets.Checkpoint) { c.TargetTopicID = other }},
		"target recreated":        {change: func(c *offsets.Checkpoint) { c.TargetTopicID = other }, want: skipped(0, 5, true)},
		"target truncated":        {change: aligned, restart: mirror.EpochBump{Cause: mirror.Lost, End: route.NoOffset}, want: skipped(10, 14, true)},
		"a batch after the loss":  {change: aligned, restart: mirror.EpochBump{Cause: mirror.Lost, End: 7}, want: skipped(7, 14, true)},
		"source recreated": {
			change: func(c *offsets.Checkpoint) { c.SourceTopicID = other }, logStart: 2,
			want: append([]offsets.Gap{{Kind: offsets.GapTruncated, To: 2}}, surplus(2)...),
		},
		"reset back after records of another producer": {
			reset: "earliest", change: func(c *offsets.Checkpoint) { c.TargetOffset = 7 }, want: surplus(0),
		},
		"reset back after a loss":      {reset: "earliest", logStart: 2, change: aligned, want: surplus(2)},
		"reset to the start of a loss": {reset: "10", change: aligned},
		"reset in place after a loss": {
			reset: "10", want: skipped(7, 10, true),
			change: func(c *offsets.Checkpoint) {
				c.SourceOffset = 10
				c.Sequence = 10
				c.LostOffsets = 3
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.cfg.On.TargetLost, f.cfg.On.Recreated = mirror.Continue, mirror.Continue
			f.produce(10)
			require.NoError(t, f.broker.DeleteRecords("t", 0, row.logStart))
			at := f.store(func(c *offsets.Checkpoint) {
				c.TargetOffset = 10
				c.Clean = true
				c.SourceTopicID = f.pair.Source.ID
				c.TargetTopicID = f.pair.Target.ID
				if row.change != nil {
					row.change(c)
				}
			})
			store := f.deps.Store
			require.NoError(t, offsets.AddGaps(t.Context(), store, map[string][]offsets.Gap{"t": row.known}))
			row.restart.ProducerID, row.restart.ProducerEpoch = at.ProducerID, at.ProducerEpoch
			decide := func(s offsets.Store) error {
				f.deps.Store = s
				f.deps.Events.SetStore(s, 10)
				d := f.decision(at, row.restart)
				if row.missing {
					d.missing, d.at = map[route.Partition]error{at.Partition: offsets.ErrMissing}, offsets.NotStarted(at.Partition)
					d.next, f.deps.Store = d.at, replacing{s, at}
				}
				if row.reset != "" {
					to, err := route.ParseOffsetSpec(row.reset)
					require.NoError(t, err)
					d.part.Reset.Store(&ResetRequest{To: to, Result: make(chan error, 1)})
				}
				return d.decide(t.Context())
			}
			if len(row.want) > 0 && (len(row.known) == 0 || row.want[0] != row.known[0]) {
				require.ErrorIs(t, decide(fullTables{store}), offsets.ErrTableFull)
				require.Equal(t, at, f.load())
			}
			require.NoError(t, decide(store))
			require.NotEqual(t, at, f.load())
			require.Zero(t, f.load().LostOffsets)
			stored, err := offsets.Gaps(store).Load(t.Context())
			require.NoError(t, err)
			for i := range stored["t"] {
				g := &stored["t"][i]
				if row.known == nil {
					require.Equal(t, f.pair.Source.ID, g.TopicID)
				}
				g.TopicID, g.At = route.TopicID{}, time.Time{}
			}
			require.Equal(t, row.want, stored["t"])
		})
	}
}

// Each cluster has a gap at the offsets 6 to 11. The checkpoint is at offset 14, and a truncated log ends at offset 10.
func TestOldGapDoesNotHideRecordsAtReusedOffsets(t *testing.T) {
	t.Parallel()
	accepted := time.Unix(1, 0).UTC()
	skipped := func(to route.Offset) offsets.Gap {
		return offsets.Gap{Kind: offsets.GapSkipped, From: 6, To: to, Accepted: accepted}
	}
	foreign := func(to route.Offset) offsets.Gap {
		return offsets.Gap{Kind: offsets.GapForeign, OnTarget: true, From: 6, To: to, Accepted: accepted}
	}
	for name, row := range map[string]struct {
		restart mirror.EpochBump
		reset   bool
		want    []offsets.Gap
	}{
		"no truncation":    {restart: mirror.EpochBump{Cause: mirror.Uncounted}, want: []offsets.Gap{skipped(12), foreign(12)}},
		"source truncated": {restart: mirror.EpochBump{Cause: mirror.Diverged, At: 10}, want: []offsets.Gap{skipped(10), foreign(12)}},
		"target truncated": {restart: mirror.EpochBump{Cause: mirror.Lost, End: 10}, want: []offsets.Gap{skipped(12), foreign(10)}},
		"reset after both": {reset: true, want: []offsets.Gap{skipped(10), foreign(10)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.deps.Events.SetStore(f.deps.Store, 10)
			f.produce(10)
			at := f.store(func(c *offsets.Checkpoint) {
				c.SourceOffset = 14
				c.TargetOffset = 14
				c.Sequence = 14
				c.LeaderEpoch = 0
			})
			require.NoError(t, offsets.AddGaps(t.Context(), f.deps.Store, map[string][]offsets.Gap{"t": {skipped(12), foreign(12)}}))

			row.restart.ProducerID = at.ProducerID
			d := f.decision(at, row.restart)
			if row.reset {
				to, err := route.ParseOffsetSpec("latest")
				require.NoError(t, err)
				d.part.Reset.Store(&ResetRequest{To: to, Result: make(chan error, 1)})
			}
			require.NoError(t, d.decide(t.Context()))

			stored, err := offsets.Gaps(f.deps.Store).Load(t.Context())
			require.NoError(t, err)
			require.Subset(t, stored["t"], row.want)
			for _, gap := range stored["t"] {
				if !gap.Accepted.IsZero() {
					require.Contains(t, row.want, gap)
				}
			}
		})
	}
}

// The target has lost the copies from offset 7 on, and has stored a later batch at the offsets 7 to 9.
func TestConsumerDoesNotSkipRecordsAfterALossThatWasNotCommitted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.On.TargetLost = mirror.Continue
	f.deps.Events.SetStore(f.deps.Store, 10)
	f.produce(10)
	at := f.store(func(c *offsets.Checkpoint) {
		c.SourceOffset = 10
		c.TargetOffset = 10
		c.Sequence = 10
	})

	_, err := f.resume(at, mirror.EpochBump{Cause: mirror.Lost, End: 7, ProducerID: at.ProducerID, ProducerEpoch: at.ProducerEpoch})
	require.NoError(t, err)
	next := f.load()
	require.Equal(t, offsets.Translation{Offset: 6, Precision: offsets.Exact}, next.Translate(6))
	require.Equal(t, offsets.Translation{Offset: 7, Precision: offsets.Earlier, Reason: offsets.ReasonApproximate}, next.Translate(9))
}

// The route has written the target offsets 0 to 7, and another producer the offsets 8 and 9.
func TestCopiesThatANewEpochRepeatsAreAKnownGap(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		acknowledged int32
		logStart     int64
		expired      bool
		recreated    bool
		want         []route.Range
	}{
		"records were in flight":      {acknowledged: 5, want: []route.Range{{From: 5, To: 8}}},
		"the producer ID has expired": {acknowledged: 5, expired: true, want: []route.Range{{From: 5, To: 8}}},
		"some copies are deleted":     {acknowledged: 5, logStart: 7, want: []route.Range{{From: 7, To: 8}}},
		"all copies are deleted":      {acknowledged: 5, logStart: 10},
		"the target was recreated":    {acknowledged: 5, recreated: true, want: []route.Range{{From: 0, To: 8}}},
		"nothing was in flight":       {acknowledged: 8},
		"only other records follow":   {acknowledged: 8, expired: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.deps.Events.SetStore(f.deps.Store, 10)
			id, _, err := f.produce(8).ProducerID(t.Context())
			require.NoError(t, err)
			f.produce(2)
			require.NoError(t, f.broker.DeleteRecords("t", 0, row.logStart))
			if row.expired {
				f.hideProducers()
			}
			at := f.store(func(c *offsets.Checkpoint) {
				c.ProducerID = id
				c.Sequence = row.acknowledged
				c.TargetOffset = route.Offset(row.acknowledged)
				if row.recreated {
					c.SourceOffset = 0
					c.TargetTopicID = route.TopicID{9}
				}
			})
			f.cfg.On.TargetLost = mirror.Continue

			_, err = f.resume(at, mirror.EpochBump{Cause: mirror.Uncounted, ProducerID: id})
			require.NoError(t, err)
			stored, err := offsets.Gaps(f.deps.Store).Load(t.Context())
			require.NoError(t, err)
			var got []route.Range
			for _, gap := range stored["t"] {
				require.Equal(t, offsets.GapSurplus, gap.Kind)
				got = append(got, route.Range{From: gap.From, To: gap.To})
			}
			require.Equal(t, row.want, got)
		})
	}
}

// replacing is a store that treats a stored checkpoint as a missing one.
type replacing struct {
	offsets.Store

	old offsets.Checkpoint
}

func (s replacing) BeginAll(ctx context.Context, all []offsets.BeginRequest) error {
	return s.Begin(ctx, &s.old, all[0].Next)
}
