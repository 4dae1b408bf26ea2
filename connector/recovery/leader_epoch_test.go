package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/offsets"
)

// newUnreadableStart returns a function that resolves a partition at a chosen offset. The first Fetch fails.
func newUnreadableStart(t *testing.T, failure *kerr.Error) (*fixture, func() Result) {
	t.Helper()
	f := newFixture(t)
	f.produce(5)
	f.store(func(c *offsets.Checkpoint) {
		c.Opened = false
		c.Sequence = 0
		c.Fingerprint = (&attempt{Resolver: f.Resolver, pair: f.pair}).fingerprint(c.Partition)
	})
	f.broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "t", Err: failure, Count: 1})
	return f, func() Result {
		result, err := f.Resolve(t.Context(), f.pair, []*Partition{{Source: f.at.Partition}})
		require.NoError(t, err)
		return result
	}
}

func TestPartitionDoesNotStartWhileItsLeaderEpochCannotBeRead(t *testing.T) {
	t.Parallel()
	f, resolve := newUnreadableStart(t, kerr.NotLeaderForPartition)
	result := resolve()
	require.Empty(t, result.Checkpoints)
	require.Len(t, result.Failures, 1)
	require.ErrorIs(t, result.Failures[0].Err, kerr.NotLeaderForPartition)

	result = resolve()
	require.Len(t, result.Checkpoints, 1)
	require.GreaterOrEqual(t, result.Checkpoints[f.at.Partition].LeaderEpoch, int32(0))
}

func TestPartitionStartsAfterACorruptBatch(t *testing.T) {
	t.Parallel()
	_, resolve := newUnreadableStart(t, kerr.CorruptMessage)
	require.Len(t, resolve().Checkpoints, 1)
}
