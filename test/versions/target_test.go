package versions_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

func withAndWithoutTopicIDs() []string { return append(withoutTopicIDs(), kafkatest.Kafka3) }

func TestRecreatedTargetIsNoticedWithoutTraffic(t *testing.T) {
	t.Parallel()
	for _, policy := range []mirror.Policy{mirror.Halt, mirror.Resend} {
		t.Run(string(policy), func(t *testing.T) {
			t.Parallel()
			onVersions(t, withAndWithoutTopicIDs(), func(r *rig) {
				r.cfg.On.TargetLost, r.cfg.CreateTopics = policy, false
				r.produce(0, 20)
				r.start()
				r.awaitCopied(20)
				r.recreate(r.target)
				r.awaitEvent(events.TargetChanged)
				if policy == mirror.Resend {
					r.awaitTarget(values(0, 20))
					return
				}
				r.awaitState(mirror.Halted)
				require.Empty(r.t, r.read(r.target))
			})
		})
	}
}

func TestDeletedTargetDoesNotLookHealthy(t *testing.T) {
	t.Parallel()
	onVersions(t, []string{kafkatest.Kafka1, kafkatest.Kafka3}, func(r *rig) {
		r.produce(0, 20)
		r.start()
		r.awaitCopied(20)
		r.kafka.DeleteTopic(r.t, r.target)
		r.awaitEvent(events.TargetChanged)
		r.awaitState(mirror.Halted)
		require.NotEmpty(r.t, r.status().Risk)
	})
}

// The periodic check of the target topic is disabled, so the mirror can notice the recreated topic only when it has new
// records to send.
func TestResendDoesNotDuplicateTheFirstBatchAfterRecreation(t *testing.T) {
	t.Parallel()
	for name, recheckAfter := range map[string]time.Duration{"checked-before-sending": time.Millisecond, "sent-unchecked": time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVersions(t, withAndWithoutTopicIDs(), func(r *rig) {
				r.cfg.On.TargetLost, r.cfg.LoopInterval = mirror.Resend, time.Hour
				r.cfg.TargetRecheckAfter = recheckAfter
				r.produce(0, 100)
				r.start()
				r.awaitCopied(100)
				r.recreate(r.target)
				r.produce(100, 10)
				r.awaitTarget(values(0, 110))
				r.awaitCopied(110)
				if recheckAfter < time.Hour {
					require.EqualValues(r.t, 110, r.status().TargetEnd, "a batch was written before the resend")
				}
			})
		})
	}
}

func TestForgottenProducerIDDoesNotStallThePartition(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		r.produce(0, 10)
		r.start()
		r.awaitCopied(10)
		r.deleteRecords(r.target, 10)
		r.produce(10, 10)
		r.awaitTarget(values(10, 10))

		r.awaitCopied(20)
		require.Empty(r.t, r.events.Since(0))
		r.stop()
		r.deleteRecords(r.target, 20)
		r.produce(20, 10)
		r.start()
		r.awaitTarget(values(20, 10))
		require.Empty(r.t, r.events.Since(0))
	})
}
