package padding_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fakeDeps changes no config, which is enough for records that are older than segment.ms. It also counts records.
type fakeDeps struct {
	padding.CleanupPolicies

	denied  error
	charged atomic.Int64
	lowered atomic.Bool
	ignored atomic.Bool // the lower value never applies
}

func (f *fakeDeps) CheckCompactionLag(context.Context, string) error { return f.denied }
func (f *fakeDeps) LowerCompactionLag(context.Context, string, time.Duration) (bool, error) {
	f.lowered.Store(true)
	return !f.ignored.Load(), nil
}

func (f *fakeDeps) RestoreCompactionLag(context.Context, string, string, bool) error {
	f.lowered.Store(false)
	return nil
}
func (*fakeDeps) Due() bool                 { return true }
func (f *fakeDeps) Charge(records, _ int64) { f.charged.Add(records) }

func TestCopyOfACompactedPartition(t *testing.T) {
	t.Parallel()
	const end, every, keyless = 120_000, 500, 60_000
	k, source := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Name(t, "source")
	k.CreateTopic(t, source, 1, map[string]string{"retention.ms": "-1"})
	records, old := make([]*kgo.Record, end), time.Now().Add(-8*24*time.Hour)
	for i := range records {
		records[i] = &kgo.Record{Topic: source, Key: []byte{byte(i / every)}, Value: []byte("v"), Timestamp: old}
	}
	require.NoError(t, k.Client(t).ProduceSync(t.Context(), records...).FirstErr())
	manual := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	// A filter makes the holes. The record at the offset rejected loses its key.
	newCopy := func(t *testing.T, rejected route.Offset) *rig {
		t.Helper()
		target := kafkatest.Name(t, "target")
		k.CreateTopic(t, target, 2, map[string]string{"cleanup.policy": "compact"})
		r := newRig(t, k.Bootstrap(), target, 0)
		r.cfg.BatchRecords = 4100
		r.cfg.RoundBatches = 10
		r.cfg.RetryBackoffMax = 100 * time.Millisecond
		r.task.Source.Topic = source
		r.task.CopyTo = end - 32
		r.task.Lane.ID = -2
		r.task.Records = func(record *batch.Record) (batch.Verdict, error) {
			if record.Offset%every != 0 {
				return batch.Drop, nil
			} else if record.Offset == rejected {
				record.Key = nil
			}
			return batch.Changed, nil
		}
		return r
	}
	requireCopied := func(t *testing.T, r *rig, result padding.Result) {
		t.Helper()
		require.Equal(t, result.End, result.Copied)
		copied := kafkatest.Records(t, k.Bootstrap(), r.task.Target.Topic)[0]
		require.Len(t, copied, int(result.Copied+every-1)/every)
		for i, record := range copied {
			require.Equal(t, []any{int64(i * every), []byte{byte(i)}}, []any{record.Offset, record.Key})
		}
	}
	t.Run("survey", func(t *testing.T) {
		t.Parallel()
		r := newCopy(t, -1)
		r.task.CopyTo = route.NoOffset
		require.Equal(t, padding.Result{CopyTo: end - 32}, r.start(t, nil).result(t))
		r.deps.denied = status.ACLMissing.Haltf("denied")
		denied := r.start(t, nil).result(t)
		require.Zero(t, denied.CopyTo)
		require.NotEmpty(t, denied.Reason)
		r.task.Records = nil
		require.Zero(t, r.start(t, nil).result(t), "no holes")
		r.requireLog(t, 0, 0)
	})
	t.Run("target with records", func(t *testing.T) {
		t.Parallel()
		r := newCopy(t, -1)
		require.NoError(t, manual.ProduceSync(t.Context(), &kgo.Record{Topic: r.task.Target.Topic, Key: []byte("k")}).FirstErr())
		r.task.From = 1
		r.task.To = 1
		r.task.CopyTo = route.NoOffset
		require.Equal(t, padding.Result{End: 1}, r.start(t, nil).result(t))
	})
	t.Run("another partition copies old records", func(t *testing.T) {
		t.Parallel()
		r, timestamp := newCopy(t, -1), time.Unix(1, 0)
		r.deps.ignored.Store(true)
		var copying atomic.Bool
		o := r.start(t, func() bool { // runs before every round
			for i := 0; i < 6 && copying.Load(); i++ {
				timestamp = timestamp.Add(4 * 24 * time.Hour)
				manual.ProduceSync(t.Context(), &kgo.Record{Topic: r.task.Target.Topic, Partition: 1, Key: []byte("k"), Timestamp: timestamp})
			}
			return false
		})
		testkit.AwaitTrue(t, r.deps.lowered.Load)
		copying.Store(true)
		testkit.AwaitTrue(t, func() bool {
			progress, _ := o.Progress(r.task.Source, time.Now())
			return progress.Postponed && progress.Err == nil && !r.deps.lowered.Load()
		})
		copying.Store(false)
		r.deps.ignored.Store(false)
		requireCopied(t, r, o.result(t))
	})
	t.Run("three owners", func(t *testing.T) {
		t.Parallel()
		r := newCopy(t, -1)
		var owners []*owner
		for _, r.cfg.BatchRecords = range []int32{3000, 3000, 4100} {
			owners = append(owners, r.start(t, nil))
		}
		for _, o := range owners {
			require.Empty(t, o.result(t).Reason)
			requireCopied(t, r, o.result(t))
		}
	})
	t.Run("rejected record", func(t *testing.T) {
		t.Parallel()
		r := newCopy(t, keyless)
		result := r.start(t, nil).result(t)
		require.NotEmpty(t, result.Reason)
		require.InDelta(t, keyless-2050, int(result.Copied), 2050)
		requireCopied(t, r, result)
		require.EqualValues(t, result.Copied/every+1, r.deps.charged.Load())
	})
}
