package lifecycle

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// apps is the host and the client ID of the applications and the oracle.
const apps = simulation.Apps

// site is one of the two clusters.
type site struct {
	name, address string
	id            string // the cluster ID
	other         *site
	cluster       cluster
	client        *kgo.Client
	admin         *kadm.Client
	down          bool      // no application can use the cluster; the oracle can still read it
	unreadable    []*period // when a fault may have kept the leader from reading the groups
	listing       topicListing
	registry      *registry // nil without the option "schemas"

	threeBrokers, combinedQuorum bool             // the options
	brokers                      *brokers.Cluster // nil if the cluster has one broker
	lostBrokers                  []int32
}

// process is a `causeway run`.
type process struct {
	*simulation.Process

	id, address string
	host        string             // changes at each start, so that a killed process stays cut off
	stop        context.CancelFunc // nil if the process is killed
	frozen      bool
	stateOpened time.Time // the latest start or `routes resume`, either of which can create the state topic
	// missedCluster is true if a cluster was replaced before the process may have listed its topics. With the same cluster
	// ID, the process cannot distinguish that from a deleted state topic.
	missedCluster bool
}

// world is the state of one run.
type world struct {
	scenario
	model
	switchModel
	schemaModel

	t            *testing.T
	dir          string
	routeName    string
	start        time.Time
	net          *simulation.Network
	startCluster func(t *testing.T, n *simulation.Network, s *site, id string) cluster
	sites        [2]*site
	processes    []*process
	stopSecond   context.CancelFunc // stops the second deployment; nil without one
	gateways     []*gateway
	clients      *runningClients // nil without gateways
	tap          wiretap
	deletion     atomic.Pointer[chan struct{}] // closed when the deletionPhase starts
	running      sync.WaitGroup                // the processes, including the killed ones
	serial       int                           // makes names unique

	faults      []string // the kinds of the faults since the last heal
	repairs     []func() // end those faults
	lagEnd      time.Time
	transaction *transaction
	delay       time.Duration // set by the action `during`
	phase       string        // set by the action `at`; the delay starts with the phase
	postponed   step          // runs within the next cutover, after the delay
	violations  []violation
	exempted    map[exemptFlaw]bool
	claims      claimCounts
	until       stopRule
	trace       []string
	logs        processLogs
}

// run executes a scenario. It stops after a violation that leaves the model in doubt, or one that the rule selects.
func run(t *testing.T, s scenario, startCluster func(*testing.T, *simulation.Network, *site, string) cluster, until stopRule) *world {
	t.Helper()
	w := &world{scenario: s, t: t, dir: t.TempDir(), start: time.Now(), net: simulation.NewNetwork(), startCluster: startCluster}
	testkit.KeepLog(t, "processes", w.logs.String) // if the test itself fails; a violation fails only the outer test
	testkit.KeepLog(t, "steps", func() string { return strings.Join(w.trace, "\n") })
	defer w.close()
	w.routeName = defaultRouteName
	w.until = until
	w.exempted = map[exemptFlaw]bool{}
	w.claims = claimCounts{}
	w.logs.tap = &w.tap
	w.open()
	if s.mayEndWithoutStandby() {
		w.settle()
		w.compareVerdicts()
	}
	for i, st := range s.steps {
		w.performOrPostpone(st, stepPause)
		if w.over() {
			w.steps = s.steps[:i+1]
			return w
		}
	}
	w.clearPostponed()
	w.checkRecovery()
	hasVerdicts := !w.sharesTarget() // checkCopyOnly checks that copy-only topics have none
	if hasVerdicts && w.verdictsCompared == 0 && len(w.violations) == 0 {
		w.violate(12, "verdicts-never-compared", nil, "the run has not tested this property")
	}
	return w
}

func (w *world) over() bool {
	return slices.ContainsFunc(w.violations, func(v violation) bool {
		return v.Property == 2 || v.Property == 7 || w.until.selects(v)
	})
}

// stepPause is enough for the mirror to copy a record, but not to sync a group.
const stepPause = 300 * time.Millisecond

func (w *world) performOrPostpone(st step, pause time.Duration) {
	if w.delay > 0 && w.postponed == nil && actionNamed(st[0]).canInterrupt() {
		w.postponed = st
		return
	}
	w.perform(st)
	time.Sleep(pause)
	w.observe()
	w.runCleaners()
}

func (w *world) clearPostponed() {
	w.postponed = nil
	w.delay = 0
	w.phase = ""
}

func (w *world) perform(st step) {
	w.logf("== %s", strings.Join(st, " "))
	a := actionNamed(st[0])
	if !slices.Contains(routine, a.name) && (!w.racing || !slices.Contains(harmless, a.name)) {
		for _, t := range w.topics {
			t.ready = false
		}
	}
	if !slices.Contains(keepsRepetition, a.name) {
		w.repeatable = nil
	}
	w.steady = w.steady && slices.Contains(cutoverActions, a.name)
	a.do(w, arguments{w, st[1:]})
	if a.actor != operator {
		w.settled = false
		w.aclsSynced = w.aclsSynced && slices.Contains(keepsACLs, a.name)
		if !w.clientPathWorks() {
			w.disturbClients()
		}
		w.read(a.actor == application)
	}
}

func (w *world) logf(format string, args ...any) {
	line := fmt.Sprintf("%8.3f ", time.Since(w.start).Seconds()) + fmt.Sprintf(format, args...)
	w.trace = append(w.trace, line)
	if *showLogs {
		fmt.Println(line)
	}
}

func (w *world) unique(prefix string) string {
	w.serial++
	return fmt.Sprint(prefix, w.serial)
}

func (w *world) open() {
	a, b := &site{name: "a", address: "127.0.1.1:9092"}, &site{name: "b", address: "127.0.1.2:9092"}
	a.other, b.other, w.sites = b, a, [2]*site{a, b}
	w.startSite(a)
	w.startSite(b)
	w.model = newModel(a)
	w.topics[1].unselected = w.has("waves")
	w.topics[1].removed = w.has("waves")
	w.topics[1].awaitsFirstCopy = w.has("waves")
	w.read(true)
	for _, t := range w.topics[:2] {
		w.create(t, a)
		w.prepareTopic(t)
	}
	for _, principal := range principals {
		for _, t := range w.topics[:2] {
			w.grant(t, a, principal, "read")
			w.grant(t, a, principal, "write")
		}
	}
	w.read(true)
	a.listing = topicListing{} // no process has seen cluster a without topics
	w.registerFirstSchemas()
	w.writeTokens()
	w.writeConfig()
	for i := range 3 {
		if i == 0 || w.has("three-processes") {
			w.processes = append(w.processes, &process{id: fmt.Sprint("m", i), address: fmt.Sprintf("127.0.0.1:%d", 8080+i)})
			w.launch(w.processes[i])
		}
	}
	time.Sleep(time.Second)
	started := w.caughtUp(time.Minute) || w.startsWithConflict()
	require.True(w.t, started, "the mirror has not started:\n%s", strings.Join(w.trace, "\n"))
	if w.has("start-group") {
		w.deletePreviousMirror()
	}
	if w.has("second-deployment") {
		w.startSecondDeployment()
	}
	w.observe()
	if w.has("gateway") {
		w.openGateways()
	}
}

func (w *world) close() {
	w.endTransaction("abort")
	for _, g := range w.gateways {
		w.killGateway(g, false)
	}
	if w.clients != nil {
		w.clients.stop()
	}
	for _, p := range w.processes {
		p.Terminate() // a killed process would retry its requests for 30 s
	}
	if w.stopSecond != nil {
		w.stopSecond()
	}
	w.running.Wait()
	w.closeRegistries()
	for _, s := range w.sites {
		if s.client != nil {
			s.client.Close()
			s.cluster.close()
		}
	}
	w.net.Reset("*")
}

func (w *world) startSite(s *site) {
	if s.id == "" || !w.has("same-cluster-id") {
		s.id = w.unique("cluster-")
	}
	s.threeBrokers = w.has("three-brokers")
	s.combinedQuorum = w.has("combined-quorum")
	s.lostBrokers = nil
	s.cluster = w.startCluster(w.t, w.net, s, s.id)
	s.client = w.newClient(s)
	s.admin = kadm.NewClient(s.client)
	w.startRegistry(s)
}

func (w *world) host(name string) simulation.Host {
	host := w.net.Host(name)
	host.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
		return w.net.Dial(name, address, w.watchDeletions)
	}
	return host
}

// startProcess starts a long-running command. The run ends only after the command has exited.
func (w *world) startProcess(host simulation.Host, args ...string) *simulation.Process {
	started := host.Start(&w.logs, args...)
	w.running.Go(func() { started.Wait() })
	return started
}

// processLogs collects the logs of all processes. A line can start the phase of the action `at`.
type processLogs struct {
	tap *wiretap

	mu   sync.Mutex
	text strings.Builder
}

func (l *processLogs) Write(line []byte) (int, error) {
	l.tap.checkTrigger(line)
	if *showLogs {
		fmt.Print(string(line))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *processLogs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// deletionPhase is the phase of the action `at` that starts with the first DeleteTopics request of a rebuild.
const deletionPhase = "deletion"

// watchDeletions starts the deletionPhase. The mirror's clients send each request in one write.
func (w *world) watchDeletions(c *simulation.Conn) {
	c.AfterWrite = func(request []byte) {
		if len(request) < 6 || kmsg.Key(binary.BigEndian.Uint16(request[4:])) != kmsg.DeleteTopics {
			return
		}
		if reached := w.deletion.Swap(nil); reached != nil {
			close(*reached)
		}
	}
}

func (w *world) launch(p *process) {
	p.host = w.unique(p.id + "-")
	p.frozen = false
	p.stateOpened = time.Now()
	p.missedCluster = false
	p.Process = w.startProcess(w.host(p.host), w.processArgs(p)...)
	p.stop = p.Terminate
}

// supervise restarts the processes that have exited by themselves.
func (w *world) supervise() {
	for _, g := range w.gateways {
		select {
		case <-g.Exited():
			if g.stop != nil {
				w.violate(9, "gateway-exited", nil, "%s has exited by itself", g.id)
			}
		default:
		}
	}
	for _, p := range w.processes {
		select {
		case <-p.Exited():
			if p.stop != nil && !p.frozen {
				w.logf("%s has exited", p.id)
				p.stop()
				w.launch(p)
			}
		default:
		}
	}
}

// restart stops each process with SIGTERM, and starts it again.
func (w *world) restart() {
	w.steady = false
	for _, p := range w.processes {
		if p.stop != nil && !p.frozen {
			p.stop()
			<-p.Exited()
			w.launch(p)
		}
	}
	w.settled = false
	time.Sleep(time.Second)
}

// reload adds a pattern that matches nothing and a rule to the file, and sends SIGHUP.
func (w *world) reload() {
	w.writeConfig(w.unique("unused") + ".*")
	for _, p := range w.processes {
		p.Hangup()
	}
	w.settled = false
}
