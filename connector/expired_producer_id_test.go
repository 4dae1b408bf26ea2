package connector_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// A broker expires a producer ID by the timestamp of its last batch, not by the time of the append. If the copied
// records are old, the broker expires the route's producer ID at its next check, even right after an acknowledgement.
// That must not be mistaken for data loss on the target.
func TestResumesAfterOldTimestampsExpireTheProducerID(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	k := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Heap: "256m", Config: map[string]string{
		"producer.id.expiration.check.interval.ms": "200", // the expiration time keeps its default of one day
	}})
	const topic = "aged"
	k.CreateTopic(t, topic, 1, nil)
	cl := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	write := func(n int) {
		for range n {
			produce(t, cl, &kgo.Record{Topic: topic, Value: []byte("x"), Timestamp: time.Now().Add(-72 * time.Hour)})
		}
	}
	state, p := t.TempDir(), route.Partition{Topic: topic}
	for range 2 {
		write(10)
		c, stop := start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
		c.Assignment.Add(p)
		awaitCopied(t, c, p)
		stop()
		set := kadm.TopicsSet{}
		set.Add(topic+"-copy", 0)
		testkit.AwaitTrue(t, func() bool {
			known, err := kadm.NewClient(cl).DescribeProducers(t.Context(), set)
			return err == nil && len(known[topic+"-copy"].Partitions[0].ActiveProducers) == 0
		}, "the broker has not expired the producer ID")
	}
	equal(t, k, topic)
}
