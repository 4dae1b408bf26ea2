package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/connector/halt"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// After a filter change, the partition resumes after the records that were already copied with the old filter. If the
// target has lost acknowledged records, the checkpoint must keep its target offset, or the loss would not be detected.
func TestChangedFilterHidesNoTargetLoss(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.hideProducers()
	f.produce(10)
	for _, row := range []struct{ stored, want route.Offset }{{8, 10}, {12, 12}} {
		f.at.SourceOffset, f.at.TargetOffset = 10, row.stored
		d := f.decision(f.at, mirror.EpochBump{})
		require.NoError(t, d.filterChanged(t.Context()))
		require.Equal(t, row.want, d.next.TargetOffset)
		require.Equal(t, route.Offset(10), d.next.SourceOffset)
	}
}

// The search for the first lost record may read the whole source log. It must not be repeated just because other
// producers append records to the target.
func TestUnresolvedLossIsNotSearchedAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.hideProducers()
	var err error
	f.at.ProducerID, f.at.ProducerEpoch, err = f.produce(10).ProducerID(t.Context())
	require.NoError(t, err)
	f.at.SourceOffset, f.at.Sequence, f.at.TargetOffset = 5, 12, 12 // the target's last record is not the one at offset 2
	var first, again *halt.Error
	require.ErrorAs(t, f.decision(f.at, mirror.EpochBump{}).resend(t.Context(), "lost"), &first)
	f.produce(3)
	require.ErrorAs(t, f.decision(f.at, mirror.EpochBump{}).resend(t.Context(), "lost"), &again)
	require.Same(t, first, again)
}

// Only DescribeProducers shows batches that the leader has appended but not replicated. If the request fails temporarily,
// the resend must wait. It would otherwise count those batches as lost and duplicate them.
func TestResendRetriesTransientDescribeProducersErrors(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		broker  []kfake.Opt
		err     *kerr.Error
		retried bool
	}{
		"leader change": {err: kerr.NotLeaderForPartition, retried: true},
		"missing ACL":   {err: kerr.TopicAuthorizationFailed},
		"unsupported":   {broker: []kfake.Opt{kfake.MaxVersions(kversion.V2_7_0())}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, tc.broker...)
			if tc.err != nil {
				f.failDescribeProducers(tc.err.Code)
			}
			d := f.decision(f.at, mirror.EpochBump{})
			err := d.resend(t.Context(), "lost")
			if !tc.retried {
				require.NoError(t, err)
				require.Zero(t, d.next.SourceOffset)
				return
			}
			require.ErrorIs(t, err, tc.err)
			require.False(t, halt.Is(err))
			require.Empty(t, f.emitted())
		})
	}
}
