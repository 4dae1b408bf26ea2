package faults_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/storetest"
)

// wrapSoon sets the stored sequence numbers of a topic to just below the point where they wrap around. No record of the
// topic may have been mirrored yet.
func wrapSoon(t *testing.T, m *mirrorProcess, topic string, parts int) {
	t.Helper()
	s, err := storetest.OpenDir(m.state())
	require.NoError(t, err)
	defer s.Close()
	for p := range parts {
		key := route.Partition{Topic: topic, Partition: int32(p)}
		known, err := s.Load(t.Context(), []route.Partition{key})
		require.NoError(t, err)
		at := known[key]
		next := at
		next.ProducerEpoch++
		next.Sequence, next.Opened, next.Clean = 2147483000, false, false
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
	conf := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(conf, []byte("worker: {commit_interval: 300ms}\n"), 0o600))
	m := newMirrorProcess(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--config", conf)...)
	m.start(t)
	require.Eventually(t, func() bool {
		_, parts := get(t, m.api(t)+"/api/v1/partitions")
		return strings.Count(parts, "\"mirroring\"") >= 2
	}, 60*time.Second, 100*time.Millisecond)
	m.stop(t)
	wrapSoon(t, m, topic, 2)
	m.start(t)
	f := startFeed(t, src.Bootstrap(), topic, restartRate())
	kafkatest.AwaitRecords(t, dst.Bootstrap(), topic, 3000, catchUpTimeout) // the sequence numbers have wrapped around
	for round := range rounds(3, 15) {
		leader, follower := leaderAndFollower(t, dst, topic)
		other := dst.Broker(3 - leader.ID() - follower.ID())
		require.NoError(t, follower.Pause())
		require.NoError(t, other.Pause())
		sleep(t, 900*time.Millisecond)
		switch round % 3 {
		case 0:
			require.NoError(t, leader.Kill())
		case 1:
			require.NoError(t, leader.Pause())
		case 2:
			m.kill(t)
			require.NoError(t, leader.Kill())
		}
		require.NoError(t, follower.Resume())
		require.NoError(t, other.Resume())
		if round%3 == 2 {
			m.start(t)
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
	written := f.end(t)
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, src.Bootstrap(), dst.Bootstrap(), topic, "", written)
}

// awaitOtherLeader waits until a running broker reports that the old leader no longer leads the topic's first
// partition.
func awaitOtherLeader(t *testing.T, k *kafkatest.Cluster, topic string, old, running *kafkatest.Broker) {
	t.Helper()
	seed := k.Client(t, kgo.SeedBrokers(running.Addr())).SeedBrokers()[0] // a request to a paused broker would hang
	require.Eventually(t, func() bool {
		req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		resp, err := req.RequestWith(t.Context(), seed)
		return err == nil && len(resp.Topics) == 1 && slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Partition == 0 && p.Leader >= 0 && int(p.Leader) != old.ID()
		})
	}, catchUpTimeout, 100*time.Millisecond, "broker %d is still the leader", old.ID())
}
