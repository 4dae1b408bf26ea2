package versions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func withAndWithoutTopicIDs() []string { return append(withoutTopicIDs(), kafkatest.Kafka3) }

// copyAgain waits for a halt that names the reset to the target's last record, and applies that reset.
func (r *rig) copyAgain() {
	r.t.Helper()
	r.poll(func() (bool, any) {
		s := r.shown()
		return s.State == status.StateHalted && strings.Contains(s.Reason, route.CopyAgainHint(route.DefaultName, r.source)), s
	})
	to, err := route.ParseOffsetSpec(route.OffsetTarget)
	require.NoError(r.t, err)
	require.NoError(r.t, r.connector.Commands.Reset(r.t.Context(), r.partition(), connector.Reset{To: to}))
}

func TestRecreatedTargetIsNoticedWithoutTraffic(t *testing.T) {
	t.Parallel()
	onVersions(t, withAndWithoutTopicIDs(), func(r *rig) {
		r.cfg.CreateTopics = false
		r.cfg.AddPartitions = false
		r.produce(0, 20)
		r.start()
		r.awaitCopied(20)
		r.recreate(r.target)
		r.awaitEvent(events.TargetChanged)
		r.awaitState(status.StateHalted)
		require.Empty(r.t, r.read(r.target))
		r.copyAgain()
		r.awaitTarget(values(0, 20))
	})
}

func TestDeletedTargetDoesNotLookHealthy(t *testing.T) {
	t.Parallel()
	onVersions(t, []string{kafkatest.Kafka1, kafkatest.Kafka3}, func(r *rig) {
		r.produce(0, 20)
		r.start()
		r.awaitCopied(20)
		r.kafka.DeleteTopic(r.t, r.target)
		r.awaitEvent(events.TargetChanged)
		r.awaitState(status.StateHalted)
		require.True(r.t, status.Has(r.shown().Conditions, status.TargetLostRecords))
	})
}

// The periodic check of the target topic is disabled, so a batch reaches the recreated topic before the partition halts.
// The reset must not resume after that batch, because all earlier records would be missing.
func TestResetDoesNotResumeAfterABatchInARecreatedTarget(t *testing.T) {
	t.Parallel()
	onVersions(t, withAndWithoutTopicIDs(), func(r *rig) {
		r.cfg.LoopInterval = time.Hour
		r.produce(0, 100)
		r.start()
		r.awaitCopied(100)
		r.recreate(r.target)
		r.produce(100, 10)
		r.awaitState(status.StateHalted)
		strays := r.read(r.target) // empty if the broker rejects an unknown producer ID (before KIP-360)
		r.copyAgain()
		r.awaitTarget(append(strays, values(0, 110)...))
		require.Equal(r.t, len(strays) > 0, r.count(events.DuplicatesPossible) > 0)
	})
}

// With target_lost: continue, an idle partition checks the target before it sends. The first batch would otherwise be
// stored once in the old producer epoch and once in the new one.
func TestContinueDoesNotDuplicateTheFirstBatchAfterRecreation(t *testing.T) {
	t.Parallel()
	onVersions(t, withAndWithoutTopicIDs(), func(r *rig) {
		r.cfg.On.TargetLost = mirror.Continue
		r.cfg.LoopInterval = time.Hour
		r.cfg.TargetRecheckAfter = time.Millisecond
		r.produce(0, 100)
		r.start()
		r.awaitCopied(100)
		r.recreate(r.target)
		r.produce(100, 10)
		r.awaitCopied(110)
		r.awaitTarget(values(100, 10))
	})
}

func TestForgottenProducerIDDoesNotStallThePartition(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		r.produce(0, 10)
		r.start()
		r.awaitCopied(10)
		r.kafka.DeleteRecords(r.t, r.target, 10)
		r.produce(10, 10)
		r.awaitTarget(values(10, 10))

		r.awaitCopied(20)
		require.Empty(r.t, r.events.Since(0))
		r.stop()
		r.kafka.DeleteRecords(r.t, r.target, 20)
		r.produce(20, 10)
		r.start()
		r.awaitTarget(values(20, 10))
		require.Empty(r.t, r.events.Since(0))
	})
}
