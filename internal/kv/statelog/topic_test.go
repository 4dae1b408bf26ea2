package statelog

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

func TestTopicIDFromABrokerUpgradeIsNotLostState(t *testing.T) {
	t.Parallel()
	l := &Log{}
	require.True(t, l.acceptID(kadm.TopicID{}))
	require.True(t, l.acceptID(kadm.TopicID{1}))
	require.True(t, l.acceptID(kadm.TopicID{}), "a broker that is not upgraded yet")
	require.False(t, l.acceptID(kadm.TopicID{2}))
}

func TestTooFewReplicasAndUncleanElectionAreRisks(t *testing.T) {
	t.Parallel()
	require.Empty(t, durabilityRisks(1, 1, nil))
	require.Empty(t, durabilityRisks(3, 5, map[string]string{uncleanElection: "false"}))
	require.Len(t, durabilityRisks(1, 3, nil), 1)
	require.Len(t, durabilityRisks(3, 3, map[string]string{uncleanElection: "true"}), 1)
}
