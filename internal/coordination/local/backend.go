package local

import (
	"context"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// reportDelay is how long the backend collects finished partition state transitions before it publishes them in one
// snapshot. With a snapshot for each transition, starting n partitions would take O(n²) time.
const reportDelay = 10 * time.Millisecond

// Backend holds the coordination state of one route. It does not need to be closed.
type Backend struct {
	leading chan struct{} // a lock that the leading controller holds

	mu        sync.Mutex
	files     *files
	data      *data
	changed   chan struct{} // closed and replaced whenever the field data is replaced
	leader    coordination.Leader
	members   map[string]*member // the live workers
	serial    int32              // the last number that was used as a session ID or a command version
	reporting bool               // a snapshot of the workers' partition states is already scheduled
}

// data is an immutable snapshot of the coordination state, except for the partition states of the workers.
type data struct {
	coordination.State

	commands   map[route.Partition]coordination.Command
	rejections map[route.Partition]rejection
	route      coordination.Route
}

// rejection records why a worker rejected the latest command for a partition.
type rejection struct{ command, reason string }

// Open reads the files in the state directory. An unreadable file is an error, because the file may record that a topic
// is paused and must not be copied. If dir is empty, nothing is read or stored.
func Open(dir string) (*Backend, error) {
	d := &data{
		State: coordination.State{
			Topics: map[string]coordination.Topic{}, Workers: map[string]coordination.Worker{}, Balancing: true,
			Excluded: map[string]bool{}, Pins: map[route.Partition]string{}, Settings: map[string]control.Topic{},
		},
		commands:   map[route.Partition]coordination.Command{},
		rejections: map[route.Partition]rejection{},
	}
	stored, err := load(dir, d)
	if err != nil {
		return nil, err
	}
	return &Backend{
		leading: make(chan struct{}, 1), files: stored, data: d, changed: make(chan struct{}), members: map[string]*member{},
	}, nil
}

// snapshot returns the current data, and a channel that is closed when it is replaced.
func (b *Backend) snapshot() (*data, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data, b.changed
}

// update applies the function change to a copy of the data, stores the copy and publishes it. If update returns an
// error, the data is unchanged.
func (b *Backend) update(change func(d *data) error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	d := *b.data
	d.Topics, d.Workers, d.Excluded = maps.Clone(d.Topics), maps.Clone(d.Workers), maps.Clone(d.Excluded)
	d.Pins, d.Settings = maps.Clone(d.Pins), maps.Clone(d.Settings)
	d.commands, d.rejections, d.route.Topics = maps.Clone(d.commands), maps.Clone(d.rejections), maps.Clone(d.route.Topics)
	if err := change(&d); err != nil {
		return err
	}
	if err := b.files.save(&d); err != nil {
		return err
	}
	b.publishLocked(&d)
	return nil
}

func (b *Backend) publishLocked(d *data) {
	b.data = d
	close(b.changed)
	b.changed = make(chan struct{})
}

// reportLocked publishes which workers are live, and the states of their partitions.
func (b *Backend) reportLocked() {
	d := *b.data
	d.Workers, d.Views = maps.Clone(d.Workers), map[string]coordination.Assignment{}
	for id, w := range d.Workers {
		w.Live = false
		d.Workers[id] = w
	}
	for id, m := range b.members {
		d.Workers[id] = coordination.Worker{ID: id, Live: true, Draining: d.Workers[id].Draining}
		for p, state := range m.states {
			if d.Views[p.Topic] == nil {
				d.Views[p.Topic] = coordination.Assignment{}
			}
			view := d.Views[p.Topic]
			if view[p.Partition] == nil {
				view[p.Partition] = map[string]string{}
			}
			view[p.Partition][id] = state
		}
	}
	b.publishLocked(&d)
}

// scheduleReportLocked calls reportLocked after reportDelay.
func (b *Backend) scheduleReportLocked() {
	if b.reporting {
		return
	}
	b.reporting = true
	time.AfterFunc(reportDelay, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.reporting = false
		b.reportLocked()
	})
}

// UpdateRoute implements coordination.RouteStore.
func (b *Backend) UpdateRoute(_ context.Context, change func(*coordination.Route) error) error {
	return b.update(func(d *data) error { return change(&d.route) })
}

// RouteLocation implements coordination.RouteStore.
func (b *Backend) RouteLocation() string { return "the file " + filepath.Join(b.files.dir, routeFile) }

// Coordinator returns the connection of a controller. address is the base URL of its API.
func (b *Backend) Coordinator(id, address string) coordination.Coordinator {
	return &coordinator{Backend: b, self: coordination.Leader{ID: id, Address: address}}
}

type coordinator struct {
	*Backend

	self coordination.Leader
}

// Campaign implements coordination.Coordinator.
func (c *coordinator) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	b := c.Backend
	select {
	case b.leading <- struct{}{}:
		defer func() { <-b.leading }()
	case <-ctx.Done():
		return nil
	}
	b.setLeader(c.self)
	defer b.setLeader(coordination.Leader{})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return lead(ctx, &term{backend: b, over: ctx.Done()})
}

func (b *Backend) setLeader(leader coordination.Leader) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader = leader
}

// Leader implements coordination.Coordinator.
func (c *coordinator) Leader(context.Context) (coordination.Leader, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader, nil
}

// Workers implements coordination.Coordinator.
func (c *coordinator) Workers(context.Context) (map[string]coordination.Endpoint, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	endpoints := map[string]coordination.Endpoint{}
	for id, m := range c.members {
		if m.endpoint.Address != "" {
			endpoints[id] = m.endpoint
		}
	}
	return endpoints, nil
}
