package zookeeper

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

type backend struct {
	t   *testing.T
	cfg helix.Config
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

func TestConformance(t *testing.T) {
	t.Parallel()
	coordinationtest.Run(t, func(t *testing.T) func() coordinationtest.Backend {
		t.Helper()
		cfg := helix.DefaultConfig()
		cfg.ZooKeeper, cfg.Cluster = kafkatest.SharedZooKeeper(t).Addr(), helix.Cluster(kafkatest.Name(t, "mirrors"))
		return func() coordinationtest.Backend { return backend{t, cfg} }
	})
}
