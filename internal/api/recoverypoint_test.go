package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecoveryPointOfTotalsIsTheWorstOne(t *testing.T) {
	t.Parallel()
	parts := []Partition{{Topic: "a", RecoveryPointSeconds: 9}, {Topic: "a"}, {Topic: "b", RecoveryPointSeconds: -1}, {Topic: "b", RecoveryPointSeconds: 3}}
	topics := totalsOfTopics(parts)
	require.Equal(t, []float64{9, -1, 9, -1, -1}, []float64{
		topics[0].RecoveryPointSeconds, topics[1].RecoveryPointSeconds,
		totalsOfRoute("", Snapshot{Partitions: parts[:2]}).RecoveryPointSeconds,
		totalsOfRoute("", Snapshot{Partitions: parts}).RecoveryPointSeconds,
		totalsOfRoute("", Snapshot{State: StateDegraded}).RecoveryPointSeconds, // the topics have not been discovered
	})
	require.Positive(t, compareRecoveryPoints(-1, 9))
}
