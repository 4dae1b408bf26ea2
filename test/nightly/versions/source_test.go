package versions_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func withoutTopicIDs() []string { return []string{kafkatest.Kafka1, kafkatest.Kafka2} }

func TestRecreatedSourceIsNotSkipped(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		records int
		stopped bool
		spill   bool
	}{
		"stopped-longer":  {records: 80, stopped: true},
		"stopped-equal":   {records: 50, stopped: true},
		"stopped-shorter": {records: 20, stopped: true},
		"running-longer":  {records: 80},
		"running-shorter": {records: 20},
		"spilling":        {records: 80, spill: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVersions(t, withoutTopicIDs(), func(r *rig) {
				if tc.spill { // all batches are spilled to disk before they are sent
					r.cfg.Spill.Dir = r.t.TempDir()
					r.cfg.Spill.MaxBytes = 1 << 30
					r.cfg.Spill.Limits.MemoryCapacity = 0
				}
				r.produce(0, 50)
				r.start()
				r.awaitCopied(50)
				if tc.stopped {
					r.stop()
				}
				r.recreate(r.source)
				r.produce(1000, tc.records)
				if tc.stopped {
					r.start()
				}
				r.awaitEvent(events.TopicRecreated)
				r.awaitTarget(slices.Concat(values(0, 50), values(1000, tc.records)))
				require.Equal(r.t, 1, r.count(events.TopicRecreated))
				require.Zero(r.t, r.count(events.SourceDiverged))
			})
		})
	}
}

func TestRecreatedSourceHaltsWithoutTrafficUntilReset(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		r.cfg.On.Recreated = mirror.Halt
		r.produce(0, 1)
		r.start()
		r.awaitCopied(1)
		r.recreate(r.source)
		r.awaitEvent(events.TopicRecreated)
		r.awaitState(status.StateHalted)

		r.stop()
		r.produce(1000, 30)
		r.start()
		r.awaitEvent(events.TopicRecreated)
		r.awaitState(status.StateHalted)
		require.Equal(r.t, values(0, 1), r.read(r.target))

		earliest, err := route.ParseOffsetSpec("earliest")
		require.NoError(r.t, err)
		require.NoError(r.t, r.connector.Commands.Reset(r.t.Context(), r.partition(), connector.Reset{To: earliest}))
		r.awaitCopied(30)
		r.awaitTarget(slices.Concat(values(0, 1), values(1000, 30)))
	})
}

func TestSourceRetentionIsNotARecreation(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		r.produce(0, 50)
		r.start()
		r.awaitCopied(50)
		for _, before := range []int64{15, 50} { // delete the first batch, and then all batches
			r.stop()
			r.kafka.DeleteRecords(r.t, r.source, before)
			r.start()
			r.awaitCopied(50)
			require.Empty(r.t, r.events.Since(0))
		}
		r.produce(50, 10)
		r.awaitTarget(values(0, 60))
		require.Empty(r.t, r.events.Since(0))
	})
}

func TestSourceCompactionIsNotARecreation(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		r.kafka.DeleteTopic(r.t, r.target)
		// The target's only segment is active, so it is never compacted.
		r.kafka.CreateTopic(r.t, r.target, 1, map[string]string{"cleanup.policy": "compact"})
		r.kafka.DeleteTopic(r.t, r.source)
		r.kafka.CreateTopic(r.t, r.source, 1, map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
		r.produce(0, 20)
		r.start()
		r.awaitCopied(20)
		r.stop()
		r.produce(0, 3)   // replaces records of the first batch
		r.produce(17, 3)  // replaces records of the last batch
		r.produce(100, 1) // rolls the segment that holds the replacing records
		r.poll(func() (bool, any) {
			got := r.read(r.source)
			return len(got) == 21, got
		})
		r.start()
		r.awaitCopied(27)
		r.awaitTarget(slices.Concat(values(0, 20), values(0, 3), values(17, 3), values(100, 1)))
		require.Zero(r.t, r.count(events.TopicRecreated)+r.count(events.PartitionHalted))
	})
}

// Without topic IDs, the mirror detects a recreated source topic by fetching known batches again after a pause. The
// rate limit pauses the partition repeatedly, so this check runs before most fetches. The extra fetches must not affect
// the records on the target.
func TestProbesDoNotChangeTheCopy(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		r.cfg.Limits.BytesPerSecond = 80 << 10
		kafkatest.Load(r.t, r.kafka.Bootstrap(), kafkatest.LoadOptions{
			Topic: r.source, Records: 1000, ValueBytes: 400, Codec: "none", TxnRecords: 200, AbortEvery: 3,
		})
		r.start()
		r.awaitCopied(1005) // the offset is 1,000 records plus five transaction markers
		d := kafkatest.Compare(r.t, r.kafka.Bootstrap(), r.kafka.Bootstrap(), r.source, r.target)
		require.True(r.t, d.Equal(), d.String())
		require.Empty(r.t, r.events.Since(0))
	})
}

// A paused partition sends no Fetch requests, so the mirror gets no error while the topic is being recreated.
func TestSourceRecreatedDuringAPauseIsNotSkipped(t *testing.T) {
	t.Parallel()
	onVersions(t, withoutTopicIDs(), func(r *rig) {
		r.produce(0, 50)
		r.start()
		r.awaitCopied(50)
		r.connector.Commands.Configure(r.source, route.TopicSettings{Paused: true})
		r.recreate(r.source)
		r.produce(1000, 80)
		r.connector.Commands.Configure(r.source, route.TopicSettings{})
		r.awaitTarget(slices.Concat(values(0, 50), values(1000, 80)))
	})
}
