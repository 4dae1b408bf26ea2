package versions_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// A topic in message format 1 cannot store producer IDs.
func TestTargetWithAnOldMessageFormatNeedsAtLeastOnceDelivery(t *testing.T) {
	t.Parallel()
	onVersions(t, []string{kafkatest.Kafka1}, func(r *rig) {
		r.source, r.target = r.source+"-old", r.source+"-old-copy"
		r.kafka.CreateTopic(r.t, r.source, 1, nil)
		r.kafka.CreateTopic(r.t, r.target, 1, map[string]string{"message.format.version": "0.10.2"})
		r.produce(0, 30)
		r.start()
		r.awaitState(status.StateHalted)
		require.Contains(r.t, r.shown().Reason, route.AtLeastOnceHint)
		r.stop()
		r.cfg.AtLeastOnce = true
		r.start()
		r.awaitCopied(30)
		r.awaitTarget(values(0, 30))
	})
}

func TestAtLeastOnceDeliveryAppliesTheErrorPolicies(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		t := r.t
		r.cfg.AtLeastOnce, r.cfg.On.Oversized = true, mirror.DeadLetter
		r.produce(0, 10)
		r.start()
		r.awaitCopied(10)

		r.stop()
		r.kafka.DeleteTopic(t, r.target)
		r.kafka.CreateTopic(t, r.target, 1, map[string]string{"max.message.bytes": "1000"})
		r.start()
		r.awaitEvent(events.TargetChanged)
		r.copyAgain()
		r.awaitTarget(values(0, 10))

		oversized := strings.Repeat("x", 2000)
		cl := r.kafka.Client(t, kgo.DefaultProduceTopic(r.source), kgo.ProducerBatchCompression(kgo.NoCompression()))
		require.NoError(t, cl.ProduceSync(t.Context(), kgo.StringRecord(oversized)).FirstErr())
		r.produce(10, 10)
		r.awaitCopied(21)
		r.awaitTarget(values(0, 20))
		require.Equal(t, []string{oversized}, r.read(r.source+".dead-letter"))
	})
}
