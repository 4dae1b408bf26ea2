package operations

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/status"
)

// shareClusterID gives b and c the ID of a, as Kafka's container image does, and creates the topic orders on a.
func (d *deployment) shareClusterID() {
	d.b = d.newCluster(kfake.ClusterID(d.a.address))
	d.c = d.newCluster(kfake.ClusterID(d.a.address))
	d.a.create("orders")
	d.a.write("orders")
}

// between returns the flags for a route of the topic orders. All such routes have the same default name.
func between(source, target *cluster) string {
	return fmt.Sprintf(" --source %s --target %s --topics orders", source.address, target.address)
}

func TestChainOfClustersWithOneIDIsNoLoop(t *testing.T) {
	simulateEach(t, map[string]string{"reject": "{}", "drop": "{loops: drop}"}, func(t *testing.T, d *deployment, settings string) {
		d.shareClusterID()
		flags := d.config("route: " + settings)
		d.startWith(between(d.a, d.b) + flags).run("wait")
		d.run("check" + between(d.b, d.c) + flags)
		d.startWith(between(d.b, d.c) + flags).run("wait")
		require.ElementsMatch(t, d.a.Values("orders"), d.c.Values("orders"))
		if settings == "{}" {
			d.run("verify" + between(d.b, d.c))
		} else {
			require.Contains(t, d.exits(exitIncomparable, "verify"+between(d.b, d.c)+flags), "route.loops is drop")
		}

		require.Contains(t, d.refused("check"+between(d.c, d.a)+flags), "replication loop")
		d.startWith(between(d.c, d.a) + flags).awaitCondition(status.ReplicationLoop)
		require.Equal(t, d.a.count("orders"), d.c.count("orders"))
	})
}

func TestLoopWithRenamesBetweenClustersWithOneIDIsDetected(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.shareClusterID()
		d.start("--topics .*orders --rename a.{topic}").run("wait")
		d.startWith(fmt.Sprintf("--source %s --target %s --topics .*orders --rename b.{topic}", d.b.address, d.a.address))
		d.awaitCondition(status.ReplicationLoop)
		require.Nil(t, d.a.TopicInfo("b.a.orders"))
	})
}

// The command knows nothing about the other deployment, and the two routes differ in neither name nor cluster ID.
func TestVerifyCannotCompareAFanInOfTwoDeployments(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.shareClusterID()
		d.b.create("orders")
		d.b.write("orders")
		for _, source := range []*cluster{d.a, d.b} {
			d.useStateDir()
			d.startWith(between(source, d.c)).run("wait")
		}
		d.c.awaitCount("orders", d.a.count("orders")+d.b.count("orders"))
		for _, source := range []*cluster{d.a, d.b} {
			result := d.bed.Run("verify", "--source", source.address, "--target", d.c.address, "--topics", "orders")
			require.Equal(t, exitIncomparable, result.Code, "%s", result)
			require.Contains(t, result.Stderr, "fan-in")
		}
	})
}
