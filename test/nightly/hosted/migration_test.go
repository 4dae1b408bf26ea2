package hosted

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var selected = flag.String("profiles", testkit.Size(mskServerless.name, "."), "regular expression of the profiles to run")

// shortTimers is the only configuration besides the README's flags. `make test-long` runs without it.
const shortTimers = `
route: {topics: {discover_interval: 500ms}, sync: {groups: {interval: 500ms}}}
coordination: {session_timeout: 3s}
controller: {lag_interval: 500ms, rebalance: {settle_time: 500ms}}
`

const (
	records    = 100 // in each topic at the start
	next       = 40  // the number of the record that each group reads next
	partitions = 6   // of both applications
)

func TestMigrationToAHostedService(t *testing.T) {
	t.Parallel()
	pattern, err := regexp.Compile(*selected)
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(profiles, func(p profile) bool { return pattern.MatchString(p.name) }), "no such profile")

	for _, p := range profiles {
		if !pattern.MatchString(p.name) {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			m := newMigration(t, p)
			m.check()
			m.startMirror()
			m.requireSettledConfigs()
			m.killUnderLoad()
			m.promote(m.shop)
			m.failOver(m.bank)
		})
	}
}

// application has a plain topic, a compacted topic, and a group that reads the plain topic.
type application struct{ plain, compacted, group string }

func (a application) topics() []string { return []string{a.plain, a.compacted} }

// migration moves two applications from Apache Kafka to a service.
type migration struct {
	t          *testing.T
	source     *kafkatest.Cluster
	target     *service
	shop, bank application
	flags      []string // of check and run
	mirror     *harness.Process
}

func newMigration(t *testing.T, p profile) *migration {
	t.Helper()
	m := &migration{t: t, source: kafkatest.Shared(t, kafkatest.Kafka4), target: startService(t, p)}
	m.shop = m.newApplication("shop")
	m.bank = m.newApplication("bank")
	m.flags = []string{
		"--name", kafkatest.Name(t, "mirror"), // the reverse direction stores its state on the shared source
		"--source", m.source.ProxyBootstrap()[0], "--source-name", "own",
		"--target", m.target.ProxyBootstrap()[0], "--target-name", "hosted",
		"--topics", strings.Join(slices.Concat(m.shop.topics(), m.bank.topics()), ","),
		"--groups", m.shop.group + "," + m.bank.group,
		"--listen", "127.0.0.1:0",
	}
	return m
}

func (m *migration) newApplication(name string) application {
	a := application{
		plain:     kafkatest.Name(m.t, name+"-events"),
		compacted: kafkatest.Name(m.t, name+"-customers"),
		group:     kafkatest.Name(m.t, name),
	}
	// A cutover sets this config on the target. Only the profile redpanda accepts it.
	m.source.CreateTopic(m.t, a.plain, 1, map[string]string{"segment.bytes": "10485760"})
	m.source.CreateTopic(m.t, a.compacted, 2, map[string]string{"cleanup.policy": "compact"})
	for _, topic := range a.topics() {
		m.source.Load(m.t, topic, 0, records)
	}
	// The offsets then differ between the clusters, so a group finds its next record only if its offset is translated.
	m.source.DeleteRecords(m.t, a.plain, 10)
	m.source.CommitOffset(m.t, a.group, a.plain, next)
	return a
}

// check requires that the probe finds no error, and that it leaves no topic on the service.
func (m *migration) check() {
	m.requireSuccess(harness.Run(m.t, slices.Concat([]string{"causeway", "check", "--probe"}, m.flags)...))

	admin := kadm.NewClient(m.target.Client(m.t))
	testkit.Await(m.t, func() error {
		topics, err := admin.ListTopics(m.t.Context())
		if len(topics) > 0 {
			return fmt.Errorf("the service has the topics %v", topics.Names())
		}
		return err
	})
}

func (m *migration) startMirror() {
	m.mirror = harness.NewProcess(m.t, "mirror", slices.Concat([]string{"causeway", "run"}, m.flags)...)
	if !testkit.Long() {
		m.mirror.Configure(shortTimers)
	}
	m.mirror.Start()
	m.requireHealthyCopy()
	for _, a := range []application{m.shop, m.bank} {
		require.Equal(m.t, "compact", m.targetConfig(a.compacted, "cleanup.policy"))
		// A service's default limit would delete records that the source keeps.
		require.Equal(m.t, "-1", m.targetConfig(a.plain, "retention.bytes"))
	}
}

// requireSettledConfigs requires that config sync sends no requests and reports no events for topics that do not change.
func (m *migration) requireSettledConfigs() {
	m.syncRetention(m.shop.plain, 1)

	// Each synced change of this topic proves that another round has run.
	changing := m.bank.plain
	activity := func() (map[alteration]int, []harness.Event) {
		alters := m.target.alterRequests()
		maps.DeleteFunc(alters, func(a alteration, _ int) bool { return a.topic == changing })
		// A cutover would set the segment.bytes of this topic. The readiness validates that change once a minute.
		delete(alters, alteration{topic: m.shop.plain, validateOnly: true})
		return alters, slices.DeleteFunc(m.mirror.API().Events(""), func(e harness.Event) bool { return e.Topic == changing })
	}
	m.syncRetention(changing, 1)
	altersBefore, eventsBefore := activity()
	for round := range 3 {
		m.syncRetention(changing, 2+round)
	}
	altersAfter, eventsAfter := activity()
	m.cli("sync", "plan")
	m.cli("events")
	require.NotZero(m.t, altersBefore[alteration{topic: m.shop.plain}], "the proxy counts the requests")
	require.Equal(m.t, altersBefore, altersAfter)
	require.Equal(m.t, eventsBefore, eventsAfter)

	reported := map[string]int{}
	for _, event := range m.mirror.API().Events("config_not_applied") {
		reported[event.Topic+": "+event.Reason]++
	}
	maps.DeleteFunc(reported, func(_ string, times int) bool { return times == 1 })
	require.Empty(m.t, reported, "a difference is reported once")
}

// syncRetention raises the retention of a source topic, and waits until the target has the new value.
func (m *migration) syncRetention(topic string, moreWeeks int) {
	retention := strconv.Itoa((1 + moreWeeks) * week)
	m.source.SetTopicConfig(m.t, topic, "retention.ms", retention)
	testkit.AwaitTrue(m.t, func() bool { return m.targetConfig(topic, "retention.ms") == retention }, "retention.ms of %s", topic)
}

// killUnderLoad kills the mirror when the target has records that no checkpoint covers.
func (m *migration) killUnderLoad() {
	topics := slices.Concat(m.shop.topics(), m.bank.topics())
	feed := harness.StartFeed(m.t, m.source, func(step int) kafkatest.LoadOptions {
		return kafkatest.LoadOptions{Topic: topics[step%len(topics)], First: records * (step + 1), Records: records, Rate: 2000}
	})
	for range testkit.Size(1, 3) {
		m.mirror.API().AwaitPartitions("", partitions, func(p harness.Partition) bool { return p.Acked > p.Committed })
		m.mirror.Kill()
		m.mirror.Start()
	}
	m.target.AwaitGrowth(m.t, m.shop.plain)
	feed.End()
	m.requireHealthyCopy()
}

// promote moves an application without any accepted risk. The service is then the source of its topics.
func (m *migration) promote(a application) {
	m.cli("promote", "--reverse", "--to", "hosted", "--topics", strings.Join(a.topics(), ","), "--yes", "--timeout", "1m")
	m.requireGroupContinues(a)

	for _, topic := range a.topics() {
		m.target.Load(m.t, topic, 1_000_000, records)
	}
	m.requireHealthyCopy()
}

func (m *migration) failOver(a application) {
	m.cli("failover", "--to", "hosted", "--dry-run")
	m.source.Broker(0).Proxy().Refuse()
	m.awaitCondition("source_unreachable")
	m.cli("failover", "--to", "hosted", "--yes", "--timeout", "1m")
	m.requireGroupContinues(a)
	for _, topic := range a.topics() {
		m.source.RequireCopy(m.t, m.target.Cluster, topic, topic, records)
	}
}

// requireHealthyCopy waits until the mirror has caught up and is healthy, and compares the clusters.
func (m *migration) requireHealthyCopy() {
	api := m.mirror.API()
	api.AwaitCaughtUp("")
	testkit.Await(m.t, func() error { return api.CLI("status").Err() })
	m.cli("status")
	for _, topic := range slices.Concat(m.shop.topics(), m.bank.topics()) {
		m.source.RequireCopy(m.t, m.target.Cluster, topic, topic, next)
	}
}

// requireGroupContinues requires that the group's committed offset on the target is that of its next record.
func (m *migration) requireGroupContinues(a application) {
	site := kafkatest.NewSite(m.t, m.target.Bootstrap())
	committed := site.Committed(a.group, a.plain, 0)
	copied := site.Records(a.plain)
	index := slices.IndexFunc(copied, func(r *kgo.Record) bool { return r.Offset == committed })
	require.NotEqual(m.t, -1, index, "the committed offset is %d", committed)
	require.Equal(m.t, fmt.Sprintf("%012d", next), string(copied[index].Value[:12]))
}

func (m *migration) awaitCondition(code string) {
	m.mirror.API().AwaitBody("/api/v1/status", 200, strconv.Quote(code))
}

// targetConfig returns the value that the broker applies, also if the profile hides it.
func (m *migration) targetConfig(topic, key string) string {
	admin := kadm.NewClient(m.target.Client(m.t))
	defer admin.Close()
	described, err := admin.DescribeTopicConfigs(m.t.Context(), topic)
	require.NoError(m.t, err)
	for _, config := range described[0].Configs {
		if config.Key == key {
			return config.MaybeValue()
		}
	}
	return ""
}

// cli runs a command against the mirror's API, and requires that it succeeds.
func (m *migration) cli(args ...string) {
	m.t.Helper()
	m.requireSuccess(harness.Run(m.t, slices.Concat([]string{"causeway"}, args, []string{"--api", m.mirror.API().URL})...))
}

func (m *migration) requireSuccess(result harness.Result) {
	m.t.Helper()
	m.t.Log(result)
	require.Zero(m.t, result.Code)
}
