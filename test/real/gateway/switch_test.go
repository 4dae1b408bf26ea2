package gateway_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var (
	switchCount   = flag.Int("switches", 20, "even number of planned switches")
	clientPattern = flag.String("clients", "", "regular expression for LIBRARY-KIND (default: all)")
)

const (
	actSwitch   = "switch"
	actFailover = "failover"
)

// TestRunningClientsMove moves all clients to the other cluster and back, kills the source, and fails over.
func TestRunningClientsMove(t *testing.T) {
	testkit.Alone(t) // four brokers and dozens of clients with default timeouts
	testkit.LongOnly(t)
	switches := *switchCount
	pattern := cmp.Or(*clientPattern, ".")
	require.Zero(t, switches%2, "the failover needs the clients on the source, because the target has the mirror's state")
	for _, variant := range []string{"planned", "faults"} {
		t.Run(variant, func(t *testing.T) {
			s := newSite(t)
			s.begin("start")
			s.startApplications(pattern)
			s.awaitReady()
			s.requireUnusedStandby()
			s.thereAndBack()
			for s.generation < switches {
				s.awaitReady()
				if variant == "faults" {
					s.promoteWithFault()
				} else {
					s.promote(actSwitch)
				}
			}
			s.judge()
			s.failOver()
			s.leaveGateway()
			s.judge()
		})
	}
}

// standbyName returns the destination of the next switch.
func (s *site) standbyName() string { return []string{"target", "source"}[s.generation%2] }

// awaitReady waits until the dry run has no blocker, and requires that it lists every client.
func (s *site) awaitReady() {
	s.t.Helper()
	report := s.awaitNoBlocker()
	require.Len(s.t, report.Gateways, len(s.Gateways))
	for _, c := range s.running {
		listed := slices.ContainsFunc(report.Clients, func(m clientswitch.Move) bool { return m.ClientID == c.Name })
		require.True(s.t, listed || c.Kind == st.Streams, "the dry run lacks %s", c.Name) // Streams extends its client IDs
	}
}

// awaitNoBlocker returns the first dry run of the next switch that has no blocker.
func (s *site) awaitNoBlocker(flags ...string) *cutover.Plan {
	s.t.Helper()
	command := append([]string{"promote", "--reverse", "--to", s.standbyName(), "--dry-run"}, flags...)
	var report cutover.Plan
	testkit.Await(s.t, func() error {
		err := s.cli("wait", "--timeout", "30s").Err()
		err = errors.Join(err, s.command(&report, command...))
		if len(report.Blockers) > 0 {
			err = fmt.Errorf("blockers: %+v", report.Blockers)
			s.t.Logf("%.600v", err)
			testkit.Sleep(s.t.Context(), 2*time.Second) // a dry run costs too much for the usual poll interval
		}
		return err
	})
	return &report
}

// requireUnusedStandby requires that the standby has lower leader epochs, and has had no transaction and no group member.
func (s *site) requireUnusedStandby() {
	ctx := s.t.Context()
	active, errActive := s.active.admin.ListTopics(ctx, eventsTopic, paymentsTopic)
	standby, errStandby := s.standby.admin.ListTopics(ctx, eventsTopic, paymentsTopic)
	require.NoError(s.t, errors.Join(errActive, errStandby, active.Error(), standby.Error()))
	for name, topic := range active {
		for p, partition := range topic.Partitions {
			require.Greater(s.t, partition.LeaderEpoch, standby[name].Partitions[p].LeaderEpoch)
		}
	}
	testkit.Await(s.t, func() error {
		transactions, errTransactions := s.standby.admin.ListTransactions(s.t.Context(), nil, nil)
		require.Empty(s.t, transactions)
		groups, errGroups := s.standby.admin.ListGroups(s.t.Context())
		for _, c := range s.running {
			require.Empty(s.t, groups[c.Name].ProtocolType, "group sync only commits offsets")
		}
		return errors.Join(errTransactions, errGroups)
	})
}

// thereAndBack makes two switches. One consumer does not poll during both, and the idempotent producers lose their last
// responses before the second.
func (s *site) thereAndBack() {
	lagging := named(s.running, "lagging")
	for _, c := range lagging {
		require.NoError(s.t, s.apps.Send(c, "suspend"))
	}
	s.ignore(lagging)
	ids := s.producerIDs()
	s.promote(actSwitch)
	s.collideProducerIDs(ids)
	s.judge()

	s.awaitReady()
	for _, c := range named(s.running, "idempotent$") {
		s.Balancer.DropResponses(c.Name)
	}
	s.promote("switch with lost responses")
	var duplicates float64
	for _, g := range s.Gateways {
		duplicates += harness.NewAPI(s.t, g.Metrics).Metric("causeway_gateway_duplicate_batches_total")
	}
	s.t.Log("retried batches that the gateways have acknowledged:", duplicates)
	for _, c := range lagging {
		require.NoError(s.t, s.apps.Send(c, "resume"))
	}
	s.running = append(s.running, lagging...)
}

func (s *site) promote(name string) {
	s.t.Helper()
	for attempt, from := 1, s.generation; s.generation == from; attempt++ {
		s.begin(name)
		var plan cutover.Plan
		// A hold has a fixed time limit, which a busy machine can exceed. The clients must then continue on the old cluster.
		err := s.command(&plan, "promote", "--reverse", "--to", s.standbyName(), "--yes", "--timeout", "2m")
		if plan.State != planstate.TimedOut || attempt == 3 {
			require.NoError(s.t, err)
		}
		s.finish(&plan)
	}
}

// finish waits until all gateways and clients use the cluster that is active after a cutover.
func (s *site) finish(plan *cutover.Plan) {
	s.t.Helper()
	s.follow(plan)
	s.awaitProgress()
	s.awaitStableGroups()
	s.begin("steady")
}

// follow is like finish, but waits only for the gateways.
func (s *site) follow(plan *cutover.Plan) {
	s.t.Helper()
	var steps []string
	for _, step := range plan.Steps {
		if !step.Finished.IsZero() {
			steps = append(steps, fmt.Sprintf("%s=%.2fs", step.Name, step.Finished.Sub(plan.Started).Seconds()))
		}
	}
	s.t.Log(plan.Started.Format("15:04:05.000"), plan.State, plan.Reason, steps)
	if plan.State == planstate.Done {
		s.active, s.standby, s.generation = s.standby, s.active, s.generation+1
	}
	s.awaitMetric("causeway_gateway_generation", s.generation, s.Gateways...)
}

func (s *site) awaitMetric(name string, want int, gateways ...*st.Gateway) {
	s.t.Helper()
	for _, g := range gateways {
		metrics := harness.NewAPI(s.t, g.Metrics)
		testkit.AwaitTrue(s.t, func() bool { return int(metrics.Metric(name)) == want }, "%s of %s is not %d", name, g.Name, want)
	}
}

// producerIDs returns the IDs of the idempotent producers, as the active cluster has stored them.
func (s *site) producerIDs() map[string]int64 {
	ids := map[string]int64{}
	for _, r := range kafkatest.Records(s.t, s.active.Bootstrap(), eventsTopic)[0] {
		record, err := st.ParseRecord(r.Partition, string(r.Value))
		require.NoError(s.t, err)
		ids[record.Producer] = r.ProducerID
	}
	return ids
}

// collideProducerIDs starts a producer to which the target issues the ID that a running producer got from the source.
func (s *site) collideProducerIDs(onSource map[string]int64) {
	for attempt := 1; ; attempt++ { // the mirror can take the ID first
		last, want := s.takeProducerID(0), int64(math.MaxInt64)
		for _, id := range onSource {
			if id > last {
				want = min(want, id)
			}
		}
		require.Less(s.t, want, int64(1)<<clientswitch.ProducerRangeBits, "no ID of %v is above %d", onSource, last)
		for last < want-1 {
			last = s.takeProducerID(0)
		}
		c := s.newClient(st.Franz, st.Idempotent, fmt.Sprint("-colliding", attempt))
		s.start(c)
		require.NoError(s.t, s.apps.AwaitProgress(s.t.Context(), []*st.Client{c}))
		if s.producerIDs()[c.Name] == want {
			return
		}
	}
}

// promoteWithFault disturbs a switch. If the clients stay on the old cluster, it repeats the switch without a fault.
func (s *site) promoteWithFault() {
	var (
		stateful, stateless = s.Gateways[0], s.Gateways[1]
		generation          = s.generation
		plan                cutover.Plan
	)
	restart := func(p *kafkad.Process) func() {
		return func() { require.NoError(s.t, errors.Join(p.Kill(), p.Launch())) }
	}
	faults := []struct {
		name   string
		inject func()
		stays  bool
	}{
		{"kill of the gateway with state", restart(stateful.Process), false},
		{"kill of the leader", restart(s.Mirror), false},
		{"kill of the gateway without state", restart(stateless.Process), false},
		{"timeout", func() { require.NoError(s.t, stateless.Pause()) }, true},
		{"cancel", func() {
			require.NoError(s.t, stateless.Pause()) // the switch cannot finish first
			s.cli("cutovers", "cancel", plan.ID).OK(s.t)
		}, true},
	}
	// The two lists have different lengths, so each kill meets each step.
	fault, after := faults[(generation-2)%len(faults)], []string{"ready", "handoff", "drain", "record"}[(generation-2)%4]
	s.begin(fault.name)
	to := s.standbyName()
	start, exited := time.Now(), make(chan error, 1)
	go func() {
		defer close(exited) // the command can fail the test, which ends this goroutine
		exited <- s.command(&cutover.Plan{}, "promote", "--to", to, "--reverse", "--yes", "--timeout", testkit.Timeout.String())
	}()
	awaitPlan := func(what string, reached func() bool) {
		// A cutover may run until its own timeout, so this wait must be longer.
		require.NoError(s.t, kafkad.Poll(s.t.Context(), 2*testkit.Timeout, func(context.Context) error {
			var plans []cutover.Plan
			err := s.command(&plans, "cutovers", "list")
			for _, plan = range plans {
				if plan.Kind == cutover.Promote && plan.Started.After(start) && (plan.State != planstate.Running || reached()) {
					return nil
				}
			}
			return errors.Join(err, fmt.Errorf("waiting for %s; the cutovers are %+v", what, plans))
		}))
	}
	awaitPlan("the cutover to start", func() bool { return true })
	s.awaitMetric("causeway_gateway_holding", 1, stateless)
	if !fault.stays {
		step := slices.IndexFunc(plan.Steps, func(step planstate.Step) bool { return step.Name == after })
		awaitPlan("step "+after, func() bool { return plan.Steps[step].State == planstate.Done })
	}
	fault.inject()
	err := <-exited
	awaitPlan("the cutover to end", func() bool { return false })
	if fault.stays {
		require.NoError(s.t, stateless.Resume())
		require.NotEqual(s.t, planstate.Done, plan.State)
	}
	if plan.State != planstate.Done {
		require.Error(s.t, err)
	}
	s.finish(&plan)
	if s.generation == generation {
		s.awaitReady()
		s.promote(actSwitch)
	}
}

// failOver cuts the mirror off, so that every consumer gets ahead of it, and then kills the source.
func (s *site) failOver() {
	s.awaitReady()
	var dryRun cutover.Plan
	_ = s.command(&dryRun, "failover", "--dry-run") // the exit code is that of the readiness
	require.NotEmpty(s.t, dryRun.Clients)
	for _, move := range dryRun.Clients { // sarama does not validate its position (KIP-320)
		require.Equal(s.t, strings.HasPrefix(move.ClientID, "sarama") && len(move.Consumes) > 0, move.Outcome == "needs_restart", "%+v", move)
	}
	s.stop(named(s.running, "sarama-manual")...)
	for _, b := range s.active.Brokers() {
		b.Proxy().Refuse()
	}
	s.awaitProgress()
	onSource := s.read(s.active)
	s.leaveStaticSessions()
	s.begin(actFailover)
	s.stopSource((*kafkatest.Broker).Kill)
	var report cutover.Plan
	require.NoError(s.t, s.command(&report, "failover", "--yes"))
	s.finish(&report)
	s.awaitProgress() // a member can read new records before it notices that it must rejoin
	s.recoveredAt = time.Now()

	onTarget := s.read(s.active)
	var lost int
	for record, r := range onSource {
		i := slices.IndexFunc(report.Partitions, func(p cutover.Partition) bool { return p.Topic == r.Topic && p.Partition == r.Partition })
		require.NotEqual(s.t, -1, i)
		if r.Offset < int64(report.Partitions[i].SourceOffset) {
			require.NotNil(s.t, onTarget[record], "%v is lost, but the report says that it was mirrored", record)
			require.Equal(s.t, r.Offset, onTarget[record].Offset)
		} else if onTarget[record] == nil {
			require.NotZero(s.t, report.Partitions[i].Missing, "%v is lost", record)
			lost++
		}
	}
	require.Positive(s.t, lost, "the consumers must have been ahead of the mirror")
}

// leaveStaticSessions registers the instance IDs of the static members on the standby, with other member IDs. Such a
// session remains if a gateway is killed during a switch, because its members then send no LeaveGroup request.
func (s *site) leaveStaticSessions() {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{eventsTopic, paymentsTopic}}
	for _, c := range named(s.running, "static") {
		// UNKNOWN_MEMBER_ID makes librdkafka clear its member ID. If it then sends a commit that it has deferred during the
		// outage, the earlier session fences it. docs/concepts/limits.md states that limit.
		if strings.HasPrefix(c.Name, "librdkafka") {
			continue
		}

		req := kmsg.NewPtrJoinGroupRequest()
		req.Group = c.Name
		req.InstanceID = &c.Name
		req.SessionTimeoutMillis = int32(testkit.Timeout.Milliseconds())
		req.RebalanceTimeoutMillis = req.SessionTimeoutMillis
		req.ProtocolType = "consumer"
		for _, assignor := range []string{"range", "cooperative-sticky"} {
			req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: assignor, Metadata: subscription.AppendTo(nil)})
		}
		resp, err := req.RequestWith(s.t.Context(), s.standby.client)
		require.NoError(s.t, err)
		require.NoError(s.t, kerr.ErrorForCode(resp.ErrorCode))
	}
}

// stopSource stops the brokers of the active cluster, and waits until the clients have reported their last records.
func (s *site) stopSource(stop func(*kafkatest.Broker) error) {
	for _, b := range s.active.Brokers() {
		require.NoError(s.t, stop(b))
	}
	require.NoError(s.t, s.apps.Await(s.t.Context(), s.running, func(c *st.Client) error {
		if len(s.apps.History(c).Since(time.Now().Add(-3*time.Second))) > 0 {
			return errors.New("the client still reports records of the source")
		}
		return nil
	}))
	s.failedAt = time.Now()
}

// leaveGateway restarts consumers with the address of the active cluster, and adds a direct producer.
func (s *site) leaveGateway() {
	s.begin("leave")
	leaving := named(s.running, "eager$|(java.|librdkafka)-manual$")
	s.stop(leaving...)
	for _, c := range append(leaving, s.newClient(st.Franz, st.Idempotent, "-direct")) {
		c.Bootstrap = s.active.Bootstrap()[0]
		s.start(c)
	}
}
