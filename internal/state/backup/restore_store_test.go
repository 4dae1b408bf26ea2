package backup

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestOldCheckpointIsUsedOnlyIfItsEpochExplainsTheTarget(t *testing.T) {
	t.Parallel()
	type situation struct {
		at             offsets.Checkpoint
		source, target wire.LogOffsets
		producer       wire.ActiveProducer
	}
	for name, change := range map[string]func(*situation){
		"safe":                            func(*situation) {},
		"a reset has started an epoch":    func(s *situation) { s.producer.Epoch++ },
		"another producer ID has written": func(s *situation) { s.target.End++ },
		"the producer state has expired":  func(s *situation) { s.producer.ID++ },
		"at-least-once":                   func(s *situation) { s.at.ProducerID, s.producer.ID = -1, -1 },
		"retention on the source":         func(s *situation) { s.source.Start = 21 },
		"retention on the target":         func(s *situation) { s.target.Start = 11 },
		"the source is down":              func(s *situation) { s.source.Err = errors.New("down") },
	} {
		s := situation{
			at:       offsets.Checkpoint{SourceOffset: 20, TargetOffset: 10, Sequence: 4, ProducerID: 7, ProducerEpoch: 1},
			producer: wire.ActiveProducer{ID: 7, Epoch: 1, LastSequence: 8},
		}
		s.source.End, s.target.End = 30, 15
		change(&s)
		require.Equal(t, name == "safe", canTakeOver(&s.at, s.source, s.target, wire.Producers{Active: []wire.ActiveProducer{s.producer}}), name)
	}
}
