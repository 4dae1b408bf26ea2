package app

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const rolloutPartitions = 4

// rollout is a deployment on two embedded clusters, whose processes may have different files.
type rollout struct {
	t                  *testing.T
	source, target     *kfake.Cluster
	onSource, onTarget *kafkatest.Site
	public             map[string][]string     // by topic: the keys that must reach the target
	ends               map[string]route.Offset // by topic: the log end offset of each source partition
	sequence           int
}

// fileEdit changes a file.
type fileEdit func(*config.File)

func including(topics ...string) fileEdit {
	return func(f *config.File) { f.Route.Topics.Include = append(f.Route.Topics.Include, topics...) }
}

func filtering(topic string) fileEdit {
	return func(f *config.File) {
		public := &handler.FilterConfig{Key: &handler.KeyMatch{Matches: "^public-"}}
		f.Route.Topics.Rules = append(f.Route.Topics.Rules, handler.Rule{Match: topic, Filter: public})
	}
}

// embedded starts a cluster with one broker and some topics.
func embedded(t *testing.T, id string, partitions int32, topics ...string) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(id), kfake.SeedTopics(partitions, topics...))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func newRollout(t *testing.T, topics ...string) *rollout {
	t.Helper()
	d := &rollout{t: t, public: map[string][]string{}, ends: map[string]route.Offset{}}
	d.source = embedded(t, "source", rolloutPartitions, topics...)
	d.target = embedded(t, "target", rolloutPartitions, topics...)
	d.onSource = kafkatest.NewSite(t, d.source.ListenAddrs())
	d.onTarget = kafkatest.NewSite(t, d.target.ListenAddrs())
	return d
}

func (d *rollout) file(edits ...fileEdit) *config.File {
	f := config.DefaultForRun()
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap, f.Server.Listen = d.source.ListenAddrs(), d.target.ListenAddrs(), "127.0.0.1:0"
	f.Worker.CommitInterval = yamlconf.Duration(50 * time.Millisecond)
	for _, change := range edits {
		change(&f)
	}
	f.SelectBackend()
	f.Coordination.SessionTimeout = yamlconf.Duration(testkit.Timeout) // a stall of the machine must not change the leader
	return &f
}

// mirrorProcess is a running process of a rollout.
type mirrorProcess struct {
	running

	route *Route
}

func (d *rollout) start(id string, edits ...fileEdit) *mirrorProcess {
	prog := bothRoles()
	prog.ID = id
	return d.startAs(prog, edits...)
}

func (d *rollout) startAs(prog Program, edits ...fileEdit) *mirrorProcess {
	d.t.Helper()
	r, err := launch(d.t, d.file(edits...), prog)
	require.NoError(d.t, err)
	p := &mirrorProcess{running: r}
	p.route, _ = r.routes.Route(route.ID{Name: route.DefaultName})
	testkit.AwaitTrue(d.t, func() bool { return *p.starting.Load() == "" }, "%s has not started", prog.ID)
	return p
}

func (p *mirrorProcess) end(t *testing.T) {
	t.Helper()
	p.stop()
	require.NoError(t, p.ended())
}

func (p *mirrorProcess) leads() bool {
	if p.route.Controller == nil {
		return false
	}
	_, err := p.route.Controller.Term()
	return err == nil
}

// copying returns the number of partitions of a topic that the process copies.
func (p *mirrorProcess) copying(topic string) (n int) {
	if p.route.Worker == nil {
		return 0
	}
	for _, partition := range p.route.Worker.Report().Partitions {
		if partition.Topic == topic && partition.Copying {
			n++
		}
	}
	return n
}

// has reports whether the process sees a topic in the route, or still holds one of its partitions. A partition that is
// not copying may be about to start.
func (p *mirrorProcess) has(topic string) bool {
	if slices.Contains(p.route.backend.State().TopicNames(), topic) {
		return true
	}
	return slices.ContainsFunc(p.route.Worker.Report().Partitions, func(held *status.Partition) bool { return held.Topic == topic })
}

// holdsBack reports whether each of the process's partitions of a topic has stopped, and waits for equal fingerprints.
func (p *mirrorProcess) holdsBack(topic string) bool {
	return !slices.ContainsFunc(p.route.Worker.Report().Partitions, func(held *status.Partition) bool {
		return held.Topic == topic && !status.Has(held.Conditions, status.FingerprintMismatch)
	})
}

// produce writes a record to each partition. Its key starts with kind, which is public or secret.
func (d *rollout) produce(topic, kind string) {
	d.t.Helper()
	d.ends[topic]++
	for partition := range int32(rolloutPartitions) {
		d.sequence++
		key := fmt.Sprintf("%s-%d", kind, d.sequence)
		d.onSource.Send(&kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte("v")})
		if kind == "public" {
			d.public[topic] = append(d.public[topic], key)
		}
	}
}

// requireCopy waits for the public records of a topic. The target must have all of them, and no other record.
func (d *rollout) requireCopy(topic string) {
	d.t.Helper()
	var keys []string
	testkit.AwaitTrue(d.t, func() bool {
		keys = nil
		for _, r := range d.onTarget.Records(topic) {
			keys = append(keys, string(r.Key))
		}
		keys = slices.Compact(slices.Sorted(slices.Values(keys)))
		return len(keys) >= len(d.public[topic])
	}, "the target lacks records of %s", topic)
	require.ElementsMatch(d.t, d.public[topic], keys, topic)
}

// await waits until the status of a process has a condition whose message contains the given names.
func (p *mirrorProcess) await(t *testing.T, code status.Code, names ...string) {
	t.Helper()
	p.awaitVerdict(t, func(verdict status.Route) bool {
		found, ok := status.Find(verdict.Conditions, code)
		return ok && !verdict.Healthy && !slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(found.Message, name) })
	})
}

func (p *mirrorProcess) awaitHealthy(t *testing.T) {
	t.Helper()
	p.awaitVerdict(t, func(verdict status.Route) bool { return verdict.Healthy })
}

// awaitVerdict shows the last conditions if done never returns true.
func (p *mirrorProcess) awaitVerdict(t *testing.T, done func(status.Route) bool) {
	t.Helper()
	testkit.Await(t, func() error {
		if verdict := p.route.Mirror().Status().Route; !done(verdict) {
			return fmt.Errorf("the conditions are %v", verdict.Conditions)
		}
		return nil
	})
}

func (d *rollout) awaitCopying(p *mirrorProcess, topic string) {
	d.t.Helper()
	testkit.AwaitTrue(d.t, func() bool { return p.copying(topic) > 0 })
}

func TestProcessWithTheOldFileDoesNotBypassANewFilter(t *testing.T) {
	t.Parallel()
	d, next := newRollout(t, "orders", "customers"), []fileEdit{including("orders", "customers"), filtering("customers")}
	d.produce("customers", "secret")
	d.produce("customers", "public")
	leader, other := d.start("p0", including("orders")), d.start("p1", including("orders"))
	d.awaitCopying(other, "orders")
	require.NoError(t, leader.supervisor.reload(d.file(next...)))
	d.requireCopy("customers") // the leader has chosen the worker that agrees
	leader.await(t, status.ConfigurationDiffers, "p1", route.KeyInclude, route.KeyFilters)

	term, err := leader.route.Controller.Term()
	require.NoError(t, err)
	require.NoError(t, term.Workers.Move(t.Context(), route.Partition{Topic: "customers"}, "p1"))
	leader.await(t, status.FingerprintMismatch, "p1", route.KeyFilters)
	d.produce("customers", "secret")
	d.produce("customers", "public")
	require.NoError(t, other.supervisor.reload(d.file(next...)))
	d.requireCopy("customers")
	leader.awaitHealthy(t)
}

func TestRunningPartitionStopsWhenALeaderWithANewFilterTakesOver(t *testing.T) {
	t.Parallel()
	d := newRollout(t, "orders")
	old := including("orders")
	next := []fileEdit{including("orders"), filtering("orders")}
	controller, worker := bothRoles(), bothRoles()
	controller.Worker = false
	worker.Controller = false
	worker.ID = "w"
	first, w := d.startAs(controller, old), d.startAs(worker, old)
	d.produce("orders", "public")
	d.requireCopy("orders")
	first.end(t)
	second := d.startAs(controller, next...)
	second.await(t, status.FingerprintMismatch, "w", route.KeyFilters)
	testkit.AwaitTrue(t, func() bool { return w.holdsBack("orders") })
	d.produce("orders", "secret")
	d.produce("orders", "public")
	require.NoError(t, w.supervisor.reload(d.file(next...)), "a reload may change a topic that waits")
	d.requireCopy("orders")
}

func TestLeaderWithTheOldFileDoesNotUndoARollingChange(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	d, old := newRollout(t, "orders", "orders-hr", "customers"), including("orders.*")
	next := []fileEdit{old, including("customers"), filtering("customers"), func(f *config.File) { f.Route.Topics.Exclude = []string{"orders-hr"} }}
	first, second := d.start("p0", old), d.start("p1", old)
	require.NoError(t, first.supervisor.reload(d.file(next...)))
	d.awaitCopying(first, "customers")
	first.end(t)
	second.await(t, status.LeaderOutdated, route.KeyExclude)
	second.await(t, status.FingerprintMismatch, "p1")
	testkit.AwaitTrue(t, func() bool { return !second.has("orders-hr") })
	d.produce("orders-hr", "secret")
	d.produce("customers", "secret")
	d.produce("customers", "public")
	term, err := second.route.Controller.Term()
	require.NoError(t, err)
	require.NoError(t, term.Discoverer.Refresh(t.Context()))
	require.Equal(t, []string{"customers", "orders"}, term.State().TopicNames())

	require.NoError(t, second.supervisor.reload(d.file(next...)))
	d.requireCopy("customers")
	d.requireCopy("orders-hr")
	second.awaitHealthy(t)
}

func TestReloadOfAnOutdatedLeaderReturnsToItsFile(t *testing.T) {
	t.Parallel()
	d := newRollout(t, "orders", "customers")
	first, second := d.start("p0", including("orders")), d.start("p1", including("orders"))
	require.NoError(t, first.supervisor.reload(d.file(including("orders", "customers"))))
	d.awaitCopying(first, "customers")
	first.end(t)
	second.await(t, status.LeaderOutdated)
	require.NoError(t, second.supervisor.reload(d.file(including("orders"))))
	second.awaitHealthy(t)
	testkit.AwaitTrue(t, func() bool { return !second.has("customers") })
}

func TestOutdatedLeaderAddsNoTopicToARunTimeRoute(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for name, change := range map[string]fileEdit{
		"filter": filtering("customers"),
		"allow": func(f *config.File) {
			f.RuntimeRoutes.Allow = []config.AllowedRoute{{Source: "source", Target: "target", Exclude: []string{"customers"}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newRollout(t, "orders", "customers")
			first, second := d.start("p0", including("orders")), d.start("p1", including("orders"))
			require.NoError(t, first.supervisor.reload(d.file(including("orders"), change)))
			term, err := first.route.Controller.Term()
			require.NoError(t, err)
			require.NoError(t, term.Discoverer.Refresh(t.Context()))
			first.end(t)
			second.await(t, status.LeaderOutdated)
			d.produce("customers", "secret")

			spec := route.Spec{Name: "extra", Source: "source", Target: "target", Topics: []string{"customers"}}
			require.NoError(t, second.routes.Add(t.Context(), spec))
			extra := mirrorProcess{running: second.running}
			extra.route, _ = second.routes.Route(route.ID{Name: "extra"})
			extra.await(t, status.DiscoveryFailed)
			require.Empty(t, d.onTarget.Records("customers"))
		})
	}
}

func TestFilterStaysWhileALiveProcessHasIt(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	d, filtered := newRollout(t, "orders"), []fileEdit{including("orders"), filtering("orders")}
	first := d.start("p0", filtered...)
	second := d.start("p1", including("orders"))
	third := d.start("p2", filtered...)
	first.end(t)
	second.await(t, status.ConfigurationDiffers, "p2")
	require.Contains(t, route.PublishedFingerprints(second.route.backend.State().Settings), "orders")
	third.end(t)
	testkit.AwaitTrue(t, func() bool { return second.copying("orders") == rolloutPartitions })
}

func TestProcessStopsATopicThatItHasDeselectedButNotOneThatWasAddedByHand(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	d, both := newRollout(t, "orders", "customers", "manual", "other"), including("orders", "customers")
	leader, other := d.start("p0", both), d.start("p1", both)
	term, err := leader.route.Controller.Term()
	require.NoError(t, err)
	require.NoError(t, term.Topics.Add(t.Context(), "manual", rolloutPartitions))
	for _, topic := range []string{"manual", "customers"} {
		require.NoError(t, term.Workers.Move(t.Context(), route.Partition{Topic: topic}, "p1"))
		d.awaitCopying(other, topic)
	}
	require.NoError(t, other.supervisor.reload(d.file(including("orders", "other"))))
	leader.await(t, status.FingerprintMismatch, "p1", route.KeyInclude)
	testkit.AwaitTrue(t, func() bool { return other.holdsBack("customers") })
	d.produce("manual", "public")
	d.requireCopy("manual")
	leader.await(t, status.PatternsDiffer, "p1")
}

func TestFollowerRejectsANewFilterForARunningTopic(t *testing.T) {
	t.Parallel()
	d := newRollout(t, "orders")
	d.awaitCopying(d.start("p0", including("orders")), "orders")
	worker := d.start("p1", including("orders"))
	d.awaitCopying(worker, "orders")
	withoutPartitions := d.startAs(withRoles("p2", false, true), including("orders"))

	for _, p := range []*mirrorProcess{worker, withoutPartitions} {
		require.False(t, p.leads())
		var restart *restartError
		require.ErrorAs(t, p.supervisor.reload(d.file(including("orders"), filtering("orders"))), &restart)
		require.Contains(t, restart.reason, "orders")
	}
}

func TestLeaderChangeDoesNotSilentlyTurnOffAFeature(t *testing.T) {
	t.Parallel()
	d, standby := newRollout(t, "orders", "clicks"), bothRoles()
	standby.Worker = false
	first := d.start("p0", including("orders"), func(f *config.File) { f.Route.Sync.Groups.Include = []string{"billing"} })
	second := d.startAs(standby, including("orders"), func(f *config.File) {
		f.Routes = make([]config.NamedRoute, 1)
		r := &f.Routes[0]
		r.SetDefaults()
		r.Name = "added"
		r.Source = "source"
		r.Target = "target"
		r.Topics.Include = []string{"clicks"}
	})
	first.await(t, status.ConfigurationDiffers, "p1", "route.sync.groups.include", "routes[added]")
	first.end(t)
	changed := func(e events.Event) bool {
		return e.Type == events.ConfigChanged && e.Reason == "route.sync.groups.include"
	}
	testkit.AwaitTrue(t, func() bool { return slices.ContainsFunc(second.route.events.Since(0), changed) })
}

func TestSecondTeamCannotTakeOverTheNameDuringARestart(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	d := newRollout(t, "one", "two", "shared")
	first := d.start("p0", including("one", "shared"))
	d.awaitCopying(first, "one")
	first.end(t)
	state := func() map[string]string {
		values := map[string]string{}
		for _, r := range d.onTarget.Records(first.initial.Coordination.StateName()) {
			if key := string(r.Key); strings.Contains(key, "/") { // the other records are the barriers of readers
				values[key] = string(r.Value)
			}
		}
		return values
	}
	before := state()
	otherRoute := func(f *config.File) {
		f.Clusters, f.Routes = f.NamedClusters(), []config.NamedRoute{{Name: "theirs", Source: "source", Target: "target", RouteSettings: f.Route.RouteSettings}}
		f.Route = config.Default().Route
	}
	for _, f := range []*config.File{d.file(including("two")), d.file(including("two"), otherRoute), d.file(including("two", "shared"), otherRoute)} {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		require.ErrorIs(t, Run(ctx, f, bothRoles()), agreement.ErrOtherDeployment)
		cancel()
	}
	require.Equal(t, before, state())

	// The first team returns, and then replaces its topics in the way that the error describes.
	for _, topics := range [][]string{{"one"}, {"one", "two"}, {"two"}} {
		p := d.start("p0", including(topics...))
		d.awaitCopying(p, topics[len(topics)-1])
		p.end(t)
	}
}

// rolloutStep is one version of the file. Once a leader has that version, no secret record of topic may reach the target.
type rolloutStep struct {
	topic  string // may be empty
	change fileEdit
}

// rolloutModel rolls out versions of a file in a random order of reloads and restarts.
type rolloutModel struct {
	*rollout

	programs  []Program
	processes []*mirrorProcess
	version   []int // by process: the number of steps that its file has
	steps     []rolloutStep
	enforced  int // the highest version that a leader has had
}

func (m *rolloutModel) edits(version int) []fileEdit {
	// A new filter bumps the producer epoch of its partitions. An embedded cluster has one epoch for each producer, so it
	// would reject the batches of all other partitions.
	all := []fileEdit{including("orders.*"), func(f *config.File) { f.Route.Delivery = route.AtLeastOnce }}
	for _, step := range m.steps[:version] {
		all = append(all, step.change)
	}
	return all
}

// update gives a process the newest file. It restarts the process if a reload is not wanted or is rejected.
func (m *rolloutModel) update(i, version int, reload bool) {
	reloaded := reload && m.processes[i].supervisor.reload(m.file(m.edits(version)...)) == nil
	m.t.Logf("%s gets version %d; reloaded: %t", m.programs[i].ID, version, reloaded)
	m.version[i] = version
	if !reloaded {
		m.processes[i].end(m.t)
		m.processes[i] = m.startAs(m.programs[i], m.edits(version)...)
	}
}

// load writes public records to all topics, and secret records to the topics that a leader has protected. A worker needs
// a moment to learn about a new leader, so load first waits until no worker copies those topics with an older file.
func (m *rolloutModel) load() {
	leader := m.leader()
	for ; m.enforced < m.version[leader]; m.enforced++ {
		topic := m.steps[m.enforced].topic
		for i, p := range m.processes {
			switch {
			case p.route.Worker == nil || topic == "":
			case topic == "orders-hr": // an exclusion takes effect only when the leader removes the topic
				testkit.AwaitTrue(m.t, func() bool { return !p.has(topic) }, "%s still has %s", m.programs[i].ID, topic)
			case m.version[i] <= m.enforced:
				testkit.AwaitTrue(m.t, func() bool {
					return p.route.Worker.Published()[topic] != nil && p.holdsBack(topic)
				}, "%s still copies %s", m.programs[i].ID, topic)
			}
		}
	}
	for _, step := range m.steps[:m.enforced] {
		if step.topic != "" {
			m.produce(step.topic, "secret")
		}
	}
	for _, topic := range []string{"orders", "orders-eu", "customers"} {
		m.produce(topic, "public")
	}
	m.settle(m.processes[leader])
}

// leader waits for a leader, and returns its index.
func (m *rolloutModel) leader() (i int) {
	testkit.AwaitTrue(m.t, func() bool {
		i = slices.IndexFunc(m.processes, (*mirrorProcess).leads)
		return i >= 0
	})
	return i
}

// settle waits until each assigned partition has been copied to its end, or waits with a reason. A worker that must not
// copy a topic would otherwise get the new file before it has done any harm.
func (m *rolloutModel) settle(leader *mirrorProcess) {
	term, err := leader.route.Controller.Term()
	require.NoError(m.t, err)
	require.NoError(m.t, term.Discoverer.Refresh(m.t.Context()))
	if slices.ContainsFunc(m.steps[:m.enforced], func(step rolloutStep) bool { return step.topic == "customers" }) {
		require.Contains(m.t, term.State().TopicNames(), "customers", "the leader has dropped a new topic")
	}
	leader.awaitVerdict(m.t, func(status.Route) bool { // each partition is copied or is waiting
		var reports []*status.Report
		for _, p := range m.processes {
			if p.route.Worker != nil {
				reports = append(reports, p.route.Worker.Report())
			}
		}
		return !slices.ContainsFunc(term.State().Partitions(), func(id route.Partition) bool {
			return !slices.ContainsFunc(reports, func(r *status.Report) bool {
				s := r.Partitions.Find(id)
				return s != nil && (s.Acked >= m.ends[id.Topic] || status.Has(s.Conditions, status.FingerprintMismatch))
			})
		})
	})
}

func TestRandomRollingChangesNeverLetAFilteredRecordPass(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	seeds := uint64(2)
	if testkit.Long() {
		seeds = 12
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 38))
			m := &rolloutModel{rollout: newRollout(t, "orders", "orders-eu", "orders-hr", "customers"), steps: []rolloutStep{
				{"customers", func(f *config.File) { including("customers")(f); filtering("customers")(f) }},
				{"orders-eu", filtering("orders-eu")},
				{"orders-hr", func(f *config.File) { f.Route.Topics.Exclude = []string{"orders-hr"} }},
				{"", func(f *config.File) { f.Route.On["oversized"] = "skip" }},
			}}
			random.Shuffle(len(m.steps), func(i, j int) { m.steps[i], m.steps[j] = m.steps[j], m.steps[i] })
			m.produce("customers", "secret")
			for i := range 3 + int(seed%2) { // an odd seed has two controllers and two workers
				prog := bothRoles()
				prog.ID = fmt.Sprint("p", i)
				prog.Controller = seed%2 == 0 || i < 2
				prog.Worker = seed%2 == 0 || i >= 2
				m.programs, m.version, m.processes = append(m.programs, prog), append(m.version, 0), append(m.processes, m.startAs(prog, m.edits(0)...))
			}
			m.settle(m.processes[m.leader()]) // the first discovery must not overlap with a reload
			for version := 1; version <= len(m.steps); version++ {
				order := random.Perm(len(m.processes))
				if first := slices.Index(order, m.leader()); random.IntN(3) > 0 { // the most dangerous order
					order[0], order[first] = order[first], order[0]
				}
				for _, i := range order {
					reload, restart := random.IntN(4) > 0, i == m.leader() && random.IntN(3) > 0
					m.update(i, version, reload)
					m.load()
					if reload && restart { // a process with the older file may take over
						m.update(i, version, false)
						m.load()
					}
				}
			}
			m.processes[m.leader()].awaitHealthy(t)
			for _, topic := range append(slices.Sorted(maps.Keys(m.public)), "orders-hr") {
				m.requireCopy(topic)
			}
		})
	}
}
