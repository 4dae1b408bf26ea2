package cutover

import (
	"cmp"
	"context"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/standby"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// environment has the components that steps use during one term of leadership. It includes neither an engine nor a
// Manager, so a step cannot start or cancel a plan.
type environment struct {
	cfg Config

	// Deps describes these fields.
	Route                    route.Route
	Events                   *events.Log
	Store                    Store
	Source, Target           *boundary.Cluster
	SourceAdmin, TargetAdmin TopicAdmin
	UnboundTarget            *wire.Client
	Selection                Selection
	Assignment               Assignment
	Lineage                  Lineage
	Groups                   GroupSyncer
	Configs                  ConfigSyncer
	Inventory                Inventory
	Companion                companion.Companion // never nil
	Topology                 Topology
	TargetName               func(topic string) string
	PurgedOnTarget           func(context.Context, map[route.Partition]route.Offset) (map[route.Partition]bool, error)
	Neighbors                func() []Neighbor
	Ignored                  func() []status.Ignore

	own direction
	// opposite returns the opposite direction, which is nil unless this process leads it, and whether it exists. It does
	// no I/O.
	opposite func() (other direction, exists bool)
	// awaitOpposite waits until the opposite direction has read its state. It fails unless this process leads it.
	awaitOpposite func(context.Context) (direction, error)
	// addedHeaders returns the headers that the route appends to the records of a topic.
	addedHeaders func(topic, target string) []batch.Header

	observer   *observe.Observer
	comparer   *standby.Comparer
	promotions *topicstate.Store
	gaps       *gaps.Table
	finder     *gaps.Finder
	watcher    *gaps.Watcher
	consumers  *consumerWatcher
	scanner    *copyscan.Scanner
	registry   *gateways.Registry
	inspector  *gateways.Inspector
}

// newEnvironment selects the dependencies of the steps. newLeader adds the components of the term.
func newEnvironment(cfg Config, deps Deps) *environment {
	return &environment{
		cfg:            cfg,
		Route:          deps.Route,
		Events:         deps.Events,
		Store:          deps.Store,
		Source:         deps.Source,
		Target:         deps.Target,
		SourceAdmin:    deps.SourceAdmin,
		TargetAdmin:    deps.TargetAdmin,
		UnboundTarget:  deps.UnboundTarget,
		Selection:      deps.Selection,
		Assignment:     deps.Assignment,
		Lineage:        deps.Lineage,
		Groups:         deps.Groups,
		Configs:        deps.Configs,
		Inventory:      deps.Inventory,
		Companion:      cmp.Or[companion.Companion](deps.Companion, noCompanion{}),
		Topology:       deps.Opposite,
		TargetName:     deps.TargetName,
		PurgedOnTarget: deps.PurgedOnTarget,
		Neighbors:      deps.Neighbors,
		Ignored:        deps.Ignored,
		opposite:       deps.loadedOpposite,
		awaitOpposite:  deps.awaitOpposite,
		addedHeaders:   deps.forwardHeaders,
	}
}

// directions returns the current state of both directions. It does no I/O.
func (e *environment) directions() directions {
	opposite, exists := e.opposite()
	both := directions{own: e.own.snapshot(), oppositeExists: exists}
	if opposite != nil {
		both.opposite = opposite.snapshot()
	}
	return both
}

// syncsGroups reports whether group sync is on. A reload can change that.
func (e *environment) syncsGroups() bool { return e.Groups != nil && e.Groups.Enabled() }

// forward returns the forward direction of the route, or nil unless this process leads it.
func (e *environment) forward() direction {
	if e.Route.Direction == route.Forward {
		return e.own
	}
	opposite, _ := e.opposite()
	return opposite
}

// publish implements listing.publish for either direction.
func (e *environment) publish(ctx context.Context) error {
	if forward := e.forward(); forward != nil {
		return forward.listing().publish(ctx)
	}
	return nil
}

// syncGroups runs a round of group sync. It returns nil if group sync is off.
func (e *environment) syncGroups(ctx context.Context, withSource bool) (synced *groupsync.Status, err error) {
	if e.syncsGroups() {
		synced, err = e.Groups.SyncNow(ctx, groupsync.Request{WithoutSource: !withSource})
	}
	return synced, err
}

// lastSync returns the result of the latest round of group sync, or nil.
func (e *environment) lastSync() (synced *groupsync.Status) {
	if e.syncsGroups() {
		synced, _ = e.Groups.Status() // it fails only outside the term
	}
	return synced
}
