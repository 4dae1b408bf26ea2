package zkoffsets

import (
	"bytes"
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	zookeeper "github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// chroots numbers the chroots, which isolate the tests from each other on the shared server.
var chroots atomic.Int32

func newChroot() string { return "/chroot-" + strconv.Itoa(int(chroots.Add(1))) }

const group = "causeway-a-b"

// config creates a chroot on the shared server and returns a Config for it.
func config(t testing.TB, chroot string) Config {
	t.Helper()
	newExternalClient(t, chroot).set(chroot, "")
	cfg := DefaultConfig()
	cfg.Address = kafkatest.SharedZooKeeper(t).Addr() + chroot
	cfg.Group = group
	cfg.Timeout = testkit.Timeout
	return cfg
}

func open(t testing.TB, cfg Config) *Store {
	t.Helper()
	s, err := Open(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// externalClient is a plain ZooKeeper client that acts as an operator or as uReplicator.
type externalClient struct {
	t    testing.TB
	conn *zookeeper.Conn
	root string // path of the consumer group
}

func newExternalClient(t testing.TB, chroot string) externalClient {
	t.Helper()
	conn, states, err := zookeeper.Connect([]string{kafkatest.SharedZooKeeper(t).Addr()}, time.Minute, zookeeper.WithLogger(hclog.NewNullLogger().StandardLogger(nil)))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	for e := range states { // retries until the test times out
		if e.State == zookeeper.StateHasSession {
			break
		}
	}
	return externalClient{t, conn, chroot + "/consumers/" + group}
}

func (o externalClient) offsetPath(topic string, partition int) string {
	return o.root + "/offsets/" + topic + "/" + strconv.Itoa(partition)
}

func (o externalClient) checkpointPath(topic string, partition int) string {
	return o.root + "/causeway/" + topic + "/" + strconv.Itoa(partition)
}

// set writes a znode unconditionally, and creates it and its ancestors if necessary.
func (o externalClient) set(path, value string) {
	o.t.Helper()
	for i, c := range path {
		if c == '/' && i > 0 {
			_, err := o.conn.Create(path[:i], nil, 0, zookeeper.WorldACL(zookeeper.PermAll))
			if err != nil {
				require.ErrorIs(o.t, err, zookeeper.ErrNodeExists)
			}
		}
	}
	_, err := o.conn.Create(path, []byte(value), 0, zookeeper.WorldACL(zookeeper.PermAll))
	if err != nil {
		require.ErrorIs(o.t, err, zookeeper.ErrNodeExists)
		_, err = o.conn.Set(path, []byte(value), -1)
	}
	require.NoError(o.t, err)
}

func (o externalClient) get(path string) string {
	o.t.Helper()
	data, _, err := o.conn.Get(path)
	require.NoError(o.t, err)
	return string(data)
}

func (o externalClient) version(path string) int32 {
	o.t.Helper()
	_, stat, err := o.conn.Exists(path)
	require.NoError(o.t, err)
	return stat.Version
}

func (o externalClient) remove(path string) {
	o.t.Helper()
	require.NoError(o.t, o.conn.Delete(path, -1))
}

func loadOne(t testing.TB, s *Store, topic string, partition int32) (offsets.Checkpoint, bool) {
	t.Helper()
	p := route.Partition{Topic: topic, Partition: partition}
	found, err := s.Load(t.Context(), []route.Partition{p})
	require.NoError(t, err)
	c, ok := found[p]
	return c, ok
}

func requireStored(t testing.TB, s *Store, want offsets.Checkpoint) {
	t.Helper()
	got, ok := loadOne(t, s, want.Partition.Topic, want.Partition.Partition)
	require.True(t, ok)
	require.True(t, got.Equal(want), "got %+v\nwant %+v", got, want)
}

func advanced(c offsets.Checkpoint, by route.Offset) offsets.Checkpoint {
	c.SourceOffset += by
	c.TargetOffset += by
	c.Sequence += int32(by)
	return c
}

func TestStore(t *testing.T) {
	t.Parallel()
	kafkatest.Require(t)
	storetest.Run(t, func(t *testing.T) storetest.Open {
		t.Helper()
		cfg := config(t, newChroot())
		return func() offsets.Store {
			s, err := Open(t.Context(), cfg, hclog.NewNullLogger())
			require.NoError(t, err)
			return s
		}
	})
}

// Regression test: a mistyped chroot must not be created automatically. It would look like an empty store, and all
// records would be mirrored again.
func TestMissingChrootIsNotAnEmptyStore(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	cfg := config(t, chroot)
	cfg.Address += "/mistyped"
	var log bytes.Buffer
	s, err := Open(t.Context(), cfg, hclog.New(&hclog.LoggerOptions{Output: &log}))
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	c := storetest.Checkpoint("t", 0, 10)
	brief := func() context.Context { // a write may be retried until its deadline, and then reports the store as unavailable
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		t.Cleanup(cancel)
		return ctx
	}
	requireAllUnavailable := func() {
		t.Helper()
		_, err := s.Load(t.Context(), []route.Partition{c.Partition})
		requireUnavailable(t, err)
		require.ErrorContains(t, err, chroot+"/mistyped")
		require.ErrorContains(t, err, errNoRoot.Error())
		_, err = s.Route(t.Context())
		requireUnavailable(t, err)
		_, err = s.Events(t.Context())
		requireUnavailable(t, err)
		requireUnavailable(t, s.Begin(brief(), nil, c))
		requireUnavailable(t, s.SaveRoute(brief(), offsets.NoRoute()))
		requireUnavailable(t, s.SaveEvent(brief(), []byte("{}")))
	}
	requireAllUnavailable()
	o := newExternalClient(t, chroot)
	found, _, err := o.conn.Exists(chroot + "/mistyped")
	require.NoError(t, err)
	require.False(t, found, "the store must not create the chroot")
	require.Equal(t, 1, strings.Count(log.String(), errNoRoot.Error()), log.String())

	o.set(chroot+"/mistyped", "")
	require.NoError(t, s.Begin(t.Context(), nil, c), "the store works once the chroot exists")
	requireStored(t, s, c)
	for _, node := range []string{"/causeway/t/0", "/causeway/t", "/causeway", "/offsets/t/0", "/offsets/t", "/offsets", ""} {
		o.remove(chroot + "/mistyped/consumers/" + group + node)
	}
	o.remove(chroot + "/mistyped/consumers")
	o.remove(chroot + "/mistyped")
	requireAllUnavailable()
	require.ErrorIs(t, s.Save(brief(), []offsets.Checkpoint{advanced(c, 1)}), offsets.ErrUnavailable, "the chroot was deleted while in use")
}
