package gateway_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The cutovers of TestOutcomesHoldForEachLibrary.
const (
	actUpgrade   = "switch to Kafka 4"
	actDowngrade = "switch to Kafka 3"
)

// producerKinds lists the producers that each library has. Without st.Default, the default is idempotent.
var producerKinds = []struct {
	library string
	kinds   []string
}{
	{st.Java3, []string{st.Idempotent, st.Transactional}},
	{st.Java4, []string{st.Idempotent, st.Transactional}},
	{st.Librdkafka, []string{st.Default, st.Idempotent, st.Transactional}},
	{st.Franz, []string{st.Idempotent, st.Transactional}},
	{st.Sarama, []string{st.Default, st.Idempotent, st.Transactional}},
	{st.KafkaGo, []string{st.Default, st.Acknowledged}},
	{st.KafkaPython3, []string{st.Idempotent, st.Transactional}},
	{st.KafkaPython2, []string{st.Default}},
	{st.Aiokafka, []string{st.Default, st.Idempotent, st.Transactional}},
	{st.KafkaJS, []string{st.Default, st.Idempotent, st.Transactional}},
}

// TestOutcomesHoldForEachLibrary requires that nothing worse happens to a client than the dry run has predicted.
func TestOutcomesHoldForEachLibrary(t *testing.T) {
	testkit.Alone(t) // about a hundred clients with default timeouts
	testkit.LongOnly(t)
	harness.Needs(t, "python3", "node", "npm")
	require.False(t, *writeGuide && *clientPattern != "", "the guide needs the results of all clients")

	run := &libraryRun{securedSite: newSecuredSite(t)}
	clients := run.enrollLibraries("")
	late := run.enrollLibraries("-late")
	run.enrollControls()
	run.startCauseway(run.active.ProxyBootstrap()[0])

	run.launch(slices.Concat(clients, run.controls))
	run.switchClusters(actUpgrade)
	run.dismissControls()

	run.launch(late) // these clients negotiate the request versions and the features of Kafka 4
	run.switchClusters(actDowngrade)
	run.dismiss(late)

	run.loseSource()

	table := resultTable(t, run.results)
	t.Log("\n" + table)
	if *writeGuide && !t.Failed() {
		writeResults(t, table)
	}
}

// libraryRun is the scenario of TestOutcomesHoldForEachLibrary.
type libraryRun struct {
	*securedSite

	controls []*st.Client // the running clients that cannot work on the target
	results  []clientResult
}

// clientResult is the prediction and the observation for one client in one cutover.
type clientResult struct {
	client  *st.Client
	act     string
	outcome string
	effects effects
}

func (r *libraryRun) newClient(library, kind, suffix string) *st.Client {
	c := r.site.newClient(library, kind, suffix)
	c.Uncompressed = true
	readsAborted := library == st.KafkaGo || library == st.KafkaPython2 || library == st.PinnedKafkaPython
	if readsAborted || kind == st.Default {
		c.Topics = []string{eventsTopic}
	}
	c.MayFail = true
	return c
}

func (r *libraryRun) enrollLibraries(suffix string) (clients []*st.Client) {
	for _, producers := range producerKinds {
		for _, kind := range producers.kinds {
			clients = append(clients, r.newClient(producers.library, kind, suffix))
		}
		clients = append(clients, r.newClient(producers.library, st.Eager, suffix))
		if producers.library != st.KafkaJS {
			clients = append(clients, r.newClient(producers.library, st.Manual, suffix))
		}
	}
	clients = named(clients, cmp.Or(*clientPattern, ".")+"|^franz-(idempotent|transactional)$")
	r.enroll(clients...)
	return clients
}

// enrollControls adds the negative controls: clients that must block the first switch.
func (r *libraryRun) enrollControls() {
	oldProducer := r.newClient(st.PinnedKafkaPython, st.Default, "")
	oldConsumer := r.newClient(st.PinnedKafkaPython, st.Manual, "")
	denied := r.newClient(st.Sarama, st.Default, "-denied")
	r.enroll(oldProducer, oldConsumer, denied)
	// ACL sync would add a missing ALLOW, but it does not delete a DENY.
	r.createACLs(r.standby, kadm.NewACLs().Deny("User:"+denied.User).Topics(eventsTopic).Operations(kadm.OpWrite))

	withoutUser := r.newClient(st.Sarama, st.Default, "-nouser")
	r.addUser(withoutUser.Name, r.active)
	r.authorize(withoutUser)
	r.controls = []*st.Client{oldProducer, oldConsumer, denied, withoutUser}
}

// dismissControls also deletes the users and the ACLs of the controls, which could block the next cutovers.
func (r *libraryRun) dismissControls() {
	r.dismiss(r.controls)
	for _, c := range r.controls {
		acls := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny)
		acls.Allow("User:" + c.User).AllowHosts().Deny("User:" + c.User).DenyHosts()
		user := kadm.DeleteSCRAM{User: c.User, Mechanism: kadm.ScramSha256}
		for _, admin := range []*kadm.Client{r.active.admin, r.standby.admin} {
			_, errACLs := admin.DeleteACLs(r.t.Context(), acls)
			_, errUser := admin.AlterUserSCRAMs(r.t.Context(), []kadm.DeleteSCRAM{user}, nil)
			require.NoError(r.t, errors.Join(errACLs, errUser))
		}
	}
	r.controls = nil
}

// launch starts clients, and waits until they work and their groups have committed. It starts the libraries one by one,
// because some give up if their first connection is slow.
func (r *libraryRun) launch(clients []*st.Client) {
	r.begin("start")
	for i, c := range clients {
		r.start(c)
		if i+1 < len(clients) && clients[i+1].Library == c.Library {
			continue
		}
		require.NoError(r.t, r.apps.Await(r.t.Context(), r.running, func(c *st.Client) error {
			if history := r.apps.History(c); c.Produces() && len(history.Records) == 0 {
				return fmt.Errorf("the producer has not started: %.500v", history.Messages)
			}
			return nil
		}))
	}
	r.awaitProgress()
	require.NoError(r.t, r.apps.Await(r.t.Context(), named(clients, st.Eager), func(c *st.Client) error {
		offsets, err := r.active.admin.FetchOffsets(r.t.Context(), c.Name)
		if len(offsets.Sorted()) < partitions*len(c.Topics) {
			return errors.Join(err, errors.New("the group has not committed all partitions"))
		}
		return nil
	}))
}

// dismiss stops clients. It does not wait for those that are stuck.
func (r *libraryRun) dismiss(clients []*st.Client) {
	for _, c := range clients {
		require.NoError(r.t, r.apps.Send(c, "stop"))
	}
	r.stop(slices.DeleteFunc(slices.Clone(clients), func(c *st.Client) bool { return !slices.Contains(r.running, c) })...)
}

func (r *libraryRun) switchClusters(name string) {
	command := []string{"promote", "--reverse", "--to", r.standbyName()}
	var accepted []string
	if len(r.controls) > 0 { // the switch shows that these clients really fail
		accepted = []string{"--accept", "clients_locked_out"}
	}
	r.awaitNoBlocker(accepted...)
	outcomes := r.predict(name, command)
	read := r.readBefore()

	r.begin(name)
	var report cutover.Plan
	for attempt := 1; report.State != planstate.Done; attempt++ {
		// A hold has a fixed time limit, which a busy machine can exceed.
		err := r.command(&report, slices.Concat(command, accepted, []string{"--yes", "--timeout", "2m"})...)
		if report.State != planstate.TimedOut || attempt == 3 {
			require.NoError(r.t, err)
		}
		r.follow(&report)
	}
	r.compare(name, outcomes, read)
}

// loseSource cuts the mirror off, so that every consumer gets ahead of it, kills the source, and fails over.
func (r *libraryRun) loseSource() {
	r.awaitNoBlocker()
	read := r.readBefore()
	r.begin(actFailover)
	r.active.Broker(0).Proxy().Refuse()
	r.awaitProgress()
	onSource := slices.Concat(slices.Concat(kafkatest.Records(r.t, r.active.Bootstrap(), eventsTopic),
		kafkatest.Records(r.t, r.active.Bootstrap(), paymentsTopic))...)
	oldEnds := r.active.EndOffsets(r.t, eventsTopic)
	r.stopSource((*kafkatest.Broker).Kill)
	read.failedAt = r.failedAt

	outcomes := r.predict(actFailover, []string{"failover"})
	var report cutover.Plan
	require.NoError(r.t, r.command(&report, "failover", "--yes"))
	r.follow(&report)

	read.mirrored = map[st.Record]bool{}
	for _, p := range report.Partitions {
		for _, stored := range onSource {
			if stored.Topic == p.Topic && stored.Partition == p.Partition && stored.Offset < int64(p.SourceOffset) {
				read.mirrored[r.parse(stored)] = true
			}
		}
		if p.Topic == eventsTopic {
			require.Less(r.t, int64(p.SourceOffset), oldEnds[p.Partition], "the consumers must be ahead of the mirror")
		}
	}
	// The old position of a consumer becomes a valid offset, so that no error makes the consumer go back.
	for p, oldEnd := range oldEnds {
		testkit.AwaitTrue(r.t, func() bool { return r.active.EndOffsets(r.t, eventsTopic)[p] > oldEnd })
	}
	r.compare(actFailover, outcomes, read)
}

// predict returns the outcomes that a dry run prints for the running clients.
func (r *libraryRun) predict(name string, command []string) map[*st.Client]string {
	var plan cutover.Plan
	err := r.command(&plan, append(command, "--dry-run")...)
	require.NotEmpty(r.t, plan.Clients, "%v", err)
	if len(r.controls) > 0 && err == nil {
		r.t.Error("the dry run succeeds, although clients cannot work on the target")
	}

	outcomes := map[*st.Client]string{}
	for _, c := range r.running {
		var details []string
		for _, move := range plan.Clients {
			if move.ClientID == c.Name {
				outcomes[c] = move.Outcome
				details = append(details, fmt.Sprintf("%+v", move))
			}
		}
		if want := r.usefulOutcomes(c, name); len(details) != 1 || !slices.Contains(want, outcomes[c]) {
			r.t.Errorf("%s: %s needs one row with an outcome in %v, but has:\n%s", name, c.Name, want, strings.Join(details, "\n"))
		}
	}
	return outcomes
}

// usefulOutcomes keeps a dry run from passing the test by predicting the worst for every client.
func (r *libraryRun) usefulOutcomes(c *st.Client, name string) []string {
	failover := name == actFailover
	wellBehaved := slices.Contains([]string{st.Java3, st.Java4, st.Librdkafka, st.Franz, st.KafkaPython3}, c.Library)
	switch {
	case slices.Contains(r.controls, c):
		return []string{"blocks"}
	case c.Kind == st.Transactional && c.Library == st.KafkaPython3 && failover: // it can hang after a failed connection
		return []string{"needs_restart"}
	case c.Kind == st.Transactional:
		return []string{"reinitializes"}
	case c.Kind == st.Default && c.Library == st.KafkaGo: // acks=0
		return []string{"may_lose"}
	case !c.Produces() && failover && !wellBehaved: // it does not validate its position (KIP-320)
		return []string{"needs_restart"}
	case c.Kind == st.Manual:
		return []string{"continues"}
	case failover || c.Kind == st.Default || c.Kind == st.Acknowledged:
		return []string{"may_repeat"}
	case c.Kind == st.Idempotent:
		return []string{"continues"}
	case wellBehaved || c.Library == st.Sarama:
		return []string{"rejoins"}
	default:
		return []string{"rejoins", "may_repeat"}
	}
}

func (r *libraryRun) readBefore() *evidence {
	from := time.Now()
	return &evidence{from: from, before: r.readLogs()}
}

func (r *libraryRun) readLogs() topicLogs {
	r.awaitOpenTransactions(r.active)
	logs := topicLogs{}
	for _, topic := range []string{eventsTopic, paymentsTopic} {
		for _, stored := range slices.Concat(kafkatest.Records(r.t, r.active.Bootstrap(), topic)...) {
			logs[topic] = append(logs[topic], r.parse(stored))
		}
	}
	return logs
}

// compare waits until the clients have recovered from a cutover, and compares its effects with the outcomes.
func (r *libraryRun) compare(name string, outcomes map[*st.Client]string, read *evidence) {
	clients := slices.Clone(r.running)
	r.dropStuck(outcomes, r.hasNewRecords(time.Now()))
	r.dropStuck(outcomes, r.hasJoined) // a member can read new records before it notices that it must rejoin
	recovered := time.Now()
	r.dropStuck(outcomes, r.hasNewRecords(recovered))
	read.to = time.Now()
	read.after = r.readLogs()
	r.dropStuck(outcomes, r.hasRead(read.after))

	for _, c := range clients {
		found := read.effectsOn(c, r.apps.History(c))
		if !slices.Contains(r.running, c) || r.hasNewRecords(recovered)(c) != nil {
			found[stuck]++
			r.ignore([]*st.Client{c})
		}
		r.results = append(r.results, clientResult{c, name, outcomes[c], found})
		r.t.Logf("%s: %-32s %-13s %v", name, c.Name, outcomes[c], found)
		for observed := range found {
			if !permits(outcomes[c], observed) {
				r.t.Errorf("%s: the outcome %q of %s does not permit: %s", name, outcomes[c], c.Name, observed)
			}
		}
		if slices.Contains(r.controls, c) && found[stuck] == 0 {
			r.t.Errorf("%s works on the target, so it must not block the switch", c.Name)
		}
	}
}

// dropStuck waits until the running clients pass a check, and removes those that fail it until the timeout. It does not
// wait for a client that has ended, or for the controls.
func (r *libraryRun) dropStuck(outcomes map[*st.Client]string, check func(*st.Client) error) {
	const stuckTimeout = 20 * time.Second // for a client that may be stuck without failing the test
	start := time.Now()
	failing := map[*st.Client]bool{}
	err := r.apps.Await(r.t.Context(), r.running, func(c *st.Client) error {
		ended := slices.ContainsFunc(r.apps.History(c).Messages, func(m st.Message) bool {
			return strings.HasPrefix(m.Text, "failed")
		})
		if ended || slices.Contains(r.controls, c) {
			return nil
		}
		err := check(c)
		failing[c] = err != nil
		if permits(outcomes[c], stuck) && time.Since(start) > stuckTimeout {
			return nil
		}
		return err
	})
	if err != nil {
		r.t.Log("stuck clients:", err)
	}
	r.running = slices.DeleteFunc(r.running, func(c *st.Client) bool { return failing[c] })
}

// hasNewRecords returns a check that a client has written or read each partition since a time.
func (r *libraryRun) hasNewRecords(since time.Time) func(*st.Client) error {
	return func(c *st.Client) error {
		active := map[int32]bool{}
		for _, o := range r.apps.History(c).Since(since) {
			active[o.Partition] = true
		}
		if len(active) < partitions {
			return fmt.Errorf("only %d partitions have a new record", len(active))
		}
		return nil
	}
}

func (r *libraryRun) hasJoined(c *st.Client) error {
	if c.Kind != st.Eager {
		return nil
	}
	return r.checkStableGroup(c)
}

// hasRead returns a check that a consumer has reached the last stored record of each partition, or a later record of the
// same producer.
func (r *libraryRun) hasRead(logs topicLogs) func(*st.Client) error {
	return func(c *st.Client) error {
		if c.Produces() {
			return nil
		}
		latest := r.apps.History(c).Latest(r.failedAt)
		for _, topic := range c.Topics {
			var last [partitions]st.Record
			for _, record := range logs[topic] {
				last[record.Partition] = record
			}
			for _, record := range last {
				if latest[record.Series] < record.Number {
					return fmt.Errorf("the consumer has not reached %v", record)
				}
			}
		}
		return nil
	}
}
