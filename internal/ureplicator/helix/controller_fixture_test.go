package helix

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// testController is a running controller and a channel that receives a Leadership each time it becomes the leader.
type testController struct {
	*Controller
	reg   *prometheus.Registry
	terms chan *Leadership
	stop  func()
}

// controller starts a controller that runs until the test ends or stop is called.
func (r *fixture) controller(name string, change ...func(*ControllerConfig)) *testController {
	r.t.Helper()
	cfg := DefaultControllerConfig()
	cfg.Config, cfg.Name, cfg.Debounce, cfg.ViewInterval = r.cfg, name, 2*time.Millisecond, 5*time.Millisecond
	cfg.StaleAfter = time.Hour
	for _, f := range change {
		f(&cfg)
	}
	require.NoError(r.t, cfg.Validate())
	l := &testController{reg: prometheus.NewRegistry(), terms: make(chan *Leadership, 100)}
	l.Controller = NewController(cfg, ControllerDeps{Log: testLog(r.t).Named(name), Registerer: l.reg, Lead: func(ctx context.Context, t *Leadership) error {
		l.terms <- t
		<-ctx.Done()
		return nil
	}})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	l.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(r.t, testkit.Receive(r.t, ended, "the controller did not stop"))
	})
	r.t.Cleanup(l.stop)
	return l
}

// term waits until the controller next becomes the leader, and returns the new Leadership.
func (l *testController) term(t *testing.T) *Leadership {
	t.Helper()
	return testkit.Receive(t, l.terms, "the controller was not elected")
}

// ownerTracker records the transitions and partition owners of all participants in a test.
type ownerTracker struct {
	mu            sync.Mutex
	owners        map[Partition]map[string]bool // guarded by mu
	multiplyOwned []string                      // guarded by mu; partitions that had two owners
	transitions   []string                      // guarded by mu; transitions in order of completion
}

func (s *ownerTracker) log() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.transitions...)
}

// trackingHandler is a Handler that records its transitions in an ownerTracker.
type trackingHandler struct {
	*ownerTracker

	name string
	act  func(context.Context, Transition) error // optional hook that runs in each transition
}

func (a *trackingHandler) Transition(ctx context.Context, t Transition) error {
	if a.act != nil {
		if err := a.act(ctx, t); err != nil {
			return err
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.transitions = append(a.transitions, fmt.Sprintf("%s %v %s>%s", a.name, t.Partition, t.From, t.To))
	a.ownLocked(t.Partition, t.To == Online)
	return nil
}

func (a *trackingHandler) ownLocked(p Partition, owns bool) {
	if a.owners[p] == nil {
		a.owners[p] = map[string]bool{}
	}
	delete(a.owners[p], a.name)
	if !owns {
		return
	}
	a.owners[p][a.name] = true
	if len(a.owners[p]) > 1 {
		a.multiplyOwned = append(a.multiplyOwned, p.String())
	}
}

func (a *trackingHandler) Reset(_ context.Context, partitions []Partition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range partitions {
		a.ownLocked(p, false)
	}
}

func (*trackingHandler) Suspend() {}
func (*trackingHandler) Resume()  {}

func newOwnerTracker() *ownerTracker { return &ownerTracker{owners: map[Partition]map[string]bool{}} }

// startParticipant starts a participant that runs until the test ends or the returned function is called.
func (r *fixture) startParticipant(s *ownerTracker, name string, act func(context.Context, Transition) error, change ...func(*ParticipantConfig)) (leave func()) {
	r.t.Helper()
	cfg := DefaultParticipantConfig()
	cfg.Config, cfg.Instance, cfg.RetryMin = r.cfg, name, 0
	for _, f := range change {
		f(&cfg)
	}
	p := NewParticipant(cfg, ParticipantDeps{
		Handler: &trackingHandler{ownerTracker: s, name: name, act: act}, Log: testLog(r.t), Registerer: prometheus.NewRegistry(),
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	leave = sync.OnceFunc(func() {
		cancel()
		require.NoError(r.t, testkit.Receive(r.t, ended, "the participant did not stop"))
	})
	r.t.Cleanup(leave)
	return leave
}

// fakeInstance is a Helix instance that appears live but runs no participant. The test itself reads the instance's
// messages and writes its current states.
type fakeInstance struct {
	r       *fixture
	name    string
	session *Session
}

func (r *fixture) fakeInstance(name string) *fakeInstance {
	r.t.Helper()
	ctx := r.t.Context()
	if err := r.admin.addInstance(ctx, name); err != nil {
		require.ErrorIs(r.t, err, ErrExists)
	}
	p := &fakeInstance{r: r, name: name, session: r.open(r.cfg)}
	live := NewRecord(name)
	live.Simple[keySessionID], live.Simple[keyHelixVersion] = p.session.ID(), PublishedVersion
	require.NoError(r.t, p.session.CreateEphemeral(ctx, r.cfg.Cluster.liveInstance(name), encoded(r.t, live)))
	return p
}

func encoded(t *testing.T, r *Record) []byte {
	t.Helper()
	data, err := r.Encode()
	require.NoError(t, err)
	return data
}

// queue reads the messages of the instance.
func (p *fakeInstance) queue() []*Message {
	p.r.t.Helper()
	ids, err := p.session.Children(p.r.t.Context(), p.r.cfg.Cluster.messages(p.name), nil)
	require.NoError(p.r.t, err)
	var all []*Message
	for _, id := range ids {
		record, _, err := p.session.GetRecord(p.r.t.Context(), p.r.cfg.Cluster.message(p.name, id), nil)
		if errors.Is(err, ErrNotFound) {
			continue // the controller has deleted the message
		}
		require.NoError(p.r.t, err)
		all = append(all, parseMessage(id, record))
	}
	return all
}

// awaitQueue waits until the queue has exactly n messages.
func (p *fakeInstance) awaitQueue(n int) []*Message {
	p.r.t.Helper()
	var all []*Message
	testkit.Await(p.r.t, func() error {
		if all = p.queue(); len(all) != n {
			return fmt.Errorf("%d messages, want %d", len(all), n)
		}
		return nil
	})
	return all
}

// report writes the instance's current states for a resource.
func (p *fakeInstance) report(resource string, states map[string]State) {
	p.r.t.Helper()
	record := NewRecord(resource)
	record.Simple[keySessionID], record.Simple[keyStateModel] = p.session.ID(), OnlineOffline
	for partition, state := range states {
		record.Map[partition] = map[string]string{keyCurrentState: string(state)}
	}
	require.NoError(p.r.t, p.session.Put(p.r.t.Context(), p.r.cfg.Cluster.currentState(p.name, p.session.ID(), resource), encoded(p.r.t, record)))
}

// finish deletes a message from the queue.
func (p *fakeInstance) finish(m *Message) {
	p.r.t.Helper()
	require.NoError(p.r.t, p.session.Delete(p.r.t.Context(), p.r.cfg.Cluster.message(p.name, m.ID), AnyVersion))
}

// add creates a resource and assigns partition i to owners[i].
func (r *fixture) add(resource string, owners ...string) {
	r.t.Helper()
	is := NewIdealState(resource, len(owners), 1)
	for i, owner := range owners {
		is.Assign(strconv.Itoa(i), owner, Online)
	}
	require.NoError(r.t, r.admin.AddResource(r.t.Context(), is))
}

// assign reassigns partition i of a resource to owners[i]. An empty name unassigns the partition.
func (r *fixture) assign(resource string, owners ...string) {
	r.t.Helper()
	require.NoError(r.t, r.admin.updateIdealState(r.t.Context(), resource, func(is *IdealState) error {
		clear(is.Record.Map)
		for i, owner := range owners {
			if owner != "" {
				is.Assign(strconv.Itoa(i), owner, Online)
			}
		}
		return nil
	}))
}

// view reads an external view as partition → instance → state. It returns nil if the view does not exist.
func (r *fixture) view(resource string) map[string]map[string]string {
	r.t.Helper()
	record, _, err := r.session().GetRecord(r.t.Context(), r.cfg.Cluster.externalView(resource), nil)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	require.NoError(r.t, err)
	return record.Map
}

// awaitView waits until the external view shows each partition i as ONLINE on owners[i], and shows nothing else.
func (r *fixture) awaitView(resource string, owners ...string) {
	r.t.Helper()
	want := map[string]map[string]string{}
	for i, owner := range owners {
		if owner != "" {
			want[strconv.Itoa(i)] = map[string]string{owner: string(Online)}
		}
	}
	r.awaitStates(resource, want)
}

func (r *fixture) awaitStates(resource string, want map[string]map[string]string) {
	r.t.Helper()
	testkit.Await(r.t, func() error {
		got := r.view(resource)
		if fmt.Sprint(got) != fmt.Sprint(want) || (got == nil) != (want == nil) {
			return fmt.Errorf("view of %s is %v, want %v", resource, got, want)
		}
		return nil
	})
}

// awaitEmptyQueues waits until the message queues of the instances are empty.
func (r *fixture) awaitEmptyQueues(instances ...string) {
	r.t.Helper()
	testkit.Await(r.t, func() error {
		for _, instance := range instances {
			ids, err := r.session().Children(r.t.Context(), r.cfg.Cluster.messages(instance), nil)
			if err != nil {
				return err
			}
			if len(ids) > 0 {
				return fmt.Errorf("%s has %d messages", instance, len(ids))
			}
		}
		return nil
	})
}

func (l *testController) count(t *testing.T, name string) float64 {
	t.Helper()
	families, err := l.reg.Gather()
	require.NoError(t, err)
	for _, f := range families {
		if f.GetName() == name {
			m := f.GetMetric()[0]
			return m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	require.Fail(t, "no metric "+name)
	return 0
}

func TestControllerMetricsPassLint(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	newControllerMetrics(reg)
	problems, err := testutil.GatherAndLint(reg)
	require.NoError(t, err)
	require.Empty(t, problems)
}
