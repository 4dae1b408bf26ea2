package connector_test

import (
	"bytes"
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
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// outage is a fixture with two clusters and a route with a spill directory. The target can be made unavailable.
type outage struct {
	t              testing.TB
	source, target *kfake.Cluster
	cl             *kgo.Client
	targetDown     atomic.Bool
	failProduce    atomic.Bool // the target fails only Produce requests
	state, dir     string
	produced       int // the number of records produced
}

const outageRecord = 10 << 10

func newOutage(t testing.TB, opts ...kfake.Opt) *outage {
	t.Helper()
	o := &outage{t: t, state: t.TempDir(), dir: filepath.Join(t.TempDir(), "spill")}
	opts = append(opts, kfake.SeedTopics(1, "orders"))
	o.source = kfaketest.NewCluster(t, append(opts, kfake.ClusterID("source"))...)
	o.target = kfaketest.NewCluster(t, append(opts, kfake.ClusterID("target"))...)
	o.target.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		o.target.KeepControl()
		if o.targetDown.Load() || o.failProduce.Load() && r.Key() == kmsg.Produce.Int16() {
			return nil, errors.New("away"), true
		}
		return nil, nil, false
	})
	o.cl = kfaketest.NewClient(t, o.source, kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchMaxBytes(1<<17),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return o
}

// start runs a connector and assigns the partition to it.
func (o *outage) start(change func(*connector.Config)) (c *connector.Connector, stop func()) {
	o.t.Helper()
	c, stop = start(o.t, o.source.ListenAddrs(), o.target.ListenAddrs(), o.state, func(cfg *connector.Config) {
		o.spills(cfg)
		if change != nil {
			change(cfg)
		}
	})
	c.Assignment.Add(parts("orders", 1)...)
	return c, stop
}

func (o *outage) spills(cfg *connector.Config) {
	cfg.MemoryBytes, cfg.ShutdownTimeout = 64<<20, 2*time.Second
	cfg.Timers.SpillRetryInterval = 300 * time.Millisecond
	cfg.Spill.Dir = o.dir
	cfg.Spill.MaxBytes = 1 << 30
	cfg.Spill.SyncInterval = 50 * time.Millisecond
	cfg.Spill.Limits.OverflowTimeout = 100 * time.Millisecond
}

// produce appends n records with consecutive numbers as values.
func (o *outage) produce(n int) {
	o.t.Helper()
	var rs []*kgo.Record
	for range n {
		v := bytes.Repeat([]byte{byte(o.produced)}, outageRecord)
		copy(v, fmt.Sprintf("%08d", o.produced))
		rs = append(rs, &kgo.Record{Value: v})
		o.produced++
	}
	produce(o.t, o.cl, rs...)
}

// spilled returns the number of bytes in the spill directory.
func (o *outage) spilled() (size int64) {
	_ = filepath.WalkDir(o.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".spill" {
			if info, err := e.Info(); err == nil {
				size += info.Size()
			}
		}
		return nil
	})
	return size
}

func (o *outage) awaitSpilled(records int) {
	o.t.Helper()
	testkit.AwaitTrue(o.t, func() bool { return o.spilled() > int64(records)*outageRecord }, "not on disk")
}

// expire deletes all records of the source partition.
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
	require.Equal(o.t, int64(o.produced), at.Offset, "the source still has records")
}

// requireExactCopy checks that the target has every record exactly once, in order.
func (o *outage) requireExactCopy() {
	o.t.Helper()
	testkit.AwaitTrue(o.t, func() bool {
		info := o.target.PartitionInfo("orders-copy", 0)
		return info != nil && info.HighWatermark >= int64(o.produced)
	}, "the target does not have all records")
	require.Equal(o.t, int64(o.produced), o.target.PartitionInfo("orders-copy", 0).HighWatermark)
	cl := kfaketest.NewClient(o.t, o.target, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		"orders-copy": {0: kgo.NewOffset().At(0)},
	}))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(o.t.Context(), testkit.Timeout)
	defer cancel()
	for n := 0; n < o.produced; {
		fetches := cl.PollFetches(ctx)
		require.NoError(o.t, ctx.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			require.Equal(o.t, fmt.Sprintf("%08d", n), string(r.Value[:8]))
			require.Equal(o.t, byte(n), r.Value[outageRecord-1])
			n++
		})
	}
}

// Without spilling, records that the source deletes during a target outage would be lost.
func TestSpillSurvivesSourceRetention(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	_, stop := o.start(nil)
	o.requireExactCopy()
	o.targetDown.Store(true)
	o.produce(1500)
	o.awaitSpilled(1500)
	o.expire()
	o.targetDown.Store(false)
	o.requireExactCopy()
	o.produce(50)
	o.requireExactCopy()
	testkit.AwaitTrue(t, func() bool { return o.spilled() == 0 }, "the spill was not deleted after the commit")
	stop()
	entries, err := os.ReadDir(o.dir)
	require.NoError(t, err)
	for _, e := range entries {
		require.NotEqual(t, "orders-0", e.Name())
	}
}

// Regression test: a worker that is restarted during a target outage must keep fetching records to disk.
func TestSpillSurvivesSourceRetentionAndRestart(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	o := leftOnDisk(t, nil)
	o.expire()
	o.produce(700)
	_, stop := o.start(nil)
	o.awaitSpilled(1400)
	o.expire()
	o.targetDown.Store(false)
	o.requireExactCopy()
	stop()
}

// A new process can start from a copy of the spill and state files taken at any time, which simulates kill -9.
func TestSpillSurvivesSourceRetentionAndKill(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	_, stop := o.start(nil)
	o.requireExactCopy()
	o.targetDown.Store(true)
	o.produce(700)
	o.awaitSpilled(700)
	state, dir := t.TempDir(), t.TempDir()
	require.NoError(t, os.CopyFS(state, os.DirFS(o.state)))
	require.NoError(t, os.CopyFS(dir, os.DirFS(o.dir)))
	stop()
	o.expire()
	o.state, o.dir = state, dir
	_, stop = o.start(nil)
	o.targetDown.Store(false)
	o.requireExactCopy()
	stop()
}

// Regression test: a worker that starts during a target outage must obey rate limits and pauses.
func TestSpillWithoutLaneObeysLimitsAndPauses(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		o := newOutage(t)
		o.produce(50)
		_, stop := o.start(nil)
		o.requireExactCopy()
		stop()
		o.targetDown.Store(true)
		o.produce(1500)
		const perSecond = 4 << 20
		started := time.Now()
		c, stop := o.start(func(cfg *connector.Config) { cfg.Limits.BytesPerSecond = perSecond })
		o.awaitSpilled(1500)
		const atOnce = 4 << 20 // the largest fetch response
		require.Greater(t, time.Since(started).Seconds(), float64(1500*outageRecord-2*atOnce)/perSecond)
		c.Commands.Configure("orders", route.TopicSettings{Paused: true})
		o.produce(100)
		time.Sleep(5 * time.Second)
		require.LessOrEqual(t, o.spilled(), int64(1600*outageRecord), "fetched records while paused")
		c.Commands.Configure("orders", route.TopicSettings{})
		o.awaitSpilled(1600)
		o.targetDown.Store(false)
		o.requireExactCopy()
		stop()
	})
}

// recreateSource deletes and recreates the source topic. The record values continue from the previous number.
func (o *outage) recreateSource() {
	o.t.Helper()
	adm := kadm.NewClient(o.cl)
	_, err := adm.DeleteTopic(o.t.Context(), "orders")
	require.NoError(o.t, err)
	_, err = adm.CreateTopic(o.t.Context(), 1, 1, nil, "orders")
	require.NoError(o.t, err)
	o.cl.PurgeTopicsFromClient("orders")
}

func diskOnly(cfg *connector.Config) {
	shortTimers(cfg)
	cfg.Spill.Limits.MemoryCapacity = 0
}

// Regression test: source errors must be reported even when all records pass through the spill files. Otherwise the
// partition would stall forever while its state is still "mirroring".
func TestRecreatedTopicIsCopiedWithDiskOnlySpill(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	_, stop := o.start(diskOnly)
	o.requireExactCopy()
	o.recreateSource()
	o.produce(20)
	o.requireExactCopy()
	stop()
}

// restoreTargetWithoutTopic ends the outage and deletes the target topic.
func (o *outage) restoreTargetWithoutTopic() {
	o.t.Helper()
	o.targetDown.Store(false)
	cl := kfaketest.NewClient(o.t, o.target)
	_, err := kadm.NewClient(cl).DeleteTopic(o.t.Context(), "orders-copy")
	require.NoError(o.t, err)
}

func (o *outage) awaitCopied(records int64) {
	o.t.Helper()
	testkit.AwaitTrue(o.t, func() bool {
		info := o.target.PartitionInfo("orders-copy", 0)
		return info != nil && info.HighWatermark == records
	}, "the target does not have all records")
}

// copyAgain resets the partition to the end of its target partition.
func copyAgain(t testing.TB, c *connector.Connector) {
	t.Helper()
	to, err := route.ParseOffsetSpec(route.OffsetTarget)
	require.NoError(t, err)
	require.NoError(t, c.Commands.Reset(t.Context(), parts("orders", 1)[0], connector.Reset{To: to}))
}

// Regression test: copying a recreated target topic again must never move the checkpoint forward to the source's log start offset.
// That would delete spilled records without an event.
func TestRecreatedTargetReceivesSpilledRecords(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(nil)
	caughtUp(t, c, "orders")
	o.targetDown.Store(true)
	o.produce(100)
	o.awaitSpilled(100)
	o.expire()
	stop()
	o.restoreTargetWithoutTopic()
	c, stop = o.start(nil)
	copyAgain(t, c)
	o.awaitCopied(100)
	stop()
}

func TestRecreatedTargetDoesNotHideDeletedSourceRecords(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(nil)
	caughtUp(t, c, "orders")
	stop()
	o.produce(30)
	o.expire()
	o.produce(10)
	o.restoreTargetWithoutTopic()
	store := openDir(t, o.state)
	c, log, stop := startWith(t, o.source.ListenAddrs(), o.target.ListenAddrs(), store, nil)
	c.Assignment.Add(parts("orders", 1)...)
	copyAgain(t, c)
	o.awaitCopied(10)
	require.Contains(t, eventTypes(log, parts("orders", 1)[0]), events.RangeSkipped)
	stop()
}

// Regression test: the spilled size must be reported even before the spill files are opened. The controller uses that
// size to avoid moving a partition that has data on disk.
func TestFilesThatAreNotOpenYetCountAsSpilled(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	o := leftOnDisk(t, nil)
	c, stop := o.start(func(cfg *connector.Config) { cfg.Spill.Limits.OverflowTimeout = time.Hour })
	defer stop()
	testkit.AwaitTrue(t, func() bool { return c.Shown()[0].SpilledBytes > 700*outageRecord })
	o.targetDown.Store(false)
	o.requireExactCopy()
	testkit.AwaitTrue(t, func() bool { return c.Shown()[0].SpilledBytes == 0 })
}

// Spill files that were written with read_uncommitted may contain aborted records, which cannot be identified on disk.
func TestSpillOfAnotherIsolationIsNotSent(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	o := leftOnDisk(t, func(cfg *connector.Config) { cfg.Isolation = connector.ReadUncommitted })
	o.targetDown.Store(false)
	_, stop := o.start(nil)
	defer stop()
	o.requireExactCopy()
	require.DirExists(t, filepath.Join(o.dir, "set-aside"))
}

// leftOnDisk returns an outage in which a worker has spilled 700 records and stopped.
func leftOnDisk(t testing.TB, change func(*connector.Config), opts ...kfake.Opt) *outage {
	t.Helper()
	o := newOutage(t, opts...)
	o.produce(50)
	c, stop := o.start(change)
	defer stop()
	o.requireExactCopy()
	testkit.AwaitTrue(t, func() bool { return c.Shown()[0].Acked == 50 })
	o.targetDown.Store(true)
	o.produce(700)
	o.awaitSpilled(700)
	return o
}

// Regression test: a change of the source log must be reported even while the worker is still taking over a spilling
// partition. No batch is acknowledged during that phase, so waiting for an acknowledgement would stall the partition
// forever.
func TestSourceChangeIsDetectedWhileTargetIsAheadOfSpill(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for name, capacity := range map[string]int{"memory and disk": 100, "disk only": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := leftOnDisk(t, nil)
			state, dir := t.TempDir(), t.TempDir() // copy the files to simulate a kill before the next checkpoint commit
			require.NoError(t, os.CopyFS(state, os.DirFS(o.state)))
			require.NoError(t, os.CopyFS(dir, os.DirFS(o.dir)))
			o.targetDown.Store(false)
			o.produce(20)
			c, stop := o.start(nil)
			o.requireExactCopy()
			stop()

			o.state, o.dir = state, dir
			unread := o.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "orders", Err: kerr.NotLeaderForPartition, Count: -1})
			c, stop = o.start(func(cfg *connector.Config) { cfg.Spill.Limits.MemoryCapacity = capacity })
			testkit.AwaitTrue(t, func() bool { return c.Shown()[0].Position == 750 })
			o.recreateSource()
			unread.Remove()
			o.produce(20)
			o.requireExactCopy()
			stop()
		})
	}
}

func (o *outage) awaitState(c *connector.Connector, state status.State) {
	o.t.Helper()
	testkit.AwaitTrue(o.t, func() bool { return c.Shown()[0].State == state }, "not %s", state)
}

// Regression test: a fetch session reports unchanged log offsets only once (KIP-227). An idle partition must start even
// if that report arrived earlier, while the worker was only spilling to disk.
func TestIdlePartitionStartsAfterSpillingWithoutLane(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		o := newOutage(t)
		o.produce(50)
		c, stop := o.start(nil)
		caughtUp(t, c, "orders")
		stop()
		o.targetDown.Store(true)
		cold := o.coldFetches()
		c, stop = o.start(nil)
		defer stop()
		testkit.AwaitTrue(t, func() bool { return cold.Load() > 1 })
		o.targetDown.Store(false)
		o.awaitState(c, status.StateMirroring)
	})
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

// deny makes the source reject every fetch with an authorization error.
func (o *outage) deny() *kfake.FaultHandle {
	return o.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "orders", Err: kerr.TopicAuthorizationFailed, Count: -1})
}

// Regression test: an idle partition that halted on a source error must recover without waiting for a new record. The
// broker sends only one Fetch response for an idle partition, so fetching to disk must not be retried before the halted
// partition is.
func TestIdlePartitionRecoversWithDiskOnlySpill(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(diskOnly)
	defer stop()
	caughtUp(t, c, "orders")
	denied := o.deny()
	o.awaitState(c, status.StateHalted)
	denied.Remove()
	o.awaitState(c, status.StateMirroring)
}

// Regression test: when a pause ends, a halted partition must be retried before fetching to disk resumes. Otherwise an
// idle partition would stay halted until a record arrives.
func TestHaltEndsAfterPauseWithDiskOnlySpill(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(50)
	c, stop := o.start(diskOnly)
	defer stop()
	caughtUp(t, c, "orders")
	denied := o.deny()
	o.awaitState(c, status.StateHalted)
	c.Commands.Configure("orders", route.TopicSettings{Paused: true})
	require.True(t, status.Has(c.Shown()[0].Conditions, status.PartitionPaused))
	require.True(t, status.Has(c.Shown()[0].Conditions, status.ACLMissing), "a pause must not hide a halt")
	denied.Remove()
	c.Commands.Configure("orders", route.TopicSettings{})
	o.awaitState(c, status.StateMirroring)
	o.produce(20)
	o.requireExactCopy()
}

func TestResetDoesNotSendTheSpillOfARecreatedTopicWithoutID(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	o := leftOnDisk(t, nil, kfake.MaxVersions(kversion.V2_7_0()))
	o.recreateSource()
	o.produce(100)
	c, stop := o.start(nil)
	defer stop()
	testkit.AwaitTrue(t, func() bool { return c.Shown()[0].Position == 750 })
	to, err := route.ParseOffsetSpec("60")
	require.NoError(t, err)
	results := make(chan error, 2)
	for range 2 { // send two resets; when one fails with ErrBusy, the other is known to be pending
		go func() { results <- c.Commands.Reset(t.Context(), parts("orders", 1)[0], connector.Reset{To: to}) }()
	}
	require.ErrorIs(t, <-results, connector.ErrBusy)
	o.targetDown.Store(false)
	require.NoError(t, <-results)
	testkit.AwaitTrue(t, func() bool { return c.Shown()[0].Acked >= 100 })
	copied := read(t, o.target.ListenAddrs(), "orders-copy", 90)
	require.Equal(t, "00000810", string(copied[50].Value[:8]), "the record at offset 60 of the new topic")
	o.produce(1)
	caughtUp(t, c, "orders")
	o.awaitCopied(91)
}
