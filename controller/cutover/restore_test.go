package cutover

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/storetest"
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

func TestRestoreDoesNotResumeAPlan(t *testing.T) {
	t.Parallel()
	saved, rows := offsets.Documents{}, map[string]row{
		keyPlan + "1":          {Plan: &storedPlan{Plan: Plan{ID: "1", Options: Options{Kind: Retire}, Steps: []Step{{}}, State: Done}}},
		keyPlan + "2":          {Plan: &storedPlan{Plan: Plan{ID: "2", Options: Options{Kind: Failback}, State: Running}}},
		keyPromoted + "orders": {Promoted: &promotion{Target: "orders", Plan: "1"}},
	}
	for key, r := range rows {
		require.NoError(t, cutovers(saved).Update(t.Context(), []string{key}, func(string, row, bool) (row, bool) { return r, true }))
	}
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	leader := &term{Manager: &Manager{deps: Deps{Store: store, Log: hclog.NewNullLogger()}}, gateways: gateways.New(store, route.Route{})}
	leader.state.Store(&state{})

	require.NoError(t, leader.restoreDocuments(t.Context(), saved, nil))
	s := leader.state.Load()
	require.Nil(t, s.running())
	require.Contains(t, s.plans, "1")
	require.Contains(t, s.promoted, "orders")
}
