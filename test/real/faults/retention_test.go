package faults_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestOldRecordsSurviveTheTargetsRetentionCheck mirrors 30-day-old records with the default flags. The target broker
// has a default retention of 10 days. By default, it also rejects timestamps that are older than one day.
func TestOldRecordsSurviveTheTargetsRetentionCheck(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const records = 1000
	const compacted, forever = "kept-compacted", "kept-forever"
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	dst := kafkatest.Start(t, kafkatest.Options{LongSessions: true, Heap: "256m", Config: map[string]string{
		"log.retention.hours": "240", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "100",
		"log.message.timestamp.before.max.ms": "86400000",
	}})
	src.CreateTopic(t, compacted, 1, map[string]string{"cleanup.policy": "compact"})
	src.CreateTopic(t, forever, 1, map[string]string{"retention.ms": "-1"})
	produceAged(t, src, compacted, records, 30)
	produceAged(t, src, forever, records, 30)

	m := newMirror(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), compacted+","+forever)...)
	m.Start()
	m.API().AwaitCaughtUp(compacted)
	m.API().AwaitCaughtUp(forever)

	awaitRetentionCheck(t, dst)
	src.RequireCopy(t, dst, compacted, compacted, records)
	src.RequireCopy(t, dst, forever, forever, records)

	t.Run("retention from a broker default in hours is copied", func(t *testing.T) {
		t.Parallel()
		const topic = "kept-by-default"
		dst.CreateTopic(t, topic, 1, nil)
		back := newMirror(t, "back", routeFlags(dst.Bootstrap(), src.Bootstrap(), topic)...)
		back.Start()
		back.API().AwaitCaughtUp(topic)
		require.Equal(t, "864000000", src.TopicConfig(t, topic, "retention.ms"))
	})
}

// TestTwoSourcesWithDifferentRetentionsLoseNothing runs two deployments that copy one topic name from two clusters into one
// topic. Neither declares the topic shared. The first creates it with 7 days, and the second has 20-day-old records.
func TestTwoSourcesWithDifferentRetentionsLoseNothing(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const records = 100
	const week, month = "604800000", "2592000000"
	east := kafkatest.Shared(t, kafkatest.Kafka3)
	west := kafkatest.Shared(t, kafkatest.Kafka4)
	dst := kafkatest.Start(t, kafkatest.Options{LongSessions: true, Heap: "256m", Config: map[string]string{
		"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "100",
	}})
	topic := kafkatest.Name(t, "sales")
	east.CreateTopic(t, topic, 1, map[string]string{"retention.ms": week})
	west.CreateTopic(t, topic, 1, map[string]string{"retention.ms": month})
	produceAged(t, west, topic, records, 20)

	file := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(file, []byte("route: {topics: {discover_interval: 1s}}"), 0o600))
	first := newMirror(t, "east", routeFlags(east.Bootstrap(), dst.Bootstrap(), topic, "--config", file)...)
	first.Start()
	first.API().AwaitCaughtUp(topic)
	second := newMirror(t, "west", routeFlags(west.Bootstrap(), dst.Bootstrap(), topic)...)
	second.Start()
	require.Contains(t, second.API().AwaitEvent("config_conflict", topic).Reason, fmt.Sprintf(
		"`kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config 'retention.ms=%s'`",
		strings.Join(dst.Bootstrap(), ","), topic, month,
	))
	require.Equal(t, week, dst.TopicConfig(t, topic, "retention.ms"))

	admin := kadm.NewClient(dst.Client(t))
	_, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new(month)}}, topic)
	require.NoError(t, err)
	second.API().AwaitCaughtUp(topic)

	// The first deployment would revert the change in its next round of config sync.
	for range 2 {
		since := time.Now()
		testkit.AwaitTrue(t, func() bool {
			elapsed := time.Since(since).Seconds()
			age, found := first.API().LookupMetric(`causeway_sync_age_seconds{kind="configs"`)
			return found && age < elapsed
		})
	}
	awaitRetentionCheck(t, dst)
	require.Equal(t, month, dst.TopicConfig(t, topic, "retention.ms"))
	west.RequireCopy(t, dst, topic, topic, records)

	produceAged(t, east, topic, records, 1)
	testkit.AwaitTrue(t, func() bool {
		ends, err := admin.ListEndOffsets(t.Context(), topic)
		end, _ := ends.Lookup(topic, 0)
		return err == nil && end.Offset == 2*records
	})
}

// produceAged writes records whose timestamps are some days old.
func produceAged(t *testing.T, k *kafkatest.Cluster, topic string, records, days int) {
	t.Helper()
	old := make([]*kgo.Record, records)
	for i := range old {
		key := []byte(strconv.Itoa(i))
		old[i] = &kgo.Record{Topic: topic, Key: key, Value: key, Timestamp: time.Now().AddDate(0, 0, -days)}
	}
	require.NoError(t, k.Client(t).ProduceSync(t.Context(), old...).FirstErr())
}

// awaitRetentionCheck waits until the broker has applied retention to all logs. To detect that, it fills a new topic twice
// and waits each time until the broker's default retention empties it.
func awaitRetentionCheck(t *testing.T, k *kafkatest.Cluster) {
	t.Helper()
	const records = 10
	control := kafkatest.Name(t, "control")
	k.CreateTopic(t, control, 1, map[string]string{"message.timestamp.before.max.ms": "9223372036854775807"})
	admin := kadm.NewClient(k.Client(t))
	for round := int64(1); round <= 2; round++ {
		produceAged(t, k, control, records, 30)
		testkit.AwaitTrue(t, func() bool {
			starts, err := admin.ListStartOffsets(t.Context(), control)
			start, _ := starts.Lookup(control, 0)
			return err == nil && start.Offset == round*records
		}, "the retention check did not empty the control topic")
	}
}
