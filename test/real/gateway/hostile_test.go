package gateway_test

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var (
	timed = flag.Bool("timed", false, "fail if hostile callers double the duration of a cutover; needs an idle machine")
	hang  = flag.Bool("hang", false, "freeze the source before the failover of the hostile callers, instead of killing it")
)

// gatewayMemory is low, so that the attacks exceed every budget.
const gatewayMemory = 96 << 20

// caller is a kind of hostile caller.
type caller struct {
	name     string
	switches int
	// The operator may accept these codes, and no others.
	inSwitch, inFailover []string
}

func hostileCallers() []caller {
	ofClients := []string{"open_transaction", "group_keeps_partitions", "group_bypasses_gateway"}
	ofGateways := []string{"gateway_unresponsive", "gateway_misconfigured"}
	return []caller{
		{name: "none", switches: 4}, // the next heartbeat of the consumer varies a switch by up to 3 seconds
		{name: "anonymous", switches: 2},
		{name: "viewer", switches: 2},
		{name: "client_without_acls", switches: 2},
		{name: "client_with_acls", switches: 2, inSwitch: ofClients},
		{name: "client_with_groups", switches: 2, inSwitch: []string{"group_not_selected"}, inFailover: []string{"groups_not_checked"}},
		{name: "gateway", switches: 2, inSwitch: ofGateways, inFailover: ofGateways},
	}
}

// TestHostileCallersCannotStopACutover switches there and back and then fails over, once for each kind of caller. The
// well-behaved clients must lose and repeat nothing in the switches, and the gateways must stay within their memory limit.
func TestHostileCallersCannotStopACutover(t *testing.T) {
	testkit.Alone(t)
	testkit.LongOnly(t)
	attacker := filepath.Join(t.TempDir(), "attacker")
	harness.Run(t, "go", "build", "-o", attacker, "./attacker").OK(t)

	var usualSwitch, usualFailover time.Duration
	for i, hostile := range hostileCallers() {
		t.Run(hostile.name, func(t *testing.T) {
			s := newAttackedSite(t, attacker)
			var average time.Duration
			for range hostile.switches {
				average += s.switchUnderAttack(hostile) / time.Duration(hostile.switches)
			}
			s.judge()
			failover := s.failOverUnderAttack(hostile)
			s.judge()

			var peak int
			for _, g := range s.Gateways {
				peak = max(peak, harness.PeakMemoryOf(t, g.Pid()))
			}
			t.Logf("RESULT %s: switch %.2f s, failover %.2f s, gateway memory %d of %d MiB",
				hostile.name, average.Seconds(), failover.Seconds(), peak>>20, gatewayMemory>>20)
			require.LessOrEqual(t, peak, gatewayMemory)

			if i == 0 {
				usualSwitch = average
				usualFailover = failover
			}
			if *timed {
				require.LessOrEqual(t, average, 2*usualSwitch)
				require.LessOrEqual(t, failover, 2*usualFailover)
			}
		})
	}
}

// attackedSite is a secured site with well-behaved clients, and with users for hostile clients.
type attackedSite struct {
	*securedSite

	attacker string // the path of the program
}

func newAttackedSite(t *testing.T, attacker string) attackedSite {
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

	s.startCauseway(s.active.Bootstrap()[0], "--memory", fmt.Sprint(gatewayMemory>>20, "MiB"))
	s.start(member)
	s.awaitStableGroups()
	s.start(others...)
	s.awaitProgress()
	return attackedSite{securedSite: s, attacker: attacker}
}

const (
	userWithoutACLs = "stranger"
	userWithACLs    = "tenant" // also the prefix of its groups and transactional IDs
)

func addHostileUsers(s *securedSite) {
	s.addUser(userWithoutACLs, s.active, s.standby)
	s.addUser(userWithACLs, s.active, s.standby)
	allow := func() *kadm.ACLBuilder { return kadm.NewACLs().Allow("User:" + userWithACLs) }
	s.createACLs(s.active, allow().Topics(paymentsTopic).TransactionalIDs(userWithACLs).Operations(kadm.OpWrite))
	s.createACLs(s.active, allow().Topics(paymentsTopic).Operations(kadm.OpRead))
	s.createACLsOfType(s.active, allow().Groups(userWithACLs).Operations(kadm.OpRead), kadm.ACLPatternPrefixed)
}

func (s attackedSite) switchUnderAttack(hostile caller) time.Duration {
	running := s.startAttack(hostile)
	s.begin(actSwitch)
	return s.cutOver(running, hostile.inSwitch, "promote", "--reverse", "--to", s.standbyName())
}

func (s attackedSite) failOverUnderAttack(hostile caller) time.Duration {
	running := s.startAttack(hostile)
	s.begin(actFailover)
	if *hang {
		s.stopSource((*kafkatest.Broker).Pause)
	} else {
		s.stopSource((*kafkatest.Broker).Kill)
	}
	took := s.cutOver(running, hostile.inFailover, "failover", "--to", s.standbyName())
	s.recoveredAt = time.Now()
	return took
}

// startAttack returns when every part of the attack has reached its target, and the well-behaved clients still work.
func (s attackedSite) startAttack(hostile caller) *harness.Process {
	s.awaitNoBlocker(acceptFlags(hostile.inSwitch)...)
	s.begin("attack")
	s.cli("gateways", "remove", "*", "--yes").OK(s.t) // the instances of the previous attack
	line := slices.Concat([]string{"nice", "-n", "19", s.attacker}, s.attackerFlags(hostile))
	running := harness.Start(s.t, "attacker", line...)
	running.AwaitLog("attacking")
	testkit.Sleep(s.t.Context(), 6*time.Second) // more than the interval of the surveys, and the timeout of a gateway
	s.awaitEvents()
	return running
}

// attackerFlags returns what a kind of caller knows about the site.
func (s attackedSite) attackerFlags(hostile caller) []string {
	flags := []string{"-as", hostile.name, "-api", s.API, "-standby", s.standbyName(), "-password", userPassword}
	for _, g := range s.Gateways {
		flags = append(flags, "-gateway", g.Bootstrap)
	}

	switch hostile.name {
	case "viewer":
		return append(flags, "-topic", eventsTopic, "-token", s.viewerToken.value)
	case "client_without_acls":
		return append(flags, "-topic", paymentsTopic, "-user", userWithoutACLs)
	case "client_with_acls", "client_with_groups":
		return append(flags, "-topic", paymentsTopic, "-user", userWithACLs)
	case "gateway":
		var listed []clientswitch.Gateway
		require.NoError(s.t, s.command(&listed, "gateways", "list"))
		for _, id := range s.producerIDs() {
			flags = append(flags, "-producer", strconv.FormatInt(id, 10))
		}
		return append(flags, "-topic", eventsTopic, "-token", s.gatewayToken.value, "-gateway-id", listed[0].ID)
	default:
		return append(flags, "-topic", eventsTopic)
	}
}

// cutOver returns the duration of a command, and then ends the attack.
func (s attackedSite) cutOver(running *harness.Process, accepted []string, command ...string) time.Duration {
	var plan cutover.Plan
	began := time.Now()
	err := s.command(&plan, slices.Concat(command, acceptFlags(accepted), []string{"--yes"})...)
	took := time.Since(began)
	require.NoError(s.t, err)
	s.t.Logf("%s: %.2f s until the plan started, %.2f s for its steps, %.2f s until the command ended", command[0],
		plan.Started.Sub(began).Seconds(), plan.Finished.Sub(plan.Started).Seconds(), began.Add(took).Sub(plan.Finished).Seconds())

	s.follow(&plan)
	s.awaitEvents()
	running.Stop()
	_, attempts, _ := strings.Cut(running.Log(), "attacking\n")
	s.t.Log(attempts)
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

// acceptFlags accepts the risks of some reasons.
func acceptFlags(codes []string) (flags []string) {
	for _, code := range codes {
		flags = append(flags, "--accept", string(status.Code(code).Risk()))
	}
	return flags
}
