package coordination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
)

// settleDelay is the minimum time between two snapshots, and between two reports of a worker. With a snapshot for each
// transition, starting n partitions would take O(n²) time.
const settleDelay = 10 * time.Millisecond

// settleTime is settleDelay for a small route. A snapshot and a report visit every topic, so the pause grows with the
// topics. Otherwise that work would use a whole core while a large route starts.
func (r *RouteClient) settleTime() time.Duration {
	s, _ := r.snapshot()
	return settleDelay * time.Duration(1+max(len(s.Topics), len(s.views))/1000)
}

// retryDelay is the time until a failed write or a failed transition to Dropped is tried again.
const retryDelay = 500 * time.Millisecond

// joinTimeout limits how long a new leader waits for the group's workers to join a route. A worker that does not have the
// route never joins it.
const joinTimeout = time.Second

// RouteClient is a node's connection to one route. It implements Coordinator.
type RouteClient struct {
	node    *Node
	name    string
	prefix  string
	log     hclog.Logger
	watch   kv.Watch
	stop    func()
	running sync.WaitGroup
	elected <-chan struct{}        // see HoldUntil; may be nil
	drained atomic.Pointer[func()] // deletes the partition states of a worker that has left; see member.leave

	mu      sync.Mutex
	current *snapshot
	changed chan struct{} // closed and replaced together with current
}

var _ Coordinator = (*RouteClient)(nil)

// Route starts to follow the route with the given name. The name must not contain "/" or "#". The caller must call
// RouteClient.Close.
func (n *Node) Route(name string) *RouteClient {
	prefix := routePrefix(name)
	stopped := make(chan struct{})
	r := &RouteClient{
		node:    n,
		name:    name,
		prefix:  prefix,
		log:     n.log.With(route.ParseStorageKey(name).LogFields()...),
		watch:   n.state.Watch(prefix),
		stop:    sync.OnceFunc(func() { close(stopped) }),
		current: emptySnapshot(),
		changed: make(chan struct{}),
	}
	r.running.Go(func() { r.follow(stopped) })
	return r
}

func routePrefix(name string) string { return "routes/" + name + "/" }

// Close stops following the route. Call it after the data path has stopped. It may be called more than once.
func (r *RouteClient) Close() {
	if finish := r.drained.Swap(nil); finish != nil {
		(*finish)()
	}
	r.stop()
	r.running.Wait()
	r.watch.Close()
}

func (r *RouteClient) follow(stopped <-chan struct{}) {
	for {
		_, nodeChanged := r.node.snapshot()
		r.refresh()
		select {
		case <-r.watch.Ready():
		case <-nodeChanged:
		case <-stopped:
			return
		}
		select {
		case <-time.After(r.settleTime()):
		case <-stopped:
			return
		}
	}
}

// refresh publishes a snapshot with everything that the process has read so far, and returns it.
func (r *RouteClient) refresh() *snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	status, _ := r.node.snapshot()
	changes := r.watch.Take()
	if len(changes) == 0 && status.roster == r.current.roster {
		return r.current
	}
	var err error
	if r.current, err = r.current.next(changes, status.roster); err != nil {
		r.log.Error("the stored state has unreadable records", "store", r.node.state.String(), "error", err)
	}
	close(r.changed)
	r.changed = make(chan struct{})
	return r.current
}

// snapshot returns the latest snapshot, and a channel that is closed when there is a newer one.
func (r *RouteClient) snapshot() (*snapshot, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current, r.changed
}

// sync returns a snapshot that includes every write that completed before the call.
func (r *RouteClient) sync(ctx context.Context) (*snapshot, error) {
	if _, err := r.node.state.Get(ctx); err != nil {
		return nil, err
	}
	return r.refresh(), nil
}

// put writes plain keys of the route. A nil value deletes the key.
func (r *RouteClient) put(ctx context.Context, values map[string][]byte) error {
	defer r.refresh()
	prefixed := make(map[string][]byte, len(values))
	for key, value := range values {
		prefixed[r.prefix+key] = value
	}
	return r.node.state.Put(ctx, prefixed)
}

// update changes versioned JSON records of a route with compare-and-set. In the argument and the result of change, nil
// stands for an absent record. See kv.Store.Update.
func update[V any](ctx context.Context, r *RouteClient, keys []string, change func(key string, old *V) (*V, error)) error {
	defer r.refresh()
	prefixed := make([]string, len(keys))
	for i, key := range keys {
		prefixed[i] = r.prefix + key
	}
	return r.node.state.Update(ctx, prefixed, func(key string, text []byte) ([]byte, error) {
		var old *V
		if text != nil {
			if err := format.Decode(text, &old); err != nil {
				return nil, fmt.Errorf("decode record %s of %s: %w", key, r.node.state, err)
			}
		}
		next, err := change(key[len(r.prefix):], old)
		if err != nil || next == nil {
			return nil, err
		}
		return encode(next), nil
	})
}

// UpdateRoute implements RouteStore.
func (r *RouteClient) UpdateRoute(ctx context.Context, change func(*Route) error) error {
	for {
		err := update(ctx, r, []string{keyRoute}, func(_ string, record *Route) (*Route, error) {
			if record == nil {
				record = &Route{}
			}
			return record, change(record)
		})
		if !errors.Is(err, kv.ErrUnavailable) || !backoff.Sleep(ctx, retryDelay) {
			return err
		}
	}
}

// RouteLocation implements RouteStore.
func (r *RouteClient) RouteLocation() string {
	return fmt.Sprintf("the record %s in %s", r.prefix+keyRoute, r.node.state)
}

// Leader implements Coordinator.
func (r *RouteClient) Leader(context.Context) (Leader, error) {
	status, _ := r.node.snapshot()
	if status.expired {
		return Leader{}, status.problem
	}
	leader, _ := status.roster.find(status.roster.Leader)
	return Leader{ID: leader.ID, Address: leader.Address, Session: leader.Session}, nil
}

// Workers implements Coordinator.
func (r *RouteClient) Workers(context.Context) (map[string]Endpoint, error) {
	s, _ := r.snapshot()
	endpoints := map[string]Endpoint{}
	for id, session := range s.sessions {
		if node, _ := s.roster.find(session); node.Address != "" {
			endpoints[id] = Endpoint{Address: node.Address, Session: session}
		}
	}
	return endpoints, nil
}

// Campaign implements Coordinator. The group elects one node for all routes, so leadership passes to
// another node only when this node is closed.
func (r *RouteClient) Campaign(ctx context.Context, lead func(context.Context, Cluster) error) error {
	r.node.Join()
	r.node.campaigns.Store(r.name, true)
	defer r.node.campaigns.Delete(r.name)
	for ctx.Err() == nil {
		status, changed := r.node.snapshot()
		if status.refused != nil {
			return status.refused
		}
		if !r.node.leads(status) {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if err := r.runTerm(ctx, lead); err != nil {
			return err
		}
		backoff.Sleep(ctx, retryDelay)
	}
	return nil
}

// runTerm records this node as the route's leader, and calls lead until the node loses its leadership.
func (r *RouteClient) runTerm(ctx context.Context, lead func(context.Context, Cluster) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	session := r.node.session
	err := update(ctx, r, []string{keyLeader}, func(string, *string) (*string, error) {
		if status, _ := r.node.snapshot(); !r.node.leads(status) {
			return nil, errors.New("another node was elected")
		}
		return &session, nil
	})
	if err != nil {
		if ctx.Err() == nil {
			r.log.Warn("failed to take over as the leader; retrying", "error", err)
		}
		return nil
	}
	r.awaitWorkers(ctx)
	t := &leaderCluster{route: r, over: ctx.Done()}
	background.Go(func() {
		defer cancel()
		t.awaitEnd()
	})
	background.Go(func() { t.forgetWorkers(ctx) })
	return lead(ctx, t)
}

// awaitWorkers waits until every worker of the group has joined the route. When all processes start a route together,
// the first worker would otherwise get all partitions, and most of them would move again a moment later.
func (r *RouteClient) awaitWorkers(ctx context.Context) {
	timeout := time.After(joinTimeout)
	for {
		s, changed := r.snapshot()
		absent := func(p participant) bool { return p.Worker && s.sessions[p.ID] != p.Session }
		if !slices.ContainsFunc(s.roster.Nodes, absent) {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}
