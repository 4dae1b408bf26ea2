package cutover

import (
	"context"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// readOnlyCheckpoints is a store that cannot seal a checkpoint.
type readOnlyCheckpoints struct{ Store }

func (readOnlyCheckpoints) BeginAll(context.Context, []offsets.BeginRequest) error {
	return offsets.ErrUnavailable
}

// Regression test: the empty checkpoint of a failed seal was recorded with the other topics, and the leader panicked.
func TestFailedSealDelaysOnlyItsTopic(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	target := newCluster(t, 3, 1)
	forward := newPair(t, target, target).forward
	sealed, _ := boundary.Seal(ctx, forward, []route.Partition{orders()})
	require.NoError(t, sealed[orders()].Err)

	manager := New(DefaultConfig(), Deps{
		Registerer: prometheus.NewRegistry(), Store: readOnlyCheckpoints{forward}, Source: target, Target: target,
		Selection: forward, Assignment: forward, Lineage: forward, Opposite: forward,
		Ignored: func() []status.Ignore { return nil },
	})
	manager.Lead(ctx)
	current := manager.active()
	require.NoError(t, current.gaps.Read(ctx))
	names := []string{"bills", "orders"}
	data := planData{Kind: Promote, Topics: map[string]observe.Topic{}}
	promoted := map[string]*topicstate.Promotion{}
	for _, name := range names {
		promoted[name] = &topicstate.Promotion{Target: name, Partitions: make([]topicstate.Offsets, 1)}
		data.Topics[name] = observe.TopicOf(promoted[name])
	}
	next, err := current.pair.directions().after(topicstate.Promote, data.Topics)
	require.NoError(t, err)
	require.NoError(t, current.records.Put(ctx, topicstate.Change{Transitions: next, Promoted: promoted}))

	try := current.steps.newAttempt(&plan.Attempt[planData]{Plan: plan.New(data, names), Step: data.Steps()[0]}, nil)
	fence := &current.steps.fencer
	require.NoError(t, fence.recordStep(fence.recordOffsets).run(ctx, try))
	require.Equal(t, map[string]bool{"bills": true}, try.delayed())
	require.True(t, current.records.Table().Promoted["orders"].Recorded)
	require.False(t, current.records.Table().Promoted["bills"].Recorded)
}
