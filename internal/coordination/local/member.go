package local

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	maxTransitions = 1000        // maximum number of concurrent state transitions on a worker; each uses a goroutine
	dropRetryDelay = time.Second // delay before a worker retries a failed transition to Dropped; the controller does not retry it
)

// member implements coordination.Member and coordination.Commands.
type member struct {
	*Backend

	id       string
	endpoint coordination.Endpoint
	wake     chan struct{} // signals that the commands may have changed

	// Guarded by Backend.mu.
	states map[route.Partition]string // a partition without an entry is Offline
	busy   map[route.Partition]bool   // a transition is running
	resets map[route.Partition]bool   // the leader has requested the transition from Failed to Offline
}

// Member returns the connection of a worker. address is the base URL of its API, or empty. The worker is live from this
// call until its Run returns, so a controller that starts later does not delay the first assignment. Call Run once.
func (b *Backend) Member(id, address string) coordination.Member {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.serial++
	m := &member{
		Backend: b, id: id, endpoint: coordination.Endpoint{Address: address, Session: "local-" + strconv.Itoa(int(b.serial))},
		wake: make(chan struct{}, 1), states: map[route.Partition]string{}, busy: map[route.Partition]bool{}, resets: map[route.Partition]bool{},
	}
	if b.members[id] == nil {
		b.members[id] = m
		b.reportLocked()
	}
	return m
}

// Status implements coordination.Member.
func (m *member) Status() coordination.Membership {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.members[m.id] != m {
		return coordination.Membership{Reason: "the worker is not running"}
	}
	return coordination.Membership{Session: m.endpoint.Session}
}

// Run implements coordination.Member.
func (m *member) Run(ctx context.Context, h coordination.Handler) error {
	if m.Status().Session == "" {
		return fmt.Errorf("worker ID %q is already in use", m.id)
	}
	var work sync.WaitGroup
	work.Go(func() { _ = h.ServeCommands(ctx, m) }) // Pending never fails, so ServeCommands returns only when ctx ends
	for ctx.Err() == nil {
		d, changed := m.snapshot()
		h.Configure(d.Settings)
		for _, t := range m.plan(d) {
			work.Go(func() { m.apply(ctx, h, t) })
		}
		select {
		case m.wake <- struct{}{}:
		default:
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	work.Wait()
	m.leave(context.WithoutCancel(ctx), h)
	return nil
}

// leave hands the worker's partitions over to the other workers. The last worker skips the handover, because the
// process is stopping. The data path then drains all partitions together, which needs only one commit and can use the
// whole shutdown timeout.
func (m *member) leave(ctx context.Context, h coordination.Handler) {
	b := m.Backend
	b.mu.Lock()
	partitions, last := slices.Collect(maps.Keys(m.states)), len(b.members) == 1
	b.mu.Unlock()
	if !last {
		h.Reset(ctx, partitions)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.members, m.id)
	b.reportLocked()
}

type transition struct {
	partition route.Partition
	from, to  string
}

// plan returns the transitions that can start now, and marks their partitions as busy.
func (m *member) plan(d *data) (plan []transition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	consider := func(p route.Partition) {
		if m.busy[p] || len(m.busy) >= maxTransitions {
			return
		}
		from := cmp.Or(m.states[p], coordination.Offline)
		if to := m.nextLocked(p, from, d.Topics[p.Topic].Assigned[p.Partition]); to != "" {
			m.states[p], m.busy[p] = from, true
			delete(m.resets, p)
			plan = append(plan, transition{p, from, to})
		}
	}
	for p := range m.states {
		consider(p)
	}
	for name, topic := range d.Topics {
		for n, workers := range topic.Assigned {
			if workers[m.id] == coordination.Online {
				consider(route.Partition{Topic: name, Partition: n})
			}
		}
	}
	return plan
}

// nextLocked returns the next state on a partition's path to its assigned state. It returns "" if there is nothing to
// do now.
func (m *member) nextLocked(p route.Partition, from string, assigned map[string]string) string {
	want := assigned[m.id]
	switch {
	case from == coordination.Online && want != coordination.Online, m.resets[p] && from == coordination.Failed:
		return coordination.Offline
	case want == "":
		return coordination.Dropped
	case from != coordination.Offline || want != coordination.Online:
		return ""
	}
	for id, other := range m.members {
		if assigned[id] != coordination.Online && (other.busy[p] || other.states[p] == coordination.Online) {
			return "" // wait until the old owner has stopped the partition
		}
	}
	return coordination.Online
}

// apply runs a transition and records its result.
func (m *member) apply(ctx context.Context, h coordination.Handler, t transition) {
	state := t.to
	if h.Transition(ctx, t.partition, t.from, t.to) != nil {
		state = coordination.Failed
	}
	if state == coordination.Failed && t.to == coordination.Dropped {
		backoff.Sleep(ctx, dropRetryDelay)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.busy, t.partition)
	m.states[t.partition] = state
	if state == coordination.Dropped {
		delete(m.states, t.partition)
	}
	m.scheduleReportLocked()
}

// Changed implements coordination.Commands.
func (m *member) Changed() <-chan struct{} { return m.wake }

// Pending implements coordination.Commands.
func (m *member) Pending(context.Context) ([]coordination.Command, error) {
	d, _ := m.snapshot()
	return slices.Collect(maps.Values(d.commands)), nil
}

// SaveFrom implements coordination.Commands.
func (m *member) SaveFrom(_ context.Context, c *coordination.Command, from control.Epoch) error {
	return m.updateCommand(*c, func(d *data) {
		noted := *c
		noted.From = &from
		d.commands[c.Partition] = noted
	})
}

// Complete implements coordination.Commands.
func (m *member) Complete(_ context.Context, c coordination.Command, reason string) error {
	return m.updateCommand(c, func(d *data) {
		delete(d.commands, c.Partition)
		if reason != "" {
			d.rejections[c.Partition] = rejection{c.String(), reason}
		}
	})
}

// updateCommand applies change if c is still the partition's pending command.
func (m *member) updateCommand(c coordination.Command, change func(d *data)) error {
	return m.update(func(d *data) error {
		if pending, ok := d.commands[c.Partition]; !ok || pending.Version != c.Version {
			return control.ErrConflict
		}
		change(d)
		return nil
	})
}
