package faults_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// TestOldRecordsSurviveTheTargetsRetentionCheck mirrors 30-day-old records with the default flags. The target broker
// has a default retention of 10 days. By default, it also rejects timestamps that are older than one day.
func TestOldRecordsSurviveTheTargetsRetentionCheck(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	const records = 1000
	const compacted, forever, control = "kept-compacted", "kept-forever", "kept-control"
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	dst := kafkatest.Start(t, kafkatest.Options{LongSessions: true, Heap: "256m", Config: map[string]string{
		"log.retention.hours": "240", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "100",
		"log.message.timestamp.before.max.ms": "86400000",
	}})
	produceOld := func(k *kafkatest.Cluster, topic string) {
		old := make([]*kgo.Record, records)
		for i := range old {
			key := []byte(strconv.Itoa(i))
			old[i] = &kgo.Record{Topic: topic, Key: key, Value: key, Timestamp: time.Now().AddDate(0, 0, -30)}
		}
		require.NoError(t, k.Client(t).ProduceSync(t.Context(), old...).FirstErr())
	}
	src.CreateTopic(t, compacted, 1, map[string]string{"cleanup.policy": "compact"})
	src.CreateTopic(t, forever, 1, map[string]string{"retention.ms": "-1"})
	produceOld(src, compacted)
	produceOld(src, forever)

	m := newMirror(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), compacted+","+forever)...)
	m.Start()
	m.API().AwaitCaughtUp(compacted)
	m.API().AwaitCaughtUp(forever)

	// Wait until the broker has applied retention to the two mirrored topics. To detect that, fill a third topic twice
	// and wait each time until the broker's default retention empties it. After the second time, at least one retention
	// check has completed for all logs.
	dst.CreateTopic(t, control, 1, map[string]string{"message.timestamp.before.max.ms": "9223372036854775807"})
	admin := kadm.NewClient(dst.Client(t))
	for round := int64(1); round <= 2; round++ {
		produceOld(dst, control)
		testkit.AwaitTrue(t, func() bool {
			starts, err := admin.ListStartOffsets(t.Context(), control)
			start, _ := starts.Lookup(control, 0)
			return err == nil && start.Offset == round*records
		}, "the retention check did not empty the control topic")
	}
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
