package options

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// files are the properties files of a uReplicator worker in a temporary directory.
type files struct {
	t   *testing.T
	dir string
}

func newFiles(t *testing.T) *files {
	t.Helper()
	f := &files{t: t, dir: t.TempDir()}
	f.write("helix.properties", "zkServer=zk1:2181,zk2:2181/helix/\ninstanceId=worker-7\nhelixClusterName=mirrors\n")
	f.write("consumer.properties", "bootstrap.servers=src1:9092,src2:9092\nzookeeper.connect=zk9:2181\ngroup.id=mirror-group\nauto.offset.reset=earliest\n")
	f.write("producer.properties", "bootstrap.servers=dst1:9092\nacks=all\n")
	return f
}

func (f *files) write(name, text string) string {
	f.t.Helper()
	path := filepath.Join(f.dir, name)
	require.NoError(f.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// args returns the arguments of a typical start script, followed by the given extra arguments.
func (f *files) args(more ...string) []string {
	args := []string{"-enable_filter", "true"}
	for _, name := range []string{"helix", "consumer", "producer"} {
		args = append(args, "-"+name+"_config", filepath.Join(f.dir, name+".properties"))
	}
	return append(args, more...)
}

func (f *files) read(more ...string) (Result, error) { return Worker().Parse(f.args(more...)) }

func TestLegacyOptionsAreParsed(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	f.write("consumer.properties", `bootstrap.servers=src1:9092, src2:9092
zookeeper.connect=zk8:2181
commit.zookeeper.connect=zk9:2181/commit/
group.id=mirror-group
auto.offset.reset=earliest
num.consumer.fetchers=5
consumer.num.of.messages.rate=1000
fetch.message.max.bytes=1048576
`)
	f.write("producer.properties", "bootstrap.servers=dst1:9092\nnum.of.producers=3\noffset.commit.interval.ms=5000\n")
	mapping := f.write("map.properties", "orders bestellungen\n")
	s, err := f.read("--worker_port=8090", "-topic_mappings", mapping, "-worker_hostname", "h1")
	require.NoError(t, err)
	require.Equal(t, "worker-7", s.File.Worker.ID)
	require.Equal(t, "zk1:2181,zk2:2181/helix", s.File.Coordination.ZooKeeper)
	require.Equal(t, "mirrors", s.File.Coordination.Cluster)
	require.Equal(t, []string{"src1:9092", "src2:9092"}, s.File.Route.Source.Bootstrap)
	require.Equal(t, []string{"dst1:9092"}, s.File.Route.Target.Bootstrap)
	require.Equal(t, "zk9:2181/commit", s.File.SectionRoute().OffsetsZooKeeper(), "the commit ZooKeeper wins")
	require.Equal(t, "mirror-group", s.File.SectionRoute().Group())
	require.Equal(t, "earliest", s.File.Route.Start)
	require.Equal(t, []int{5, 3}, []int{s.File.Worker.Fetchers, s.File.Worker.Streams})
	require.Equal(t, 5*time.Second, s.File.Worker.CommitInterval.Duration())
	require.InDelta(t, 1000, s.File.Route.Limits.RecordsPerSecond, 0)
	require.False(t, s.File.Compat.FixedRate)
	require.Equal(t, ":8090", s.File.Server.Listen)
	require.False(t, s.File.Compat.NoServer)
	require.Equal(t, []string{"fetch.message.max.bytes"}, s.File.Route.Source.Ignored, "properties that the worker reads itself are not reported as ignored")
	require.Len(t, s.Warnings, 1)
	require.Contains(t, s.Warnings[0], "-enable_filter")
}

func TestLegacyDefaultsApply(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	f.write("helix.properties", "zkServer=zk1\n")
	f.write("consumer.properties", "bootstrap.servers=src1:9092\nzookeeper.connect=zk9:2181\n")
	s, err := f.read()
	require.NoError(t, err)
	require.Regexp(t, `^uReplicator-\d{13}$`, s.File.Worker.ID)
	require.Equal(t, "testMirrorMaker", s.File.Coordination.Cluster)
	require.Equal(t, "ureplicator", s.File.SectionRoute().Group())
	require.Equal(t, "latest", s.File.Route.Start)
	require.Equal(t, "read_committed", s.File.Route.Isolation)
	require.Equal(t, []int{3, 2}, []int{s.File.Worker.Fetchers, s.File.Worker.Streams})
	require.Equal(t, time.Minute, s.File.Worker.CommitInterval.Duration())
	require.True(t, s.File.Compat.NoServer, "without worker_port there is no REST")
	require.Zero(t, s.File.Route.Limits)
	require.True(t, s.File.Compat.FixedRate)
}

func TestValuesThatWereReplacedSilentlyWarnOnce(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	f.write("consumer.properties", "bootstrap.servers=src1:9092\nzookeeper.connect=zk9:2181\nnum.consumer.fetchers=many\n")
	f.write("producer.properties", "bootstrap.servers=dst1:9092\nacks=1\nproducer.type=sync\n")
	s, err := f.read("-worker_port", "http", "-federated_enabled", "maybe", "-abort_on_send_failure", "false", "-enable_jmx_report", "true")
	require.NoError(t, err)
	require.Equal(t, 3, s.File.Worker.Fetchers)
	require.True(t, s.File.Compat.NoServer)
	all := strings.Join(s.Warnings, "\n")
	for _, about := range []string{"worker_port", "federated_enabled", "num.consumer.fetchers", "acks", "producer.type", "abort_on_send_failure", "enable_jmx_report"} {
		require.Equal(t, 1, strings.Count(all, about), "%s in\n%s", about, all)
	}
}

func TestWorkerOptionsCanSecureZooKeeper(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	file := f.write("zookeeper.yaml", "coordination: {auth: {username: helix, password: a}}\noffsets: {auth: {username: offsets, password: b}}\n")
	s, err := f.read("-zookeeper_security_config", file)
	require.NoError(t, err)
	trees, err := zookeeper.TreesOf(s.File.SectionRoute())
	require.NoError(t, err)
	require.Equal(t, zkconn.NewDigest("helix", "a"), trees.Coordination.Security.Digest)
	require.Equal(t, zkconn.NewDigest("offsets", "b"), trees.Offsets.Security.Digest)

	_, err = f.read("-zookeeper_security_config", f.write("typo.yaml", "coordination: {auht: {username: helix}}\n"))
	require.ErrorContains(t, err, "coordination.auht")
}
