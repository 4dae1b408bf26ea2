package faults_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// wrapSoon sets the stored sequence numbers of a topic to just below the point where they wrap around. No record of the
// topic may have been mirrored yet.
func wrapSoon(t *testing.T, m *harness.Process, topic string, parts int) {
	t.Helper()
	s, err := storetest.OpenDir(stateDir(m))
	require.NoError(t, err)
	defer s.Close()
	for p := range parts {
		key := route.Partition{Topic: topic, Partition: int32(p)}
		known, err := s.Load(t.Context(), []route.Partition{key})
		require.NoError(t, err)
		at := known[key]
		next := at
		next.ProducerEpoch++
		next.Sequence = 2147483000
		next.Opened = false
		next.Clean = false
		require.NoError(t, s.Begin(t.Context(), &at, next))
	}
}

// unreplicatedBatchesLost makes the target lose batches that are in flight. The followers are paused while the leader
// keeps appending. Then the leader is killed or paused, and a follower that lacks those batches becomes the leader. The
// sequence numbers wrap around during the test.
func unreplicatedBatchesLost(t *testing.T, dst *kafkatest.Cluster) {
	t.Helper()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "unreplicated"
	src.CreateTopic(t, topic, 2, nil)
	dst.CreateTopic(t, topic, 2, map[string]string{"min.insync.replicas": "2"})
	m := newMirror(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--commit-interval", "300ms")...)
	m.Start()
	m.API().AwaitState(topic, 2, "mirroring")
	m.Stop()
	wrapSoon(t, m, topic, 2)
	m.Start()
	f := startFeed(t, src, topic, restartRate())
	kafkatest.AwaitRecords(t, dst.Bootstrap(), topic, 1500) // the sequence numbers have wrapped around
	for round := range testkit.Size(2, 15) {
		leader, follower := leaderAndFollower(t, dst, topic)
		other := dst.Broker(3 - leader.ID() - follower.ID())
		require.NoError(t, follower.Pause())
		require.NoError(t, other.Pause())
		testkit.Sleep(t.Context(), 900*time.Millisecond)
		switch round % 3 {
		case 0:
			m.Kill()
			require.NoError(t, leader.Kill())
		case 1:
			require.NoError(t, leader.Pause())
		case 2:
			require.NoError(t, leader.Kill())
		}
		require.NoError(t, follower.Resume())
		require.NoError(t, other.Resume())
		if round%3 == 0 {
			m.Start()
		}
		awaitOtherLeader(t, dst, topic, leader, follower)
		if round%3 == 1 {
			require.NoError(t, leader.Resume())
		} else {
			require.NoError(t, leader.Start(t.Context()))
		}
		dst.AwaitInSync(t, topic)
		randomDelay(t, 2*time.Second)
	}
	written := f.End()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	src.RequireCopy(t, dst, topic, "", written)
}

// awaitOtherLeader waits until a running broker reports that the old leader no longer leads the topic's first
// partition.
func awaitOtherLeader(t *testing.T, k *kafkatest.Cluster, topic string, old, running *kafkatest.Broker) {
	t.Helper()
	seed := k.Client(t, kgo.SeedBrokers(running.Addr())).SeedBrokers()[0] // a request to a paused broker would hang
	testkit.AwaitTrue(t, func() bool {
		req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		resp, err := req.RequestWith(t.Context(), seed)
		return err == nil && len(resp.Topics) == 1 && slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Partition == 0 && p.Leader >= 0 && int(p.Leader) != old.ID()
		})
	}, "broker %d is still the leader", old.ID())
}
