package cutover

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures a Manager. Start from DefaultConfig.
type Config struct {
	Timeout time.Duration // the default of Options.TimeoutSeconds
	// Quiet is how long the source topics must not grow before their producers count as stopped.
	Quiet time.Duration
	// Poll is the minimum pause between two attempts at a step.
	Poll time.Duration
	// ReadTimeout limits one read of a cluster's log offsets. A cluster that takes longer counts as unreachable. It is also
	// the time that a failover spends on its source in total.
	ReadTimeout time.Duration
	// WatchInterval is the interval at which the old source of the promoted topics is checked for new records.
	WatchInterval time.Duration
	// StopTimeout is how long the workers may take to confirm that they have stopped, before they are fenced.
	StopTimeout time.Duration
	// CreatesTopics is route.topics.create.
	CreatesTopics bool
	// AddsPartitions is true if a direction adds partitions to a target topic that has fewer than its source topic.
	AddsPartitions bool
	// IntendedReplicas is observe.Deps.IntendedReplicas.
	IntendedReplicas func(ctx context.Context, topics []string) (map[string]int, error)
	// SyncsConfigs is route.sync.configs.enabled.
	SyncsConfigs bool
	// TopicConfigs is route.sync.configs.
	TopicConfigs topicconfig.Policy
	// Spills is true if workers may have spill files that they do not report, for example because they are down.
	Spills bool
	// StateOnTarget names the part of the state that the opposite direction would lose with its source, or is empty.
	StateOnTarget string
	// ReadOnly is true if the API of this process cannot start a cutover. A stored plan is then not executed either.
	ReadOnly bool
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		Timeout:       cmdline.DefaultTimeout,
		Quiet:         2 * time.Second,
		Poll:          100 * time.Millisecond,
		ReadTimeout:   5 * time.Second,
		WatchInterval: 5 * time.Second,
		StopTimeout:   3 * time.Second,
	}
}

// Selection tells which topics belong to the direction.
type Selection interface {
	gaps.Selection
	// CopyOnly returns the source topics that the direction only copies, each with the reason. They are not among the
	// mirrored topics, and a cutover only names them. It does no I/O, and the caller must not change the result.
	CopyOnly() map[string]route.CopyOnly
	// CopyOnlyByConfig returns why the configuration makes a source topic copy-only, or "". The topic may be stopped.
	CopyOnlyByConfig(topic string) route.CopyOnly
	// IsCopyOnlyTarget reports whether a target topic is the copy of a topic of CopyOnly. It does no I/O.
	IsCopyOnlyTarget(target string) bool
	// Excluded reports whether an operator or a cutover has excluded a source topic from discovery.
	Excluded(topic string) bool
	// LostPromotions returns the stopped topics that have checkpoints, and whose promotion only the lineage records show.
	LostPromotions(ctx context.Context) (map[string]observe.Topic, error)
}

// Assignment stops and resumes topics. Its methods fail with route.ErrNotLeader after the term of leadership.
type Assignment interface {
	// Stop removes topics from the assignment and from discovery. It is idempotent.
	Stop(ctx context.Context, topics []string) error
	// Stopped returns an error while a worker may still write one of the topics.
	Stopped(ctx context.Context, topics []string) error
	// Resume undoes Stop. The argument holds the partition counts; with 0, discovery may add the topic. It is idempotent.
	Resume(ctx context.Context, topics map[string]int32) error
	// Rebind accepts the clusters that have replaced those of the route. It needs an empty assignment if there is one.
	Rebind(ctx context.Context) error
	// Paused reports whether an operator has paused the whole direction.
	Paused() bool
}

// Lineage keeps a copy of the promotions in the route's lineage records on the target, which outlast the state.
type Lineage interface {
	// Record lists all promoted topics in the records.
	Record(ctx context.Context) error
	// All returns the promotions that the records list, by source topic.
	All(ctx context.Context) (map[string]lineage.Promotion, error)
	// SelectedPromoted returns the route's source topics that are promoted according to its records, or to those of all
	// routes.
	SelectedPromoted(ctx context.Context, allRoutes bool) ([]string, error)
	// Targets returns the target topics that have a record of any route.
	Targets(ctx context.Context) (map[string]bool, error)
	// DeleteHops removes the route from the records of topics, also under its earlier names. They still list the
	// promotions. targets maps source topics to target topics.
	DeleteHops(ctx context.Context, targets map[string]string) error
}

// Store is the route's checkpoint store. offsets.Store implements it and documents the methods.
type Store interface {
	offsets.DocumentStore
	offsets.RouteStore
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
	BeginAll(ctx context.Context, all []offsets.BeginRequest) error
}

// GroupSyncer is the route's group sync. *groupsync.Syncer implements it and documents the methods.
type GroupSyncer interface {
	Enabled() bool
	Status() (*groupsync.Status, error)
	SyncNow(ctx context.Context, req groupsync.Request) (*groupsync.Status, error)
	Restart()
}

// ConfigSyncer is the route's config sync and ACL sync. *metasync.Syncer implements it and documents the methods.
type ConfigSyncer interface {
	Plan(ctx context.Context) metasync.Plan
	Sync(ctx context.Context) (ready bool, err error)
	Release(ctx context.Context, req metasync.Request) (metasync.Released, error)
	OtherWriters(ctx context.Context, topics []metasync.Topic) (map[string]string, error)
	Reclaim(ctx context.Context, topics []metasync.Topic) ([]metasync.Change, error)
}

// TopicAdmin manages the topics of a cluster. *admin.Client implements it and documents the methods.
type TopicAdmin interface {
	DescribeTopicSettings(ctx context.Context, names []string, topics ...string) (map[string]admin.TopicSettings, map[string]error)
	TryTopics(ctx context.Context, specs ...admin.TopicSpec) map[string]error
	CreateTopic(ctx context.Context, spec admin.TopicSpec) error
	DeleteTopic(ctx context.Context, topic string) error
}

// Inventory is the route's inventory of the source. The verdict includes its result.
type Inventory interface {
	Refresh(ctx context.Context) error
	ReadAt() time.Time
	Access() *inventory.AccessReader
	// ConnectorsAhead returns the source connectors that must be rewound after a failover. It reads only the target.
	ConnectorsAhead(ctx context.Context, topics []metasync.Topic, complete map[route.Partition]time.Time) []status.Condition
	// ConnectorsUsingSource returns the connectors that would still use the source. It reads only the target.
	ConnectorsUsingSource(ctx context.Context, topics []metasync.Topic) []status.Condition
}

// Opposite is the other direction of the route. A reverse direction exists only while a failback needs it.
type Opposite interface {
	Topology
	// Manager returns the direction's manager, which is nil unless it runs in this process, and whether the direction
	// exists.
	Manager() (m *Manager, exists bool)
}

// Topology adds and removes the opposite direction, and describes the other routes. It is the part of Opposite that the
// steps of a cutover may use.
type Topology interface {
	// Allows returns why the configuration or another route keeps the direction from mirroring topics back. It maps source
	// topics to target topics, and contacts no cluster.
	Allows(topics map[string]observe.Topic) error
	// Check is like Allows, but also checks that the direction can be added. It changes nothing.
	Check(ctx context.Context, topics map[string]observe.Topic) error
	// Obstacles returns a *status.HaltError for each topic that would not start in the opposite direction, by its source
	// topic in this direction. OwnObstacles does that for this direction. After an error, the result may be incomplete.
	Obstacles(ctx context.Context, topics map[string]observe.Topic) (map[string]error, error)
	OwnObstacles(ctx context.Context, topics map[string]observe.Topic) (map[string]error, error)
	// Others returns how the other routes of this process use the two clusters. It does no I/O.
	Others() Others
	// Select returns the source topic of each of the target topics that the route's patterns select, and that the reverse
	// direction may mirror. Only the forward direction may call it.
	Select(targets []string) (map[string]string, error)
	// Unselected returns the target topics that the reverse direction would copy although no pattern selects them. The result
	// is empty for a failback to the forward direction.
	Unselected(topics map[string]observe.Topic) []string
	// Prepare starts the direction, so that it can map the given topics back. It adds no topic, and is idempotent.
	Prepare(ctx context.Context, topics map[string]observe.Topic) error
	// SetUses stores what the processes do with the directions. It needs only the route's configured target, unless the
	// reverse direction is to be listed. It is idempotent.
	SetUses(ctx context.Context, uses route.Uses) error
	// RemoveReverse removes the reverse direction, and keeps its checkpoints.
	RemoveReverse(ctx context.Context) error
	// Reverse returns what the catalogs say about the reverse direction. It does no I/O.
	Reverse() route.ReverseState
}

// Others describes the other routes of a process, as seen from one direction.
type Others struct {
	// Conflicts holds the target topics that cannot be mirrored back because of another route, with the reason.
	Conflicts map[string]error
	// Writers holds the target topics that another route also writes, with that route.
	Writers map[string]route.ID
	// ReadFromTarget holds the topics that another route mirrors from the target.
	ReadFromTarget map[string]bool
	// SameSource lists the routes that mirror topics from the same source.
	SameSource []route.Route
	// Gateways has an entry for each direction that uses one of the two clusters.
	Gateways []*gateways.Service
	// Unknown is why Conflicts and Writers may be incomplete, or nil.
	Unknown error
}

// Deps are the dependencies of a Manager. Groups, Configs, Inventory, Keys and Companion may be nil.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Events         *events.Log
	Route          route.Route
	Store          Store
	Source, Target *boundary.Cluster
	Mirror         observe.Mirror
	Selection      Selection
	Assignment     Assignment
	Lineage        Lineage
	Groups         GroupSyncer
	Configs        ConfigSyncer
	Inventory      Inventory
	Keys           *keys.Job
	Companion      companion.Companion
	Opposite       Opposite
	// Secret is gateways.Deps.Secret.
	Secret func() (string, error)
	// TargetName returns the name of a source topic on the target.
	TargetName func(topic string) string
	// Foreign is foreign.Finder.Find. It may be nil.
	Foreign func(ctx context.Context, topics []string) map[string]error
	// PurgedOnTarget is groups.Client.Purged for the target.
	PurgedOnTarget func(ctx context.Context, starts map[route.Partition]route.Offset) (map[route.Partition]bool, error)
	// GroupSelection says which groups are synced, and which stay at their site.
	GroupSelection groupsync.Selection
	// Ignored returns the entries of route.readiness.ignore.
	Ignored func() []status.Ignore
	// AddedHeaders returns the headers that the direction appends to the records of a source topic.
	AddedHeaders func(topic string) []batch.Header
	// SourceAdmin and TargetAdmin read topic configs, and let a rebuild delete and create topics.
	SourceAdmin, TargetAdmin TopicAdmin
	// UnboundTarget reaches the cluster at the target's address, even if it has replaced the target.
	UnboundTarget *wire.Client
}

// loadedOpposite implements directionPair.opposite.
func (d *Deps) loadedOpposite() (other direction, exists bool) {
	manager, exists := d.Opposite.Manager()
	if current := manager.loaded(); current != nil {
		return current.own, exists
	}
	return nil, exists
}

// awaitOpposite implements directionPair.awaitOpposite.
func (d *Deps) awaitOpposite(ctx context.Context) (direction, error) {
	manager, _ := d.Opposite.Manager()
	if manager.active() == nil { // its term begins shortly after it has started
		return nil, fmt.Errorf("waiting until this process leads the direction from %s to %s",
			d.Route.Target, d.Route.Source)
	}
	current, err := manager.leading(ctx)
	if err != nil {
		return nil, err
	}
	return current.own, nil
}

// forwardHeaders returns the headers that the route appends to the records of a topic. Only its forward direction does that.
func (d *Deps) forwardHeaders(topic, target string) []batch.Header {
	if d.Route.Direction == route.Forward {
		return d.AddedHeaders(topic)
	}
	if forward, _ := d.Opposite.Manager(); forward != nil {
		return forward.deps.AddedHeaders(target)
	}
	return nil
}

// groupSync is Deps.Groups, which may be nil or off.
type groupSync struct{ GroupSyncer }

// enabled reports whether group sync is on. A reload can change that.
func (g groupSync) enabled() bool { return g.GroupSyncer != nil && g.Enabled() }

// sync runs a round of group sync. It returns nil if group sync is off.
func (g groupSync) sync(ctx context.Context, req groupsync.Request) (synced *groupsync.Status, err error) {
	if g.enabled() {
		synced, err = g.SyncNow(ctx, req)
	}
	return synced, err
}

// last returns the result of the latest round of group sync, or nil.
func (g groupSync) last() (synced *groupsync.Status) {
	if g.enabled() {
		synced, _ = g.Status() // it fails only outside the term
	}
	return synced
}
