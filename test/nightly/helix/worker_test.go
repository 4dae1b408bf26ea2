package helix_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/javahelix"
)

// script controls how a Go participant handles state transitions, and logs them.
type script struct {
	mu    sync.Mutex
	fails map[string]bool          // guarded by mu; by "partition from-to"
	gates map[string]chan struct{} // guarded by mu; closed when the transition may continue
	lines []string                 // guarded by mu; in order: "begin 0 OFFLINE-ONLINE", "end …", "failed …"
}

func newScript() *script { return &script{fails: map[string]bool{}, gates: map[string]chan struct{}{}} }

// run executes one transition.
func (s *script) run(ctx context.Context, partition, from, to string) error {
	key := partition + " " + from + "-" + to
	s.mu.Lock()
	s.lines = append(s.lines, "begin "+key)
	gate := s.gates[key]
	s.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fails[key] {
		s.lines = append(s.lines, "failed "+key)
		return errors.New("injected failure")
	}
	s.lines = append(s.lines, "end "+key)
	return nil
}

// hold blocks a state transition of one partition until the test calls the succeed or fail method for that transition.
func (s *script) hold(partition, from, to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gates[partition+" "+from+"-"+to] = make(chan struct{})
}

// fail makes a transition of one partition fail.
func (s *script) fail(partition, from, to string) { s.set(partition+" "+from+"-"+to, true) }

// succeed undoes an earlier call of the hold or fail method, so that the state transition completes normally.
func (s *script) succeed(partition, from, to string) { s.set(partition+" "+from+"-"+to, false) }

func (s *script) set(key string, fails bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fails[key] = fails
	if gate := s.gates[key]; gate != nil {
		close(gate)
		delete(s.gates, key)
	}
}

// note adds a line to the log.
func (s *script) note(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, line)
}

// log returns the lines logged so far.
func (s *script) log() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lines)
}

// ran returns the transitions started for one partition, such as "OFFLINE-ONLINE".
func (s *script) ran(partition string) []string {
	var ran []string
	for _, line := range s.log() {
		if rest, ok := strings.CutPrefix(line, "begin "+partition+" "); ok {
			ran = append(ran, rest)
		}
	}
	return ran
}

// Transition runs a state transition, which blocks, fails or succeeds as the test has specified.
func (s *script) Transition(ctx context.Context, t helix.Transition) error {
	return s.run(ctx, t.Name, string(t.From), string(t.To))
}

// Reset logs the partitions that are reset.
func (s *script) Reset(_ context.Context, partitions []helix.Partition) {
	for _, p := range partitions {
		s.note("reset " + p.Name)
	}
}

// Suspend does nothing.
func (*script) Suspend() {}

// Resume does nothing.
func (*script) Resume() {}

// worker is a Go participant.
type worker struct {
	*script

	l      *testEnv
	cancel context.CancelFunc
	done   chan error // receives the result of Run and is then closed
}

// worker runs a Go participant in the cluster until the test ends.
func (l *testEnv) worker(instance string) *worker {
	l.Helper()
	return l.workerVia(l.addr, instance, session)
}

// workerVia is like worker, with a custom ZooKeeper address and session timeout.
func (l *testEnv) workerVia(addr, instance string, session time.Duration) *worker {
	l.Helper()
	cfg := helix.DefaultParticipantConfig()
	// Disable the automatic reset of failed replicas, because the tests reset them explicitly.
	cfg.Config, cfg.Instance, cfg.RetryMin = l.config(addr, session), instance, 0
	require.NoError(l, cfg.Validate())
	w := &worker{script: newScript(), l: l, done: make(chan error, 1)}
	p := helix.NewParticipant(cfg, helix.ParticipantDeps{Handler: w.script, Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	ctx, cancel := context.WithCancel(context.WithoutCancel(l.Context()))
	w.cancel = cancel
	go func() {
		w.done <- p.Run(ctx)
		close(w.done)
	}()
	l.Cleanup(w.stop)
	l.Cleanup(func() {
		if l.Failed() {
			l.Logf("Go participant %s: %q", instance, w.log())
		}
	})
	wait(l.T, true, func() bool { return p.Session() != nil }, "the Go participant did not join")
	return w
}

// stop shuts down the participant gracefully. It is idempotent.
func (w *worker) stop() {
	w.l.Helper()
	w.cancel()
	require.NoError(w.l, <-w.done)
}

// until waits for a line in the log.
func (w *worker) until(line string) {
	w.l.Helper()
	wait(w.l.T, true, func() bool { return slices.Contains(w.log(), line) }, line)
}

// javaLog returns a Java participant's transitions in the format of script.log.
func javaLog(p *javahelix.Participant) []string {
	var lines []string
	for _, tr := range p.Transitions() {
		lines = append(lines, tr.Phase+" "+tr.Partition+" "+tr.From+"-"+tr.To)
	}
	return lines
}
