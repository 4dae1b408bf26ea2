package offsets

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAcceptanceDoesNotCoverRecordsOfALaterLeader(t *testing.T) {
	now := time.Now()
	accepted := Gap{Kind: GapStranded, From: 10, To: 20, Accepted: now, NextLeaderEpoch: 1}

	clean := accepted.AfterElection(Election{LeaderEpoch: 3, Kept: 20, End: 30})
	require.Equal(t, []Gap{{Kind: GapStranded, From: 10, To: 20, Accepted: now, NextLeaderEpoch: 4}}, clean)

	unclean := WithGaps(accepted.AfterElection(Election{LeaderEpoch: 3, Kept: 12, End: 15}))
	require.Equal(t, []Gap{
		{Kind: GapStranded, From: 10, To: 12, Accepted: now, NextLeaderEpoch: 4},
		{Kind: GapStranded, From: 12, To: 15, NextLeaderEpoch: 4},
		{Kind: GapStranded, From: 15, To: 20, Accepted: now, NextLeaderEpoch: 1},
	}, unclean)

	refilled := unclean[2].AfterElection(Election{LeaderEpoch: 3, Kept: 12, End: 30})
	require.Equal(t, []Gap{{Kind: GapStranded, From: 15, To: 20, NextLeaderEpoch: 4}}, refilled)
}
