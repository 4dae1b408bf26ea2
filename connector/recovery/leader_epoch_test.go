package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/offsets"
)

// newChosenStart returns a function that resolves a partition at an offset that was not reached by fetching.
func newChosenStart(t *testing.T) (*fixture, func() Result) {
	t.Helper()
	f := newFixture(t)
	f.produce(5)
	f.store(func(c *offsets.Checkpoint) {
		c.Opened = false
		c.Sequence = 0
		(&attempt{Resolver: f.Resolver, pair: f.pair}).setMode(c)
	})
	parts := []*Partition{{Source: f.at.Partition}}
	return f, func() Result {
		result, err := f.Resolve(t.Context(), f.pair, parts)
		if parts[0].leaderEpoch.pending != nil { // on a slow machine
			f.Wait()
			result, err = f.Resolve(t.Context(), f.pair, parts)
		}
		require.NoError(t, err)
		return result
	}
}

func TestPartitionDoesNotStartWhileItsLeaderEpochCannotBeRead(t *testing.T) {
	t.Parallel()
	f, resolve := newChosenStart(t)
	f.broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "t", Err: kerr.NotLeaderForPartition, Count: 1})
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
	f, resolve := newChosenStart(t)
	f.broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "t", Err: kerr.CorruptMessage, Count: 1})
	require.Len(t, resolve().Checkpoints, 1)
}

func TestPartitionStartsIfTheLogCleanerHasRemovedTheLastBatch(t *testing.T) {
	t.Parallel()
	f, resolve := newChosenStart(t)
	f.broker.ControlKey(kmsg.Fetch.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		f.broker.KeepControl()
		topic := request.(*kmsg.FetchRequest).Topics[0]
		empty := kmsg.NewFetchResponseTopicPartition()
		empty.HighWatermark = 5
		response := request.ResponseKind().(*kmsg.FetchResponse)
		response.Topics = []kmsg.FetchResponseTopic{
			{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{empty}},
		}
		return response, nil, true
	})
	require.Len(t, resolve().Checkpoints, 1)
}
