package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecoveryPoints(t *testing.T) {
	t.Parallel()
	type changes []func(*Facts)
	const unknown = 0
	ago := func(seconds int) time.Time {
		if seconds == unknown {
			return time.Time{}
		}
		return now.Add(-time.Duration(seconds) * time.Second)
	}
	has := func(code Code) func(*Facts) {
		return func(f *Facts) { f.Reports["a"].Partitions[0].Add(code, "") }
	}
	promoted := func(code Code) func(*Facts) {
		return func(f *Facts) {
			for i := range 2 {
				f.Expected[i].Worker = ""
				f.Expected[i].CompleteUntil = ago(900)
				f.Expected[i].Add(code, "")
			}
		}
	}
	unproven := func(f *Facts) { f.Expected[0].CompleteUntil = time.Time{} }
	stored := func(f *Facts) { f.ProvenEarlier = ago(60) }

	// The partitions of audit are proven until 9 and 8 seconds ago, and those of orders until 7 and 6 seconds ago.
	for name, test := range map[string]struct {
		changes                         changes
		route, audit, orders, protected int // in seconds before now
	}{
		"mirroring":            {nil, 9, 9, 7, 9},
		"unproven partition":   {changes{unproven}, unknown, unknown, 7, unknown},
		"stored time":          {changes{unproven, stored}, 60, 60, 7, 60},
		"unmirrored topic":     {changes{func(f *Facts) { f.Listed.Topics = ago(30) }}, 30, 9, 7, 30},
		"new partition":        {changes{func(f *Facts) { f.Listed = Listed{ago(30), ago(30)} }}, 30, 30, 30, 30},
		"oversized record":     {changes{has(RecordTooLarge)}, 9, 9, 7, 9},
		"diverged source":      {changes{has(SourceDiverged), stored}, unknown, unknown, 7, unknown},
		"loss on the target":   {changes{has(TargetMayLackRecords), stored}, unknown, unknown, 7, unknown},
		"loss while paused":    {changes{func(f *Facts) { f.Comparison.ChangedLogs = []string{"audit"} }}, unknown, unknown, 7, unknown},
		"failed over":          {changes{promoted(FailedOver)}, 7, 900, 7, 900},
		"retired":              {changes{promoted(Retired)}, 7, 900, 7, 7},
		"restart in an outage": {changes{stored, func(f *Facts) { f.Expected, f.Listed = nil, Listed{} }}, 60, 60, 60, 60},
		"failback catches up": {
			changes{unproven, func(f *Facts) { f.Returning = map[string]time.Time{"audit": ago(900)} }},
			unknown, unknown, 7, 900,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := goodFacts()
			f.Listed = Listed{now, now}
			for i := range f.Expected {
				f.Expected[i].CompleteUntil = ago(9 - i).Add(999 * time.Microsecond) // is rounded down
			}
			for _, change := range test.changes {
				change(f)
			}

			s := Evaluate(f, now)
			protected, needed := s.ProtectedUntil()
			require.True(t, needed)
			require.Equal(t, []time.Time{ago(test.route), ago(test.audit), ago(test.orders), ago(test.protected)},
				[]time.Time{s.Route.RecoveryPoint, s.RecoveryPointOf("audit"), s.RecoveryPointOf("orders"), protected})
		})
	}
}
