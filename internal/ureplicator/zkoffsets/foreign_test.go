package zkoffsets

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	zookeeper "github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// uReplicator's workers and operators read these znodes, so the format that this test checks must not change.
func TestZnodeFormat(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	c := storetest.Checkpoint("orders", 3, 1200)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	require.NoError(t, s.Begin(t.Context(), nil, storetest.Checkpoint("orders", 0, 5)))
	require.NoError(t, s.SaveRoute(t.Context(), offsets.Route{SourceCluster: "x", ProducerID: 4001}))

	require.Equal(t, "1200", o.get(o.offsetPath("orders", 3)))
	text, err := json.Marshal(c)
	require.NoError(t, err)
	require.JSONEq(t, string(text), o.get(o.checkpointPath("orders", 3)))
	require.JSONEq(t, `{"v":1,"source_topic_id":"AQIDAAAAAAAAAAAAAAAAAA","partitions":[0,3]}`, o.get(o.root+"/causeway/orders"))
	require.Contains(t, o.get(o.root+"/causeway"), `"producer_id":4001`)

	c = advanced(c, 1)
	require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{c}))
	require.Equal(t, "1201", o.get(o.offsetPath("orders", 3)))

	c.SourceTopicID, c.ProducerEpoch = route.TopicID{4}, c.ProducerEpoch+1
	before, _ := loadOne(t, s, "orders", 3)
	require.NoError(t, s.Begin(t.Context(), &before, c))
	require.JSONEq(t, `{"v":1,"source_topic_id":"BAAAAAAAAAAAAAAAAAAAAA","partitions":[0,3]}`, o.get(o.root+"/causeway/orders"))
}

func TestOnlyChangedZnodesAreWritten(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	a, b := storetest.Checkpoint("t", 0, 10), storetest.Checkpoint("t", 1, 10)
	require.NoError(t, s.BeginAll(t.Context(), []offsets.BeginRequest{{Next: a}, {Next: b}}))
	a = advanced(a, 1)
	b.Clean = true
	require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{a, b}))
	require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{a, b}))
	for path, version := range map[string]int32{o.offsetPath("t", 0): 1, o.checkpointPath("t", 0): 1, o.offsetPath("t", 1): 0, o.checkpointPath("t", 1): 1} {
		require.Equal(t, version, o.version(path), path)
	}
	requireStored(t, s, a)
	requireStored(t, s, b)
}

func TestOneSaveMayHoldAPartitionTwice(t *testing.T) {
	t.Parallel()
	s := open(t, config(t, newChroot()))
	c := storetest.Checkpoint("t", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	var conflict *offsets.ConflictError
	require.ErrorAs(t, s.Save(t.Context(), []offsets.Checkpoint{advanced(c, 2), advanced(c, 1), advanced(c, 3)}), &conflict)
	require.Len(t, conflict.Rejected, 1)
	require.Equal(t, advanced(c, 1), conflict.Rejected[0].Checkpoint)
	requireStored(t, s, advanced(c, 3))
}

func TestOffsetOfUReplicatorIsFoundWithoutACheckpoint(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	o.set(o.offsetPath("orders", 3), "1200")

	got, ok := loadOne(t, s, "orders", 3)
	require.True(t, ok)
	require.Equal(t, offsets.Checkpoint{
		Partition: route.Partition{Topic: "orders", Partition: 3}, SourceOffset: 1200, TargetOffset: -1, ProducerID: -1, ProducerEpoch: -1,
		LeaderEpoch: -1, Foreign: true,
	}, got)

	own := storetest.Checkpoint("orders", 3, 1200)
	require.ErrorIs(t, s.Save(t.Context(), []offsets.Checkpoint{own}), offsets.ErrConflict)
	require.ErrorIs(t, s.Begin(t.Context(), nil, own), offsets.ErrConflict, "the caller has not loaded the foreign offset")
	o.set(o.offsetPath("orders", 3), "1300")
	require.ErrorIs(t, s.Begin(t.Context(), &got, own), offsets.ErrConflict, "uReplicator has advanced the offset")
	got, _ = loadOne(t, s, "orders", 3)
	require.Equal(t, route.Offset(1300), got.SourceOffset)
	own.SourceOffset = 1300
	require.NoError(t, s.Begin(t.Context(), &got, own))
	requireStored(t, s, own)
	require.Equal(t, "1300", o.get(o.offsetPath("orders", 3)))
}

func TestForeignOffsetWins(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	c := storetest.Checkpoint("orders", 3, 1200)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	o.set(o.offsetPath("orders", 3), "1200") // rewriting the same offset does not count as an external change
	c = advanced(c, 1)
	require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{c}))

	for _, offset := range []int{700, 2500} {
		o.set(o.offsetPath("orders", 3), strconv.Itoa(offset))
		var conflict *offsets.ConflictError
		require.ErrorAs(t, s.Save(t.Context(), []offsets.Checkpoint{advanced(c, 2)}), &conflict)
		require.ErrorContains(t, conflict, fmt.Sprintf("offset %d ", offset))
		requireNotSavedOver(t, config(t, chroot), advanced(c, 1))

		got, ok := loadOne(t, s, "orders", 3)
		require.True(t, ok)
		require.Equal(t, offsets.Checkpoint{
			Partition: c.Partition, SourceOffset: route.Offset(offset), TargetOffset: -1, ProducerID: c.ProducerID, ProducerEpoch: c.ProducerEpoch,
			SourceTopicID: c.SourceTopicID, TargetTopicID: c.TargetTopicID, LeaderEpoch: -1, Foreign: true, Map: c.CurrentMap(),
		}, got)

		next := c
		next.SourceOffset = got.SourceOffset
		next.Sequence = 0
		next.ProducerEpoch = got.ProducerEpoch + 1
		next.Opened = false
		require.NoError(t, s.Begin(t.Context(), &got, next))
		requireStored(t, s, next)
		require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{advanced(next, 1)}))
		c = advanced(next, 1)
	}
}

// requireNotSavedOver checks that a store with a stale cache cannot overwrite an offset that another program wrote,
// even if the saved checkpoint has the same offset as before.
func requireNotSavedOver(t *testing.T, cfg Config, before offsets.Checkpoint) {
	t.Helper()
	s := open(t, cfg)
	found, err := s.fetch(t.Context(), []route.Partition{before.Partition})
	require.NoError(t, err)
	e := found[before.Partition]
	e.checkpoint = &before
	e.offset = before.SourceOffset
	e.offsetVersion--
	s.cache.put(map[route.Partition]entry{before.Partition: e})
	clean := before
	clean.Clean = true
	require.ErrorIs(t, s.Save(t.Context(), []offsets.Checkpoint{clean}), offsets.ErrConflict)
}

func TestUnreadableZnodeErrorIncludesPathAndReason(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	good := storetest.Checkpoint("t", 1, 10)
	begin := func() {
		require.NoError(t, s.BeginAll(t.Context(), []offsets.BeginRequest{{Next: good}, {Next: storetest.Checkpoint("t", 0, 10)}}))
	}
	begin()
	offsetPath := o.offsetPath("t", 0)
	checkpointPath := o.checkpointPath("t", 0)
	topic := o.root + "/causeway/t"
	right := map[string]string{offsetPath: o.get(offsetPath), checkpointPath: o.get(checkpointPath)}
	tests := []struct {
		name, path, value, reason string
		cause                     error
	}{
		{"no number", offsetPath, "12x", `"12x"`, offsets.ErrCorrupt},
		{"line end", offsetPath, "12\n", `"12\n"`, offsets.ErrCorrupt},
		{"too large", offsetPath, "9223372036854775808", strconv.ErrRange.Error(), offsets.ErrCorrupt},
		{"negative", offsetPath, "-2", "negative", offsets.ErrCorrupt},
		{"unresolved", offsetPath, "-1", "negative", offsets.ErrCorrupt},
		{"empty offset", offsetPath, "", "empty", offsets.ErrCorrupt},
		{"removed offset", offsetPath, "remove", offsets.ErrMissing.Error(), offsets.ErrMissing},
		{"truncated checkpoint", checkpointPath, right[checkpointPath][:50], "JSON", offsets.ErrCorrupt},
		{"empty checkpoint", checkpointPath, "", "empty", offsets.ErrCorrupt},
		{
			"checkpoint of another partition", checkpointPath, strings.Replace(right[checkpointPath], `"partition":0`, `"partition":1`, 1),
			"t-1", offsets.ErrCorrupt,
		},
		{"newer version", checkpointPath, strings.Replace(right[checkpointPath], `"v":1`, `"v":9`, 1), "a later format", offsets.ErrCorrupt},
	}
	for _, test := range tests {
		if test.value == "remove" {
			o.remove(test.path)
		} else {
			o.set(test.path, test.value)
		}
		found, err := s.Load(t.Context(), []route.Partition{{Topic: "t"}, {Topic: "t", Partition: 1}})
		var nodeErr *NodeError
		require.ErrorAs(t, err, &nodeErr, test.name)
		require.Equal(t, test.path, nodeErr.Path, test.name)
		require.ErrorIs(t, err, test.cause, test.name)
		require.ErrorContains(t, err, test.path, test.name)
		require.ErrorContains(t, err, test.reason, test.name)
		var storage *offsets.StorageError
		require.NotErrorAs(t, err, &storage, "a StorageError would stop the process")
		require.Len(t, found, 1, test.name)
		require.True(t, found[good.Partition].Equal(good), "the other partition is not affected")

		next := advanced(good, 1)
		var conflict *offsets.ConflictError
		require.ErrorAs(t, s.Save(t.Context(), []offsets.Checkpoint{storetest.Checkpoint("t", 0, 11), next}), &conflict, test.name)
		require.Len(t, conflict.Rejected, 1, test.name)
		require.Contains(t, conflict.Rejected[0].Reason, test.reason, test.name)
		good = next
		require.ErrorIs(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 0, 11)), test.cause, test.name)
		o.set(test.path, right[test.path])
		requireStored(t, s, storetest.Checkpoint("t", 0, 10))
	}
	requireStored(t, s, good)

	o.set(topic, `{"v":2}`)
	err := s.Begin(t.Context(), nil, storetest.Checkpoint("t", 7, 1))
	require.ErrorContains(t, err, topic)
	require.ErrorContains(t, err, "a later format")
	o.set(o.root+"/causeway", `{"v":`)
	_, err = s.Route(t.Context())
	require.ErrorContains(t, err, "node "+o.root+`/causeway contains "{\"v\":"`)
	require.ErrorIs(t, s.SaveRoute(t.Context(), offsets.NoRoute()), offsets.ErrCorrupt)
}

// Regression test: an ACL error on one partition must not be returned as a StorageError. A StorageError stops the
// worker, and would also stop every worker that gets the partition next.
func TestForeignACLAffectsOnlyItsPartition(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	closed, good := storetest.Checkpoint("t", 0, 10), storetest.Checkpoint("t", 1, 10)
	require.NoError(t, s.BeginAll(t.Context(), []offsets.BeginRequest{{Next: closed}, {Next: good}}))
	for _, path := range []string{o.offsetPath("t", 0), o.checkpointPath("t", 0), o.root + "/causeway/t"} {
		allow := func(acl []zookeeper.ACL) {
			_, err := o.conn.SetACL(path, acl, -1)
			require.NoError(t, err)
		}
		for _, all := range []int32{zookeeper.PermAdmin, zookeeper.PermAdmin | zookeeper.PermRead} { // no access, then read-only access
			allow(zookeeper.WorldACL(all))
			closed, good = advanced(closed, 1), advanced(good, 1)
			err := s.Save(t.Context(), []offsets.Checkpoint{closed, good})
			if path != o.root+"/causeway/t" { // Save does not access the topic's znode
				var conflict *offsets.ConflictError
				require.ErrorAs(t, err, &conflict, path)
				require.Len(t, conflict.Rejected, 1, path)
				require.Contains(t, conflict.Rejected[0].Reason, "NoAuth")
				require.Equal(t, closed.Partition, conflict.Rejected[0].Checkpoint.Partition)
				closed = advanced(closed, -1)
			}
			found, err := s.Load(t.Context(), []route.Partition{closed.Partition, good.Partition})
			require.True(t, found[good.Partition].Equal(good), path)
			var storage *offsets.StorageError
			require.NotErrorAs(t, err, &storage, "a StorageError would stop the process")
			require.NotErrorAs(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 2, 1)), &storage)
		}
		allow(zookeeper.WorldACL(zookeeper.PermAll))
		requireStored(t, s, closed)
	}
}

func TestDeletedCheckpointIsReportedAsMissing(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	require.NoError(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 0, 10)))
	o.remove(o.offsetPath("t", 0))
	o.remove(o.checkpointPath("t", 0))

	_, err := s.Load(t.Context(), []route.Partition{{Topic: "t"}})
	require.ErrorIs(t, err, offsets.ErrMissing)
	require.ErrorContains(t, err, o.offsetPath("t", 0))
	require.ErrorIs(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 0, 0)), offsets.ErrMissing)
	require.ErrorIs(t, s.Save(t.Context(), []offsets.Checkpoint{storetest.Checkpoint("t", 0, 11)}), offsets.ErrConflict)
	require.NoError(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 1, 0)), "another partition can still store its first checkpoint")

	o.set(o.offsetPath("t", 0), "10")
	got, ok := loadOne(t, s, "t", 0)
	require.True(t, ok)
	require.True(t, got.Foreign)
	require.NoError(t, s.Begin(t.Context(), &got, storetest.Checkpoint("t", 0, 10)))
}

func TestDeniedRouteZnodeIsAStorageError(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s, o := open(t, config(t, chroot)), newExternalClient(t, chroot)
	require.NoError(t, s.SaveRoute(t.Context(), offsets.Route{SourceCluster: "x", ProducerID: 1}))
	_, err := o.conn.SetACL(o.root+"/causeway", zookeeper.WorldACL(zookeeper.PermAdmin), -1) // an ACL on the route's znode affects all partitions
	require.NoError(t, err)
	_, err = s.Route(t.Context())
	require.ErrorIs(t, err, fs.ErrPermission)
	var storage *offsets.StorageError
	require.ErrorAs(t, err, &storage)
	require.NotErrorIs(t, err, offsets.ErrUnavailable)
}

// Two stores write alternately. Each store caches its own writes and must detect that the other store has changed the
// znodes in the meantime.
func TestTwoStoresTakeTurns(t *testing.T) {
	t.Parallel()
	cfg := config(t, newChroot())
	stores := []*Store{open(t, cfg), open(t, cfg)}
	var all []offsets.Checkpoint
	for i := range 2 * maxPartitions {
		all = append(all, storetest.Checkpoint("t", int32(i), 0))
	}
	var first []offsets.BeginRequest
	for _, c := range all {
		first = append(first, offsets.BeginRequest{Next: c})
	}
	require.NoError(t, stores[0].BeginAll(t.Context(), first))
	for turn := range 4 {
		mine := slices.Clone(all[turn*10:]) // overlaps with the other store's last write
		for i := range mine {
			mine[i] = advanced(mine[i], route.Offset(1+turn))
		}
		require.NoError(t, stores[turn%2].Save(t.Context(), mine))
	}
	for i, c := range all {
		requireStored(t, stores[0], advanced(c, route.Offset(1+min(i/10, 3))))
	}
}

// With concurrent writers, a reader can read a partition's two znodes from different writes. The reader must never
// mistake that for an offset that another program wrote, and the offsets that it reads must never decrease.
func TestReaderNeverSeesAPartialWrite(t *testing.T) {
	t.Parallel()
	cfg := config(t, newChroot())
	writers := []*Store{open(t, cfg), open(t, cfg)}
	reader := open(t, cfg)
	const partitions, saves = 10, 60
	var all []offsets.Checkpoint
	var parts []route.Partition
	for i := range partitions {
		all = append(all, storetest.Checkpoint("t", int32(i), 0))
		parts = append(parts, all[i].Partition)
		require.NoError(t, writers[0].Begin(t.Context(), nil, all[i]))
	}
	done := make(chan struct{})
	failed := make([]error, len(writers))
	var wg sync.WaitGroup
	for i, s := range writers {
		wg.Go(func() {
			for n := range saves {
				var batch []offsets.Checkpoint
				for _, c := range all {
					batch = append(batch, advanced(c, route.Offset(2*n+i)))
				}
				if err := s.Save(t.Context(), batch); err != nil && !errors.Is(err, offsets.ErrConflict) { // a conflict means that the other writer is ahead
					failed[i] = err
					return
				}
			}
		})
	}
	go func() { // the test waits for this goroutine by receiving from done
		wg.Wait()
		close(done)
	}()
	last := map[route.Partition]route.Offset{}
	for reads, ended := 0, false; !ended; reads++ {
		select {
		case <-done:
			ended = true
		default:
		}
		found, err := reader.Load(t.Context(), parts)
		require.NoError(t, err)
		require.Len(t, found, partitions)
		for p, c := range found {
			require.False(t, c.Foreign, "%s at %d after %d reads", p, c.SourceOffset, reads)
			require.GreaterOrEqual(t, c.SourceOffset, last[p])
			require.Equal(t, c.SourceOffset+7, c.TargetOffset)
			last[p] = c.SourceOffset
		}
	}
	require.NoError(t, errors.Join(failed...))
	for p, at := range last {
		require.Equal(t, route.Offset(2*saves-1), at, p)
	}
}

// Regression test: a reader must not get ErrMissing while another worker stores the first checkpoints of the same
// topic. The bug occurred when the reader read the partition znodes just before that write, and the topic's znode just
// after it.
func TestConcurrentlyCreatedCheckpointIsNotMissing(t *testing.T) {
	t.Parallel()
	cfg := config(t, newChroot())
	writer, reader := open(t, cfg), open(t, cfg)
	const topics, partitions = 60, 8
	var parts []route.Partition
	for n := range topics * partitions {
		parts = append(parts, route.Partition{Topic: "t" + strconv.Itoa(n/partitions), Partition: int32(n % partitions)})
	}
	result := make(chan error, 1)
	go func() { // the test waits for the result
		for _, p := range parts {
			if err := writer.Begin(t.Context(), nil, storetest.Checkpoint(p.Topic, p.Partition, 0)); err != nil {
				result <- err
				return
			}
		}
		result <- nil
	}()
	for ended := false; !ended; {
		select {
		case err := <-result:
			require.NoError(t, err)
			ended = true
		default:
		}
		_, err := reader.Load(t.Context(), parts)
		require.NoError(t, err)
	}
}
