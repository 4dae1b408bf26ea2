package failover

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/loops"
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
	// AtLeastOnce is true if the route writes without a producer ID.
	AtLeastOnce bool
	// Spills is true if workers may have spill files that they do not report, for example because they are down.
	Spills bool
	// ReadOnly is true if the API of this process cannot start a cutover. A stored plan is then not executed either.
	ReadOnly bool
	// Groups holds the include patterns of group sync.
	Groups []string
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		Timeout: 5 * time.Minute, Quiet: 2 * time.Second, Poll: 100 * time.Millisecond, ReadTimeout: 5 * time.Second,
		WatchInterval: 5 * time.Second,
	}
}

// Topic describes a mirrored source topic.
type Topic struct {
	Target     string `json:"target"` // the name on the target; empty if it is not known yet
	Partitions int32  `json:"partitions"`
}

// Mirror controls the route's workers. Its methods fail with control.ErrNotLeader after the term of leadership.
type Mirror interface {
	// Discover adds the topics and partitions that the source has gained. The verdict reports a failure.
	Discover(ctx context.Context)
	// Topics returns the mirrored topics. While the source is down, that includes the topics that only have checkpoints.
	Topics(ctx context.Context) (map[string]Topic, error)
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
	// Resume undoes Stop. The argument holds the partition counts. It is idempotent.
	Resume(ctx context.Context, topics map[string]int32) error
	// MarkPromoted lists all promoted topics in the route's loop markers on the target, which outlast the state.
	MarkPromoted(ctx context.Context) error
	// Marks returns the promotions that the loop markers list, by source topic.
	Marks(ctx context.Context) (map[string]loops.Promotion, error)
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
}

// Inventory is the route's inventory of the source. The verdict includes its result.
type Inventory interface {
	Refresh(ctx context.Context) error
	ReadAt() time.Time
}

// Routes finds and creates the route in the opposite direction. In both methods, mapping maps the source topics of
// that route to its target topics.
type Routes interface {
	// Choose returns the name of the reverse route, which need not exist yet. requested may be empty. The error
	// explains why no route can mirror the topics back. Choose changes nothing.
	Choose(ctx context.Context, requested string, mapping map[string]string) (string, error)
	// Prepare creates the route or extends its mapping. It does not make the route mirror the topics. It is idempotent.
	Prepare(ctx context.Context, name string, mapping map[string]string) error
	// Manager returns the manager of a route, or nil if the route does not run in this process.
	Manager(name string) *Manager
}

// Deps are the dependencies of a Manager. Groups is nil if group sync is off. Configs and Inventory may be nil.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Events         *events.Log
	Route          route.Route
	Store          Store
	Source, Target *Cluster
	Mirror         Mirror
	Groups         GroupSyncer
	Configs        ConfigSyncer
	Inventory      Inventory
	Routes         Routes
	// TargetName returns the name of a source topic on the target.
	TargetName func(topic string) string
	// Uncompacted returns those of the source topics that are known not to be compacted.
	Uncompacted func(ctx context.Context, topics []string) map[string]bool
}

// Manager runs the cutovers of one route. It is safe for concurrent use. Its methods fail with control.ErrNotLeader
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
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { t.watchOldSource(ctx) })
	watching.Go(func() { backoff.Every(ctx, t.cfg.WatchInterval, func() { t.checkTargetID(ctx) }) })
	for {
		if plan := t.state.Load().running(); plan != nil {
			(&run{term: t, id: plan.ID}).execute(ctx)
			backoff.Wake(t.watch.wake)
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

// leading returns the current term, once its state has been read.
func (m *Manager) leading(ctx context.Context) (*term, error) {
	t := m.active()
	if t == nil {
		return nil, control.ErrNotLeader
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
		return nil, control.ErrNotLeader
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
	rules := groupsync.Cutovers{Ended: t.retired(s), Promoted: map[string]bool{}, FailedBack: map[string]bool{}, Gaps: map[string][]offsets.Gap{}}
	for name := range s.promoted {
		rules.Promoted[name] = true
	}
	for name, r := range s.returned {
		rules.FailedBack[name] = true
		for n, tail := range r.Tails {
			rules.Gaps[name] = append(rules.Gaps[name], offsets.Gap{Kind: offsets.GapStranded, OnTarget: true, Partition: n, From: tail.From, To: tail.To})
		}
	}
	return rules, nil
}

// collector computes the gauges when they are scraped. Only the leader exports them.
func (m *Manager) collector() prometheus.CollectorFunc {
	labels, topic := prometheus.Labels{"route": m.deps.Route.Key()}, []string{"topic"}
	promoted := prometheus.NewDesc("causeway_promoted_topics", "Number of promoted topics, which the route no longer mirrors.", nil, labels)
	running := prometheus.NewDesc("causeway_cutover_running", "1 while a promote, a failover or a failback is running.", nil, labels)
	stranded := prometheus.NewDesc("causeway_stranded_records",
		"Source offsets of a promoted topic that were not mirrored. Absent if that is unknown.", topic, labels)
	written := prometheus.NewDesc("causeway_source_written_after_cutover_records",
		"Offsets by which a promoted topic has grown on the old source since the cutover. 0 after a failback.", topic, labels)
	return func(out chan<- prometheus.Metric) {
		t := m.active()
		if t == nil || t.state.Load() == nil {
			return
		}
		all, plans := t.promotions(t.state.Load()), 0.0
		if t.state.Load().running() != nil {
			plans = 1
		}
		out <- prometheus.MustNewConstMetric(running, prometheus.GaugeValue, plans)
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
