package fetcher

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// This test performs an unclean leader election on a real cluster while fetching is suspended. The new leader lacks
// some records that were already fetched. Its log then grows past the old fetch offset. The test needs ZooKeeper mode,
// because a single broker out of three must keep working.
func TestUncleanElectionWhileStoppedIsReported(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Brokers: 3})
	c.CreateTopic(t, "a", 1, map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})
	c.AwaitInSync(t, "a")
	r := newRigAt(t, c.Bootstrap(), fast(), 64<<20)
	r.produce("a", 0, 0, 6)
	adm := kadm.NewClient(r.cl)
	look := func() (p kadm.PartitionDetail) {
		topics, err := adm.ListTopics(t.Context(), "a")
		if err == nil && topics["a"].Err == nil {
			p = topics["a"].Partitions[0]
		}
		return p
	}
	first := look().Leader
	others := slices.DeleteFunc([]int32{0, 1, 2}, func(id int32) bool { return id == first })
	for _, id := range others {
		require.NoError(t, c.Broker(int(id)).Kill())
	}
	testkit.AwaitTrue(t, func() bool { p := look(); return slices.Equal(p.ISR, []int32{first}) }, "the other replicas leave the ISR")
	r.cl = nil // the old client would try the killed brokers first
	r.produce("a", 0, 6, 4)
	l := r.add("a", 0, newLane(0))
	l.requireValues(t, values(0, 10))
	r.f.Remove(route.Partition{Topic: "a"})
	at := route.Position{Offset: l.position, LeaderEpoch: l.epoch}

	require.NoError(t, c.Broker(int(first)).Kill())
	require.NoError(t, c.Broker(int(others[0])).Start(t.Context()))
	testkit.AwaitTrue(t, func() bool { return look().Leader == others[0] }, "unclean election")
	r.cl = nil
	r.produce("a", 0, 100, 8)
	l = r.add("a", 0, laneAt(at))
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil || l.count() > 0 }, "the lane receives records or an error")
	require.Zero(t, l.count(), "fetching continued in a diverged log")
	var e *DivergedError
	require.ErrorAs(t, l.lastError(), &e)
	require.Equal(t, route.Offset(6), e.End)
}
