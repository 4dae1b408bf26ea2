package progress

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// group records the writes to one group.
type group struct {
	cluster.GroupContents

	deleteErr error
	commits   []map[route.Partition]route.Offset
	deleted   []route.Partition
}

func (g *group) InspectGroup(context.Context, string) (cluster.GroupContents, error) {
	return g.GroupContents, nil
}

func (g *group) CommitTagged(_ context.Context, _, _ string, offsets map[route.Partition]route.Offset) error {
	g.commits = append(g.commits, offsets)
	return nil
}

func (g *group) DeleteGroupOffsets(_ context.Context, _ string, parts []route.Partition) error {
	g.deleted = parts
	return g.deleteErr
}

var (
	running, unknown, removed = route.Partition{Topic: "running"}, route.Partition{Topic: "unknown"}, route.Partition{Topic: "removed"}

	name  = route.Route{Source: "source", Target: "target", ID: "1"}
	state = State{Tag: Tag(name, "b"), Offsets: map[route.Partition]route.Offset{running: 7, unknown: route.NoOffset}}
)

func newPublisher(g *group) (*Publisher, *events.Log) {
	log := events.NewLog(name, "c1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	return NewPublisher("g", g, log), log
}

func TestGroupOfAnotherClientIsNeverChanged(t *testing.T) {
	t.Parallel()
	for name, contents := range map[string]cluster.GroupContents{
		"consumers have joined":       {Joined: true},
		"a stopped consumer":          {Metadata: map[route.Partition]string{running: state.Tag, removed: ""}},
		"same route name, new target": {Metadata: map[route.Partition]string{removed: Tag(name, "c")}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &group{GroupContents: contents}
			p, log := newPublisher(g)
			p.Publish(t.Context(), state)
			p.Publish(t.Context(), state)
			require.Empty(t, g.commits)
			require.Empty(t, g.deleted)
			require.Len(t, log.Since(0), 1)
			require.Equal(t, events.ProgressGroupFailed, log.Since(0)[0].Type)
		})
	}
}

func TestUnchangedOffsetsAreRefreshedAlthoughDeletionFails(t *testing.T) {
	t.Parallel()
	g := &group{deleteErr: cluster.ErrClosed}
	g.Metadata = map[route.Partition]string{running: state.Tag, unknown: state.Tag, removed: state.Tag}
	p, log := newPublisher(g)
	p.Publish(t.Context(), state)
	p.Publish(t.Context(), state)
	require.Equal(t, []map[route.Partition]route.Offset{{running: 7}, {running: 7}}, g.commits)
	require.Equal(t, []route.Partition{removed}, g.deleted, "a partition whose progress is unknown keeps its offset")
	require.Len(t, log.Since(0), 1)

	for _, g.deleteErr = range []error{nil, cluster.ErrClosed} {
		p.Publish(t.Context(), state)
	}
	require.Len(t, log.Since(0), 2, "a failure after a success is reported again")
}
