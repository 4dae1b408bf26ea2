package zookeeper

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

type backend struct {
	t    *testing.T
	cfg  helix.Config
	main helix.Cluster
}

func (b backend) Coordinator(id, address string) coordination.Coordinator {
	cfg := helix.DefaultControllerConfig()
	cfg.Config, cfg.Name = b.cfg, id
	c := NewCoordinator(cfg, address, hclog.NewNullLogger(), prometheus.NewRegistry())
	b.t.Cleanup(c.Close)
	return c
}

func (b backend) Member(id, address string) coordination.Member {
	cfg := helix.DefaultParticipantConfig()
	cfg.Config, cfg.Instance = b.cfg, id
	return NewMember(cfg, address, hclog.NewNullLogger(), prometheus.NewRegistry())
}

func (b backend) Shared(id string, worker bool) ownership.Store {
	if worker {
		return shared{main: b.main, session: b.Member(id, "").(*Member).withSession}
	}
	return shared{main: b.main, session: b.Coordinator(id, "").(*Coordinator).withSession}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	coordinationtest.Run(t, func(t *testing.T) func() coordinationtest.Backend {
		t.Helper()
		cfg := helix.DefaultConfig()
		main := kafkatest.Name(t, "mirrors")
		cfg.ZooKeeper, cfg.Cluster = kafkatest.SharedZooKeeper(t).Addr(), helix.Cluster(config.RouteCluster(main, coordinationtest.RouteName))
		return func() coordinationtest.Backend { return backend{t, cfg, helix.Cluster(main)} }
	})
}
