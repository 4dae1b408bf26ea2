package helix

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// model is a Handler that records its calls and checks the Handler contract.
type model struct {
	t *testing.T
	// hook, if set, is called in each transition.
	hook func(ctx context.Context, tr Transition) error

	mu        sync.Mutex
	states    map[Partition]State // guarded by mu; actual states
	busy      map[Partition]bool  // guarded by mu
	log       []Transition        // guarded by mu; started transitions, in order
	resets    [][]Partition       // guarded by mu
	suspended int                 // guarded by mu
	resumed   int                 // guarded by mu
}

func newModel(t *testing.T) *model {
	t.Helper()
	return &model{t: t, states: map[Partition]State{}, busy: map[Partition]bool{}}
}

func (m *model) Transition(ctx context.Context, tr Transition) error {
	m.mu.Lock()
	now := m.states[tr.Partition]
	if now == "" {
		now = Offline
	}
	if m.busy[tr.Partition] || now != tr.From {
		m.t.Errorf("%s: unexpected transition from %s to %s (busy: %t, state: %s)", tr.Partition, tr.From, tr.To, m.busy[tr.Partition], now)
	}
	m.busy[tr.Partition] = true
	m.log = append(m.log, tr)
	m.mu.Unlock()
	var err error
	if m.hook != nil {
		err = m.hook(ctx, tr)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.busy[tr.Partition] = false
	switch {
	case err != nil:
		m.states[tr.Partition] = Error
	case tr.To == Dropped:
		delete(m.states, tr.Partition)
	default:
		m.states[tr.Partition] = tr.To
	}
	return err
}

func (m *model) Reset(_ context.Context, partitions []Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range partitions {
		if m.busy[p] {
			m.t.Errorf("%s was reset during a transition", p)
		}
		m.states[p] = Offline
	}
	m.resets = append(m.resets, partitions)
}

func (m *model) Suspend() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspended++
}

func (m *model) Resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.resumed++
}

func (m *model) transitions() []Transition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.log)
}

func (m *model) suspensions() (suspended, resumed int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.suspended, m.resumed
}

func (m *model) resetCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.resets)
}

// member is a participant under test.
type member struct {
	*fixture

	name  string
	model *model
	p     *Participant
	stop  func() error // stops Run and returns its error; may be called more than once
	done  chan struct{}
}

// prepare creates a participant that connects through the proxy, but does not start it.
func (r *fixture) prepare(name string, change ...func(*ParticipantConfig, *ParticipantDeps)) *member {
	r.t.Helper()
	m := &member{fixture: r, name: name, model: newModel(r.t), done: make(chan struct{})}
	cfg := DefaultParticipantConfig()
	cfg.Config, cfg.Instance, cfg.TakeoverGrace = r.proxied(), name, 500*time.Millisecond
	cfg.RetryMin = 0
	deps := ParticipantDeps{Handler: m.model, Log: testLog(r.t), Registerer: prometheus.NewRegistry()}
	for _, c := range change {
		c(&cfg, &deps)
	}
	require.NoError(r.t, cfg.Validate())
	m.p = NewParticipant(cfg, deps)
	return m
}

// run starts Run in the background.
func (m *member) run() {
	ctx, cancel := context.WithCancel(m.t.Context())
	var err error
	go func() {
		defer close(m.done)
		err = m.p.Run(ctx)
	}()
	m.stop = func() error {
		cancel()
		<-m.done
		return err
	}
	m.t.Cleanup(func() { _ = m.stop() })
}

// join starts a participant and waits until it has joined.
func (r *fixture) join(name string, change ...func(*ParticipantConfig, *ParticipantDeps)) *member {
	r.t.Helper()
	m := r.prepare(name, change...)
	m.run()
	m.awaitMember("")
	return m
}

// awaitMember waits until the instance has joined the cluster with a session ID that differs from the argument.
func (m *member) awaitMember(former string) {
	m.t.Helper()
	testkit.Await(m.t, func() error {
		s := m.p.Session()
		if s == nil || s.ID() == former {
			return fmt.Errorf("%s has not joined", m.name)
		}
		return nil
	})
}

// send adds a transition message to the member's queue, as a controller would.
func (m *member) send(resource string, from, to State, partitions ...string) *Message {
	m.t.Helper()
	msg := newTransition(Message{Source: "test", Target: m.name, TargetSession: m.p.Session().ID(), Resource: resource, From: from, To: to, Created: time.Now()}, partitions...)
	m.post(msg)
	return msg
}

func (m *member) post(messages ...*Message) {
	m.t.Helper()
	var ops []Op
	for _, msg := range messages {
		data, err := msg.record().Encode()
		require.NoError(m.t, err)
		ops = append(ops, zkconn.CreateOp(m.cfg.Cluster.message(m.name, msg.ID), data))
	}
	for _, chunk := range zkconn.Chunks(ops, opsPerCommit) {
		require.NoError(m.t, m.session().Multi(m.t.Context(), chunk...))
	}
}

// queue lists the IDs of the member's messages.
func (m *member) queue() []string {
	m.t.Helper()
	names, err := m.session().Children(m.t.Context(), m.cfg.Cluster.messages(m.name), nil)
	require.NoError(m.t, err)
	return names
}

// awaitQueue waits until the queue has exactly n messages.
func (m *member) awaitQueue(n int) {
	m.t.Helper()
	testkit.Await(m.t, func() error {
		if queue := m.queue(); len(queue) != n {
			return fmt.Errorf("%d messages are pending, want %d", len(queue), n)
		}
		return nil
	})
}

// reported returns the member's current states from ZooKeeper.
func (m *member) reported(resource string) map[string]State {
	m.t.Helper()
	states, err := m.admin.CurrentStates(m.t.Context(), m.name, resource)
	require.NoError(m.t, err)
	return states
}

// transition sends one message per partition and waits until all have been processed.
func (m *member) transition(resource string, from, to State, partitions ...string) {
	m.t.Helper()
	for _, p := range partitions {
		m.send(resource, from, to, p)
	}
	m.awaitQueue(0)
}

// all returns a map in which partitions 0 to n-1 have the given state.
func all(n int, state State) map[string]State {
	states := map[string]State{}
	for i := range n {
		states[strconv.Itoa(i)] = state
	}
	return states
}

func numbers(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	return names
}
