package zookeeper

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestForeignResourceIsNotATopic(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "x", "-1", "99999999999", "@a@b@1"} {
		_, err := partitionOf(helix.Partition{Resource: "t", Name: name})
		require.Error(t, err, name)
	}
	p, err := partitionOf(helix.Partition{Resource: "t", Name: "7"})
	require.NoError(t, err)
	require.Equal(t, route.Partition{Topic: "t", Partition: 7}, p)
}

// noCommands is a handler that ignores settings and commands.
type noCommands struct{ coordination.Handler }

func (noCommands) Configure(map[string]route.TopicSettings)                   {}
func (noCommands) ServeCommands(context.Context, coordination.Commands) error { return nil }

// Regression test: a topic is paused while a worker is disconnected. When the worker rejoins, it must not copy the
// topic, even briefly.
func TestPartitionsDoNotStartWithSettingsOfAnEarlierSession(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	cfg := helix.DefaultParticipantConfig()
	cfg.Cluster = r.cluster
	m := NewMember(cfg, "", hclog.NewNullLogger(), prometheus.NewRegistry())
	m.handler = noCommands{}
	for range 2 {
		short, stop := context.WithTimeout(t.Context(), time.Millisecond)
		require.ErrorIs(t, m.awaitSettings(short), context.DeadlineExceeded)
		stop()
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		done := make(chan struct{})
		go func() { defer close(done); m.joined(ctx, r.session) }() // the test waits for this goroutine
		err := m.awaitSettings(ctx)
		cancel()
		<-done
		require.NoError(t, err)
	}
}
