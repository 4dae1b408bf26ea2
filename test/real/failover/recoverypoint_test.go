package failover

import (
	"fmt"
	"net/http"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// watched is a mirror of one partition on the shared broker, with a proxy in front of each side.
type watched struct {
	*mirror

	topic          string
	source, target *kafkatest.Cluster
	producer       *kgo.Client
}

func newWatched(t *testing.T, clustered bool, more string) *watched {
	t.Helper()
	w := &watched{topic: kafkatest.Name(t, "t"), source: kafkatest.Shared(t, kafkatest.Kafka3), target: kafkatest.Shared(t, kafkatest.Kafka3)}
	w.source.CreateTopic(t, w.topic, 1, nil)
	w.producer = w.source.Client(t, kgo.DefaultProduceTopic(w.topic), kgo.TransactionalID(w.topic))
	w.mirror = newMirror(t, "copy", clustered, routeSpec{w.source.ProxyBootstrap(), w.target.ProxyBootstrap(), []string{w.topic}, more})
	return w
}

// produce commits a transaction with one record, so that the log ends with a marker.
func (w *watched) produce(t *testing.T, timestamp time.Time) {
	t.Helper()
	require.NoError(t, w.producer.BeginTransaction())
	require.NoError(t, w.producer.ProduceSync(t.Context(), &kgo.Record{Value: []byte("v"), Timestamp: timestamp}).FirstErr())
	require.NoError(t, w.producer.EndTransaction(t.Context(), kgo.TryCommit))
}

func (w *watched) awaitCopied(end int64) {
	w.api().AwaitPartitions("", 1, func(p harness.Partition) bool { return p.Committed == end && p.RecoveryPointSeconds == 0 })
}

// awaitAge waits for a recovery point of at least the given age. It requires that the value is not much higher than the
// time since the given start.
func (w *watched) awaitAge(t *testing.T, least time.Duration, start time.Time) {
	t.Helper()
	p := w.api().AwaitPartitions("", 1, func(p harness.Partition) bool { return p.RecoveryPointSeconds >= least.Seconds() })[0]
	require.Less(t, p.RecoveryPointSeconds, (time.Since(start) + 10*time.Minute).Seconds())
}

func TestRecoveryPointWithAStateDirectory(t *testing.T) {
	t.Parallel()
	w := newWatched(t, false, "")
	w.spill = "max_bytes: 64MiB, memory_capacity: 0, overflow_timeout: 100ms"
	w.produce(t, time.Now())
	w.start()
	w.awaitCopied(2)

	t.Log("the process starts with a backlog that it does not fetch, because the topic is paused")
	w.api().Await(http.MethodPost, "/api/v1/topics/"+w.topic+"/pause", "")
	w.api().AwaitPartitions("", 1, func(p harness.Partition) bool { return p.State == "paused" && p.RecoveryPointSeconds == 0 })
	w.kill()
	hourAgo := time.Now().Add(-time.Hour)
	w.produce(t, hourAgo)
	w.start()
	w.awaitAge(t, time.Hour, hourAgo)
	var reported api.Status
	w.api().Read("/api/v1/status", &reported)
	require.GreaterOrEqual(t, reported.Route.RecoveryPointSeconds, 3600.0)
	require.Regexp(t, `causeway_recovery_point_seconds\{partition="",.*\} [34]\d\d\d`, w.api().Body("/metrics"))
	w.api().Await(http.MethodPost, "/api/v1/topics/"+w.topic+"/resume", "")
	w.awaitCopied(4)

	t.Log("a record with a very old timestamp arrives while the target is unreachable")
	w.target.Broker(0).Proxy().Refuse()
	w.produce(t, time.Now().Add(-24*time.Hour))
	w.awaitAge(t, time.Second, time.Now())
	t.Log("the backlog is spilled")
	end := int64(6)
	w.api().AwaitPartitions("", 1, func(p harness.Partition) bool {
		if p.SpilledBytes == 0 {
			w.produce(t, time.Now())
			end += 2
		}
		return p.SpilledBytes > 0
	})
	w.awaitAge(t, 2*time.Second, time.Now())
	require.NoError(t, w.target.Broker(0).Proxy().Heal())
	w.awaitCopied(end)

	t.Log("the source of an idle partition becomes unreachable")
	w.source.Broker(0).Proxy().Refuse()
	w.awaitAge(t, 2*time.Second, time.Now())
}

func TestRecoveryPointAndProgressGroupOfADeadWorker(t *testing.T) {
	t.Parallel()
	group := kafkatest.Name(t, "progress")
	w := newWatched(t, true, "progress_group: "+group)
	w.produce(t, time.Now())
	w.start()
	w.awaitCopied(2)
	admin := kadm.NewClient(w.source.Client(t))
	awaitProgress := func(want map[string]map[int32]int64) {
		testkit.Await(t, func() error {
			if got, err := committed(t, admin, group); err != nil || !reflect.DeepEqual(got, want) {
				return fmt.Errorf("progress group has offsets %v: %w", got, err)
			}
			return nil
		})
	}
	awaitProgress(map[string]map[int32]int64{w.topic: {0: 2}})

	w.worker.Kill()
	w.produce(t, time.Now())
	w.awaitAge(t, 2*time.Second, time.Now())
	awaitProgress(map[string]map[int32]int64{w.topic: {0: 2}})

	w.api().Await(http.MethodDelete, "/api/v1/topics/"+w.topic, "")
	awaitProgress(map[string]map[int32]int64{})
}
