package controller

import (
	"context"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/coordinationtest"
)

// emptySource is a source cluster that lists no offsets.
type emptySource struct{ controller.Kafka }

func (emptySource) Ends(context.Context, []route.Partition) (map[route.Partition]route.Offset, error) {
	return map[route.Partition]route.Offset{}, nil
}

func (s emptySource) LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	return s.Ends(ctx, parts)
}

// Regression test: a wait for catch-up must never succeed without checking the target for lost records. That check used
// to be skipped if the route had a temporary problem that disappeared before the API read the status.
func TestSkippedTargetCheckIsNotASuccess(t *testing.T) {
	t.Parallel()
	backend := coordinationtest.NewLocal(t, coordinationtest.OpenStore(t, t.TempDir()))
	log, registry := hclog.NewNullLogger(), prometheus.NewRegistry()
	cfg := controller.DefaultConfig()
	cfg.Discovery.Interval = 0
	c, err := controller.New(cfg, controller.Deps{
		Log: log, Registerer: registry, ID: "c1", Coordinator: backend.Coordinator("c1", ""),
		Events: events.NewLog(route.Route{}, "c1", 10, log, registry), Source: emptySource{}, Checkpoints: checkpoints{},
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var leader sync.WaitGroup
	defer leader.Wait()
	defer cancel()
	leader.Go(func() { _ = c.Run(ctx) })
	<-c.Elected()
	term, err := c.Term()
	require.NoError(t, err)
	v := &view{controller: c, workers: poolOf(t, addresses{}), mapped: noTargetName}
	var obstacle *api.ObstacleError
	require.ErrorAs(t, v.refresh(ctx, term, ""), &obstacle, "no partition is mirrored")
}
