package gateway_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/test/harness"
	st "github.com/causeway-mirror/causeway/test/switchtest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

var timed = flag.Bool("timed", false, "fail if hostile callers double the duration of a cutover; needs an idle machine")

// gatewayMemory is low, so that the attacks exceed every budget.
const gatewayMemory = 96 << 20

// caller is a kind of hostile caller.
type caller struct {
	name  string
	start func(*securedSite, *attack)
	// The operator may accept these codes, and no others.
	inSwitch, inFailover []string
}

func hostileCallers() []caller {
	ofClients := []string{"open_transaction", "transaction_stalled", "group_keeps_partitions", "group_bypasses_gateway"}
	ofGateways := []string{"gateway_unresponsive", "gateway_misconfigured"}
	return []caller{
		{name: "nobody", start: func(*securedSite, *attack) {}},
		{name: "anonymous", start: attackAnonymously},
		{name: "viewer", start: attackAsViewer},
		{name: "client_without_acls", start: attackWithoutACLs},
		{name: "client_with_acls", start: attackWithACLs, inSwitch: ofClients},
		{name: "gateway", start: attackAsGateway, inSwitch: ofGateways, inFailover: ofGateways},
	}
}

// TestHostileCallersCannotStopACutover switches there and back and then fails over, once for each kind of caller. The
// well-behaved clients must lose and repeat nothing in the switches, and the gateways must stay within their memory limit.
func TestHostileCallersCannotStopACutover(t *testing.T) {
	testkit.Alone(t)
	testkit.LongOnly(t)

	var usualSwitch, usualFailover time.Duration
	for i, hostile := range hostileCallers() {
		t.Run(hostile.name, func(t *testing.T) {
			s := newAttackedSite(t)
			there := s.switchUnderAttack(hostile)
			back := s.switchUnderAttack(hostile)
			s.judge()
			failover := s.failOverUnderAttack(hostile)
			s.judge()

			var peak int
			for _, g := range s.Gateways {
				peak = max(peak, harness.PeakMemoryOf(t, g.Pid()))
			}
			t.Logf("RESULT %s: switches %.2f s and %.2f s, failover %.2f s, gateway memory %d of %d MiB",
				hostile.name, there.Seconds(), back.Seconds(), failover.Seconds(), peak>>20, gatewayMemory>>20)
			require.LessOrEqual(t, peak, gatewayMemory)

			if i == 0 {
				usualSwitch = (there + back) / 2
				usualFailover = failover
			}
			if *timed {
				require.LessOrEqual(t, (there+back)/2, 2*usualSwitch)
				require.LessOrEqual(t, failover, 2*usualFailover)
			}
		})
	}
}

// attackedSite is a secured site with well-behaved clients, and with users for hostile clients.
type attackedSite struct{ *securedSite }

func newAttackedSite(t *testing.T) attackedSite {
	t.Helper()
	s := newSecuredSite(t)
	s.begin("start")
	member := s.newClient(st.Franz, st.Cooperative, "")
	others := []*st.Client{
		s.newClient(st.Franz, st.Idempotent, ""),
		s.newClient(st.Franz, st.Transactional, ""),
		s.newClient(st.Franz, st.Manual, ""),
		s.newClient(st.Librdkafka, st.Idempotent, ""),
	}
	s.enroll(append(others, member)...)
	addHostileUsers(s)

	// The broker's proxy runs in this process, where the goroutines of an attack would delay it.
	s.startCauseway(s.active.Bootstrap()[0], "--memory", fmt.Sprint(gatewayMemory>>20, "MiB"))
	s.start(member)
	s.awaitStableGroups()
	s.start(others...)
	s.awaitProgress()
	return attackedSite{s}
}

func (s attackedSite) switchUnderAttack(hostile caller) time.Duration {
	running := s.startAttack(hostile)
	s.begin(actSwitch)
	return s.cutOver(running, hostile.inSwitch, "promote", "--reverse", "--to", s.standbyName())
}

func (s attackedSite) failOverUnderAttack(hostile caller) time.Duration {
	running := s.startAttack(hostile)
	s.begin(actFailover)
	s.killSource()
	took := s.cutOver(running, hostile.inFailover, "failover", "--to", s.standbyName())
	s.recoveredAt = time.Now()
	return took
}

// startAttack returns when every part of the attack has reached its target, and the well-behaved clients still work.
func (s attackedSite) startAttack(hostile caller) *attack {
	s.awaitNoBlocker(acceptFlags(hostile.inSwitch)...)
	s.begin("attack")
	running := newAttack(s.t)
	hostile.start(s.securedSite, running)
	running.awaitEffect()
	testkit.Sleep(s.t.Context(), 6*time.Second) // more than the interval of the surveys, and the timeout of a gateway
	s.awaitEvents()
	return running
}

// cutOver returns the duration of a command, and then ends the attack.
func (s attackedSite) cutOver(running *attack, accepted []string, command ...string) time.Duration {
	var plan cutover.Plan
	began := time.Now()
	err := s.command(&plan, slices.Concat(command, acceptFlags(accepted), []string{"--yes"})...)
	took := time.Since(began)
	require.NoError(s.t, err)

	s.follow(&plan)
	s.awaitEvents()
	running.stop()
	s.awaitProgress()
	s.awaitStableGroups()
	s.awaitProgress()
	return took - timeToReverse(&plan)
}

// timeToReverse returns the duration of the steps that only start the opposite direction. They would hide a delay of the
// switch itself.
func timeToReverse(plan *cutover.Plan) (total time.Duration) {
	previous := plan.Started
	for _, step := range plan.Steps {
		if step.Name == "prepare" || step.Name == "offsets" || step.Name == "start" {
			total += step.Finished.Sub(previous)
		}
		previous = step.Finished
	}
	return total
}

// awaitEvents waits for progress in the topic that has no transactions. In the other topic, a hostile transaction stops the
// consumers, with or without a gateway.
func (s attackedSite) awaitEvents() {
	require.NoError(s.t, s.apps.AwaitProgress(s.t.Context(), named(s.running, "idempotent|cooperative|manual")))
}

func acceptFlags(codes []string) (flags []string) {
	for _, code := range codes {
		flags = append(flags, "--accept", code)
	}
	return flags
}

// attack runs the goroutines of a hostile caller.
type attack struct {
	t       *testing.T
	stopped chan struct{}
	stop    func()
	running sync.WaitGroup
	effects map[string]*atomic.Int64 // by part: how often it has reached its target
}

func newAttack(t *testing.T) *attack {
	t.Helper()
	a := &attack{t: t, stopped: make(chan struct{}), effects: map[string]*atomic.Int64{}}
	a.stop = sync.OnceFunc(func() {
		close(a.stopped)
		a.running.Wait()
		counts := map[string]int64{}
		for part, count := range a.effects {
			counts[part] = count.Load()
		}
		t.Log("attempts that reached the target:", counts)
	})
	t.Cleanup(a.stop)
	return a
}

// attempt is one try of a part of an attack. It calls reached when the target has received its input.
type attempt func(ctx context.Context, reached func())

// attemptInterval limits the rate of each part to 100 attempts per second. The attacker shares the machine with its
// targets, so a higher rate would measure the attacker's own CPU time.
const attemptInterval = 10 * time.Millisecond

// repeat runs a number of concurrent attempts, and replaces each attempt that ends.
func (a *attack) repeat(part string, concurrent int, try attempt) {
	count := new(atomic.Int64)
	a.effects[part] = count
	ctx, cancel := context.WithCancel(a.t.Context())
	turns := time.NewTicker(attemptInterval)
	a.running.Go(func() {
		<-a.stopped
		cancel()
		turns.Stop()
	})

	for range concurrent {
		a.running.Go(func() {
			for ctx.Err() == nil {
				own, end := context.WithCancel(ctx)
				try(own, func() { count.Add(1) })
				end()
				select {
				case <-turns.C:
				case <-ctx.Done():
				}
			}
		})
	}
}

// awaitEffect fails the test if a part does not reach its target. Such a part would prove nothing.
func (a *attack) awaitEffect() {
	for _, part := range slices.Sorted(maps.Keys(a.effects)) {
		testkit.AwaitTrue(a.t, func() bool { return a.effects[part].Load() > 0 }, "%s: no attempt has reached the target", part)
	}
}
