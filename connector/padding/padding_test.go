package padding_test

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// rig is a partition to pad. Its topic is also the source topic.
type rig struct {
	client *wire.Client
	kafka  *kgo.Client
	cfg    padding.Config
	task   padding.Task
	deps   *fakeDeps
}

func newRig(t *testing.T, bootstrap []string, topic string, to route.Offset) *rig {
	t.Helper()
	client, err := wire.NewClient(cluster.Config{Name: "target", Bootstrap: bootstrap}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	kafka, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.DefaultProduceTopic(topic))
	require.NoError(t, err)
	t.Cleanup(kafka.Close)
	p := route.Partition{Topic: topic}
	r := &rig{client, kafka, padding.DefaultConfig(), padding.Task{To: to, Source: p, Target: p}, &fakeDeps{}}
	r.cfg.BatchRecords = 100
	r.cfg.RoundBatches = 3
	r.cfg.RetryBackoffMax = 5 * time.Millisecond
	r.newProducerID(t)
	return r
}

func newFake(t *testing.T) (*rig, *kfake.Cluster) {
	t.Helper()
	broker := kfaketest.NewCluster(t, kfake.SeedTopics(1, "t"))
	return newRig(t, broker.ListenAddrs(), "t", 1050), broker
}

func (r *rig) newProducerID(t *testing.T) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		id, _, err := r.client.InitProducerID(t.Context())
		r.task.ProducerID = id
		return err == nil
	})
}

// owner is one worker's padding of the rig's partition.
type owner struct {
	*padding.Padder

	task padding.Task
	stop func()
}

// start starts a padding. held may be nil.
func (r *rig) start(t *testing.T, held func() bool) *owner {
	t.Helper()
	p := padding.New(r.cfg, padding.Deps{
		Log: hclog.New(&hclog.LoggerOptions{Output: t.Output()}), Source: r.client, Target: r.client, Wake: func() {},
		Policies: r.deps, Limiter: func(route.Partition) padding.Limiter { return r.deps },
		Held: func(route.Partition) bool { return held != nil && held() },
	})
	ctx, cancel := context.WithCancel(t.Context())
	o := &owner{p, r.task, func() { cancel(); p.Wait() }}
	t.Cleanup(o.stop)
	p.Pad(ctx, r.task)
	return o
}

func (o *owner) result(t *testing.T) (result padding.Result) {
	t.Helper()
	testkit.AwaitTrue(t, func() (done bool) {
		result, done = o.Pad(t.Context(), o.task)
		return done
	})
	return result
}

// interrupt pads to offset 200 and stops, like a worker that is killed.
func (r *rig) interrupt(t *testing.T) {
	t.Helper()
	var reached atomic.Bool
	o := r.start(t, func() bool {
		_, end := r.log(t)
		reached.Store(end >= 200)
		return end >= 200
	})
	testkit.AwaitTrue(t, reached.Load)
	o.stop()
}

func (r *rig) log(t *testing.T) (start, end route.Offset) {
	t.Helper()
	adm, topic := kadm.NewClient(r.kafka), r.task.Target.Topic
	starts, _ := adm.ListStartOffsets(t.Context(), topic)
	ends, _ := adm.ListEndOffsets(t.Context(), topic)
	return route.Offset(starts[topic][0].Offset), route.Offset(ends[topic][0].Offset)
}

func (r *rig) requireLog(t *testing.T, start, end route.Offset) {
	t.Helper()
	gotStart, gotEnd := r.log(t)
	require.Equal(t, [2]route.Offset{start, end}, [2]route.Offset{gotStart, gotEnd}, "log start and log end offset")
}

func (r *rig) requirePadded(t *testing.T, o *owner) {
	t.Helper()
	require.Equal(t, padding.Result{End: r.task.To}, o.result(t))
	r.requireLog(t, r.task.To, r.task.To)
}

func fault(key kmsg.Key, err *kerr.Error, count int) kfake.Fault {
	return kfake.Fault{Keys: []kmsg.Key{key}, Err: err, Count: count}
}

func TestPaddingEndsAtTheWantedOffsetAfterErrors(t *testing.T) {
	t.Parallel()
	for name, f := range map[string]kfake.Fault{
		"stored but timed out":   fault(kmsg.Produce, kerr.RequestTimedOut, 11),
		"leader change":          fault(kmsg.Produce, kerr.NotLeaderForPartition, 3),
		"batch too large":        fault(kmsg.Produce, kerr.MessageTooLarge, 2),
		"zstd not supported":     fault(kmsg.Produce, kerr.UnsupportedCompressionType, 1),
		"deletion timed out":     fault(kmsg.DeleteRecords, kerr.RequestTimedOut, 3),
		"internal error":         fault(kmsg.DeleteRecords, kerr.UnknownServerError, 2),
		"Write ACL granted late": fault(kmsg.Produce, kerr.TopicAuthorizationFailed, 2),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, broker := newFake(t)
			broker.Fault(f)
			r.requirePadded(t, r.start(t, nil))
		})
	}
}

func TestNoFillerIsWrittenIfItCannotBeDeleted(t *testing.T) {
	t.Parallel()
	for _, err := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.UnsupportedVersion} {
		r, broker := newFake(t)
		broker.Fault(fault(kmsg.DeleteRecords, err, -1))
		result := r.start(t, nil).result(t)
		require.Zero(t, result.End)
		require.NotEmpty(t, result.Reason)
		r.requireLog(t, 0, 0)
	}
}

func TestPaddingDoesNotEndWhileFillersCannotBeDeleted(t *testing.T) {
	t.Parallel()
	r, broker := newFake(t)
	r.interrupt(t)
	denied := broker.Fault(fault(kmsg.DeleteRecords, kerr.TopicAuthorizationFailed, -1))
	o := r.start(t, nil)
	testkit.AwaitTrue(t, func() bool {
		progress, _ := o.Progress(r.task.Source, time.Now())
		return errclass.Of(progress.Err) == errclass.Authorization && progress.Reached == 200
	})
	denied.Remove()
	r.requirePadded(t, o)
}

func TestOnlyFillersAreDeleted(t *testing.T) {
	t.Parallel()
	for _, at := range []route.Offset{0, 200} {
		r, _ := newFake(t)
		if at > 0 {
			r.interrupt(t)
		}
		require.NoError(t, r.kafka.ProduceSync(t.Context(), &kgo.Record{Key: []byte{}}).FirstErr()) // it differs from a filler only by the header
		result := r.start(t, nil).result(t)
		require.Equal(t, at, result.End)
		require.NotEmpty(t, result.Reason)
		r.requireLog(t, at, at+1)
	}
}

func TestStoredProducerIDOfOtherRecordsDoesNotGetThemDeleted(t *testing.T) {
	t.Parallel()
	r, _ := newFake(t)
	mirrored, err := r.kafka.ProduceSync(t.Context(), kgo.StringRecord("mirrored")).First()
	require.NoError(t, err)
	r.task.ProducerID, r.task.To = mirrored.ProducerID, 1
	r.start(t, nil).result(t)
	r.requireLog(t, 0, 1)
}

func TestRecordThatArrivesBetweenTwoBatchesIsKept(t *testing.T) {
	t.Parallel()
	r, _ := newFake(t)
	result := r.start(t, func() bool {
		if _, end := r.log(t); end == 100 {
			return r.kafka.ProduceSync(t.Context(), kgo.StringRecord("foreign")).FirstErr() != nil
		}
		return false
	}).result(t)
	require.EqualValues(t, 100, result.End)
	r.requireLog(t, 100, 201)
}

func TestFillersOfALostCheckpointAreDeleted(t *testing.T) {
	t.Parallel()
	r, _ := newFake(t)
	r.interrupt(t)
	r.task.From = 200
	r.newProducerID(t)
	r.requirePadded(t, r.start(t, nil))
}

func TestForgottenProducerIDMustBeReplaced(t *testing.T) {
	t.Parallel()
	for _, err := range []*kerr.Error{kerr.UnknownProducerID, kerr.OutOfOrderSequenceNumber} {
		r, broker := newFake(t)
		r.interrupt(t)
		r.cfg.SequenceTimeout = 10 * time.Millisecond
		broker.Fault(fault(kmsg.Produce, err, -1))
		result := r.start(t, nil).result(t)
		require.True(t, result.Again)
		require.EqualValues(t, 200, result.End)
		r.requireLog(t, 200, 200)
	}
}

// stall starts an owner that stops just before it sends its second batch, like a paused process.
func (r *rig) stall(t *testing.T) (o *owner, resume func()) {
	t.Helper()
	var stalled atomic.Bool
	resumed, resume := context.WithCancel(t.Context())
	o = r.start(t, func() bool {
		if _, end := r.log(t); end == 100 && stalled.CompareAndSwap(false, true) {
			<-resumed.Done()
		}
		return false
	})
	testkit.AwaitTrue(t, stalled.Load)
	return o, resume
}

// The broker accepts any sequence number after it has forgotten a producer ID. Here the second owner uses another
// producer ID, which has the same effect on the first owner's batch.
func TestPausedOwnerDoesNotRelyOnTheProducerState(t *testing.T) {
	t.Parallel()
	testkit.NotShort(t)
	r, _ := newFake(t)
	r.cfg.MaxOffsetAge = time.Second
	paused, resume := r.stall(t)
	since := time.Now()
	r.task.From = 100
	r.newProducerID(t)
	r.requirePadded(t, r.start(t, nil))
	testkit.AwaitTrue(t, func() bool { return time.Since(since) > r.cfg.MaxOffsetAge })
	resume()
	r.requirePadded(t, paused)
}

func TestCanceledPaddingFencesOtherOwners(t *testing.T) {
	t.Parallel()
	k, topic := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Name(t, "t")
	k.CreateTopic(t, topic, 1, nil)
	r := newRig(t, k.Bootstrap(), topic, 1050)
	r.cfg.MaxOffsetAge = time.Hour
	paused, resume := r.stall(t)
	r.task.Cancel = "canceled"
	require.Equal(t, padding.Result{End: 101, Reason: "canceled"}, r.start(t, nil).result(t))
	resume()
	require.EqualValues(t, 101, paused.result(t).End)
	r.requireLog(t, 101, 101)
}

func TestSeveralOwnersDoNotOvershoot(t *testing.T) {
	t.Parallel()
	for name, configs := range map[string]map[string]string{
		"small batches":       {"max.message.bytes": "300"},
		"recompressed":        {"compression.type": "gzip"},
		"compacted":           {"cleanup.policy": "compact,delete"},
		"timestamps are kept": {"message.timestamp.before.max.ms": "600000", "message.timestamp.after.max.ms": "600000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k, topic := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Name(t, "t")
			k.CreateTopic(t, topic, 1, configs)
			r := newRig(t, k.Bootstrap(), topic, 5003)
			r.task.From = 250 - math.MaxInt32 // the sequence numbers wrap within the first batches
			r.cfg.RoundBatches = 20
			var owners []*owner
			for _, r.cfg.BatchRecords = range []int32{100, 100, 170} {
				owners = append(owners, r.start(t, nil))
			}
			for _, o := range owners {
				r.requirePadded(t, o)
			}
		})
	}
}
