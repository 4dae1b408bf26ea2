package takeover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// The comparison of source and target records needs encoded batches, so it is tested in package mirror.

// rig is a test fixture with a state machine and an empty queue. Its checkpoint has sequence 10 at target offset 100.
type rig struct {
	Machine
	t    *testing.T
	now  time.Time
	view View
}

func newRig(t *testing.T, change func(*Config, *offsets.Checkpoint)) *rig {
	t.Helper()
	now := time.Unix(1_700_000_000, 0)
	cfg := Config{
		IDExpiration: 24 * time.Hour, KeepFor: 2 * time.Second, RetryInterval: 10 * time.Second, LateWriteWindow: 5 * time.Second,
		DataLossGracePeriod: time.Minute, Jitter: func(d time.Duration) time.Duration { return d / 2 },
	}
	c := offsets.Checkpoint{ProducerID: 7, Sequence: 10, TargetOffset: 100, Opened: true, AckedAt: now, TargetTopicID: route.TopicID{1}}
	if change != nil {
		change(&cfg, &c)
	}
	view := View{Checkpoint: c, Head: c.Sequence}
	return &rig{Machine: New(cfg, now, &c), t: t, now: now, view: view}
}

// respond waits for the backoff, starts a query and responds to it.
func (r *rig) respond(result offsets.QueryResult, err *route.PartitionError) Decision {
	r.t.Helper()
	q, due := r.NextQuery(r.now, &r.view.Checkpoint)
	if !due.IsZero() {
		r.now = due
		q, _ = r.NextQuery(r.now, &r.view.Checkpoint)
	}
	require.NotEqual(r.t, offsets.NoQuery, q.Kind)
	require.False(r.t, r.WantsQuery(), "a second query while one is in flight")
	d, ok := r.HandleResult(r.now, r.view, result, err)
	require.True(r.t, ok)
	return d
}

func (r *rig) replicate(timestamp int64) {
	r.t.Helper()
	require.Equal(r.t, Confirm, r.respond(state(10), nil).Action)
	r.Acknowledged(r.now, timestamp)
	require.Equal(r.t, Replicating, r.State())
}

func (r *rig) fail(class route.ErrorClass, code string) Decision {
	r.t.Helper()
	r.BatchFailed(r.now, failure(class, code), false)
	require.Equal(r.t, Failing, r.State())
	return r.Drained(r.now, r.view, false)
}

func failure(class route.ErrorClass, code string) *route.PartitionError {
	return &route.PartitionError{Class: class, Code: code}
}

// state returns a DescribeProducers result in which next is the sequence that the target expects.
func state(next int32) offsets.QueryResult {
	return offsets.QueryResult{Known: true, Last: next - 1, First: -1}
}

// inLog returns the result of a read of the target's log, whose last batch has the sequences [first, next). first is -1
// if the batch was not found in the log.
func inLog(first, next int32) offsets.QueryResult {
	return offsets.QueryResult{Known: true, Read: true, First: first, Last: next - 1, After: 90 + route.Offset(next)}
}

// expired returns the same result as inLog, but for a broker that has no state for the producer ID.
func expired(first, next int32) offsets.QueryResult {
	result := inLog(first, next)
	result.FromLogOnly = true
	return result
}

func TestQueryResults(t *testing.T) {
	t.Parallel()
	type results = []offsets.QueryResult
	unopened := func(_ *Config, c *offsets.Checkpoint) { c.Opened, c.Sequence = false, 0 }
	silent := func(_ *Config, c *offsets.Checkpoint) { c.AckedAt = c.AckedAt.Add(-13 * time.Hour) }
	unknown := offsets.QueryResult{First: -1, End: 100}
	for name, row := range map[string]struct {
		setup    func(*Config, *offsets.Checkpoint)
		results  results
		state    State
		action   Action
		needsLog bool
		code     string
	}{
		"nothing after the checkpoint": {results: results{state(10)}, state: Confirming, action: Confirm},
		"records after the checkpoint": {results: results{state(15)}, state: Reconciling, action: Reconcile},
		"new partition":                {setup: unopened, results: results{unknown}, state: Confirming, action: Confirm},
		"unknown producer ID":          {results: results{unknown}, needsLog: true},
		"not in the log either":        {results: results{unknown, unknown}, state: Confirming, action: Confirm},
		"only in the log":              {results: results{unknown, expired(12, 15)}, state: Reconciling, action: Reconcile},
		"unopened epoch has records":   {setup: unopened, results: results{state(5)}, needsLog: true},
		"ID may have expired":          {setup: silent, results: results{state(15)}, needsLog: true},
		"last batch not replicated":    {setup: silent, results: results{state(15), inLog(-1, 15)}, action: Query, needsLog: true},
		"last batch replicated":        {setup: silent, results: results{state(15), inLog(12, 15)}, state: Reconciling, action: Reconcile},
		"sequence too low":             {results: results{state(9)}, code: CodeTargetLost},
		"log too short":                {results: results{unknown, {End: 99}}, code: CodeTargetLost},
		"last record replaced":         {results: results{unknown, {End: 100, Replaced: true}}, code: CodeTargetLost},
		"batch before the checkpoint": {
			results: results{{Known: true, First: 10, Last: 11, After: 2}},
			state:   Halted, action: TargetLost, code: CodeTargetLost,
		},
		"first batch of an epoch before the checkpoint": {
			setup: unopened, results: results{{Known: true, First: 0, Last: 2, After: 101}},
			state: Halted, action: TargetLost, code: CodeTargetLost,
		},
		"other topic ID": {results: results{{TopicID: route.TopicID{2}}}, code: CodeTopicID},
		"newer epoch":    {results: results{{Known: true, Epoch: 1}}, code: CodeFenced},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, row.setup)
			var d Decision
			for _, result := range row.results {
				d = r.respond(result, nil)
			}
			require.Equal(t, row.state, r.State())
			require.Equal(t, row.action, d.Action)
			require.Equal(t, row.needsLog, r.NeedsLog())
			require.Equal(t, row.code == CodeFenced, d.ReloadCheckpoint)
			if row.code == "" {
				require.Nil(t, r.Err())
			} else {
				require.Equal(t, row.code, r.Err().Code)
			}
		})
	}
}

func TestDroppedRecordsAreRefetchedUnlessTheTargetStillHasThem(t *testing.T) {
	t.Parallel()
	for result, refetch := range map[*offsets.QueryResult]bool{new(state(20)): false, new(state(19)): true, {}: true, {Known: true, Epoch: 1}: true} {
		r := newRig(t, nil)
		r.view.Head, r.view.Incomplete = 20, true
		require.Equal(t, refetch, r.respond(*result, nil).Refetch, "%+v", result)
	}
}

func TestLossIsReportedOnlyAfterTheWholeGracePeriod(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*rig){
		"failed query":    func(r *rig) { r.respond(offsets.QueryResult{}, failure(route.Unreachable, "UNREACHABLE")) },
		"process stopped": func(r *rig) { r.now = r.now.Add(time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, nil)
			for range 20 {
				require.Equal(t, Wait, r.respond(state(9), nil).Action)
			}
			interrupt(r)
			start := r.now
			for r.respond(state(9), nil).Action != TargetLost {
				require.Less(t, r.now.Sub(start), 2*time.Minute)
			}
			require.GreaterOrEqual(t, r.now.Sub(start), time.Minute)
			require.Equal(t, Halted, r.State())
			_, ok := r.HandleResult(r.now, r.view, state(10), nil)
			require.False(t, ok, "a late result ended the halt")
			r.Retry()
			require.True(t, r.WantsQuery())
		})
	}
}

func TestDeniedLogReadHaltsOnlyIfTheLogIsNeeded(t *testing.T) {
	t.Parallel()
	r, denied := newRig(t, nil), failure(route.Rejected, "TOPIC_AUTHORIZATION_FAILED")
	r.ScheduleLogRead(r.now)
	require.Equal(t, Wait, r.respond(offsets.QueryResult{}, denied).Action)
	require.False(t, r.NeedsLog())
	r.respond(offsets.QueryResult{}, nil)
	require.Equal(t, Halt, r.respond(offsets.QueryResult{}, denied).Action)
}

func TestReconcileSteps(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		result   offsets.QueryResult // the target expects sequence 15
		rejected bool                // the broker has rejected a resent batch
		last     *Batch
		hasNext  bool
		want     Step
	}{
		"empty queue":              {result: state(15), want: KeepReading},
		"queue ends earlier":       {result: state(15), last: &Batch{First: 10, End: 12}, want: KeepReading},
		"newer batch":              {result: state(15), last: &Batch{First: 12, End: 15}, hasNext: true, want: SendNext},
		"no newer batch":           {result: state(15), last: &Batch{First: 12, End: 15}, want: ResendLast},
		"same boundaries":          {result: inLog(12, 15), rejected: true, last: &Batch{First: 12, End: 15}, want: ResendLast},
		"other boundaries":         {result: inLog(11, 15), rejected: true, last: &Batch{First: 12, End: 15}, want: RebuildLast},
		"starts before the queue":  {result: inLog(9, 15), rejected: true, last: &Batch{First: 12, End: 15}, want: AcceptLog},
		"expired ID":               {result: expired(12, 15), last: &Batch{First: 12, End: 15}, want: AcceptLog},
		"expired ID, newer batch":  {result: expired(12, 15), last: &Batch{First: 12, End: 15}, hasNext: true, want: SendNext},
		"expired ID, earlier only": {result: expired(12, 15), last: &Batch{First: 10, End: 12}, want: KeepReading},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, nil)
			if row.rejected {
				r.respond(state(15), nil)
				r.BeginConfirm(r.now)
				r.BatchFailed(r.now, failure(route.Order, "DUPLICATE"), true)
				r.Drained(r.now, r.view, false)
				require.True(t, r.NeedsLog())
			}
			require.Equal(t, Reconcile, r.respond(row.result, nil).Action)
			require.Equal(t, row.want, r.Reconcile(10, row.last, row.hasNext))
		})
	}
}

func TestFailedBatches(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		class   route.ErrorClass
		state   State
		backoff time.Duration
		refetch bool
	}{
		"new leader":          {class: route.Moved, refetch: true},
		"lost connection":     {class: route.Ambiguous, refetch: true},
		"not enough replicas": {class: route.Busy, backoff: 200 * time.Millisecond, refetch: true},
		"out of order":        {class: route.Order, refetch: true},
		"rejected":            {class: route.Rejected, state: Halted},
		"corrupt":             {class: route.Corrupt, state: Halted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(_ *Config, c *offsets.Checkpoint) { c.Clean = true })
			r.replicate(0)
			r.view.Incomplete = true
			d := r.fail(row.class, "CODE")
			require.Equal(t, row.state, r.State())
			require.Equal(t, row.state == Halted, d.Action == Halt)
			require.Equal(t, row.refetch, d.Refetch)
			_, due := r.NextQuery(r.now, &r.view.Checkpoint)
			require.Equal(t, row.backoff, max(due.Sub(r.now), 0))
		})
	}
}

func TestCheckBeforeSend(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, row := range map[string]struct {
		recheckAfter, idle, recordAge time.Duration
		send                          bool
	}{
		"busy":                            {send: true},
		"idle":                            {idle: time.Hour, send: true},
		"idle, with recheck":              {recheckAfter: time.Second, idle: time.Hour},
		"idle for half of the expiration": {idle: 13 * time.Hour},
		"old records, late write":         {recordAge: day, idle: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(cfg *Config, _ *offsets.Checkpoint) { cfg.CreateTime, cfg.RecheckAfter = true, row.recheckAfter })
			r.replicate(r.now.Add(-row.recordAge).UnixMilli())
			r.now = r.now.Add(row.idle)
			require.Equal(t, row.send, r.CheckBeforeSend(r.now, r.now.Add(-row.recordAge).UnixMilli(), r.now, false))
			require.Equal(t, row.send, r.Producing())
		})
	}
}

func TestOldBrokerThatForgotTheProducerIDGetsANewEpoch(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]Action{CodeUnknownProducer: NewEpoch, CodeOutOfOrder: Confirm} {
		r := newRig(t, nil)
		r.respond(expired(8, 10), nil)
		r.fail(route.Order, code)
		require.Equal(t, want, r.respond(expired(8, 10), nil).Action, code)
	}
}
