package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// minStateTimeout is the lowest timeout of a round trip to the state topic.
const minStateTimeout = 10 * time.Second

// admitRetryDelay is the time until location.admit reads an unavailable store again.
const admitRetryDelay = 500 * time.Millisecond

// ErrNoState means that a cluster has no state topic that the process may see.
var ErrNoState = errors.New("there is no state topic")

// errReplaced means that the state of a route was on a cluster that has been replaced while the process was running.
var errReplaced = errors.New("the cluster was replaced, so the state of the route is lost")

// state is the Backend whose state is in key-value stores: a Kafka topic on each target, a Kafka topic on one cluster, or
// a local directory (docs/adr/037-state-on-the-target.md). Only location.openStore depends on which of them it is.
type state struct {
	file      atomic.Pointer[config.File] // the latest accepted configuration
	node      coordination.NodeConfig
	reloaded  atomic.Bool          // a reload is a deliberate change, so it ends the check of location.admit
	locations map[string]*location // by config.Coordination.StateLocation; a reload cannot change the clusters
}

// location is a place that holds state, or may hold it later. It is opened at its first use, because that creates the
// state topic, and a source must stay read-only until a failback makes it a target. It implements coordination.Catalog.
type location struct {
	state   *state
	name    string
	cluster cluster.Config // unused for a directory
	log     hclog.Logger

	admitted  atomic.Bool // the process has passed the check of admit
	admitting sync.Mutex  // all routes start at once, and one check of the whole file is enough

	opened, changed chan struct{} // wake monitor, and the caller of Changed

	mu       sync.Mutex                 // held while current changes
	current  atomic.Pointer[connection] // nil while the location is not open
	replaced bool                       // the cluster was replaced, so a route must not create an empty state by itself
}

// connection is an open location.
type connection struct {
	store  kv.Store
	node   *coordination.Node
	routes coordination.Catalog

	place     convert.Place
	opening   backoff.Mutex // all routes start at once, and the format is checked once
	hasFormat bool          // guarded by opening

	// The store closes replaced if another cluster is at its address. location.monitor then closes lost, which stops
	// the routes.
	replaced, lost chan struct{}
}

// openFormat implements RouteBackend.OpenFormat.
func (c *connection) openFormat(ctx context.Context, log hclog.Logger) error {
	if err := c.opening.Lock(ctx); err != nil {
		return err
	}
	defer c.opening.Unlock()
	if c.hasFormat {
		return nil
	}
	err := c.place.Open(ctx, log)
	c.hasFormat = err == nil
	return err
}

func (c *connection) close() error {
	c.node.Close()
	return c.store.Close()
}

// OpenState returns the state that a validated configuration names. It does not wait for Kafka. node holds the identity
// and the roles of the process. The caller must call Close.
func OpenState(ctx context.Context, f *config.File, node coordination.NodeConfig, log hclog.Logger) (Backend, error) {
	log = log.Named("coordination")
	node.Host = config.HostName("", "")
	node.ForgetAfter = coordination.DefaultNodeConfig().ForgetAfter
	opened := &state{node: node, locations: map[string]*location{}}
	opened.file.Store(f)
	for target := range f.NamedClusters() {
		l := &location{
			state:   opened,
			name:    f.Coordination.StateLocation(target),
			cluster: f.StateClusterOf(target),
			log:     log,
		}
		l.opened = make(chan struct{}, 1)
		l.changed = make(chan struct{}, 1)
		opened.locations[l.name] = l
		if l.name != config.SharedLocation {
			l.log = log.With("cluster", l.name)
		}
	}
	if shared := opened.locations[config.SharedLocation]; shared != nil {
		if _, err := shared.open(ctx, true); err != nil {
			return nil, err
		}
	}
	return opened, nil
}

// Catalogs implements Backend.
func (s *state) Catalogs() map[string]coordination.Catalog {
	all := make(map[string]coordination.Catalog, len(s.locations))
	for name, l := range s.locations {
		all[name] = l
	}
	return all
}

// OpenRoute implements Backend. The key of the route's state is its name, so a renamed cluster keeps its checkpoints.
func (s *state) OpenRoute(
	ctx context.Context, f *config.Route, _ prometheus.Registerer, _ hclog.Logger,
) (*RouteBackend, error) {
	loc := s.locations[s.file.Load().Coordination.StateLocation(f.Target.Name)]
	conn, err := loc.open(ctx, false)
	if errors.Is(err, errReplaced) {
		resume := cmdline.Scope{}.Line("routes resume " + f.RouteName().ID().Name)
		return nil, fmt.Errorf("%w; correct the address, or run `%s` to copy all topics to the new cluster, "+
			"including removed and retired topics that are not in route.topics.exclude "+
			"(see docs/guides/operations.md#replace-a-cluster)", err, resume)
	}
	if err != nil {
		return nil, err
	}
	key := f.RouteName().ID().StorageKey()
	client := conn.node.Route(key)
	return &RouteBackend{
		Store:       kvstore.New(conn.store, key),
		Member:      client.Member(),
		Coordinator: client,
		OpenFormat:  func(ctx context.Context) error { return conn.openFormat(ctx, loc.log) },
		Close: func() error {
			client.Close()
			return nil
		},
		Health:      conn.node,
		HoldUntil:   client.HoldUntil,
		Differences: client.Differences,
		State:       client.State,
		Admit:       func(ctx context.Context) error { return loc.admit(ctx, conn.node) },
		Shared:      client.Shared(),
		Lost:        conn.lost,

		FollowRename: client.FollowRename,
	}, nil
}

// Run implements Backend. It fails if the state file can no longer be written.
func (s *state) Run(ctx context.Context) error {
	monitors, ctx := errgroup.WithContext(ctx)
	for _, l := range s.locations {
		monitors.Go(func() error {
			for {
				select {
				case <-l.opened:
					if err := l.monitor(ctx, l.current.Load()); err != nil {
						return err
					}
				case <-ctx.Done():
					return nil
				}
			}
		})
	}
	if err := monitors.Wait(); err != nil {
		return fmt.Errorf("%w: %w", program.ErrInternal, err)
	}
	return nil
}

// Reconfigure implements Backend.
func (s *state) Reconfigure(f *config.File) {
	s.file.Store(f)
	s.reloaded.Store(true)
	for _, l := range s.locations {
		l.mu.Lock()
		if c := l.current.Load(); c != nil {
			c.node.Describe(agreement.RouteDigests(f, l.name))
		}
		l.mu.Unlock()
	}
}

// RoutesOfOthers implements Backend.
func (s *state) RoutesOfOthers() (names []string) {
	for _, l := range s.locations {
		if c := l.current.Load(); c != nil {
			names = append(names, c.node.RoutesOfOthers()...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// Close implements Backend. It leaves all groups at the same time, so that a lost cluster does not delay the next leader
// of another group.
func (s *state) Close() error {
	var closing errgroup.Group
	for _, l := range s.locations {
		if c := l.current.Load(); c != nil {
			closing.Go(c.close)
		}
	}
	return closing.Wait()
}

// open opens the store unless it is open. It does not wait for Kafka. Without acceptNew, it returns errReplaced instead
// of opening the store on a cluster that has replaced the previous one.
func (l *location) open(ctx context.Context, acceptNew bool) (*connection, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.current.Load(); c != nil {
		return c, nil
	}
	if l.replaced && !acceptNew {
		return nil, fmt.Errorf("cluster %s: %w", l.name, errReplaced)
	}
	replaced := make(chan struct{})
	store, group, err := l.openStore(ctx, sync.OnceFunc(func() { close(replaced) }))
	if err != nil {
		return nil, err
	}
	c := &connection{
		store:    store,
		node:     coordination.NewNode(ctx, l.state.node, store, group, l.log),
		routes:   convert.Catalog(coordination.NewCatalog(store)),
		place:    convert.InStore(store),
		replaced: replaced,
		lost:     make(chan struct{}),
	}
	if members, shared := group.(coordination.KafkaGroup); shared {
		c.place.Running = members.Hosts
		c.place.SessionTimeout = members.SessionTimeout
	}
	c.node.Describe(agreement.RouteDigests(l.state.file.Load(), l.name))
	l.current.Store(c)
	backoff.Wake(l.opened)
	backoff.Wake(l.changed)
	return c, nil
}

// monitor watches an open location until ctx ends or the store fails. If the cluster is replaced, it closes the location,
// which is then like that of a cluster without state.
func (l *location) monitor(ctx context.Context, conn *connection) error {
	node := start(ctx, conn.node.Monitor, func() {})
	for {
		select {
		case <-conn.routes.Changed():
			backoff.Wake(l.changed)
		case <-conn.replaced:
			l.log.Error("the cluster that held the state was replaced; stopping the routes that write to it",
				"error", conn.store.Problem())
			l.mu.Lock()
			l.replaced = true
			l.current.Store(nil)
			l.mu.Unlock()
			close(conn.lost)
			backoff.Wake(l.changed)
			stopErr := node.stop()
			closeErr := conn.close() // also after a failure
			return errors.Join(stopErr, closeErr)
		case <-node.done:
			return node.stop()
		case <-ctx.Done():
			return node.stop()
		}
	}
}

func (l *location) openStore(ctx context.Context, onReplaced func()) (kv.Store, coordination.Group, error) {
	file := l.state.file.Load()
	if file.Coordination.OnDisk() {
		store, err := bolt.Open(file.Offsets.Dir)
		if errors.Is(err, kv.ErrDamaged) {
			err = fmt.Errorf("%w; restore the directory from a backup, "+
				"or start with an empty directory and with route.start (--start) set to target", err)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("offsets.dir (--state) %q: %w", file.Offsets.Dir, err)
		}
		return store, &coordination.LocalGroup{}, nil
	}
	topic := statelog.DefaultConfig()
	group := coordination.DefaultKafkaGroup()
	topic.Cluster = l.cluster
	topic.Topic = file.Coordination.StateName()
	topic.ReplicationFactor = file.Coordination.Kafka.ReplicationFactor
	topic.Cluster.Monitor = network.NewMonitor(network.DefaultMonitorConfig(), l.log)
	group.Cluster = topic.Cluster
	group.Name = file.Coordination.StateName()
	group.SessionTimeout = file.Coordination.SessionTimeout.Duration()
	topic.Timeout = max(group.SessionTimeout, minStateTimeout)
	if l.name != config.SharedLocation { // the targets of a shared location still work, so running partitions continue
		topic.OnReplaced = onReplaced
	}
	store, err := statelog.Open(ctx, topic, l.log)
	return store, group, err
}

// admit waits until the store is readable, and compares the file with the stored state (see agreement.CheckDeployment).
// Each route calls it before its first write. The first success is final, so the check never ends a running route. A
// state directory has no default name that two deployments could share, and only a leader could do harm.
func (l *location) admit(ctx context.Context, node *coordination.Node) error {
	f := l.state.file.Load()
	needsCheck := f.Coordination.OnKafka() && l.state.node.Candidate
	for needsCheck && !l.admitted.Load() && !l.state.reloaded.Load() {
		stored, err := node.Selections(ctx) // Node.Problem reports the problem of the store
		if err == nil {
			return l.admitOnce(f, stored)
		}
		if format.IsNewer(err) || !backoff.Sleep(ctx, admitRetryDelay) { // the check of the format follows
			break
		}
	}
	return nil
}

func (l *location) admitOnce(f *config.File, stored map[string]coordination.StoredSelection) error {
	l.admitting.Lock()
	defer l.admitting.Unlock()
	if l.admitted.Load() {
		return nil
	}
	err := agreement.CheckDeployment(f, l.name, stored)
	l.admitted.Store(err == nil)
	return err
}

// Read implements coordination.Catalog. It never creates the state topic: the error then wraps ErrNoState.
func (l *location) Read(ctx context.Context) ([]byte, error) {
	c := l.current.Load()
	if c == nil {
		_, err := FindStateTopic(ctx, l.cluster, l.state.file.Load().Coordination.StateName(), l.log)
		if err != nil {
			return nil, err
		}
		c, err = l.open(ctx, true)
		if err != nil {
			return nil, err
		}
	}
	return c.routes.Read(ctx)
}

// RouteLister is implemented by the catalogs of OpenState.
type RouteLister interface {
	// RoutesWithCheckpoints lists the routes that have checkpoints in the catalog's store. Call it after a successful
	// Read.
	RoutesWithCheckpoints(ctx context.Context) ([]string, error)
}

// RoutesWithCheckpoints implements RouteLister.
func (l *location) RoutesWithCheckpoints(ctx context.Context) ([]string, error) {
	return kvstore.Routes(ctx, l.current.Load().store)
}

// FindStateTopic returns the name of a cluster's state topic (see statelog.Find), or an error that wraps ErrNoState if it has
// none. A missing ACL counts as a missing topic, because it is normal on a source, and because a process that cannot read
// the state cannot run its routes either.
func FindStateTopic(ctx context.Context, on cluster.Config, defaultName string, log hclog.Logger) (string, error) {
	client, err := wire.NewClient(on, log)
	if err != nil {
		return "", err
	}
	defer client.Close()
	name, err := statelog.Find(defaultName, func(topic string) error {
		metadata, err := client.Metadata(ctx, topic)
		if err != nil {
			return err
		}
		return metadata.Topics[topic].Err
	})
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return "", fmt.Errorf("%w %s on cluster %s that this process may see: %w", ErrNoState, name, on.Name, err)
	}
	return name, err
}

// Update implements coordination.Catalog. It creates a missing state topic, also on a replaced cluster.
func (l *location) Update(ctx context.Context, change func([]byte) ([]byte, error)) error {
	c, err := l.open(ctx, true)
	if err != nil {
		return err
	}
	if err = c.openFormat(ctx, l.log); err != nil {
		return err
	}
	return c.routes.Update(ctx, change)
}

// Changed implements coordination.Catalog.
func (l *location) Changed() <-chan struct{} { return l.changed }
