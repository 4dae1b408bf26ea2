package cli

import (
	"context"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/test/kit/apitest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fakeOperator implements the topic and partition commands in memory.
type fakeOperator struct {
	mu       sync.Mutex
	topics   map[string]int32 // partition count of each mirrored topic
	settings map[string]route.TopicSettings
	resets   map[route.Partition]route.OffsetSpec
	retried  map[route.Partition]bool
	// log receives the offset reset events that the connector would emit. It is nil if the test simulates a separate
	// worker that emits them.
	log    *events.Log
	mirror api.Mirror // nil means a mirror without partitions
}

func newFakeOperator() fakeOperator {
	return fakeOperator{
		topics: map[string]int32{"orders": 4}, settings: map[string]route.TopicSettings{}, resets: map[route.Partition]route.OffsetSpec{},
		retried: map[route.Partition]bool{},
	}
}

// checkExists returns an error if the partition is not mirrored.
func (f *fakeOperator) checkExists(p route.Partition) error {
	if p.Partition >= f.topics[p.Topic] {
		return fmt.Errorf("%w: partition %q is not known", route.ErrNotFound, p)
	}
	return nil
}

func (f *fakeOperator) configure(topic string, change func(*route.TopicSettings)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.topics[topic]; !ok {
		return fmt.Errorf("%w: topic %q is not known", route.ErrNotFound, topic)
	}
	t := f.settings[topic].Clone()
	change(&t)
	f.settings[topic] = t
	return nil
}

func (f *fakeOperator) configurePart(p route.Partition, change func(*route.Settings)) error {
	if err := f.checkExists(p); err != nil {
		return err
	}
	return f.configure(p.Topic, func(t *route.TopicSettings) {
		own := t.Partitions[p.Partition]
		change(&own)
		t.Set(p.Partition, own)
	})
}

func (f *fakeOperator) PauseTopic(_ context.Context, topic string, on bool) error {
	return f.configure(topic, func(t *route.TopicSettings) { t.Paused = on })
}

func (f *fakeOperator) LimitTopic(_ context.Context, topic string, l route.Limits) error {
	return f.configure(topic, func(t *route.TopicSettings) { t.Limits = l })
}

func (f *fakeOperator) PausePartition(_ context.Context, p route.Partition, on bool) error {
	return f.configurePart(p, func(s *route.Settings) { s.Paused = on })
}

func (f *fakeOperator) LimitPartition(_ context.Context, p route.Partition, l route.Limits) error {
	return f.configurePart(p, func(s *route.Settings) { s.Limits = l })
}

func (*fakeOperator) RetryDeadLetters(_ context.Context, topic string) (api.DeadLetters, error) {
	if topic != "orders" {
		return api.DeadLetters{}, fmt.Errorf("%w: there is no such dead-letter topic: %s.dead-letter", route.ErrNotFound, topic)
	}
	return api.DeadLetters{Topic: topic, DeadLetterTopic: topic + ".dead-letter", Replayed: 3, Rejected: 1}, nil
}

func (*fakeOperator) DeadLetters(_ context.Context, topic string) ([]deadletter.Letter, error) {
	if topic != "orders" {
		return nil, fmt.Errorf("%w: there is no such dead-letter topic: %s.dead-letter", route.ErrNotFound, topic)
	}
	return []deadletter.Letter{{
		DeadLetterTopic: topic + ".dead-letter", DeadLetterOffset: 4, Topic: topic, Partition: 3, Offset: 1006, TargetTopic: topic, TargetPartition: 3,
		Reason: "oversized: MESSAGE_TOO_LARGE", Time: time.Unix(1_700_000_000, 0).UTC(), Bytes: 1_500_000,
	}}, nil
}

func (f *fakeOperator) Reset(_ context.Context, p route.Partition, to route.OffsetSpec) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.checkExists(p); err != nil {
		return err
	}
	f.resets[p] = to
	if f.log != nil {
		f.log.Emit(events.Of(p, events.CheckpointOverridden, events.Warning, "offset reset by an operator").Range(120, 120).
			Because("reset to " + to.String() + "; it was 5000"))
		if to.IsTarget() {
			f.log.Emit(events.Of(p, events.DuplicatesPossible, events.Warning, "some records are stored twice"))
		}
	}
	return nil
}

func (f *fakeOperator) Retry(_ context.Context, p route.Partition) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.retried[p] = true
	return f.checkExists(p)
}

// unimplementedAdmin provides the api.Admin methods that a fake does not implement. Calling them panics.
type unimplementedAdmin struct{ api.Admin }

// fakeCluster is an in-memory cluster of workers. It implements only the methods that the tests need.
type fakeCluster struct {
	unimplementedAdmin
	fakeOperator

	source  map[string]int32 // partition count of each source topic
	pins    map[route.Partition]string
	drained map[string]bool // has an entry for every worker
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{
		fakeOperator: newFakeOperator(), source: map[string]int32{"orders": 4, "audit": 3},
		pins: map[route.Partition]string{}, drained: map[string]bool{"mirror-1": false, "mirror-2": false},
	}
}

func (f *fakeCluster) Topics() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.topics))
}

func (f *fakeCluster) Topic(name string) (coordination.Topic, coordination.Assignment, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, ok := f.topics[name]
	if !ok {
		return coordination.Topic{}, nil, &route.NotFoundError{What: "topic", Name: name}
	}
	return coordination.Topic{Partitions: n}, nil, nil
}

func (f *fakeCluster) Add(_ context.Context, topic string, partitions int32) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.topics[topic]; ok {
		return fmt.Errorf("%w: topic %q is mirrored already", route.ErrExists, topic)
	}
	f.topics[topic] = partitions
	return nil
}

func (f *fakeCluster) AddFromSource(ctx context.Context, topic string) (int32, error) {
	n, err := f.InSource(ctx, topic)
	if err != nil {
		return 0, err
	}
	return n, f.Add(ctx, topic, n)
}

func (f *fakeCluster) InSource(_ context.Context, topic string) (int32, error) {
	n, ok := f.source[topic]
	if !ok {
		return 0, fmt.Errorf("%w: topic %q does not exist in the source cluster", route.ErrAbsent, topic)
	}
	return n, nil
}

func (f *fakeCluster) Expand(_ context.Context, topic string, partitions int32) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.topics[topic] = partitions
	return nil
}

func (f *fakeCluster) Delete(_ context.Context, topic string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.topics[topic]; !ok {
		return fmt.Errorf("%w: topic %q is not known", route.ErrNotFound, topic)
	}
	delete(f.topics, topic)
	return nil
}

func (f *fakeCluster) Loads() []controller.Load {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []controller.Load
	for _, id := range slices.Sorted(maps.Keys(f.drained)) {
		p := route.Partition{Topic: "orders", Partition: int32(len(out))}
		out = append(out, controller.Load{
			ID: id, Live: true, Draining: f.drained[id], Partitions: []route.Partition{p},
			Rate: controller.Rate{Bytes: 2e6, Messages: 1500},
		})
	}
	return out
}

func (f *fakeCluster) Drain(_ context.Context, worker string, on bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.drained[worker]; !ok {
		return fmt.Errorf("%w: worker %q is not known", route.ErrNotFound, worker)
	}
	f.drained[worker] = on
	return nil
}

func (f *fakeCluster) Move(_ context.Context, p route.Partition, worker string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.checkExists(p); err != nil {
		return err
	}
	if _, ok := f.drained[worker]; !ok && worker != "" {
		return fmt.Errorf("%w: worker %q is not known", route.ErrNotFound, worker)
	}
	f.pins[p] = worker
	return nil
}

func (f *fakeCluster) Backup(context.Context) (state.Snapshot, error) {
	saved := state.Snapshot{Version: format.Version, Format: format.Current}
	for _, name := range f.Topics() {
		saved.Topics = append(saved.Topics, state.Topic{Topic: name, Partitions: f.topics[name]})
	}
	return saved, nil
}

func (f *fakeCluster) Restore(_ context.Context, saved state.Snapshot) (result backup.Restored, _ error) {
	if saved.Version != 1 {
		return result, fmt.Errorf("%w: v: %d: must be 1", route.ErrInvalid, saved.Version)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, topic := range saved.Topics {
		f.topics[topic.Topic] = topic.Partitions
	}
	return result, nil
}

// operatorOnly is a leader that supports only the commands of a fakeOperator.
type operatorOnly struct {
	unimplementedAdmin
	*fakeOperator
}

func (o operatorOnly) Admin() (api.Admin, bool) { return o, true }
func (operatorOnly) Leader(context.Context) coordination.Leader {
	return coordination.Leader{ID: "w1", Address: ""}
}
func (operatorOnly) Loads() []controller.Load { return nil }

func (operatorOnly) Backup(context.Context) (state.Snapshot, error) {
	return state.Snapshot{Version: format.Version}, nil
}

// leadership is one controller's view of the leader election.
type leadership struct {
	fleet  *fakeCluster // nil if another controller is the leader
	leader string       // the leader's address
}

func (l leadership) Admin() (api.Admin, bool) { return l.fleet, l.fleet != nil }
func (l leadership) Leader(context.Context) coordination.Leader {
	return coordination.Leader{ID: "c1", Address: l.leader}
}

// apiOf returns a real API server for a process role. The backend argument is a value of type leadership, a
// *fakeOperator or nil.
func apiOf(t *testing.T, role string, backend any, change ...func(*api.Config)) *api.Server {
	t.Helper()
	return apiAt(t, "", role, backend, change...)
}

// apiAt is like apiOf, for a cluster member that publishes its address.
func apiAt(t *testing.T, address, role string, backend any, change ...func(*api.Config)) *api.Server {
	t.Helper()
	r := route.Route{Source: "a", Target: "b", Instance: "1"}
	reg := prometheus.NewRegistry()
	log := events.NewLog(r, "w1", 100, hclog.NewNullLogger(), reg)
	cfg := api.DefaultConfig()
	cfg.LeaderTimeout = testkit.Timeout
	for _, f := range change {
		f(&cfg)
	}
	deps := api.RouteDeps{
		Log: hclog.NewNullLogger(), Mirror: &fakeMirror{}, Events: log, Registry: reg,
		Identity: api.Identity{Role: role, Version: "v1", Worker: "w1", Route: r, Started: time.Now()},
	}
	switch b := backend.(type) {
	case leadership:
		deps.Leadership, deps.DeadLetters = b, b.fleet
	case *fakeOperator:
		b.log, deps.Leadership, deps.DeadLetters = log, operatorOnly{fakeOperator: b}, b
		if b.mirror != nil {
			deps.Mirror = b.mirror
		}
	}
	server := apitest.NewMember(t, cfg, deps, address, nil)
	return server
}

// serve starts an HTTP server for a handler and returns its URL.
func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	web := httptest.NewServer(h)
	t.Cleanup(web.Close)
	return web.URL
}

// caFileOf writes the certificate of a TLS server to a file and returns the path.
func caFileOf(t *testing.T, s *httptest.Server) string {
	t.Helper()
	return writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
}

func (f *fakeCluster) LiveWorkers() (ids []string) {
	for _, l := range f.Loads() {
		if l.Live {
			ids = append(ids, l.ID)
		}
	}
	return ids
}

func (operatorOnly) LiveWorkers() []string { return nil }
