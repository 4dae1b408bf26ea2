package options

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// minimalArgs returns the required command-line options, followed by the given extra arguments.
func minimalArgs(more ...string) []string {
	return append([]string{"-helixClusterName", "mirrors", "-zookeeper", "zk:2181/helix/", "-port", "9000"}, more...)
}

func TestOldOptionsKeepTheirDefaults(t *testing.T) {
	s, err := Controller().Parse(minimalArgs())
	require.NoError(t, err)
	require.Equal(t, "zk:2181/helix", s.File.Coordination.ZooKeeper)
	require.Equal(t, ":9000", s.File.Server.Listen)
	c := controlplane.ControllerConfig(s.File.SectionRoute(), nil)
	require.Equal(t, controller.Rebalance{Delay: 2 * time.Minute, MinInterval: 10 * time.Minute, Threshold: 1.2}, c.Rebalance)
	require.Equal(t, lag.Config{Interval: 5 * time.Minute, MinRecords: 100_000, MinTime: 15 * time.Minute, Valid: 30 * time.Minute}, c.Lag)
	require.Equal(t, lag.StuckConfig{After: 20 * time.Minute, MaxMoves: 3}, c.Stuck)
	require.Equal(t, 10*time.Minute, c.Discovery.Interval)
	require.Equal(t, 2*time.Minute, c.Discovery.First)
	require.Nil(t, c.Discovery.SkipReason)
	require.False(t, rest.ConfigOf(s.File.SectionRoute()).UseSource)
	require.Equal(t, defaultBackupDir, c.Backup.Dir)
	require.Equal(t, "env-mirrors", c.Backup.Name)
	require.Empty(t, s.File.SectionRoute().OffsetsZooKeeper(), "without a group nothing is measured")
	require.False(t, s.File.Route.Source.Known())
	require.Empty(t, s.Warnings)
}

func TestLegacyOptionsKeepTheirMeaning(t *testing.T) {
	s, err := Controller().Parse(minimalArgs(
		"-srcKafkaZkPath", "zk:2181/sjc", "--destKafkaZkPath", "zk:2181/dca/", "-groupId", "g", "-enableAutoWhitelist", "TRUE", "-enableAutoTopicExpansion", "true",
		"-patternToExcludeTopics", "tmp.*", "-refreshTimeInSeconds", "60", "-maxWorkingInstances", "3", "-instanceId", "c7", "-backUpToGit", "perhaps", "-localBackupFilePath", "backups",
		"-numOffsetThread", "20", "-offsetRefreshIntervalInSec", "soon", "-c3Port", "80",
	))
	require.NoError(t, err)
	require.Equal(t, "c7", s.File.Controller.ID)
	require.Equal(t, "sjc", s.File.SectionRoute().RouteName().Source)
	require.Equal(t, "dca", s.File.SectionRoute().RouteName().Target)
	require.Equal(t, "zk:2181/sjc", s.File.SectionRoute().OffsetsZooKeeper())
	require.Equal(t, 3, controlplane.ControllerConfig(s.File.SectionRoute(), nil).Rebalance.MaxActive)
	d := controlplane.ControllerConfig(s.File.SectionRoute(), nil).Discovery
	require.Equal(t, time.Minute, d.First, "the initial delay does not exceed the discovery interval")
	require.True(t, d.Expand)
	require.True(t, d.NeedTarget)
	require.Empty(t, d.SkipReason("orders"))
	require.NotEmpty(t, d.SkipReason("tmp.orders"))
	require.NotEmpty(t, d.SkipReason("__consumer_offsets"))
	require.True(t, rest.ConfigOf(s.File.SectionRoute()).UseSource)
	warnings := strings.Join(s.Warnings, "\n")
	for _, text := range []string{"-backUpToGit", "-numOffsetThread", "-offsetRefreshIntervalInSec"} {
		require.Contains(t, warnings, text)
	}
	require.Equal(t, 5*time.Minute, controlplane.ControllerConfig(s.File.SectionRoute(), nil).Lag.Interval)
}

func TestWorkerCapacityDependsOnTheRegion(t *testing.T) {
	capacity := func(source, target string) float64 {
		s, err := Controller().Parse(minimalArgs("-srcKafkaZkPath", source, "-destKafkaZkPath", target, "-maxWorkloadPerWorkerByteWithinRegion", "300", "-maxWorkloadPerWorkerByteCrossRegion", "100"))
		require.NoError(t, err)
		return rest.ConfigOf(s.File.SectionRoute()).WorkerCapacity
	}
	require.InDelta(t, 300, capacity("zk:2181/sjc1", "zk:2181/sjc-agg"), 0)
	require.InDelta(t, 100, capacity("zk:2181/sjc1", "zk:2181/dca1"), 0)
	require.InDelta(t, 100, capacity("zk:2181", "zk:2181"), 0, "clusters without a name")
	require.InDelta(t, 100, capacity("", ""), 0)
}

func TestFederatedModeOptionsCauseAWarning(t *testing.T) {
	s, err := Controller().Parse(minimalArgs("-deploymentName", "d", "-srcClusters", "a", "-destClusters", "b"))
	require.NoError(t, err)
	require.Len(t, s.Warnings, 3)
	for _, name := range []string{"-deploymentName", "-srcClusters", "-destClusters"} {
		require.Regexp(t, name+" .*federated", strings.Join(s.Warnings, "\n"))
	}
}

func TestOptionsOverrideThePropertiesFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "controller.properties")
	text := "controller.port=9001\ncontroller.zk.str=zk:2181\ncontroller.helix.cluster.name=fromFile\ncontroller.auto.rebalance.delay.in.seconds=7\n"
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	s, err := Controller().Parse([]string{"-config", path, "-port", "9002"})
	require.NoError(t, err)
	require.Equal(t, ":9002", s.File.Server.Listen)
	require.Equal(t, "fromFile", s.File.Coordination.Cluster)
	require.Equal(t, 7*time.Second, controlplane.ControllerConfig(s.File.SectionRoute(), nil).Rebalance.Delay)
}

func TestTheExamplesNeedNoOtherOption(t *testing.T) {
	s, err := Controller().Parse([]string{"-example1"})
	require.NoError(t, err)
	require.Equal(t, ":9000", s.File.Server.Listen)
	require.Equal(t, exampleCluster, s.File.Coordination.Cluster)
	require.Nil(t, controlplane.ControllerConfig(s.File.SectionRoute(), nil).Discovery.SkipReason)
	s, err = Controller().Parse([]string{"-example2", "-port", "9009"})
	require.NoError(t, err)
	require.Equal(t, ":9009", s.File.Server.Listen)
	require.NotNil(t, controlplane.ControllerConfig(s.File.SectionRoute(), nil).Discovery.SkipReason)
	require.Equal(t, 10*time.Second, controlplane.ControllerConfig(s.File.SectionRoute(), nil).Discovery.First)
	require.Equal(t, "localhost:2181/cluster1", s.File.Route.Source.Lookup.String())
}

func TestBootstrapServersReplaceTheZooKeeperAddress(t *testing.T) {
	s, err := Controller().Parse(minimalArgs("-srcBootstrapServers", "a:9092, b:9092", "-enableSrcKafkaValidation", "true", "-groupId", "g", "-consumerCommitZkPath", "zk:2181"))
	require.NoError(t, err)
	require.Equal(t, []string{"a:9092", "b:9092"}, s.File.Route.Source.Bootstrap)
	require.Equal(t, "zk:2181", s.File.SectionRoute().OffsetsZooKeeper())
	require.Empty(t, s.Warnings)

	s, err = Controller().Parse(minimalArgs("-srcBootstrapServers", "a:9092", "-groupId", "g"))
	require.NoError(t, err)
	require.Contains(t, strings.Join(s.Warnings, "\n"), "-groupId g")
}

func TestControllerOptionsCanSecureZooKeeper(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "zookeeper.yaml")
	text := "coordination: {auth: {username: helix, password: a}}\nsource: {auth: {username: source, password: b}}\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	s, err := Controller().Parse(minimalArgs("-zookeeperSecurityConfig", file, "-groupId", "g", "-consumerCommitZkPath", "zk:2181/offsets",
		"-srcKafkaZkPath", "a:2181/kafka", "-destKafkaZkPath", "b:2181/kafka"))
	require.NoError(t, err)
	trees, err := zookeeper.TreesOf(s.File.SectionRoute())
	require.NoError(t, err)
	require.Equal(t, zkconn.NewDigest("helix", "a"), trees.Coordination.Security.Digest)
	require.Equal(t, zkconn.NewDigest("helix", "a"), trees.Offsets.Security.Digest)
	require.Equal(t, zkconn.NewDigest("source", "b"), s.File.Route.Source.Lookup.(zkconn.BrokerLookup).Security.Digest)
	require.Nil(t, s.File.Route.Target.Lookup.(zkconn.BrokerLookup).Security.Digest, "another ensemble does not inherit the credentials")
}

func TestTheSiteOfZooKeeperIsAnOption(t *testing.T) {
	limit := func(more ...string) []status.Condition {
		clusters := []string{"-srcKafkaZkPath", "zk-a/sjc1", "-destKafkaZkPath", "zk-b/dca1", "-groupId", "g"}
		s, err := Controller().Parse(minimalArgs(append(clusters, more...)...))
		require.NoError(t, err)
		return s.File.SectionRoute().StateLimits()
	}
	require.Empty(t, limit("-zookeeperSite", "dca1", "-consumerCommitZkPath", "zk:2181/offsets"))
	require.True(t, status.Has(limit("-zookeeperSite", "sjc1", "-consumerCommitZkPath", "zk:2181"), status.StateOnSource))
	require.True(t, status.Has(limit("-zookeeperSite", "dca1"), status.StateOnSource), "the source has the checkpoints")

	_, err := Controller().Parse(minimalArgs("-zookeeperSite", "moon"))
	require.ErrorContains(t, err, "moon")

	manager := []string{
		"-config", newFiles(t).write("clusters.properties", "kafka.cluster.zkStr.a=zk-a\n"), "-zookeeper", "zk", "-managerPort", "9000",
		"-deployment", "prod", "-srcClusters", "a", "-destClusters", "b", "-zookeeperSite",
	}
	_, err = Manager().Parse(append(manager, "b"))
	require.NoError(t, err)
	_, err = Manager().Parse(append(manager, "moon"))
	require.ErrorContains(t, err, "a, b, independent")
}
