package offsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestProducerStartInANewProducerEpoch(t *testing.T) {
	previous := Checkpoint{TargetOffset: 9, TargetTopicID: route.TopicID{1}, ProducerStart: NewProducerStart(5)}
	for name, test := range map[string]struct {
		next Checkpoint
		want ProducerStart
	}{
		"same producer ID": {Checkpoint{TargetOffset: 9}, NewProducerStart(5)},
		"new producer ID":  {Checkpoint{TargetOffset: 9, ProducerID: 1}, NewProducerStart(9)},
		"shorter log":      {Checkpoint{TargetOffset: 3}, NewProducerStart(3)},
		"recreated topic":  {Checkpoint{TargetOffset: 3, TargetTopicID: route.TopicID{2}}, NewProducerStart(3)},
	} {
		require.Equal(t, test.want, test.next.ProducerStartAfter(previous), name)
	}
}
