package options

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestFederatedOptionsApplyToEachPipeline(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	f.write("helix.properties", "zkServer=zk1:2181\nfederated.deployment.name=prod\n")
	f.write("consumer.properties", "bootstrap.servers=old:9092\nzookeeper.connect=old:2181\ngroup.id=old\nclient.id=reader\n")
	f.write("producer.properties", "client.id=writer\n")
	clusters := f.write("clusters.properties", `kafka.cluster.zkStr.a=zk-a:2181/kafka/
kafka.cluster.servers.a=a:9092
kafka.cluster.servers.b=b:9092
secure.kafka.cluster.servers.b=b:9093
`)
	mapping := f.write("map.properties", "orders copy\n")
	s, err := f.read("-federated_enabled", "true", "-cluster_config", clusters, "-topic_mappings", mapping, "-secure_feature_enabled", "true",
		"-secure_clusters_set", "b", "-secure_config", f.write("secure.properties", "security.protocol=SSL\n"))
	require.NoError(t, err)
	require.Empty(t, s.File.RouteSpecs())
	fileOf := func(spec route.Spec) (*config.Route, error) {
		one, err := s.File.ForRoute(&spec)
		require.NoError(t, err)
		return one, s.Federation.AdaptRoute(one)
	}

	ab, err := fileOf(route.Spec{Name: "a-b", Source: "a", Target: "b", OffsetsGroup: "ureplicator-a-b"})
	require.NoError(t, err)
	require.Equal(t, "zk-a:2181/kafka", ab.OffsetsZooKeeper())
	require.Equal(t, "ureplicator-a-b", ab.Group())
	require.Equal(t, "causeway-prod-a-b", ab.Coordination.Cluster)
	source, target := ab.Source, ab.Target
	require.Equal(t, []any{[]string{"a:9092"}, "reader", false}, []any{source.Bootstrap, source.ClientID, source.TLS.On()})
	require.Equal(t, []any{[]string{"b:9093"}, "writer", true}, []any{target.Bootstrap, target.ClientID, target.TLS.On()})
	require.Equal(t, []string{"latest", "read_committed", mapping}, []string{ab.Start, ab.Isolation, ab.Topics.MappingFile})

	native, err := fileOf(route.Spec{Name: "native", Source: "a", Target: "b", Topics: []string{"x"}, Rename: "a.{topic}"})
	require.NoError(t, err)
	require.Equal(t, "a.{topic}", native.RenamePattern(), "a route that is not a pipeline keeps its own settings")

	_, err = fileOf(route.Spec{Name: "b-a", Source: "b", Target: "a", OffsetsGroup: "ureplicator-b-a"})
	require.ErrorContains(t, err, "kafka.cluster.zkStr.b", "the offsets must not move to another ZooKeeper")

	_, err = f.read("-federated_enabled", "true", "-cluster_config", clusters, "-secure_feature_enabled", "true",
		"-secure_clusters_set", "a", "-secure_config", f.write("secure.properties", "security.protocol=SSL\n"))
	require.ErrorContains(t, err, "secure.kafka.cluster.servers.a", "a secure cluster must not fall back to its plaintext listener")
}
