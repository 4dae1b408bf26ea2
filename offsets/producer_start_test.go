package offsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestOnlyMappedCopiesAfterTheProducerStartAreOwn(t *testing.T) {
	var built MapBuilder
	for i := range route.Offset(3) { // each pair of copies follows a record of another producer
		built.Add(2*i, 3*i+1, 2)
	}
	c := Checkpoint{SourceOffset: 6, TargetOffset: 9, ProducerStart: NewProducerStart(2, -1)}.WithMap(&built)

	for from, want := range []route.Offset{2, 2, 2, 4, 4, 5, 7, 7, 8} {
		got, found := c.NextOwnCopy(route.Offset(from))
		require.True(t, found)
		require.Equal(t, want, got, "from offset %d", from)
	}
	_, found := c.NextOwnCopy(9)
	require.False(t, found)
	require.Equal(t, route.Range{From: 2, To: 5}, c.OriginalsOf(route.Range{From: 3, To: 8}))
}

func TestProducerStartInANewProducerEpoch(t *testing.T) {
	previous := Checkpoint{TargetOffset: 9, TargetTopicID: route.TopicID{1}, ProducerStart: NewProducerStart(5, 2)}
	for name, test := range map[string]struct {
		next Checkpoint
		want ProducerStart
	}{
		"same producer ID": {Checkpoint{TargetOffset: 9}, NewProducerStart(5, 2)},
		"new producer ID":  {Checkpoint{TargetOffset: 9, ProducerID: 1}, NewProducerStart(9, -1)},
		"shorter log":      {Checkpoint{TargetOffset: 3}, NewProducerStart(3, 2)},
		"recreated topic":  {Checkpoint{TargetOffset: 3, TargetTopicID: route.TopicID{2}}, NewProducerStart(3, -1)},
	} {
		require.Equal(t, test.want, test.next.ProducerStartAfter(previous), name)
	}
}
