package check

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fixture is a pair of clusters that record every request that would modify them.
type fixture struct {
	source, target *kfake.Cluster

	reads []string // additional requests that count as read-only in this test

	mu      sync.Mutex
	changes []string // guarded by mu
}

func newFixture(t *testing.T, source, target []kfake.Opt) *fixture {
	t.Helper()
	l := &fixture{}
	for _, at := range []struct {
		place **kfake.Cluster
		opts  []kfake.Opt
	}{{&l.source, source}, {&l.target, target}} {
		c, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(2)}, at.opts...)...)
		require.NoError(t, err)
		t.Cleanup(c.Close)
		*at.place = c
		c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			l.record(req)
			return nil, nil, false
		})
	}
	return l
}

// record stores the name of a request unless the request is read-only.
func (l *fixture) record(req kmsg.Request) {
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		if r.ValidateOnly {
			return
		}
	case *kmsg.CreatePartitionsRequest:
		if r.ValidateOnly {
			return
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		if r.ValidateOnly {
			return
		}
	case *kmsg.WriteTxnMarkersRequest:
		if strings.Contains(r.Markers[0].Topics[0].Topic, " ") { // no topic has such a name
			return
		}
	case *kmsg.HeartbeatRequest: // of a member that does not exist
		return
	case *kmsg.DescribeACLsRequest, *kmsg.DescribeUserSCRAMCredentialsRequest, *kmsg.DescribeClientQuotasRequest:
		return
	case *kmsg.ApiVersionsRequest, *kmsg.MetadataRequest, *kmsg.DescribeClusterRequest, *kmsg.DescribeConfigsRequest,
		*kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest, *kmsg.ListGroupsRequest, *kmsg.DescribeGroupsRequest, *kmsg.ListOffsetsRequest,
		*kmsg.FetchRequest:
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if name := kmsg.NameForKey(req.Key()); !slices.Contains(l.reads, name) {
		l.changes = append(l.changes, name)
	}
}

// file returns a configuration for the two clusters. The arguments add YAML keys to the topics section, to both cluster
// sections and to the top level.
func (l *fixture) file(t *testing.T, topics, security, more string) *config.Route {
	t.Helper()
	addresses := func(c *kfake.Cluster) string { return `"` + strings.Join(c.ListenAddrs(), `", "`) + `"` }
	return parse(t, fmt.Sprintf("route:\n  source: {name: a, bootstrap: [%s]%s}\n  target: {name: b, bootstrap: [%s]%s}\n  topics: {%s}\n%s",
		addresses(l.source), security, addresses(l.target), security, topics, more))
}

func parse(t *testing.T, text string) *config.Route {
	t.Helper()
	return parseFile(t, text).SectionRoute()
}

func parseFile(t *testing.T, text string) *config.File {
	t.Helper()
	f := config.DefaultForRun()
	require.NoError(t, yamlconf.Decode([]byte(text), &f, nil))
	if f.Coordination.ZooKeeper == "" { // the fake clusters have no state topic
		f.Coordination.Backend = cmp.Or(f.Coordination.Backend, config.BackendLocal)
	}
	f.SelectBackend()
	return &f
}

// check runs the checks and asserts that they do not modify either cluster.
func (l *fixture) check(t *testing.T, file *config.Route) *Report {
	t.Helper()
	report, err := Run(t.Context(), Config{Route: file})
	require.NoError(t, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	require.Empty(t, l.changes, "the check changed something")
	return report
}

// requireFinding requires a finding with these fields. A warning or error must also have a reason and a fix.
func requireFinding(t *testing.T, r *Report, severity Severity, key, value string, topics ...string) *Finding { //nolint:revive // one argument for each field of a finding
	t.Helper()
	i := slices.IndexFunc(r.Findings, func(f *Finding) bool {
		return f.Severity == severity && f.Key == key && f.Value == value && slices.Equal(f.Topics, topics)
	})
	require.GreaterOrEqual(t, i, 0, "no %s for %s %q of %v in %v", severity, key, value, topics, r.Findings)
	require.NotEmpty(t, r.Findings[i].Reason)
	require.Equal(t, severity == OK, r.Findings[i].Fix == "")
	return r.Findings[i]
}

// problemsOf returns the warnings and errors of a report as the command prints them, in alphabetical order.
func problemsOf(r *Report) string {
	var lines []string
	for _, f := range r.Findings {
		if f.Severity != OK {
			lines = append(lines, f.String())
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%d errors, %d warnings\n%s", r.Count(Error), r.Count(Warning), strings.Join(lines, "\n"))
}

func requireCounts(t *testing.T, r *Report, errs, warnings int) {
	t.Helper()
	require.Equal(t, [2]int{errs, warnings}, [2]int{r.Count(Error), r.Count(Warning)}, "%v", r.Findings)
}

func TestCheckPassesForHealthyClusters(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	require.NoError(t, l.source.CreateTopic("orders", 4, nil))
	require.NoError(t, l.source.CreateTopic("bills", 2, nil))
	require.NoError(t, l.target.CreateTopic("bills", 2, nil))
	state := filepath.Join(t.TempDir(), "none")
	r := l.check(t, l.file(t, `include: [".*"]`, "", "offsets: {dir: "+state+"}\n"))
	require.Zero(t, r.Count(Error), r.Findings)
	requireFinding(t, r, OK, "route.source.bootstrap", l.source.ListenAddrs()[0])
	requireFinding(t, r, OK, "target brokers", "2")
	requireFinding(t, r, OK, "offsets.dir (--state)", state)
	requireFinding(t, r, OK, "route.topics.create (--create-topics)", "true", "orders")
	requireFinding(t, r, OK, "route.topics", "2")
	requireCounts(t, r, 0, 0)
	require.Nil(t, l.target.TopicInfo("orders"), "nothing was created")
	require.NoDirExists(t, state)
}

func TestCheckReportsTopicProblems(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	for _, topic := range []string{"grown", "large", "timed", "squeezed", "compacted", "few-replicas"} {
		require.NoError(t, l.source.CreateTopic(topic, 4, map[string]string{"max.message.bytes": "5000000"}))
	}
	same := map[string]string{"max.message.bytes": "5000000"}
	with := func(key, value string) map[string]string {
		return map[string]string{"max.message.bytes": "5000000", key: value}
	}
	require.NoError(t, l.target.CreateTopic("grown", 3, same))
	require.NoError(t, l.target.CreateTopic("large", 4, map[string]string{"max.message.bytes": "1000000"}))
	require.NoError(t, l.target.CreateTopic("timed", 4, with("message.timestamp.type", "LogAppendTime")))
	require.NoError(t, l.target.CreateTopic("squeezed", 4, with("compression.type", "gzip")))
	require.NoError(t, l.target.CreateTopic("compacted", 4, with("cleanup.policy", "compact")))
	require.NoError(t, l.target.CreateTopic("few-replicas", 4, with("min.insync.replicas", "9")))
	require.NoError(t, l.source.CreateTopic("new", 1, same))
	testkit.NewTranscript(t).Replay(func(topics string) string { return problemsOf(l.check(t, l.file(t, topics, "", ""))) })
}

// Simulate a route in the opposite direction. That route has stored a lineage record on our source cluster, which says
// where the topic was copied from.
func TestCheckReportsReplicationLoops(t *testing.T) {
	t.Parallel()
	here, there := kfake.ClusterID("here"), kfake.ClusterID("there")
	l := newFixture(t, []kfake.Opt{here, kfake.SeedTopics(1, "orders", "bills")}, []kfake.Opt{there, kfake.SeedTopics(1, "orders", "bills")})
	now := time.Now().UnixMilli()
	record, _ := lineage.Format([]lineage.Hop{{Route: "@b@a@1", Cluster: "there", Topic: "orders", Since: now, Renewed: now}}, lineage.MaxBytes)
	source, err := clients.New(cluster.RoleSource, cluster.Config{Name: "a", Bootstrap: l.source.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, source.Groups.SaveGroupMetadata(t.Context(), lineage.Group("@b@a@1"), map[string]string{"orders": record}))
	source.Close()
	l.mu.Lock()
	l.changes = nil
	l.mu.Unlock()
	l.reads = []string{"FindCoordinator", "OffsetFetch"}
	r := l.check(t, l.file(t, `include: [orders, bills]`, "", ""))
	require.NotZero(t, r.Count(Error), r.Findings)
	requireFinding(t, r, Error, "route.loops", "refuse", "orders")
	requireCounts(t, r, 1, 0)
}

// Each topic lacks one of the ACLs that docs/reference/acls.md requires.
func TestCheckReportsMissingACLs(t *testing.T) {
	t.Parallel()
	on := func(topic string, ops ...kmsg.ACLOperation) (all []kfake.ACL) {
		for _, op := range ops {
			all = append(all, kfake.ACL{
				Resource: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op, Allow: true,
			})
		}
		return all
	}
	const read, write, describe, configs = kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs
	opts := func(acls ...[]kfake.ACL) []kfake.Opt {
		var all []kfake.ACL
		for _, some := range acls {
			all = append(all, some...)
		}
		return []kfake.Opt{
			kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("SCRAM-SHA-256", "mirror", "s3cret", all...),
			kfake.SeedTopics(2, "healthy", "unread", "unwritten", "no-configs", "hidden"),
		}
	}
	l := newFixture(t,
		append(opts(on("healthy", read, describe, configs), on("unread", describe, configs), on("unwritten", read, describe, configs),
			on("no-configs", read, describe), on("fresh", read, describe, configs)), kfake.SeedTopics(2, "fresh")),
		opts(on("healthy", read, write, describe, configs, kmsg.ACLOperationAlterConfigs), on("unread", read, write, describe, configs), on("unwritten", describe, configs),
			on("no-configs", read, write, describe, configs)))
	sasl := ", sasl: {mechanism: SCRAM-SHA-256, username: mirror, password: s3cret}"
	r := l.check(t, l.file(t, `include: [healthy, unread, unwritten, no-configs, fresh, hidden]`, sasl, ""))
	testkit.NewTranscript(t).Add("check", problemsOf(r))
	require.NotContains(t, fmt.Sprint(r.Findings), "healthy")
	require.NotContains(t, fmt.Sprint(r.Findings), "s3cret")

	r = l.check(t, l.file(t, `include: [healthy]`, strings.Replace(sasl, "s3cret", "0ther", 1), ""))
	require.NotZero(t, r.Count(Error), r.Findings)
	require.Contains(t, requireFinding(t, r, Error, "route.target.bootstrap", l.target.ListenAddrs()[0]).Fix, "sasl")
	require.NotContains(t, fmt.Sprint(r.Findings), "0ther")
}

func TestCheckReportsUnreachableAddresses(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, nil)
	zookeeper := fakeZooKeeper(t, "Mode: follower\n")
	file := parse(t, fmt.Sprintf(`
route:
  source: {name: a, bootstrap: ["127.0.0.1:1", %q]}
  target: {name: b, bootstrap: ["127.0.0.1:2"]}
coordination: {zookeeper: "%s,127.0.0.1:1/mirrors", zookeeper_site: independent}
offsets: {zookeeper: "127.0.0.1:1"}
server: {read_only: true}
`, l.source.ListenAddrs()[0], zookeeper.Addr()))
	r := l.check(t, file)
	require.NotZero(t, r.Count(Error), r.Findings)
	requireFinding(t, r, Warning, "route.source.bootstrap", "127.0.0.1:1")
	requireFinding(t, r, OK, "route.source.bootstrap", l.source.ListenAddrs()[0])
	requireFinding(t, r, Error, "route.target.bootstrap", "127.0.0.1:2")
	requireFinding(t, r, Warning, "coordination.zookeeper", zookeeper.Addr().String()+",127.0.0.1:1/mirrors")
	requireFinding(t, r, Error, "offsets.zookeeper", "127.0.0.1:1")
	requireCounts(t, r, 2, 3)
}

// The configuration file for cluster mode does not have to list any topics.
func TestCheckAcceptsClusterConfigWithoutTopics(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, nil)
	zookeeper := fakeZooKeeper(t, "Mode: follower\n")
	file := l.file(t, "", "", fmt.Sprintf("coordination: {zookeeper: %q, zookeeper_site: independent}\nserver: {read_only: true}\n", zookeeper.Addr()))
	r := l.check(t, file)
	require.Zero(t, r.Count(Error), r.Findings)
	requireFinding(t, r, Warning, "route.topics.include (--topics)", "")
	require.NotContains(t, fmt.Sprint(r.Findings), "offsets.dir")
	require.Equal(t, 2, strings.Count(fmt.Sprint(r.Findings), `coordination.auth ""`), "the coordination nodes and the offsets are open")
	requireCounts(t, r, 0, 3)
	file.Topics.Include = []string{"orders"}
	r = l.check(t, file)
	require.Zero(t, r.Count(Error), r.Findings)
	requireFinding(t, r, OK, "coordination.zookeeper", zookeeper.Addr().String())
	requireFinding(t, r, OK, "route.topics.create (--create-topics)", "true", "orders")
}

func TestCheckWarnsOfAZooKeeperPasswordWithoutTLS(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, nil)
	coordination, offsets := fakeZooKeeper(t, "Mode: follower\n"), fakeZooKeeper(t, "Mode: follower\n")
	r := l.check(t, l.file(t, "", "", fmt.Sprintf(
		"coordination: {zookeeper: %q, auth: {username: u, password: s3cret}}\noffsets: {zookeeper: %q}\n", coordination.Addr(), offsets.Addr(),
	)))
	requireFinding(t, r, Warning, "coordination.tls", "")
	requireFinding(t, r, Warning, "offsets.auth", "")
	require.NotContains(t, fmt.Sprint(r.Findings), "s3cret")
}

func TestFindingsOfManyTopicsShareALine(t *testing.T) {
	t.Parallel()
	var r Report
	for i := range 7 {
		r.add(result{Warning, "target ACLs", "none", "why", "fix"}, fmt.Sprintf("t%d", i))
	}
	require.Len(t, r.Findings, 1)
	testkit.NewTranscript(t).Add("7 topics", r.Findings[0].String())
	require.Len(t, r.Findings[0].Topics, 7)
}

// fakeZooKeeper returns a listener that responds to any ZooKeeper four-letter command with the given text.
func fakeZooKeeper(t *testing.T, text string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.CopyN(io.Discard, conn, 4)
			_, _ = io.WriteString(conn, text)
			_ = conn.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		serving.Wait()
	})
	return l
}

func TestCheckValidatesZooKeeperResponse(t *testing.T) {
	t.Parallel()
	for responses, want := range map[string]Severity{
		"Zookeeper version: 3.8.4\nMode: leader\n":                    OK,
		"srvr is not executed because it is not in the whitelist.\n":  OK,
		"This ZooKeeper instance is not currently serving requests\n": Error,
		"Zookeeper version: 3.8.4\nMode: read-only\n":                 Error,
		"HTTP/1.1 400 Bad Request\r\n":                                Error,
	} {
		var p checker
		p.checkZooKeeper(t.Context(), "coordination.zookeeper", fakeZooKeeper(t, responses).Addr().String(), zkconn.Security{})
		require.Equal(t, want, p.Findings[0].Severity, responses)
	}
}

func TestCheckUsesBrokerDefaultsForNewTopics(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, []kfake.Opt{kfake.BrokerConfigs(map[string]string{
		"message.max.bytes": "1000", "min.insync.replicas": "2", "default.replication.factor": "1", "log.message.timestamp.type": "LogAppendTime",
	})})
	requireCounts(t, l.check(t, l.file(t, "include: [orders]", "", "")), 0, 0)
	r := l.check(t, l.file(t, "include: [orders], replication_factor: 1", "", ""))
	requireFinding(t, r, Warning, "route.topics.replication_factor", "1", "orders")
	requireCounts(t, r, 0, 1)
	const defaults = "  sync: {configs: {exclude: [message.timestamp.type]}}\n"
	r = l.check(t, l.file(t, "include: [orders], replication_factor: 2", "", defaults))
	requireFinding(t, r, Warning, "target message.timestamp.type", "LogAppendTime", "orders")
	requireCounts(t, r, 0, 1)
}

func TestCheckFindsRecordsFromTheFuture(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "now", "soon", "late")}, nil)
	for _, topic := range []string{"now", "soon", "late"} {
		require.NoError(t, l.target.CreateTopic(topic, 1, map[string]string{"message.timestamp.after.max.ms": "3600000"}))
	}
	writer, err := kgo.NewClient(kgo.SeedBrokers(l.source.ListenAddrs()...), kgo.DisableClientMetrics())
	require.NoError(t, err)
	t.Cleanup(writer.Close)
	for topic, by := range map[string]time.Duration{"now": 0, "soon": 30 * time.Minute, "late": 2 * time.Hour} {
		require.NoError(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Timestamp: time.Now().Add(by)}).FirstErr())
	}
	l.mu.Lock()
	l.changes = nil
	l.mu.Unlock()
	r := l.check(t, l.file(t, `include: [".*"]`, "", ""))
	requireFinding(t, r, Warning, "source clock", "ahead", "late", "soon")
	requireFinding(t, r, Warning, "target timestamp bound", "1h0m0s", "late")
}

func TestCheckRequiresDiskSpaceForSpill(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	dir := filepath.Join(t.TempDir(), "not", "yet")
	if _, err := availableBytes(t.TempDir()); err != nil {
		t.Skip("this system does not report free disk space")
	}
	for most, want := range map[string]Severity{"64MiB": OK, "900000000GiB": Warning} {
		r := l.check(t, l.file(t, "include: [orders]", "", "worker: {spill: {dir: "+dir+", max_bytes: "+most+"}}\n"))
		requireFinding(t, r, want, "worker.spill.dir", dir)
	}
	require.NoDirExists(t, dir)
}

func TestCheckComparesSocketBufferWithRoundTripTime(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, []kfake.Opt{kfake.BrokerConfigs(map[string]string{"socket.receive.buffer.bytes": "1"})})
	r := l.check(t, l.file(t, "include: [orders]", "", ""))
	requireFinding(t, r, OK, "target socket.receive.buffer.bytes", "1")

	side, err := newClusterInfo("target", cluster.Config{Name: "b", Bootstrap: l.target.ListenAddrs()})
	require.NoError(t, err)
	defer side.Close()
	side.configs = map[string]string{"socket.receive.buffer.bytes": "1"}
	r = &Report{}
	side.checkBuffer(t.Context(), r, "192.0.2.1")
	require.Equal(t, 1, r.Count(Warning))

	require.Equal(t, OK, evaluateBuffer(result{Severity: OK}, 102400, time.Millisecond).Severity)
	far := evaluateBuffer(result{Severity: OK}, 102400, 100*time.Millisecond)
	require.Contains(t, far.Reason, "1.02 MB/s")
	require.Contains(t, far.Fix, "10485760")
}

func TestCheckSeesOneClusterUnderTwoAddresses(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	at := l.source.ListenAddrs()
	file := l.file(t, `include: [orders]`, "", "")
	file.Source.Bootstrap, file.Target.Bootstrap = at[:1], at[1:]
	requireFinding(t, l.check(t, file), Error, "route.topics.rename (--rename)", file.Topics.Rename, "orders")
}

func TestCheckTellsAnEarlierCopyFromATopicOfAnotherOwner(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, []kfake.Opt{kfake.SeedTopics(1, "orders")})
	l.reads = []string{"Produce"} // the test itself sends Produce requests
	written := time.Now().Add(-time.Minute)
	produce := func(to *kfake.Cluster) {
		cl, err := kgo.NewClient(kgo.SeedBrokers(to.ListenAddrs()...), kgo.DisableIdempotentWrite(), kgo.DisableClientMetrics())
		require.NoError(t, err)
		defer cl.Close()
		require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Timestamp: written}).FirstErr())
	}
	file := l.file(t, `include: [orders]`, "", "")

	produce(l.target)
	requireFinding(t, l.check(t, file), Error, "target topic", "in use", "orders")

	produce(l.source)
	file.Offsets.Dir = filepath.Join(t.TempDir(), "none")
	requireFinding(t, l.check(t, file), Warning, stateKey, file.Offsets.Dir, "orders")
	file.Offsets.Dir = t.TempDir()
	requireCounts(t, l.check(t, file), 0, 0)
}

func TestCheckFailsForAnExposedAPIWithoutAToken(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, nil)
	for more, want := range map[string]int{
		`server: {listen: ":8080"}`:               1,
		`server: {listen: "[::]:8080"}`:           1,
		`server: {listen: "10.0.0.5:8080"}`:       1,
		`server: {listen: "mirror.invalid:8080"}`: 1,
		``:                                   0,
		`server: {listen: "localhost:8080"}`: 0,
		`server: {listen: "[::1]:8080"}`:     0,
		`server: {listen: ":8080", read_only: true}`:            1,
		`server: {listen: ":8080", auth: {token_file: /token}}`: 0,
	} {
		requireCounts(t, l.check(t, l.file(t, "include: [orders]", "", more+"\n")), want, 0)
	}
	disabled := l.file(t, "include: [orders]", "", `server: {listen: ":8080", auth: {disabled: true}}`+"\n")
	requireCounts(t, l.check(t, disabled), 0, 1)
}
