package connector_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets/bolt"
)

// outage is two clusters, of which the target can be away, and a mirror between them with a folder to spill to.
type outage struct {
	t              *testing.T
	source, target *kfake.Cluster
	cl             *kgo.Client
	away           atomic.Bool
	full           atomic.Bool // the target answers all but batches
	state, dir     string
	made           int // records
}

const outageRecord = 10 << 10

func newOutage(t *testing.T, opts ...kfake.Opt) *outage {
	t.Helper()
	o := &outage{t: t, state: t.TempDir(), dir: filepath.Join(t.TempDir(), "spill")}
	for name, at := range map[string]**kfake.Cluster{"source": &o.source, "target": &o.target} {
		kc, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.ClusterID(name), kfake.SeedTopics(1, "orders")}, opts...)...)
		require.NoError(t, err)
		t.Cleanup(kc.Close)
		*at = kc
	}
	o.target.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		o.target.KeepControl()
		if o.away.Load() || o.full.Load() && r.Key() == kmsg.Produce.Int16() {
			return nil, errors.New("away"), true
		}
		return nil, nil, false
	})
	var err error
	o.cl, err = kgo.NewClient(kgo.SeedBrokers(o.source.ListenAddrs()...), kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchMaxBytes(1<<17),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	t.Cleanup(o.cl.Close)
	return o
}

// start runs a mirror that has the partition.
func (o *outage) start(change func(*connector.Config)) (c *connector.Connector, stop func()) {
	o.t.Helper()
	c, stop = start(o.t, o.source.ListenAddrs(), o.target.ListenAddrs(), o.state, func(cfg *connector.Config) {
		o.spills(cfg)
		if change != nil {
			change(cfg)
		}
	})
	c.Add(parts("orders", 1)...)
	return c, stop
}

func (o *outage) spills(cfg *connector.Config) {
	cfg.MemoryBytes, cfg.ShutdownTimeout = 64<<20, 2*time.Second
	cfg.Timers.SpillRetryInterval = 300 * time.Millisecond
	cfg.Spill.Dir, cfg.Spill.MaxBytes, cfg.Spill.SyncInterval = o.dir, 1<<30, 50*time.Millisecond
	cfg.Spill.Limits.OverflowTimeout = 100 * time.Millisecond
}

// produce appends n records whose values count on.
func (o *outage) produce(n int) {
	o.t.Helper()
	var rs []*kgo.Record
	for range n {
		v := make([]byte, outageRecord)
		copy(v, fmt.Sprintf("%08d", o.made))
		for i := 8; i < len(v); i++ {
			v[i] = byte(i * o.made >> 3)
		}
		rs = append(rs, &kgo.Record{Value: v})
		o.made++
	}
	produce(o.t, o.cl, rs...)
}

// spilled is how much lies on disk.
func (o *outage) spilled() (bytes int64) {
	_ = filepath.WalkDir(o.dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			if info, err := e.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil
	})
	return bytes
}

func (o *outage) awaitSpilled(records int) {
	o.t.Helper()
	require.Eventually(o.t, func() bool { return o.spilled() > int64(records)*outageRecord }, 60*time.Second, 20*time.Millisecond, "not on disk")
}

// expire deletes all that the source has.
func (o *outage) expire() {
	o.t.Helper()
	adm := kadm.NewClient(o.cl)
	ends, err := adm.ListEndOffsets(o.t.Context(), "orders")
	require.NoError(o.t, err)
	_, err = adm.DeleteRecords(o.t.Context(), ends.Offsets())
	require.NoError(o.t, err)
	starts, err := adm.ListStartOffsets(o.t.Context(), "orders")
	require.NoError(o.t, err)
	at, _ := starts.Lookup("orders", 0)
	require.Equal(o.t, int64(o.made), at.Offset, "the source kept something")
}

// exact reads the target: everything is there, in order, once.
func (o *outage) exact() {
	o.t.Helper()
	require.Eventually(o.t, func() bool {
		info := o.target.PartitionInfo("orders-copy", 0)
		return info != nil && info.HighWatermark >= int64(o.made)
	}, 60*time.Second, 20*time.Millisecond, "not all arrived")
	require.Equal(o.t, int64(o.made), o.target.PartitionInfo("orders-copy", 0).HighWatermark)
	cl, err := kgo.NewClient(kgo.SeedBrokers(o.target.ListenAddrs()...), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		"orders-copy": {0: kgo.NewOffset().At(0)},
	}))
	require.NoError(o.t, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(o.t.Context(), 60*time.Second)
	defer cancel()
	for n := 0; n < o.made; {
		fetches := cl.PollFetches(ctx)
		require.NoError(o.t, ctx.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			require.Equal(o.t, fmt.Sprintf("%08d", n), string(r.Value[:8]))
			require.Equal(o.t, byte((outageRecord-1)*n>>3), r.Value[outageRecord-1])
			n++
		})
	}
}

// Without a folder to spill to, what the source deletes in an outage of the target is lost.
func TestOutageOfTheTargetOutlastsTheSource(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	_, stop := o.start(nil)
	o.exact()
	o.away.Store(true)
	o.produce(1500)
	o.awaitSpilled(1500)
	o.expire()
	o.away.Store(false)
	o.exact()
	o.produce(50)
	o.exact()
	require.Eventually(t, func() bool { return o.spilled() == 0 }, 20*time.Second, 20*time.Millisecond, "kept what is stored as copied")
	stop()
	entries, err := os.ReadDir(o.dir)
	require.NoError(t, err)
	for _, e := range entries {
		require.False(t, e.IsDir(), e.Name())
	}
}

// A worker that was started again while the target was away used to wait for the target before it read on.
func TestOutageOfTheTargetOutlastsTheSourceAndTheWorker(t *testing.T) {
	t.Parallel()
	o := leftOnDisk(t, nil)
	o.expire()
	o.produce(700)
	_, stop := o.start(nil)
	o.awaitSpilled(1400)
	o.expire()
	o.away.Store(false)
	o.exact()
	stop()
}

// What is on disk at any moment does for a process that is started on it, as it is after a kill.
func TestOutageOfTheTargetOutlastsTheSourceAndAKilledWorker(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	_, stop := o.start(nil)
	o.exact()
	o.away.Store(true)
	o.produce(700)
	o.awaitSpilled(700)
	state, dir := t.TempDir(), t.TempDir()
	require.NoError(t, os.CopyFS(state, os.DirFS(o.state)))
	require.NoError(t, os.CopyFS(dir, os.DirFS(o.dir)))
	stop()
	o.expire()
	o.state, o.dir = state, dir
	_, stop = o.start(nil)
	o.away.Store(false)
	o.exact()
	stop()
}

// A worker that was started while the target was away read as fast as the source gave, and went on when its topic was paused.
func TestOutageOfTheTargetHeedsLimitsAndPausesBeforeThereIsALane(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	_, stop := o.start(nil)
	o.exact()
	stop()
	o.away.Store(true)
	o.produce(1500)
	const perSecond = 4 << 20
	begun := time.Now()
	c, stop := o.start(func(cfg *connector.Config) { cfg.Limits.BytesPerSecond = perSecond })
	o.awaitSpilled(1500)
	const atOnce = 4 << 20 // the largest answer
	require.Greater(t, time.Since(begun).Seconds(), float64(1500*outageRecord-2*atOnce)/perSecond)
	c.Configure("orders", control.Topic{Settings: control.Settings{Paused: true}})
	o.produce(100)
	require.Never(t, func() bool { return o.spilled() > 1600*outageRecord }, 1500*time.Millisecond, 100*time.Millisecond, "is paused, and was read on")
	c.Configure("orders", control.Topic{})
	o.awaitSpilled(1600)
	o.away.Store(false)
	o.exact()
	stop()
}

// remake deletes the source's topic and makes it anew. The values of its records count on.
func (o *outage) remake() {
	o.t.Helper()
	adm := kadm.NewClient(o.cl)
	_, err := adm.DeleteTopic(o.t.Context(), "orders")
	require.NoError(o.t, err)
	_, err = adm.CreateTopic(o.t.Context(), 1, 1, nil, "orders")
	require.NoError(o.t, err)
	o.cl.PurgeTopicsFromClient("orders")
}

func diskAlone(cfg *connector.Config) {
	shortTimers(cfg)
	cfg.Spill.Limits.MemoryCapacity = 0
}

// Where everything goes over the disk, a lane never heard of a fault of its source: it stood for ever, and was said to mirror.
func TestRecreatedTopicIsCopiedWhereEverythingGoesOverTheDisk(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	_, stop := o.start(diskAlone)
	o.exact()
	o.remake()
	o.produce(20)
	o.exact()
	stop()
}

// replaced has the target back without its topic.
func (o *outage) replaced() {
	o.t.Helper()
	o.away.Store(false)
	cl, err := kgo.NewClient(kgo.SeedBrokers(o.target.ListenAddrs()...))
	require.NoError(o.t, err)
	defer cl.Close()
	_, err = kadm.NewClient(cl).DeleteTopic(o.t.Context(), "orders-copy")
	require.NoError(o.t, err)
}

func (o *outage) awaitCopied(records int64) {
	o.t.Helper()
	require.Eventually(o.t, func() bool {
		info := o.target.PartitionInfo("orders-copy", 0)
		return info != nil && info.HighWatermark == records
	}, 30*time.Second, 20*time.Millisecond, "not all arrived")
}

func resend(cfg *connector.Config) { cfg.On.TargetLost = mirror.Resend }

// To send again, the position was set to the source's first record, also where that lay ahead: all that was on disk was removed without a word.
func TestTargetTopicThatIsMadeAnewGetsWhatIsOnDisk(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(resend)
	caughtUp(t, c, "orders")
	o.away.Store(true)
	o.produce(100)
	o.awaitSpilled(100)
	o.expire()
	stop()
	o.replaced()
	_, stop = o.start(resend)
	o.awaitCopied(100)
	stop()
}

func TestTargetTopicThatIsMadeAnewHidesNoGapOfTheSource(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(resend)
	caughtUp(t, c, "orders")
	stop()
	o.produce(30)
	o.expire()
	o.produce(10)
	o.replaced()
	store, err := bolt.Open(o.state)
	require.NoError(t, err)
	c, log, stop := startWith(t, o.source.ListenAddrs(), o.target.ListenAddrs(), store, resend)
	c.Add(parts("orders", 1)...)
	o.awaitCopied(10)
	require.Contains(t, told(log, parts("orders", 1)[0]), events.RangeSkipped)
	stop()
}

// The controller keeps a partition with its worker by this figure, which was 0 until the files were opened.
func TestFilesThatAreNotOpenYetCountAsSpilled(t *testing.T) {
	t.Parallel()
	o := leftOnDisk(t, nil)
	c, stop := o.start(func(cfg *connector.Config) { cfg.Spill.Limits.OverflowTimeout = time.Hour })
	defer stop()
	require.Eventually(t, func() bool { return c.Status().Partitions[0].SpilledBytes > 700*outageRecord }, 20*time.Second, 20*time.Millisecond)
	o.away.Store(false)
	o.exact()
	require.Eventually(t, func() bool { return c.Status().Partitions[0].SpilledBytes == 0 }, time.Minute, 20*time.Millisecond)
}

// What was read uncommitted may hold aborted transactions, which nothing on disk tells from others.
func TestSpillOfAnotherIsolationIsNotSent(t *testing.T) {
	t.Parallel()
	o := leftOnDisk(t, func(cfg *connector.Config) { cfg.Isolation = connector.ReadUncommitted })
	o.away.Store(false)
	_, stop := o.start(nil)
	defer stop()
	o.exact()
	require.DirExists(t, filepath.Join(o.dir, "set-aside"))
}

// leftOnDisk is an outage in which a worker has spilled 700 records and ended.
func leftOnDisk(t *testing.T, change func(*connector.Config), opts ...kfake.Opt) *outage {
	t.Helper()
	o := newOutage(t, opts...)
	o.produce(50)
	c, stop := o.start(change)
	defer stop()
	o.exact()
	require.Eventually(t, func() bool { return c.Status().Partitions[0].Acked == 50 }, time.Minute, 20*time.Millisecond)
	o.away.Store(true)
	o.produce(700)
	o.awaitSpilled(700)
	return o
}

// A lane that is finding what the target has acknowledges nothing. A changed source was kept from it until it would: for ever, and without an event.
func TestChangedSourceIsHeardOfWhileTheTargetIsAheadOfTheDisk(t *testing.T) {
	t.Parallel()
	for name, capacity := range map[string]int{"direct again": 100, "disk alone": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := leftOnDisk(t, nil)
			state, dir := t.TempDir(), t.TempDir() // what a kill leaves before the next commit
			require.NoError(t, os.CopyFS(state, os.DirFS(o.state)))
			require.NoError(t, os.CopyFS(dir, os.DirFS(o.dir)))
			o.away.Store(false)
			o.produce(20)
			c, stop := o.start(nil)
			o.exact()
			stop()

			o.state, o.dir = state, dir
			unread := o.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "orders", Err: kerr.NotLeaderForPartition, Count: -1})
			c, stop = o.start(func(cfg *connector.Config) { cfg.Spill.Limits.MemoryCapacity = capacity })
			require.Eventually(t, func() bool { return c.Status().Partitions[0].Position == 750 }, time.Minute, 20*time.Millisecond)
			o.remake()
			unread.Remove()
			o.produce(20)
			o.exact()
			stop()
		})
	}
}

func (o *outage) awaitState(c *connector.Connector, state mirror.State) {
	o.t.Helper()
	require.Eventually(o.t, func() bool { return c.Status().Partitions[0].State == string(state) }, time.Minute, 20*time.Millisecond, "not %s", state)
}

// A session tells a log's extent once (KIP-227), and did when there was no lane yet: the partition was said to start until a record came.
func TestIdlePartitionThatWasReadOnToDiskAloneGetsPastStarting(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(nil)
	caughtUp(t, c, "orders")
	stop()
	o.away.Store(true)
	cold := o.coldFetches()
	c, stop = o.start(nil)
	defer stop()
	require.Eventually(t, func() bool { return cold.Load() > 1 }, time.Minute, 20*time.Millisecond)
	o.away.Store(false)
	o.awaitState(c, mirror.Mirroring)
}

// coldFetches counts the source's long polls from now on.
func (o *outage) coldFetches() *atomic.Int64 {
	var n atomic.Int64
	o.source.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		o.source.KeepControl()
		if f, ok := r.(*kmsg.FetchRequest); ok && int64(f.MaxWaitMillis) == fetcher.DefaultConfig().ColdWait.Milliseconds() {
			n.Add(1)
		}
		return nil, nil, false
	})
	return &n
}

// deny has the source refuse every fetch.
func (o *outage) deny() *kfake.FaultHandle {
	return o.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "orders", Err: kerr.TopicAuthorizationFailed, Count: -1})
}

// The disk tried again by itself and had the source's answer, for which the lane then waited until a record came.
func TestHaltOfAnIdlePartitionEndsWhereEverythingGoesOverTheDisk(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(diskAlone)
	defer stop()
	caughtUp(t, c, "orders")
	denied := o.deny()
	o.awaitState(c, mirror.Halted)
	denied.Remove()
	o.awaitState(c, mirror.Mirroring)
}

// The end of the pause had the disk fetch before the lane tried again: an idle partition stayed halted until a record came.
func TestHaltEndsAfterAPauseWhereEverythingGoesOverTheDisk(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(diskAlone)
	defer stop()
	caughtUp(t, c, "orders")
	denied := o.deny()
	o.awaitState(c, mirror.Halted)
	c.Configure("orders", control.Topic{Settings: control.Settings{Paused: true}})
	o.awaitState(c, mirror.Paused)
	denied.Remove()
	c.Configure("orders", control.Topic{})
	o.awaitState(c, mirror.Mirroring)
	o.produce(20)
	o.exact()
}

func TestResetDoesNotSendTheSpillOfARecreatedTopicWithoutID(t *testing.T) {
	t.Parallel()
	o := leftOnDisk(t, nil, kfake.MaxVersions(kversion.V2_7_0()))
	o.remake()
	o.produce(100)
	c, stop := o.start(nil)
	defer stop()
	require.Eventually(t, func() bool { return c.Status().Partitions[0].Position == 750 }, time.Minute, 20*time.Millisecond)
	to, err := control.ParsePlace("60")
	require.NoError(t, err)
	results := make(chan error, 2)
	for range 2 { // the rejection of one reset shows that the other is pending
		go func() { results <- c.Reset(t.Context(), parts("orders", 1)[0], connector.Reset{To: to}) }()
	}
	require.ErrorIs(t, <-results, connector.ErrBusy)
	o.away.Store(false)
	require.NoError(t, <-results)
	require.Eventually(t, func() bool { return c.Status().Partitions[0].Acked >= 100 }, 30*time.Second, 20*time.Millisecond)
	copied := read(t, o.target.ListenAddrs(), "orders-copy", 90)
	require.Equal(t, "00000810", string(copied[50].Value[:8]), "the record at offset 60 of the new topic")
	o.produce(1)
	caughtUp(t, c, "orders")
	o.awaitCopied(91)
}
