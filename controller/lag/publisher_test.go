package lag

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// group records the writes to one group.
type group struct {
	groups.Contents

	deleteErr error
	commits   []groups.Offsets
	deleted   []route.Partition
}

func (g *group) InspectGroup(context.Context, string) (groups.Contents, error) {
	return g.Contents, nil
}

func (g *group) CommitGroup(_ context.Context, _ string, offsets groups.Offsets, _ bool) error {
	g.commits = append(g.commits, offsets)
	return nil
}

func (g *group) DeleteGroupOffsets(_ context.Context, _ string, parts []route.Partition) error {
	g.deleted = parts
	return g.deleteErr
}

var (
	running, unknown, removed = route.Partition{Topic: "running"}, route.Partition{Topic: "unknown"}, route.Partition{Topic: "removed"}

	name  = route.Route{Source: "source", Target: "target", Instance: "1"}
	state = GroupState{Tag: Tag(name, "b"), Offsets: map[route.Partition]route.Offset{running: 7, unknown: route.NoOffset}}
)

func newPublisher(g *group) (*Publisher, *events.Log) {
	log := events.NewLog(name, "c1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	return NewPublisher("g", g, log), log
}

func TestGroupOfAnotherClientIsNeverChanged(t *testing.T) {
	t.Parallel()
	for name, contents := range map[string]groups.Contents{
		"consumers have joined":       {Joined: true},
		"a stopped consumer":          {Offsets: groups.Offsets{running: {Metadata: state.Tag}, removed: {}}},
		"same route name, new target": {Offsets: groups.Offsets{removed: {Metadata: Tag(name, "c")}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &group{Contents: contents}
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
	g := &group{deleteErr: admin.ErrClosed}
	own := groups.Committed{Offset: 7, Metadata: state.Tag}
	g.Offsets = groups.Offsets{running: own, unknown: own, removed: own}
	p, log := newPublisher(g)
	p.Publish(t.Context(), state)
	p.Publish(t.Context(), state)
	require.Equal(t, []groups.Offsets{{running: own}, {running: own}}, g.commits)
	require.Equal(t, []route.Partition{removed}, g.deleted, "a partition whose progress is unknown keeps its offset")
	require.Len(t, log.Since(0), 1)

	for _, g.deleteErr = range []error{nil, admin.ErrClosed} {
		p.Publish(t.Context(), state)
	}
	require.Len(t, log.Since(0), 2, "a failure after a success is reported again")
}
