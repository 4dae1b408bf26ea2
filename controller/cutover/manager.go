package cutover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures a Manager. Start from DefaultConfig.
type Config struct {
	Timeout time.Duration // the default of Request.TimeoutSeconds
	// Quiet is how long the source topics must not grow before their producers count as stopped.
	Quiet time.Duration
	// Poll is the minimum pause between two attempts at a step.
	Poll time.Duration
	// ReadTimeout limits one read of a cluster's log offsets. A cluster that takes longer counts as unreachable.
	ReadTimeout time.Duration
	// WatchInterval is the interval at which the old source of the promoted topics is checked for new records.
	WatchInterval time.Duration
	// StopTimeout is how long the workers may take to confirm that they have stopped, before they are fenced.
	StopTimeout time.Duration
	// AtLeastOnce is true if the route writes without a producer ID.
	AtLeastOnce bool
	// CreatesTopics is route.topics.create.
	CreatesTopics bool
	// AddsPartitions is true if a direction adds partitions to a target topic that has fewer than its source topic.
	AddsPartitions bool
	// SyncsConfigs is route.sync.configs.enabled.
	SyncsConfigs bool
	// Spills is true if workers may have spill files that they do not report, for example because they are down.
	Spills bool
	// ReadOnly is true if the API of this process cannot start a cutover. A stored plan is then not executed either.
	ReadOnly bool
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		Timeout:       5 * time.Minute,
		Quiet:         2 * time.Second,
		Poll:          100 * time.Millisecond,
		ReadTimeout:   5 * time.Second,
		WatchInterval: 5 * time.Second,
		StopTimeout:   3 * time.Second,
	}
}

// Topic describes a mirrored source topic.
type Topic struct {
	Target     string `json:"target"` // the name on the target; empty if it is not known yet
	Partitions int32  `json:"partitions"`
}

// Mirror controls the route's workers. Its methods fail with route.ErrNotLeader after the term of leadership.
type Mirror interface {
	// Discover adds the topics and partitions that the source has gained. The verdict also reports a failure.
	Discover(ctx context.Context) error
	// Topics returns the mirrored topics. While the source is down, that includes the topics that only have checkpoints.
	Topics(ctx context.Context) (map[string]Topic, error)
	// Unmirrored returns the source topics that the latest discovery would have added if the route had not been promoted.
	Unmirrored() []string
	// Excluded reports whether an operator or a cutover has excluded a source topic from discovery.
	Excluded(topic string) bool
	// Paused reports whether an operator has paused the whole direction.
	Paused() bool
	// Patterns returns route.topics.include.
	Patterns() []string
	// OnlyMarked returns the stopped topics that have checkpoints, and whose promotion only the loop markers show.
	OnlyMarked(ctx context.Context) (map[string]Topic, error)
	// Permit returns an error unless the configuration copies a source topic to a target topic, or would allow that.
	Permit(topic, target string) error
	// Status queries the workers, and returns the verdict.
	Status(ctx context.Context) (*status.Status, error)
	// CommitCheckpoints makes the workers store their checkpoints now.
	CommitCheckpoints(ctx context.Context)
	// Stop removes topics from the assignment and from discovery. It is idempotent.
	Stop(ctx context.Context, topics []string) error
	// Stopped returns an error while a worker may still write one of the topics.
	Stopped(ctx context.Context, topics []string) error
	// Resume undoes Stop. The argument holds the partition counts; with 0, discovery may add the topic. It is idempotent.
	Resume(ctx context.Context, topics map[string]int32) error
	// Rebind accepts the clusters that have replaced those of the route. It needs an empty assignment if there is one.
	Rebind(ctx context.Context) error
	// MarkPromoted lists all promoted topics in the route's loop markers on the target, which outlast the state.
	MarkPromoted(ctx context.Context) error
	// Marks returns the promotions that the loop markers list, by source topic.
	Marks(ctx context.Context) (map[string]lineage.Promotion, error)
	// MarkedTopics returns the route's source topics that are promoted according to its loop markers, or to those of all routes.
	MarkedTopics(ctx context.Context, allRoutes bool) ([]string, error)
	// DeleteLoopMarkers deletes the route's loop markers of the given target topics.
	DeleteLoopMarkers(ctx context.Context, targets []string) error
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
	Status() (*groupsync.Status, error)
	SyncNow(ctx context.Context, req groupsync.Request) (*groupsync.Status, error)
}

// ConfigSyncer is the route's config sync and ACL sync. *metasync.Syncer implements it and documents the methods.
type ConfigSyncer interface {
	Plan(ctx context.Context) metasync.Plan
	Release(ctx context.Context, req metasync.Request) (metasync.Released, error)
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
	// Uncovered returns the groups of the source topics that group sync does not cover, including those of Connect clusters,
	// or why they are unknown.
	Uncovered(topics []string) []status.Condition
	// ConnectorsAhead returns the source connectors that must be rewound after a failover. It reads only the target.
	ConnectorsAhead(ctx context.Context, topics []metasync.Topic, complete map[route.Partition]time.Time) []status.Condition
}

// Opposite is the other direction of the route. A reverse direction exists only while a failback needs it.
type Opposite interface {
	// Allows returns why the configuration or another route keeps the direction from mirroring topics back. It maps source
	// topics to target topics, and contacts no cluster.
	Allows(topics map[string]Topic) error
	// Check is like Allows, but also checks that the direction can be added. It changes nothing.
	Check(ctx context.Context, topics map[string]Topic) error
	// Others returns how the other routes of this process use the two clusters. It does no I/O.
	Others() Others
	// Select returns the source topic of each of the target topics that the route's patterns select. The name is empty if
	// another route mirrors the topic.
	Select(targets []string) (map[string]string, error)
	// Prepare starts the direction, without topics. It is idempotent.
	Prepare(ctx context.Context) error
	// Manager returns the direction's manager, which is nil unless it runs in this process, and whether the direction exists.
	Manager() (m *Manager, exists bool)
	// SetShare stores which of the directions are listed. It is idempotent.
	SetShare(ctx context.Context, share route.Share) error
	// RemoveReverse removes the reverse direction, and keeps its checkpoints.
	RemoveReverse(ctx context.Context) error
}

// Others describes the other routes of a process, as seen from one direction. It names them by their keys.
type Others struct {
	// Conflicts holds the target topics that cannot be mirrored back because of another route, with the reason.
	Conflicts map[string]error
	// Writers holds the target topics that another route also writes, with that route.
	Writers map[string]route.ID
	// SameSource lists the routes that mirror topics from the same source.
	SameSource []route.ID
	// Managers has an entry for each direction that uses one of the two clusters.
	Managers []*Manager
	// Unknown is why Conflicts and Writers may be incomplete, or nil.
	Unknown error
}

// Deps are the dependencies of a Manager. Groups is nil if group sync is off. Configs and Inventory may be nil.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Events         *events.Log
	Route          route.Route
	Store          Store
	Source, Target *boundary.Cluster
	Mirror         Mirror
	Groups         GroupSyncer
	Configs        ConfigSyncer
	Inventory      Inventory
	Opposite       Opposite
	// TargetName returns the name of a source topic on the target.
	TargetName func(topic string) string
	// PurgedOnTarget is groups.Client.Purged for the target.
	PurgedOnTarget func(ctx context.Context, starts map[route.Partition]route.Offset) (map[route.Partition]bool, error)
	// SyncsGroup reports whether group sync selects a group.
	SyncsGroup func(group string) bool
	// Ignored returns the entries of route.readiness.ignore.
	Ignored func() []status.Ignore
	// AddedHeaders returns the headers that the direction appends to the records of a source topic.
	AddedHeaders func(topic string) []batch.Header
	// SourceAdmin and TargetAdmin serve a rebuild, which deletes and creates topics on the source.
	SourceAdmin, TargetAdmin TopicAdmin
}

// Manager runs the cutovers of one direction of a route. It is safe for concurrent use. Its methods fail with route.ErrNotLeader
// unless this controller is the leader.
type Manager struct {
	cfg  Config
	deps Deps
	term atomic.Pointer[term] // the latest term; nil before the first
}

// term is the state of one term of leadership.
type term struct {
	*Manager

	done     <-chan struct{}
	loaded   chan struct{} // closed when state is set
	wake     chan struct{} // signals a new plan
	starting backoff.Mutex // a lock that allows one call of Start at a time
	writing  sync.Mutex    // serializes the changes of state
	state    atomic.Pointer[state]
	watch    watch
	gateways *gateways.Registry
	scans    *scanner
	attempts sync.Map // the context.CancelFunc of the latest attempt of each running plan, by ID

	activeKnown atomic.Bool // checkActiveKnown has succeeded
}

// New returns a Manager. It does no I/O.
func New(cfg Config, deps Deps) *Manager {
	m := &Manager{cfg: cfg, deps: deps}
	deps.Registerer.MustRegister(m.collector())
	return m
}

// Lead starts a term of leadership, which ends with ctx. The returned function does the work of the term, and returns
// when ctx has ended.
func (m *Manager) Lead(ctx context.Context) func(context.Context) error {
	t := &term{Manager: m, done: ctx.Done(), loaded: make(chan struct{}), wake: make(chan struct{}, 1)}
	t.watch.wake = make(chan struct{}, 1)
	t.watch.firstGateway = make(chan struct{}, 1)
	t.gateways = gateways.New(m.deps.Store, m.deps.Route)
	t.scans = newScanner(ctx, m.deps.Source, m.deps.Target)
	m.term.Store(t)
	return t.run
}

// loadBackoff is the pause after the stored state could not be read.
const loadBackoff = time.Second

func (t *term) run(ctx context.Context) error {
	for logged := false; ; logged = true {
		err := t.load(ctx)
		if err == nil {
			break
		}
		if !logged && ctx.Err() == nil {
			t.deps.Log.Warn("failed to read the promoted topics; retrying", "error", err, "backoff", loadBackoff)
		}
		if !backoff.Sleep(ctx, loadBackoff) {
			return ctx.Err()
		}
	}
	close(t.loaded)
	defer t.scans.wait()
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { t.limitHolds(ctx) })
	watching.Go(func() { t.runWatcher(ctx) })
	watching.Go(func() {
		for more := true; more; more = backoff.SleepOrWake(ctx, t.cfg.WatchInterval, t.watch.firstGateway) {
			t.checkClientBlockers(ctx)
		}
	})
	watching.Go(func() { backoff.Every(ctx, t.cfg.WatchInterval, func() { t.checkTargetID(ctx) }) })
	watching.Go(func() {
		backoff.Every(ctx, standbyWatchFactor*t.cfg.WatchInterval, func() {
			if err := t.checkStandby(ctx, false); err != nil {
				t.deps.Log.Debug("failed to check the standby for records of applications; retrying", "error", err)
			}
		})
	})
	for started := map[string]bool{}; ; {
		for _, plan := range t.state.Load().running() {
			if !started[plan.ID] {
				started[plan.ID] = true
				watching.Go(func() { t.newRun(plan.ID).execute(ctx) })
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.wake:
		}
	}
}

// active returns the current term, or nil.
func (m *Manager) active() *term {
	t := m.term.Load()
	if t == nil {
		return nil
	}
	select {
	case <-t.done:
		return nil
	default:
		return t
	}
}

// loadedTerm returns the current term if its state has been read, or nil. m may be nil.
func (m *Manager) loadedTerm() *term {
	if m == nil {
		return nil
	}
	if t := m.active(); t != nil && t.state.Load() != nil {
		return t
	}
	return nil
}

// leading returns the current term, once its state has been read.
func (m *Manager) leading(ctx context.Context) (*term, error) {
	t := m.active()
	if t == nil {
		return nil, route.ErrNotLeader
	}
	if t.state.Load() != nil {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.ReadTimeout)
	defer cancel()
	select {
	case <-t.loaded:
		return t, nil
	case <-t.done:
		return nil, route.ErrNotLeader
	case <-ctx.Done():
		return nil, fmt.Errorf("read the promoted topics from the checkpoint store: %w", ctx.Err())
	}
}

// GroupRules returns the effects of the cutovers on group sync.
func (m *Manager) GroupRules(ctx context.Context) (groupsync.Cutovers, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return groupsync.Cutovers{}, err
	}
	s := t.state.Load()
	rules := groupsync.Cutovers{Ended: t.ended(s), Gaps: t.knownGaps()}
	rules.Promoted = map[string]bool{}
	rules.Settled = map[string]bool{}
	rules.FailedBack = map[string]bool{}
	for name, one := range s.promoted {
		rules.Promoted[name], rules.Settled[name] = true, one.settled()
	}
	for name := range s.returned {
		rules.FailedBack[name] = true
	}
	rules.Returned = func(source route.Partition, target route.TopicID) route.Offset {
		return s.returned[source.Topic].Start(target, source.Partition)
	}
	return rules, nil
}

// Activity states what a direction still does with its source.
type Activity struct {
	// Discovers is false after a cutover of the whole route. Discovery must then add no topic.
	Discovers bool
	// Ended is true if the direction also mirrors no topic. The source then has no more influence on the target.
	Ended bool
	// Idle is true if the direction also has no promoted topic to watch. It then does not contact the source.
	Idle bool
}

// Activity returns what the direction still does. It waits until the promoted topics have been read.
func (m *Manager) Activity(ctx context.Context) (Activity, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return Activity{}, err
	}
	s := t.state.Load()
	return Activity{Discovers: s.patterns == patternsHere, Ended: t.ended(s), Idle: t.idle(s)}, nil
}

// mirrorsNothing reports whether the direction is known to have only promoted topics, or none. An empty assignment does not
// prove that, because it may lack topics until the source has responded.
func (t *term) mirrorsNothing(s *state) bool {
	mirrored := t.watch.mirrored.Load()
	return mirrored != nil && !slices.ContainsFunc(slices.Collect(maps.Keys(*mirrored)), func(name string) bool { return s.promoted[name] == nil })
}

func (t *term) ended(s *state) bool { return s.patterns != patternsHere && t.mirrorsNothing(s) }

func (t *term) idle(s *state) bool { return t.ended(s) && len(s.unsettled()) == 0 }

// collector computes the gauges when they are scraped. Only the leader exports them.
func (m *Manager) collector() prometheus.CollectorFunc {
	labels := prometheus.Labels{"route": m.deps.Route.ID().Name}
	topic := []string{"topic"}
	promoted := prometheus.NewDesc("causeway_promoted_topics", "Number of promoted topics, which the route mirrors in neither direction.", nil, labels)
	running := prometheus.NewDesc("causeway_cutover_running", "1 while a cutover is running.", nil, labels)
	stranded := prometheus.NewDesc("causeway_stranded_records",
		"Source offsets of a promoted topic that were not mirrored. Absent if that is unknown.", topic, labels)
	written := prometheus.NewDesc("causeway_source_written_after_cutover_records",
		"Offsets by which a promoted topic has grown on the old source since the cutover.", topic, labels)
	registered := prometheus.NewDesc("causeway_gateways", "Number of registered gateways, by state.", []string{"state"}, labels)
	return func(out chan<- prometheus.Metric) {
		t := m.loadedTerm()
		if t == nil {
			return
		}
		s := t.state.Load()
		counts := map[string]float64{}
		for _, g := range t.listGateways() {
			counts[g.State]++
		}
		for _, state := range gateways.States() {
			out <- prometheus.MustNewConstMetric(registered, prometheus.GaugeValue, counts[state], state)
		}
		all := slices.DeleteFunc(s.promotions(), func(p Promotion) bool { return p.FailedBack })
		out <- prometheus.MustNewConstMetric(running, prometheus.GaugeValue, float64(min(1, len(s.running()))))
		out <- prometheus.MustNewConstMetric(promoted, prometheus.GaugeValue, float64(len(all)))
		for i := range all {
			one := &all[i]
			if !one.Retired.IsZero() {
				continue
			}
			if one.Stranded >= 0 {
				out <- prometheus.MustNewConstMetric(stranded, prometheus.GaugeValue, float64(one.Stranded), one.Topic)
			}
			if one.Stranded >= 0 || one.written > 0 {
				out <- prometheus.MustNewConstMetric(written, prometheus.GaugeValue, float64(one.written), one.Topic)
			}
		}
	}
}
