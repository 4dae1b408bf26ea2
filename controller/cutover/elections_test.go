package cutover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// epochEnd is the response of a new leader for the earlier leader epochs.
type epochEnd = kmsg.OffsetForLeaderEpochResponseTopicPartition

// elect starts a leader epoch. The records from end.EndOffset on count as those of the new leader.
func (a *oldSource) elect(end epochEnd) {
	a.fake.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		a.fake.KeepControl()
		topics := []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "orders", Partitions: []epochEnd{end}}}
		return &kmsg.OffsetForLeaderEpochResponse{Version: req.GetVersion(), Topics: topics}, nil, true
	})
	a.fake.ShufflePartitionLeaders()
}

func TestRebuildKeepsRecordsThatAnElectionPutsAtListedOffsets(t *testing.T) {
	t.Parallel()
	for want, end := range map[planstate.State]epochEnd{
		planstate.Done:     {EndOffset: 5},
		planstate.Failed:   {EndOffset: 4},
		planstate.TimedOut: {ErrorCode: kerr.TopicAuthorizationFailed.Code},
	} {
		standby, req := newStandby(t)
		standby.pair.forward.wrote = func() { // the first write stores the plan
			standby.pair.forward.wrote = func() {}
			standby.elect(end)
		}
		if want == planstate.TimedOut {
			req.TimeoutSeconds = 0.5
		}
		plan, _ := standby.pair.lead(req)
		require.Equal(t, want, plan.State, plan.Reason)
		require.Equal(t, want == planstate.Done, standby.logs().Empty("orders"))
	}
}

func TestExportDoesNotCoverRecordsAfterAnElection(t *testing.T) {
	t.Parallel()
	standby, req := newStandby(t)
	req.Discard = standby.dryRun(req).UniqueRecords
	standby.elect(epochEnd{EndOffset: 4})
	require.Equal(t, []status.Code{status.OnlyCopy}, codesOf(standby.dryRun(req).Blockers))
}

func TestAcceptedGapDoesNotCoverRecordsAfterAnUncleanElection(t *testing.T) {
	t.Parallel()
	for end, blockers := range map[int64]int{5: 0, 4: 1} {
		standby, req := newStandby(t)
		req.Accept = nil
		gap := offsets.Gap{Kind: offsets.GapForeign, OnTarget: true, From: 3, To: 5, Accepted: time.Now(), NextLeaderEpoch: 1}
		require.NoError(t, offsets.AddGaps(t.Context(), standby.pair.forward, map[string][]offsets.Gap{"orders": {gap}}))

		standby.elect(epochEnd{EndOffset: end})
		require.Len(t, standby.dryRun(req).Blockers, blockers, "the earlier leader epoch ends at offset %d", end)
	}
}
