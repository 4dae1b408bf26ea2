package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Another producer writes to the target partition. The event is emitted once. With the halt policy, the partition waits
// for an operator's retry. Acknowledged records stay acknowledged.
func TestForeignWriterByPolicy(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		plan     Plan
		reported int
		halted   bool
	}{
		"continue":            {Plan{On: &Policies{ForeignWriter: Continue}}, 1, false},
		"halt":                {Plan{On: &Policies{ForeignWriter: Halt}}, 1, true},
		"merged partitions":   {Plan{On: &Policies{ForeignWriter: Halt}, Merged: true}, 0, false},
		"two-way replication": {Plan{On: &Policies{ForeignWriter: Continue}, Returned: func(*batch.Record) bool { return false }}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, firstAt(0), row.plan)
			r.confirmFirst()
			r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
			r.take(2, 2)
			r.take(3, 3)
			r.ok(2)
			require.Zero(t, r.countEvents(events.ForeignWriter))
			require.Zero(t, r.lane.Status().UnexpectedEnd)
			r.ok(7)
			require.Equal(t, route.Offset(7), r.lane.Status().UnexpectedEnd)
			require.Equal(t, row.reported, r.countEvents(events.ForeignWriter))
			require.Equal(t, route.Offset(4), r.commit().SourceOffset)
			require.Equal(t, row.halted, shown(r.lane).State == status.StateHalted)
			if row.halted {
				r.requireHalted(status.ForeignWriter, "another producer is writing to u-0")
				r.lane.retryOnTimer()
				require.Zero(t, r.lane.Next(), "the lane resumed without an operator")
				r.lane.Retry()
				r.respond(lastSequence(3))
			}
			r.feed(5, batchSpec{base: 4, numbers: []int{4}})
			r.take(4, 4)
			r.ok(8)
			require.Equal(t, row.reported, r.countEvents(events.ForeignWriter))
			require.NotEqual(t, status.StateHalted, shown(r.lane).State)
		})
	}
}

// The target_lost policy decides how a partition continues after the target has lost records. A newer epoch of another
// owner is not a loss.
func TestLostTargetByPolicy(t *testing.T) {
	t.Parallel()
	for policy, cause := range map[Policy]Cause{Halt: 0, Continue: Lost} {
		at := firstAt(10)
		at.Sequence = 10
		at.Opened = true
		at.AckedAt = time.Unix(1_700_000_000, 0)
		r := newRig(t, at, Plan{On: &Policies{TargetLost: policy}})
		for shown(r.lane).State != status.StateHalted {
			r.respond(lastSequence(4))
		}
		require.Equal(t, 1, r.countEvents(events.TargetChanged))
		r.requireBump(cause)
		if policy == Halt {
			require.Contains(t, shown(r.lane).Reason, route.CopyAgainHint(r.lane.stream.deps.Route, r.lane.plan.Source.Topic))
			r.lane.Retry()
			r.respond(lastSequence(4))
			require.Equal(t, status.StateHalted, shown(r.lane).State, "a retry must not start another grace period")
		}

		other := newRig(t, at, Plan{On: &Policies{TargetLost: policy}})
		for shown(other.lane).State != status.StateHalted {
			other.respond(offsets.QueryResult{Known: true, Epoch: 3, Last: 4, First: -1, Timestamp: -1})
		}
		other.requireBump(0)
	}
}

// The target loses both records, and stores the two batches in flight. Its last sequence then looks right.
func TestHaltAfterALossSurvivesARestart(t *testing.T) {
	t.Parallel()
	plan := Plan{On: &Policies{TargetLost: Halt}}
	r := newRig(t, firstAt(0), plan)
	r.confirmFirst()
	r.feed(5, batchSpec{base: 2, numbers: []int{2, 3}}, batchSpec{base: 4, numbers: []int{4}})
	r.take(2, 2, 3)
	r.take(4, 4)
	r.ok(0)
	r.ok(2)

	restarted := newRig(t, r.commit(), plan)
	restarted.respond(lastSequence(4))
	restarted.requireHalted(status.TargetLostRecords, "2 offsets too early")
}
