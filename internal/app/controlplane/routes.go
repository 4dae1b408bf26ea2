package controlplane

import (
	"github.com/causeway-mirror/causeway/controller/topology"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Routes gives the controller of one route access to the other routes of its deployment.
type Routes interface {
	topology.Catalog
	// Resolve returns the configuration that a route has or would have. It does no I/O.
	Resolve(spec route.Spec) (*config.Route, error)
	// Controller returns the controller of a route that runs in this process.
	Controller(id route.ID) (*Controller, bool)
}

// runningDirections returns topology.Neighbors.Running.
func runningDirections(routes Routes) func(id route.ID) (*topology.Direction, bool) {
	return func(id route.ID) (*topology.Direction, bool) {
		if other, running := routes.Controller(id); running {
			return other.neighbors.Own, true
		}
		return nil, false
	}
}

// resolveRules returns the topic filter and the topic mapping that a direction has or would have.
func resolveRules(routes Routes, spec route.Spec) (topology.Rules, error) {
	resolved, err := routes.Resolve(spec)
	if err != nil {
		return topology.Rules{}, err
	}
	filter, err := resolved.Filter()
	if err != nil {
		return topology.Rules{}, err
	}
	mapping, err := resolved.Handler()
	if err != nil {
		return topology.Rules{}, err
	}

	return topology.Rules{
		Selects:    func(topic string) bool { return filter.SkipReason(topic, false) == "" },
		Permit:     filter.Permit,
		TargetName: mapping.TargetName,
	}, nil
}

func sameCluster(a, b *cluster.Config) bool {
	return a.Name == b.Name || config.SameCluster(*a, *b)
}
