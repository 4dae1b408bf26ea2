package coordination

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// member implements Member and Commands.
type member struct {
	*RouteClient

	partitions      *partitions
	running         atomic.Bool
	commandsChanged chan struct{}
}

// Member returns the connection of the node's worker to the route. Call its Run method once.
func (r *RouteClient) Member() Member {
	return &member{
		RouteClient:     r,
		partitions:      newPartitions(r.node.cfg.ID, r.node.session),
		commandsChanged: make(chan struct{}, 1),
	}
}

// HoldUntil keeps the worker of a leading node from starting partitions until the node's controller closes elected. A
// worker that restarts with the same ID would otherwise follow an outdated assignment. Call it before Member.Run.
func (r *RouteClient) HoldUntil(elected <-chan struct{}) { r.elected = elected }

// Status implements Member.
func (m *member) Status() Membership {
	var membership Membership
	if s, _ := m.snapshot(); m.running.Load() && m.joined(s) {
		membership.Session = m.node.session
	} else {
		membership.Reason = "the worker has not joined the deployment"
	}
	if err := m.node.Problem(); err != nil {
		membership.Reason = err.Error()
	}
	return membership
}

// joined reports whether the other nodes see this worker as live.
func (m *member) joined(s *snapshot) bool {
	return s.roster.has(m.node.session) && s.sessions[m.node.cfg.ID] == m.node.session
}

// Run implements Member.
func (m *member) Run(ctx context.Context, handler Handler) error {
	m.node.Join()
	m.running.Store(true)
	defer m.running.Store(false)
	session, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() {
		for handler.ServeCommands(session, m) != nil && backoff.Sleep(session, retryDelay) {
			backoff.Wake(m.commandsChanged)
		}
	})
	work.Go(func() { m.report(session) })
	err := m.follow(session, handler, &work)
	cancel()
	work.Wait()
	m.leave(context.WithoutCancel(ctx), handler)
	return err
}

// follow starts transitions until ctx ends or the node is refused. A worker that has joined once keeps following the
// settings and the assignment, also while the roster omits it, because it may still run partitions.
func (m *member) follow(ctx context.Context, h Handler, work *sync.WaitGroup) error {
	elected := m.elected // nil once it is closed
	following := false
	for ctx.Err() == nil {
		status, nodeChanged := m.node.snapshot()
		if status.refused != nil {
			return status.refused
		}
		s, changed := m.snapshot()
		mayStart := m.joined(s) && (elected == nil || !m.node.leads(status))
		following = following || mayStart
		if following {
			h.Configure(s.Settings)
			for _, t := range m.partitions.plan(s, mayStart) {
				work.Go(func() { m.apply(ctx, h, t) })
			}
			backoff.Wake(m.commandsChanged)
		}
		select {
		case <-changed:
		case <-nodeChanged:
		case <-elected:
			elected = nil
		case <-m.partitions.finished:
			backoff.Sleep(ctx, m.settleTime())
		case <-ctx.Done():
		}
	}
	return nil
}

func (m *member) apply(ctx context.Context, h Handler, t transition) {
	err := h.Transition(ctx, t.partition, t.from, t.to)
	if err != nil && t.to == Dropped {
		backoff.Sleep(ctx, retryDelay)
	}
	m.partitions.finish(t, err)
}

// report keeps the worker's stored records equal to its actual state. It compares both after every change, so it
// also repairs records that an earlier process with the same ID has left, or that the leader has deleted.
func (m *member) report(ctx context.Context) {
	for ctx.Err() == nil {
		s, changed := m.snapshot()
		if s.roster.has(m.node.session) {
			if err := m.publish(ctx); err != nil && ctx.Err() == nil {
				m.log.Warn("failed to report the partition states; retrying", "error", err)
				backoff.Sleep(ctx, retryDelay)
				continue
			}
		}
		select {
		case <-changed:
		case <-m.partitions.unreported:
		case <-ctx.Done():
		}
		backoff.Sleep(ctx, m.settleTime())
	}
}

func (m *member) publish(ctx context.Context) error {
	id := m.node.cfg.ID
	session := m.node.session
	current := m.refresh()
	views, intents := m.partitions.views()
	records := map[string][]byte{}
	if current.sessions[id] != session {
		records[keyWorker+id] = encode(storedWorker{Session: session})
	}
	for topic, states := range views {
		stored := current.views[topic][id]
		if stored.Session != session || !maps.EqualFunc(stored.States, states, slices.Equal) {
			records[keyView+topic+"/"+id] = encode(storedView{Session: session, States: states})
		}
	}
	for topic, stored := range current.views {
		if _, ok := stored[id]; ok && views[topic] == nil {
			records[keyView+topic+"/"+id] = nil
		}
	}
	for topic, resets := range current.resets {
		if partitions, ok := resets[id]; ok {
			m.partitions.reset(topic, partitions)
			records[keyReset+topic+"/"+id] = nil
		}
	}
	if err := m.put(ctx, records); err != nil {
		return err
	}
	m.partitions.confirm(intents, m.refresh())
	return nil
}

// leave drains the worker's partitions and then notifies the other nodes. The last worker skips the handover, because the
// process is stopping and the data path then drains all partitions with a single commit. Its partition states stay until
// RouteClient.Close, so that no other route takes the topics over during that drain.
func (m *member) leave(ctx context.Context, handler Handler) {
	current := m.refresh()
	id := m.node.cfg.ID
	if !m.joined(current) {
		return
	}
	records := map[string][]byte{}
	left := map[string][]byte{keyWorker + id: encode(storedWorker{})}
	for _, key := range current.keysOfWorker(id) {
		records[key] = nil
	}
	maps.Copy(records, left)
	put := func(records map[string][]byte) error {
		ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
		defer cancel()
		err := m.put(ctx, records)
		if err != nil {
			m.log.Warn("failed to record that the worker has left; its partitions move when it leaves the group",
				"error", err)
		}
		return err
	}
	otherLiveWorker := func(w Worker) bool { return w.Live && w.ID != id }
	if slices.ContainsFunc(slices.Collect(maps.Values(current.Workers)), otherLiveWorker) {
		handler.Reset(ctx, m.partitions.all())
		_ = put(records) // put has logged the error
	} else if put(left) == nil {
		m.drained.Store(new(func() { _ = put(records) }))
	}
}

// Changed implements Commands.
func (m *member) Changed() <-chan struct{} { return m.commandsChanged }

// Pending implements Commands.
func (m *member) Pending(ctx context.Context) ([]Command, error) {
	s, _ := m.snapshot()
	if len(s.pendingCommands()) == 0 {
		return nil, nil
	}
	s, err := m.sync(ctx) // another worker may already have executed a command
	if err != nil {
		return nil, err
	}
	return s.pendingCommands(), nil
}

func (s *snapshot) pendingCommands() (all []Command) {
	for p, stored := range s.commands {
		if c, ok := stored.pending(); ok {
			all = append(all, Command{Command: c, Partition: p, Version: stored.Version})
		}
	}
	return all
}

// SaveFrom implements Commands.
func (m *member) SaveFrom(ctx context.Context, c *Command, from route.ProducerEpoch) error {
	return m.updateCommand(ctx, c.Partition, c.Version, func(stored *storedCommand) {
		route.Command{To: c.To, From: &from}.Write(stored.Fields)
	})
}

// Complete implements Commands.
func (m *member) Complete(ctx context.Context, c Command, rejection string) error {
	return m.updateCommand(ctx, c.Partition, c.Version, func(stored *storedCommand) {
		stored.Done = true
		stored.Rejection = rejection
	})
}

func (m *member) updateCommand(ctx context.Context, p route.Partition, version int32, change func(*storedCommand)) error {
	keys := []string{commandKey(p)}
	return update(ctx, m.RouteClient, keys, func(_ string, stored *storedCommand) (*storedCommand, error) {
		if _, pending := stored.pending(); !pending || stored.Version != version {
			return nil, route.ErrConflict
		}
		change(stored)
		return stored, nil
	})
}
