package lag

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
)

var part = route.Partition{Topic: "t"}

// world is a source with one partition, and a route that mirrors it. Time is simulated.
type world struct {
	t       *testing.T
	monitor Monitor

	mu       sync.Mutex
	log      []logscan.First // one entry per offset; Found is false for a marker
	topicID  route.TopicID
	down     bool
	fetches  int
	progress Progress
}

func (w *world) with(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) append(timestamp time.Time) {
	w.with(func() { w.log = append(w.log, logscan.First{Found: true, Time: timestamp}) })
}

func (w *world) report(p Progress) { w.with(func() { w.progress = p }) }

func (*world) PartitionCount() int { return 1 }

func (w *world) Progress(context.Context) []Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.progress
	p.Partition, p.At = part, time.Now()
	return []Progress{p}
}

func (w *world) LogEnds(context.Context, []route.Partition) (LogEnds, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.down {
		return LogEnds{}, errors.New("connection refused")
	}
	offsets := map[route.Partition]route.Offset{part: route.Offset(len(w.log))}
	return LogEnds{Offsets: offsets, TopicIDs: map[string]route.TopicID{part.Topic: w.topicID}}, nil
}

func (w *world) FirstRecords(_ context.Context, ranges map[route.Partition]logscan.Range) (map[route.Partition]logscan.First, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fetches++
	first := logscan.First{Offset: ranges[part].From}
	for ; first.Offset < ranges[part].To; first.Offset++ {
		if r := w.log[first.Offset]; r.Found {
			first.Found, first.Time = true, r.Time
			break
		}
	}
	return map[route.Partition]logscan.First{part: first}, nil
}

// after advances the simulated time, and returns the recovery point.
func (w *world) after(d time.Duration) time.Duration {
	<-time.After(d)
	synctest.Wait()
	return w.monitor.RecoveryPoint(w.Progress(context.Background())[0]).Age
}

const s = time.Second

// simulate runs a scenario. The monitor measures when the scenario first calls after, and then every 10 s.
func simulate(t *testing.T, name string, scenario func(w *world)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t}
			go func() {
				<-time.After(time.Nanosecond)
				w.monitor.Run(t.Context(), MaxInterval, w, w, hclog.NewNullLogger())
			}()
			scenario(w)
		})
	})
}

func requireAge(t *testing.T, want, got time.Duration) {
	t.Helper()
	require.Equal(t, want, got.Round(time.Millisecond))
}

func TestTimestamps(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timestamp        func() time.Time
		backlog, arrived time.Duration
	}{
		"correct":  {time.Now, 63 * s, 60 * s},
		"very old": {func() time.Time { return time.Now().Add(-time.Hour) }, time.Hour + 63*s, 63 * s},
		"future":   {func() time.Time { return time.Now().Add(time.Hour) }, 63 * s, 53 * s},
		"missing":  {func() time.Time { return time.Time{} }, 63 * s, 63 * s},
	} {
		simulate(t, name+" in a backlog", func(w *world) {
			w.append(c.timestamp())
			w.report(Progress{Acked: route.NoOffset, NeverStarted: true})
			requireAge(w.t, c.backlog, w.after(63*s))
			require.Equal(w.t, 1, w.fetches, "the record of a stalled partition is read once")
		})
		simulate(t, name+" in a new record", func(w *world) {
			require.Zero(w.t, w.after(3*s))
			w.append(c.timestamp())
			requireAge(w.t, c.arrived, w.after(60*s))
		})
	}
}

func TestCompleteUntilIsNeverAfterAMissingRecord(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		progress func() Progress // 3 s after the record
		known    bool
	}{
		"the worker has not noticed it": {func() Progress { return Progress{} }, true},
		"the worker seems caught up":    {func() Progress { return Progress{CaughtUp: true} }, true},
		"the worker notices it late":    {func() Progress { return Progress{End: 1, LaggingSince: time.Now()} }, true},
		"its timestamp is too late":     {func() Progress { return Progress{End: 1, Oldest: time.Now()} }, true},
		"the offset is of another log":  {func() Progress { return Progress{Acked: 5, Halted: true} }, false},
	} {
		simulate(t, name, func(w *world) {
			w.after(12 * s)
			appended := time.Now()
			w.append(appended)
			w.after(3 * s)
			w.report(c.progress())

			for range 30 {
				until := w.monitor.RecoveryPoint(w.Progress(context.Background())[0]).CompleteUntil
				if c.known {
					require.WithinRange(w.t, until, appended.Add(-MaxInterval), appended)
				} else {
					require.Zero(w.t, until)
				}
				w.after(s)
			}
		})
	}
}

func TestZeroMeansThatNoRecordIsMissing(t *testing.T) {
	t.Parallel()
	simulate(t, "only markers remain", func(w *world) {
		w.with(func() { w.log = make([]logscan.First, 2) })
		require.Zero(w.t, w.after(15*s))
		w.append(time.Now())
		requireAge(w.t, 20*s, w.after(20*s))
	})
	simulate(t, "the worker sees a record before the next listing", func(w *world) {
		require.Zero(w.t, w.after(4*s))
		w.report(Progress{End: 1, LaggingSince: time.Now()})
		requireAge(w.t, 2*s, w.after(2*s))
	})
	simulate(t, "the source becomes unreachable", func(w *world) {
		w.report(Progress{CaughtUp: true})
		require.Zero(w.t, w.after(15*s))
		w.with(func() { w.down = true })
		requireAge(w.t, 65*s, w.after(60*s))
		w.with(func() { w.down = false })
		require.Zero(w.t, w.after(2*s))
	})
	simulate(t, "the source was never reachable", func(w *world) {
		w.with(func() { w.down = true })
		require.Equal(w.t, Unknown, w.after(time.Minute))
	})
	for name, p := range map[string]Progress{
		"the checkpoint is beyond the log": {Acked: 5},
		"the checkpoint cannot be read":    {Acked: route.NoOffset},
		"halted at the end of the log":     {Acked: 1, Halted: true},
	} {
		simulate(t, name, func(w *world) {
			w.append(time.Now())
			w.report(p)
			require.Equal(w.t, Unknown, w.after(time.Minute))
		})
	}
	simulate(t, "a transaction hangs", func(w *world) {
		w.report(Progress{CaughtUp: true})
		require.Zero(w.t, w.after(5*s))
		w.append(time.Now())
		require.Zero(w.t, w.after(10*s), "a short transaction does not count")
		requireAge(w.t, 30*s, w.after(20*s))
	})
	simulate(t, "the partition is reset to an earlier offset", func(w *world) {
		w.append(time.Now().Add(-time.Hour))
		w.report(Progress{Acked: 1})
		require.Zero(w.t, w.after(5*s))
		w.report(Progress{Acked: 0})
		require.Equal(w.t, Unknown, w.after(s))
		requireAge(w.t, time.Hour+15*s, w.after(9*s))
	})
}

func TestBusyPartitionHasASmallRecoveryPointAndNeedsNoFetch(t *testing.T) {
	t.Parallel()
	simulate(t, "always one record behind", func(w *world) {
		start := time.Now()
		for offset := range route.Offset(100) {
			w.append(time.Now())
			w.report(Progress{Acked: offset, End: offset + 1, Oldest: time.Now(), LaggingSince: start})
			requireAge(w.t, 700*time.Millisecond, w.after(700*time.Millisecond))
		}
		require.Zero(w.t, w.fetches)
	})
}

func TestLongOutageKeepsABoundedHistoryAndNeverUnderstatesTheAge(t *testing.T) {
	t.Parallel()
	simulate(t, "records without timestamps", func(w *world) {
		w.after(5 * s)
		for range 200 {
			w.append(time.Time{})
			w.after(10 * s)
		}
		require.Len(w.t, w.monitor.histories[part].listings, maxListings)
		w.report(Progress{Acked: 100})
		require.InDelta(w.t, 1100, w.after(0).Seconds(), 100)
	})
}

// The worker of a paused partition does not notice that the topic was recreated.
func TestRecordsOfANewLogDoNotCountAsCopied(t *testing.T) {
	t.Parallel()
	simulate(t, "recreated", func(w *world) {
		until := func() time.Time { return w.monitor.RecoveryPoint(w.Progress(context.Background())[0]).CompleteUntil }
		w.append(time.Now())
		w.append(time.Now())
		w.report(Progress{Acked: 2})
		w.after(12 * s)
		require.NotZero(w.t, until())

		w.with(func() { w.log = nil })
		for range 3 {
			w.append(time.Now())
			w.after(12 * s)
			require.Zero(w.t, until())
		}

		w.report(Progress{Acked: 3})
		w.after(12 * s)
		require.WithinDuration(w.t, time.Now(), until(), MaxInterval)
	})
	simulate(t, "outgrown between two listings", func(w *world) {
		until := func() time.Time { return w.monitor.RecoveryPoint(w.Progress(context.Background())[0]).CompleteUntil }
		w.with(func() { w.topicID = route.TopicID{1} })
		w.append(time.Now())
		w.report(Progress{Acked: 1, TopicID: route.TopicID{1}})
		w.after(12 * s)
		require.NotZero(w.t, until())

		w.with(func() { w.topicID = route.TopicID{2} })
		w.after(12 * s)
		require.Zero(w.t, until())

		w.report(Progress{Acked: route.NoOffset, TopicID: route.TopicID{2}}) // the partition restarts
		require.Zero(w.t, until())

		w.report(Progress{Acked: 1, TopicID: route.TopicID{2}})
		require.WithinDuration(w.t, time.Now(), until(), MaxInterval)
	})
}
