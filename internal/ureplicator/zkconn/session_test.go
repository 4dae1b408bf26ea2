package zkconn

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestSessionReadsAndWritesBelowItsChroot(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	cfg := r.cfg
	cfg.Address += r.root + "/chroot/deep"
	s := open(t, cfg)
	ctx := t.Context()
	require.NoError(t, s.CreateAll(ctx, "/a/b/c", []byte("x")), "CreateAll creates all ancestors, including the chroot")
	require.ErrorIs(t, s.CreateAll(ctx, "/a/b/c", nil), ErrExists)
	data, _, err := r.direct.Get(ctx, r.root+"/chroot/deep/a/b/c", nil)
	require.NoError(t, err)
	require.Equal(t, "x", string(data))

	events := make(chan string, 4)
	_, stat, err := s.Get(ctx, "/a/b/c", func() { events <- "/a/b/c" })
	require.NoError(t, err)
	_, err = s.Children(ctx, "/a/b", func() { events <- "/a/b" })
	require.NoError(t, err)
	_, err = s.Set(ctx, "/a/b/c", []byte("y"), stat.Version+1)
	require.ErrorIs(t, err, ErrBadVersion)
	_, err = s.Set(ctx, "/a/b/c", []byte("y"), stat.Version)
	require.NoError(t, err)
	require.Equal(t, "/a/b/c", <-events)
	require.ErrorIs(t, s.Delete(ctx, "/a/b", AnyVersion), ErrNotEmpty)
	require.NoError(t, s.DeleteTree(ctx, "/a"))
	require.Equal(t, "/a/b", <-events)
	_, _, err = s.Get(ctx, "/a", nil)
	require.ErrorIs(t, err, ErrNotFound)
	require.Empty(t, s.watches)
}

func TestTransactionErrorIdentifiesFailedOperation(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := r.direct
	ctx := t.Context()
	root := r.root
	err := s.Multi(ctx, CreateOp(root+"/a", nil), DeleteOp(root+"/absent", AnyVersion), CreateOp(root+"/b", nil))
	var failed *MultiError
	require.ErrorAs(t, err, &failed)
	require.Equal(t, 1, failed.Index)
	require.ErrorIs(t, err, ErrNotFound)
	require.ErrorContains(t, err, root+"/absent")
	found, _, err := s.Exists(ctx, root+"/a", nil)
	require.NoError(t, err)
	require.False(t, found)
	require.ErrorIs(t, s.Create(ctx, root+"/large", make([]byte, 1<<20)), ErrTooLarge)
	require.NoError(t, s.Multi(ctx, CreateEphemeralOp(root+"/e", nil), CheckOp(root, 0)))
	_, stat, err := s.Exists(ctx, root+"/e", nil)
	require.NoError(t, err)
	require.Equal(t, s.ID(), stat.Owner)
}

func TestSessionSurvivesShortConnectionLoss(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := open(t, r.proxied(longSession))
	ctx, root := t.Context(), r.root
	require.NoError(t, s.CreateEphemeral(ctx, root+"/e", nil))
	events := make(chan string, 1)
	_, err := s.Children(ctx, root, func() { events <- root })
	require.NoError(t, err)
	opened := time.Now()
	for range 3 {
		r.proxy.Cut()
		_, stat, err := s.Get(ctx, root+"/e", nil) // reads are retried
		require.NoError(t, err)
		require.Equal(t, s.ID(), stat.Owner)
	}
	require.NoError(t, r.direct.Create(ctx, root+"/new", nil))
	require.Equal(t, root, <-events, "the watch fires after a reconnect")
	require.NoError(t, s.Err())
	silence := s.Silence()
	require.Less(t, silence, time.Since(opened), "a response after the reconnect ends the silence")
}

// Regression test: a watch must report a change that was made while the client was disconnected. After a reconnect, the
// library restores its watches relative to the zxid of the latest response. The bug was that responses to queued
// requests advanced that zxid first, which hid the change.
func TestWatchesReportChangesMadeWhileDisconnected(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := open(t, r.proxied(longSession))
	node := r.root + "/node"
	require.NoError(t, r.direct.CreateAll(t.Context(), node+"/child", nil))
	for round := range 3 {
		var data, children atomic.Bool
		_, _, err := s.Get(t.Context(), node, func() { data.Store(true) })
		require.NoError(t, err)
		_, err = s.Children(t.Context(), node, func() { children.Store(true) })
		require.NoError(t, err)
		r.proxy.Refuse()
		_, err = r.direct.Set(t.Context(), node, []byte{byte(round)}, AnyVersion)
		require.NoError(t, err)
		require.NoError(t, r.direct.Create(t.Context(), node+"/"+strconv.Itoa(round), nil))
		var waiting sync.WaitGroup
		var early atomic.Int32
		for range 32 {
			waiting.Go(func() {
				_, _, err := s.Exists(t.Context(), node+"/child", nil)
				if err != nil || !data.Load() || !children.Load() {
					early.Add(1)
				}
			})
		}
		require.NoError(t, r.proxy.Heal())
		waiting.Wait()
		require.Zero(t, early.Load(), "a response arrived before the watch events for earlier changes")
	}
}

// A caller sets a new watch after every reconnect. The old watches must not accumulate in the library.
func TestWatchesDoNotAccumulateAcrossReconnects(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := open(t, r.proxied(longSession))
	const rounds = 5
	for round := range rounds {
		fired := make(chan struct{})
		_, _, err := s.Get(t.Context(), r.root, func() { close(fired) })
		require.NoError(t, err)
		if round < rounds-1 {
			r.proxy.Cut()
			testkit.Receive(t, fired, "the watch event after a reconnect")
		}
	}
	held := 0
	for watchers := reflect.ValueOf(s.conn).Elem().FieldByName("watchers").MapRange(); watchers.Next(); {
		held += watchers.Value().Len()
	}
	require.Equal(t, 1, held)
}

func TestSessionExpiresAndSendsNothingAfterwards(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	cfg := r.proxied(shortSession)
	// List the server many times. The library drops its queued requests once it has tried every server in the list.
	cfg.Address += strings.Repeat(","+cfg.Address, 7)
	s := open(t, cfg)
	require.Equal(t, shortSession, s.Timeout())
	ctx, root := t.Context(), r.root
	gone := make(chan struct{})
	require.NoError(t, s.CreateEphemeral(ctx, root+"/e", nil))
	_, _, err := r.direct.Get(ctx, root+"/e", func() { close(gone) })
	require.NoError(t, err)
	r.proxy.Blackhole()
	testkit.Await(t, func() error {
		if s.Connected() {
			return errors.New("connected")
		}
		return nil
	})
	late := make(chan error, 40)
	for range cap(late) { // send more requests than the library can queue; all of them wait for a connection
		go func() { late <- s.Create(ctx, root+"/late", nil) }()
	}
	testkit.Receive(t, gone, "the deletion of the ephemeral node")
	require.Greater(t, s.Silence(), s.SilenceLimit(), "SilenceLimit is exceeded before the session expires")
	require.NoError(t, s.Err(), "the client cannot learn of the expiry while it is disconnected")
	require.NoError(t, r.proxy.Heal())
	testkit.Receive(t, s.Done(), "the end of the session")
	require.ErrorIs(t, s.Err(), ErrExpired)
	for range cap(late) {
		require.Error(t, <-late)
	}
	require.ErrorIs(t, s.Create(ctx, root+"/late", nil), ErrExpired)
	s.Close()
	found, _, err := r.direct.Exists(ctx, root+"/late", nil)
	require.NoError(t, err)
	require.False(t, found, "a write was sent in a new session")
}

func TestSilenceIsNeverUnderestimated(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := open(t, r.proxied(longSession))
	const oneWay = 150 * time.Millisecond
	r.proxy.SetDelay(oneWay)
	_, err := s.Children(t.Context(), "/", nil)
	require.NoError(t, err)
	for range 3 { // the last successful request started at least one round trip ago
		require.GreaterOrEqual(t, s.Silence(), 2*oneWay)
		_, err := s.Children(t.Context(), "/", nil)
		require.NoError(t, err)
	}
	r.proxy.SetDelay(0)

	s = open(t, r.proxied(shortSession)) // the test also passes if this session expires
	r.proxy.HoldResponses()
	held := time.Now()
	testkit.AwaitTrue(t, func() bool {
		elapsed := time.Since(held)
		require.GreaterOrEqual(t, s.Silence(), elapsed)
		return elapsed > s.SilenceLimit()
	})
	require.NoError(t, r.proxy.Heal())
}

func TestSessionConnectsOnceZooKeeperIsReachable(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.proxy.Refuse()
	s, err := Connect(t.Context(), r.proxied(longSession), hclog.NewNullLogger())
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool { return errors.Is(s.ConnectionError(), syscall.ECONNREFUSED) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	err = s.Wait(ctx, nil)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorIs(t, err, syscall.ECONNREFUSED, "the error includes the cause")
	_, _, err = s.Get(ctx, "/", nil)
	require.ErrorIs(t, err, syscall.ECONNREFUSED, "the error of a timed-out request includes the cause")
	require.NoError(t, r.proxy.Heal())
	require.NoError(t, s.Wait(t.Context(), nil))
	require.NotEmpty(t, s.ID())
	s.Close()
	s.Close()
	require.ErrorIs(t, s.Err(), ErrClosed)
	require.ErrorIs(t, s.Create(t.Context(), "/x", nil), ErrClosed)
}

func TestCloseDeletesEphemeralNodesImmediately(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := open(t, r.proxied(longSession))
	path := r.root + "/e"
	require.NoError(t, s.CreateEphemeral(t.Context(), path, nil))
	s.Close()
	testkit.AwaitTrue(t, func() bool {
		found, _, err := r.direct.Exists(t.Context(), path, nil)
		return err == nil && !found
	})
}

func TestRequestRespectsContextDeadline(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := open(t, r.proxied(longSession))
	r.proxy.Blackhole()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, _, err := s.Get(ctx, "/", nil)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.NoError(t, r.proxy.Heal())
}

// A server whose ID is 128 or more grants session IDs with the highest bit set.
func TestSessionIDIsUnsigned(t *testing.T) {
	t.Parallel()
	client, server := net.Pipe()
	d := newDialer(t.Context(), Security{}, time.Second, func() []watchKey { return nil })
	defer d.stop()
	go func() {
		for _, part := range [][]byte{{0, 0, 0, 18, 0, 0}, {0, 0, 0, 0, 0x17, 0x70}, {0xf0, 0, 1, 0x87, 0xa8, 0x10, 0, 5, 0, 0}} {
			_, _ = server.Write(part)
		}
		_ = server.Close()
	}()
	_, err := io.ReadAll(&serverConn{Conn: client, dialer: d})
	require.NoError(t, err)
	require.Equal(t, "f0000187a8100005", formatSessionID(d.lastGrant().session))
	require.Equal(t, 6*time.Second, d.lastGrant().timeout)
	require.Equal(t, "10000187a810005", formatSessionID(0x10000187a810005))
}

// fixture is a test's own node on the shared ZooKeeper, a direct session, and a proxy that can inject failures.
type fixture struct {
	cfg    Config
	root   string
	proxy  *kafkatest.Proxy
	direct *Session
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	z := kafkatest.SharedZooKeeper(t)
	proxy := z.Proxy()
	f := &fixture{cfg: Config{Address: z.Addr()}, root: "/" + t.Name() + "-" + rand.Text(), proxy: proxy}
	f.direct = open(t, f.cfg)
	require.NoError(t, f.direct.CreateAll(t.Context(), f.root, nil))
	return f
}

// A test that waits for a session to expire uses shortSession. No other session expires during a test.
const shortSession, longSession = 4 * time.Second, 10 * time.Minute

// proxied returns a config that connects through the proxy.
func (f *fixture) proxied(sessionTimeout time.Duration) Config {
	return Config{Address: f.proxy.Addr(), SessionTimeout: sessionTimeout}
}

func open(t *testing.T, cfg Config) *Session {
	t.Helper()
	s, err := Connect(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	require.NoError(t, s.Wait(t.Context(), nil))
	return s
}
