package zkoffsets

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	zookeeper "github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// minSessionTimeout is the shortest usable value of Config.SessionTimeout.
const minSessionTimeout = 2 * time.Second

// proxied returns a store that connects to the shared server through its own proxy.
func proxied(t *testing.T, chroot string, timeout time.Duration) (*Store, *kafkatest.Proxy) {
	t.Helper()
	p := kafkatest.SharedZooKeeper(t).Proxy()
	cfg := config(t, chroot)
	cfg.Address = p.Addr() + chroot
	cfg.Timeout = timeout
	return open(t, cfg), p
}

func requireUnavailable(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, offsets.ErrUnavailable)
	require.NotErrorIs(t, err, offsets.ErrConflict)
	require.NotErrorIs(t, err, context.DeadlineExceeded, "only the caller's own deadline is reported as DeadlineExceeded")
	var storage *offsets.StorageError
	require.NotErrorAs(t, err, &storage, "a StorageError would stop the process")
}

func TestStoreSurvivesConnectionLoss(t *testing.T) {
	t.Parallel()
	s, p := proxied(t, newChroot(), testkit.Timeout)
	c := storetest.Checkpoint("t", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	id := s.session.ID()
	for range 3 {
		p.Cut()
		c = advanced(c, 1)
		require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{c}))
		requireStored(t, s, c)
	}
	require.Equal(t, id, s.session.ID(), "the session survives a reconnect")
}

func TestLastErrorIsReportedDuringOutage(t *testing.T) {
	t.Parallel()
	s, p := proxied(t, newChroot(), 200*time.Millisecond)
	parts := []route.Partition{{Topic: "t"}}
	require.NoError(t, s.LastError())
	p.Refuse()
	testkit.AwaitTrue(t, func() bool { // on a slow machine, the error can be old when LastError is called
		_, err := s.Load(t.Context(), parts)
		return err != nil && errors.Is(s.LastError(), offsets.ErrUnavailable)
	})
	require.NoError(t, p.Heal())
	testkit.AwaitTrue(t, func() bool { _, err := s.Load(t.Context(), parts); return err == nil })
	require.NoError(t, s.LastError())
	p.Refuse()
	testkit.AwaitTrue(t, func() bool { _, err := s.Load(t.Context(), parts); return err != nil })
	testkit.AwaitTrue(t, func() bool { return s.LastError() == nil }) // LastError stops reporting an old error after a while
}

// The proxy withholds ZooKeeper's response until the write has been applied, and then closes the connection. The store
// must recognize the write as its own.
func TestLostResponseIsNotAConflict(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, p := proxied(t, chroot, testkit.Timeout)
	o := newExternalClient(t, chroot)
	c := storetest.Checkpoint("t", 0, 10)
	lost := func(write func() error, seen func() bool) {
		t.Helper()
		p.HoldResponses()
		result := make(chan error, 1)
		go func() { result <- write() }() // the test waits for the result
		testkit.AwaitTrue(t, seen)
		p.Cut()
		require.NoError(t, p.Heal())
		require.NoError(t, <-result)
	}
	require.NoError(t, s.Begin(t.Context(), nil, c))
	for range 3 {
		c = advanced(c, 1)
		lost(func() error { return s.Save(t.Context(), []offsets.Checkpoint{c}) },
			func() bool { return o.get(o.offsetPath("t", 0)) == string(formatOffset(c.SourceOffset)) })
		requireStored(t, s, c)
		require.Equal(t, o.version(o.offsetPath("t", 0)), o.version(o.checkpointPath("t", 0)), "the write was applied exactly once")
	}
	require.Equal(t, int32(3), o.version(o.offsetPath("t", 0)))
}

// A single writer loses its connection repeatedly. No other client writes, so it must never get a conflict.
func TestSingleWriterNeverGetsAConflict(t *testing.T) {
	t.Parallel()
	s, p := proxied(t, newChroot(), testkit.Timeout)
	ctx, stop := context.WithCancel(t.Context())
	var cutter sync.WaitGroup
	defer cutter.Wait()
	defer stop()
	var progress atomic.Int64
	cutter.Go(func() {
		pause := 20 * time.Millisecond
		for cuts := 0; ctx.Err() == nil; cuts++ {
			before := progress.Load()
			p.Cut()
			backoff.Sleep(ctx, pause+time.Duration(cuts*7%43)*time.Millisecond)
			if progress.Load() == before {
				pause += pause / 4 // on a slow machine, no write would fit between two cuts
			} else {
				pause = 20 * time.Millisecond
			}
		}
	})
	r := offsets.NoRoute()
	for i := range 6 {
		r.ProducerID = int64(i)
		require.NoError(t, s.SaveRoute(t.Context(), r))
		r.Version++
		progress.Add(1)
		c := storetest.Checkpoint("t", int32(i), 10)
		require.NoError(t, s.Begin(t.Context(), nil, c))
		for range 2 {
			c = advanced(c, 1)
			require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{c}))
		}
		next := c
		next.ProducerEpoch++
		require.NoError(t, s.Begin(t.Context(), &c, next))
		requireStored(t, s, next)
	}
	stop()
	got, err := s.Route(t.Context())
	require.NoError(t, err)
	require.Equal(t, r, got)
}

func TestOutageIsReportedAsUnavailable(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	direct := open(t, config(t, chroot))
	c := storetest.Checkpoint("t", 0, 10)
	require.NoError(t, direct.Begin(t.Context(), nil, c))
	s, p := proxied(t, chroot, 100*time.Millisecond)
	testkit.AwaitTrue(t, func() bool { return s.Save(t.Context(), []offsets.Checkpoint{c}) == nil })
	parts := []route.Partition{c.Partition, {Topic: "never"}}

	for _, inject := range []func(){p.Blackhole, p.Refuse} {
		inject()
		c = advanced(c, 1) // the previous write may have been applied after all
		requireUnavailable(t, s.Save(t.Context(), []offsets.Checkpoint{c}))
		requireUnavailable(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 1, 0)))
		requireUnavailable(t, s.SaveRoute(t.Context(), offsets.NoRoute()))
		requireUnavailable(t, s.SaveEvent(t.Context(), []byte("{}")))
		found, err := s.Load(t.Context(), parts)
		requireUnavailable(t, err)
		require.Empty(t, found)
		_, err = s.Route(t.Context())
		requireUnavailable(t, err)
		_, err = s.Events(t.Context())
		requireUnavailable(t, err)

		require.NoError(t, p.Heal())
		testkit.AwaitTrue(t, func() bool {
			found, err := s.Load(t.Context(), parts)
			if err != nil {
				requireUnavailable(t, err)
				return false
			}
			require.Len(t, found, 1)
			return true
		})
	}
	testkit.AwaitTrue(t, func() bool { return s.Save(t.Context(), []offsets.Checkpoint{advanced(c, 5)}) == nil })
	requireStored(t, direct, advanced(c, 5))
}

func TestCallerDeadlineDuringOutage(t *testing.T) {
	t.Parallel()
	s, p := proxied(t, newChroot(), testkit.Timeout)
	c := storetest.Checkpoint("t", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	p.Blackhole()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := s.Load(ctx, []route.Partition{c.Partition})
	require.ErrorIs(t, err, context.DeadlineExceeded)

	ctx, cancel = context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	requireUnavailable(t, s.Save(ctx, []offsets.Checkpoint{advanced(c, 1)})) // the write may have been applied
}

func TestSessionExpires(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	p := kafkatest.SharedZooKeeper(t).Proxy()
	cfg := config(t, chroot)
	cfg.Address = p.Addr() + chroot
	cfg.SessionTimeout = minSessionTimeout
	s := open(t, cfg)
	c := storetest.Checkpoint("t", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	id := s.session.ID()
	p.Refuse()
	c = advanced(c, 1)
	saved := make(chan error, 1)
	go func() { saved <- s.Save(t.Context(), []offsets.Checkpoint{c}) }() // the test waits for the result
	z := kafkatest.SharedZooKeeper(t)
	number, err := strconv.ParseUint(id, 16, 64)
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool { return !z.HasSession(t, int64(number)) })
	require.NoError(t, p.Heal())
	require.NoError(t, <-saved)
	requireStored(t, s, c)
	require.NotEqual(t, id, s.session.ID())
}

func TestStoreSurvivesZooKeeperRestart(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	z := kafkatest.StartZooKeeper(t)
	cfg := DefaultConfig()
	cfg.Address = z.Addr()
	cfg.Group = group
	cfg.Timeout = testkit.Timeout
	s := open(t, cfg)
	c := storetest.Checkpoint("t", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	require.NoError(t, z.Kill())
	c = advanced(c, 1)
	saved := make(chan error, 1)
	go func() { saved <- s.Save(t.Context(), []offsets.Checkpoint{c}) }() // the test waits for the result
	require.NoError(t, z.Start(t.Context()))
	require.NoError(t, <-saved)
	requireStored(t, s, c)
}

func TestZooKeeperIsUnreachableAtStartup(t *testing.T) {
	t.Parallel()
	p := kafkatest.SharedZooKeeper(t).Proxy()
	p.Refuse()
	chroot := newChroot()
	cfg := config(t, chroot)
	cfg.Address, cfg.Timeout = p.Addr()+chroot, 300*time.Millisecond
	s := open(t, cfg)
	_, err := s.Route(t.Context())
	requireUnavailable(t, err)
	require.NoError(t, p.Heal())
	testkit.Await(t, func() error {
		_, err := s.Route(t.Context())
		return err
	})
}

func TestCloseDoesNotWaitForUnresponsiveServer(t *testing.T) {
	t.Parallel()
	p := kafkatest.SharedZooKeeper(t).Proxy()
	chroot := newChroot()
	cfg := config(t, chroot)
	cfg.Address = p.Addr() + chroot
	cfg.SessionTimeout = 10 * time.Minute
	cfg.Timeout = time.Hour
	s := open(t, cfg)
	require.NoError(t, s.SaveRoute(t.Context(), offsets.NoRoute()))
	p.Blackhole()
	p.Cut() // the proxy accepts the new connection but never responds
	result := make(chan error, 1)
	go func() { result <- s.SaveRoute(t.Context(), offsets.NoRoute()) }() // the test waits for the result
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }() // the test waits for the result
	require.NoError(t, testkit.Receive(t, closed))
	require.ErrorIs(t, <-result, zkconn.ErrClosed)
	require.NoError(t, s.Close())
	_, err := s.Route(t.Context())
	require.ErrorIs(t, err, zkconn.ErrClosed)
}

// The client switches to another server if one accepts a connection but never responds. The library tries servers in
// random order, so the test uses several stores.
func TestFailsOverFromUnresponsiveServer(t *testing.T) {
	t.Parallel()
	good := kafkatest.SharedZooKeeper(t).Addr()
	var silent []string
	for range 2 {
		p := kafkatest.SharedZooKeeper(t).Proxy()
		p.Blackhole()
		silent = append(silent, p.Addr())
	}
	chroot := newChroot()
	cfg := config(t, chroot)
	cfg.Address = strings.Join(append(silent, good), ",") + chroot
	cfg.SessionTimeout = minSessionTimeout
	cfg.Timeout = 5 * minSessionTimeout
	var stores sync.WaitGroup
	var errs [4]error
	for i := range errs {
		s := open(t, cfg)
		stores.Go(func() {
			_, errs[i] = s.Route(t.Context())
		})
	}
	stores.Wait()
	require.NoError(t, errors.Join(errs[:]...))
}

func TestOpenNeedsNoServer(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.Address, cfg.Group = "no-such-host.invalid:1", group
	s, err := Open(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, s.Close())
}

// Regression test: reading all events must not exceed the operation timeout on a high-latency connection, as it did
// when they were read one by one.
func TestEventsAreReadDespiteHighLatency(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, p := proxied(t, chroot, DefaultConfig().Timeout)
	const many = 200 // reading them one by one, at 100 ms each, would take twice the timeout
	require.NoError(t, s.SaveEvent(t.Context(), []byte(`{"id":0}`)))
	o := newExternalClient(t, chroot)
	for i := 1; i < many; i++ {
		_, err := o.conn.Create(s.paths.events()+"/"+eventPrefix, fmt.Appendf(nil, `{"id":%d}`, i), zookeeper.FlagSequence, zookeeper.WorldACL(zookeeper.PermAll))
		require.NoError(t, err)
	}
	p.SetDelay(50 * time.Millisecond) // delay in each direction
	found, _, err := s.EventsAfter(t.Context(), "")
	require.NoError(t, err)
	require.Len(t, found, many)
	require.JSONEq(t, `{"id":0}`, string(found[0]), "in order")
	require.JSONEq(t, `{"id":199}`, string(found[many-1]))
}
