package connector_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// paddedStart is the log start offset of the source. With one filler per batch, a padding does not get there in a test.
const paddedStart = 500_000

// paddingRig mirrors a topic of two partitions. Partition 0 starts at paddedStart, and partition 1 at offset 0.
type paddingRig struct {
	*connector.Connector

	k      *kafkatest.Cluster
	source []string // nil if k is the source too
	topic  string
	state  string
	store  offsets.Store
	events *events.Log
	stop   func()
}

func newPaddingRig(t *testing.T) *paddingRig {
	t.Helper()
	r := &paddingRig{k: kafkatest.Shared(t, kafkatest.Kafka3), topic: kafkatest.Name(t, "t"), state: t.TempDir(), stop: func() {}}
	r.k.CreateTopic(t, r.topic, 2, nil)
	require.NoError(t, kafkatest.AdvanceLog(t.Context(), r.k.Bootstrap(), r.topic, 0, paddedStart))
	return r
}

func preserve(cfg *connector.Config) { cfg.PreserveOffsets = true }

func preserveSlowly(cfg *connector.Config) {
	cfg.PreserveOffsets = true
	cfg.Padding.BatchRecords = 1
	cfg.Padding.RoundBatches = 5
}

func (r *paddingRig) restart(t *testing.T, change func(*connector.Config)) {
	t.Helper()
	r.stop()
	store := openDir(t, r.state)
	r.store = store
	if r.source == nil {
		r.source = r.k.Bootstrap()
	}
	r.Connector, r.events, r.stop = startWith(t, r.source, r.k.Bootstrap(), store, change)
	r.Assignment.Add(r.partition(0), r.partition(1))
}

func (r *paddingRig) partition(n int32) route.Partition {
	return route.Partition{Topic: r.topic, Partition: n}
}

// write appends ten records to each partition.
func (r *paddingRig) write(t *testing.T, timestamp time.Time) {
	t.Helper()
	var records []*kgo.Record
	for i := range 20 {
		key := []byte(strconv.FormatInt(time.Now().UnixNano(), 10) + "-" + strconv.Itoa(i))
		records = append(records, &kgo.Record{Topic: r.topic, Partition: int32(i % 2), Key: key, Value: key, Timestamp: timestamp})
	}
	require.NoError(t, r.k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr())
}

func (r *paddingRig) await(t *testing.T, n int, condition func(status.Partition) bool) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("%+v", r.Shown()[n])
		}
	}()
	testkit.AwaitTrue(t, func() bool { return condition(r.Shown()[n]) })
}

func (r *paddingRig) awaitPadding(t *testing.T) {
	t.Helper()
	r.await(t, 0, func(p status.Partition) bool {
		return p.State == status.StatePadding && p.Padding != nil && p.Padding.SecondsRemaining > 0 && p.LagRecords == -1
	})
}

func (r *paddingRig) awaitCopied(t *testing.T, n int, end route.Offset, want string) {
	t.Helper()
	r.await(t, n, func(p status.Partition) bool {
		return p.State == status.StateMirroring && p.Acked == end && p.Offsets == want
	})
}

func (r *paddingRig) requireIdentical(t *testing.T, records route.Offset) {
	t.Helper()
	r.awaitCopied(t, 0, paddedStart+records, "identical")
	r.awaitCopied(t, 1, records, "identical")
	kafkatest.RequireSameOffsets(t, r.k.Bootstrap(), r.k.Bootstrap(), r.topic, r.topic+"-copy")
}

func (r *paddingRig) reset(t *testing.T, n int32, to string) error {
	t.Helper()
	spec, err := route.ParseOffsetSpec(to)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	return r.Commands.Reset(ctx, r.partition(n), connector.Reset{To: spec})
}

func (r *paddingRig) emitted(kind events.Type) bool {
	return slices.ContainsFunc(r.events.Since(0), func(e events.Event) bool { return e.Type == kind })
}

func TestPaddingResumesAndDelaysNoOtherPartition(t *testing.T) {
	t.Parallel()
	r := newPaddingRig(t)
	old := time.Now().Add(-48 * time.Hour)
	r.write(t, old)
	r.restart(t, preserveSlowly)
	r.awaitPadding(t)
	r.awaitCopied(t, 1, 10, "identical")
	stored, err := r.store.Load(t.Context(), []route.Partition{r.partition(0)})
	require.NoError(t, err)
	require.Equal(t, offsets.Unknown, stored[r.partition(0)].Translate(paddedStart).Precision, "groups must not be synced yet")

	r.restart(t, preserve)
	r.requireIdentical(t, 10)
	require.Empty(t, r.events.Since(0))
	latest, err := kadm.NewClient(r.k.Client(t)).ListMaxTimestampOffsets(t.Context(), r.topic+"-copy")
	require.NoError(t, err)
	require.Equal(t, old.UnixMilli(), latest[r.topic+"-copy"][0].Timestamp, "deleted fillers must not affect lookups by timestamp")

	transactional := r.k.Client(t, kgo.TransactionalID(r.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, transactional.BeginTransaction())
	require.NoError(t, transactional.ProduceSync(t.Context(), &kgo.Record{Topic: r.topic, Value: []byte("x")}).FirstErr())
	require.NoError(t, transactional.EndTransaction(t.Context(), kgo.TryCommit))
	r.awaitCopied(t, 0, paddedStart+12, "identical")
	r.write(t, time.Now())
	r.awaitCopied(t, 0, paddedStart+22, "identical")
	require.EqualValues(t, paddedStart+21, kafkatest.Records(t, r.k.Bootstrap(), r.topic+"-copy")[0][20].Offset)
	require.Empty(t, r.events.Since(0))
}

func TestPaddingFollowsTheLogStartOffset(t *testing.T) {
	t.Parallel()
	r := newPaddingRig(t)
	r.write(t, time.Now())
	r.restart(t, preserveSlowly)
	r.awaitPadding(t)
	require.NoError(t, kafkatest.AdvanceLog(t.Context(), r.k.Bootstrap(), r.topic, 0, paddedStart+4))
	r.restart(t, preserve)
	r.requireIdentical(t, 10)
	require.True(t, r.emitted(events.SourceTruncated))
	stored, err := offsets.Gaps(r.store).Load(t.Context())
	require.NoError(t, err)
	require.Len(t, stored[r.topic], 1)
	g := stored[r.topic][0]
	require.Equal(t, []any{offsets.GapTruncated, route.Offset(paddedStart), route.Offset(paddedStart + 4)}, []any{g.Kind, g.From, g.To})
}

func TestPaddingSwitchedOffLeavesNoFiller(t *testing.T) {
	t.Parallel()
	r := newPaddingRig(t)
	r.write(t, time.Now())
	r.restart(t, preserveSlowly)
	r.awaitPadding(t)
	r.restart(t, nil)
	r.awaitCopied(t, 0, paddedStart+10, "")
	r.awaitCopied(t, 1, 10, "")
	d := kafkatest.Compare(t, r.k.Bootstrap(), r.k.Bootstrap(), r.topic, r.topic+"-copy")
	require.True(t, d.Equal(), d.String())

	r.restart(t, preserve) // the partition has records now
	r.awaitCopied(t, 0, paddedStart+10, "different")

	// The documented way to align the topic again.
	r.stop()
	r.k.DeleteTopic(t, r.topic+"-copy")
	r.restart(t, preserve)
	for n := range int32(2) {
		require.NoError(t, r.reset(t, n, "earliest"))
	}
	r.requireIdentical(t, 10)
}

func TestPaddingSwitchedOnForAnEmptyPartition(t *testing.T) {
	t.Parallel()
	r := newPaddingRig(t)
	r.restart(t, nil)
	r.awaitCopied(t, 0, paddedStart, "")
	r.restart(t, preserve)
	r.awaitCopied(t, 0, paddedStart, "identical")
	r.write(t, time.Now())
	r.requireIdentical(t, 10)
}

func TestResetDuringPaddingPadsToTheNewOffset(t *testing.T) {
	t.Parallel()
	r := newPaddingRig(t)
	r.write(t, time.Now())
	r.restart(t, preserveSlowly)
	r.awaitPadding(t)
	require.True(t, connector.ResetRejected(r.reset(t, 0, "7")))
	require.NoError(t, r.reset(t, 0, "latest"))
	require.True(t, r.emitted(events.RangeSkipped))
	r.await(t, 0, func(p status.Partition) bool { return p.Padding != nil && p.Padding.To == paddedStart+10 })
	r.restart(t, preserve)
	r.awaitCopied(t, 0, paddedStart+10, "identical")
	require.Empty(t, kafkatest.Records(t, r.k.Bootstrap(), r.topic+"-copy")[0])
}

func TestLostCheckpointDuringPaddingLeavesNoFiller(t *testing.T) {
	t.Parallel()
	r := newPaddingRig(t)
	r.restart(t, preserveSlowly)
	r.awaitPadding(t)
	r.stop()
	r.write(t, time.Now())
	r.state = t.TempDir()
	r.restart(t, preserve)
	r.requireIdentical(t, 10)
}

func TestTargetWithRecordsIsNotPadded(t *testing.T) {
	t.Parallel()
	r := newPaddingRig(t)
	r.k.CreateTopic(t, r.topic+"-copy", 2, nil)
	foreign := &kgo.Record{Topic: r.topic + "-copy", Value: []byte("foreign")}
	require.NoError(t, r.k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), foreign).FirstErr())
	const start = paddedStart + offsets.MaxMarkers // too far for markers
	require.NoError(t, kafkatest.AdvanceLog(t.Context(), r.k.Bootstrap(), r.topic, 0, start))
	r.write(t, time.Now())
	r.restart(t, preserve)
	r.awaitCopied(t, 0, start+10, "different")
	testkit.AwaitTrue(t, func() bool { return r.emitted(events.OffsetsDiverged) })
	copied := kafkatest.Records(t, r.k.Bootstrap(), r.topic+"-copy")[0]
	require.Len(t, copied, 11)
	require.Equal(t, foreign.Value, copied[0].Value)
}

func TestStartAtLatestPadsACompactedTopicToItsEnd(t *testing.T) {
	t.Parallel()
	r := &paddingRig{k: kafkatest.Shared(t, kafkatest.Kafka3), topic: kafkatest.Name(t, "t"), state: t.TempDir(), stop: func() {}}
	r.k.CreateTopic(t, r.topic, 2, map[string]string{"cleanup.policy": "compact"})
	r.write(t, time.Now())
	r.restart(t, func(cfg *connector.Config) { cfg.PreserveOffsets, cfg.Start = true, connector.StartLatest })
	r.awaitCopied(t, 0, 10, "identical")
	r.awaitCopied(t, 1, 10, "identical")
	r.write(t, time.Now())
	r.awaitCopied(t, 0, 20, "identical")
	copied := kafkatest.Records(t, r.k.Bootstrap(), r.topic+"-copy")[0]
	require.Len(t, copied, 10)
	require.EqualValues(t, 10, copied[0].Offset)
	testkit.AwaitTrue(t, func() bool { return r.k.TopicConfig(t, r.topic+"-copy", "cleanup.policy") == "compact" })
}
