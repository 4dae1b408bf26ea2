package storetest

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

func testBeginAll(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	require.NoError(t, s.BeginAll(t.Context(), nil))
	existing, late := Checkpoint("a", 0, 10), Checkpoint("a", 1, 10)
	require.NoError(t, s.Begin(t.Context(), nil, existing))
	require.NoError(t, s.Begin(t.Context(), nil, late))

	conflicting := withEpoch(late, 9)
	all := []offsets.BeginRequest{{Next: Checkpoint("a", 7, 1)}, {Next: conflicting}, {Old: &existing, Next: withEpoch(existing, 4)}, {Next: Checkpoint("b", 0, 1)}}
	for i := range 300 {
		all = append(all, offsets.BeginRequest{Next: Checkpoint("c", int32(i), 5)})
	}
	for range 2 { // the second call simulates a retry after a lost response
		var conflict *offsets.ConflictError
		require.ErrorAs(t, s.BeginAll(t.Context(), all), &conflict)
		require.Len(t, conflict.Rejected, 1)
		require.Equal(t, conflicting, conflict.Rejected[0].Checkpoint)
		requireStored(t, s, late)
		for _, b := range all {
			if b.Next != conflicting {
				requireStored(t, s, b.Next)
			}
		}
	}
	bad := Checkpoint("d", 1, 10)
	bad.Sequence = -1
	err := s.BeginAll(t.Context(), []offsets.BeginRequest{{Next: Checkpoint("d", 0, 1)}, {Next: bad}})
	require.ErrorContains(t, err, "sequence is -1")
	require.NotErrorIs(t, err, offsets.ErrConflict)
	require.Nil(t, load(t, s, route.Partition{Topic: "d"}))
}

func testSaveSome(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	a := Checkpoint("a", 0, 10)
	b := Checkpoint("b", 1, 10)
	c := Checkpoint("c", 2, 10)
	for _, first := range []offsets.Checkpoint{a, b, c} {
		require.NoError(t, s.Begin(t.Context(), nil, first))
	}
	a.SourceOffset, b.SourceOffset, c.SourceOffset = 11, 9, 12
	unknown := Checkpoint("d", 3, 1)

	var conflict *offsets.ConflictError
	require.ErrorAs(t, s.Save(t.Context(), []offsets.Checkpoint{a, b, unknown, c}), &conflict)
	require.Len(t, conflict.Rejected, 2)
	require.Equal(t, b.Partition, conflict.Rejected[0].Checkpoint.Partition)
	require.Equal(t, unknown.Partition, conflict.Rejected[1].Checkpoint.Partition)
	require.Regexp(t, `b-1\D+10\b`, conflict.Error(), "the partition and its stored offset")
	requireStored(t, s, a)
	requireStored(t, s, Checkpoint("b", 1, 10))
	requireStored(t, s, c)
}

func testInvalid(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	good, bad := Checkpoint("a", 0, 10), Checkpoint("a", 1, 10)
	bad.Sequence = -1
	require.ErrorContains(t, s.Begin(t.Context(), nil, bad), "sequence is -1")
	require.NoError(t, s.Begin(t.Context(), nil, good))
	next := good
	next.SourceOffset = 11
	err := s.Save(t.Context(), []offsets.Checkpoint{next, bad})
	require.ErrorContains(t, err, "sequence is -1")
	require.NotErrorIs(t, err, offsets.ErrConflict)
	requireStored(t, s, good)
}

func testDurable(t *testing.T, open Open) {
	t.Helper()
	s := open()
	want := []offsets.Checkpoint{Checkpoint("a", 0, 10), Checkpoint("a", 12, 1<<40), Checkpoint("a.b", 0, 0), Checkpoint("b", 1, -1)}
	want[2].ProducerID, want[2].ProducerEpoch = -1, -1
	want[3].Sequence, want[3].TargetOffset = 0, -1
	for _, c := range want {
		require.NoError(t, s.Begin(t.Context(), nil, c))
	}
	require.NoError(t, s.SaveRoute(t.Context(), offsets.Route{SourceCluster: "x", ProducerID: 5, Discovered: true}))
	require.NoError(t, s.Close())
	require.NoError(t, s.Close(), "Close may be called twice")

	s = opened(t, open)
	parts := make([]route.Partition, 0, len(want))
	for _, c := range want {
		requireStored(t, s, c)
		parts = append(parts, c.Partition)
	}
	found, err := s.Load(t.Context(), parts)
	require.NoError(t, err)
	require.Len(t, found, len(want))
	r, err := s.Route(t.Context())
	require.NoError(t, err)
	require.Equal(t, offsets.Route{SourceCluster: "x", ProducerID: 5, Discovered: true, Version: 1}, r)
}

func testRoute(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	mine := offsets.NoRoute()
	mine.ProducerID = 77
	theirs := offsets.NoRoute()
	theirs.ProducerID = 78
	require.NoError(t, s.SaveRoute(t.Context(), mine))
	require.ErrorIs(t, s.SaveRoute(t.Context(), theirs), offsets.ErrConflict)
	require.NoError(t, s.SaveRoute(t.Context(), mine), "a retry after a lost response succeeds")

	now, err := s.Route(t.Context())
	require.NoError(t, err)
	require.Equal(t, int64(77), now.ProducerID)
	require.Equal(t, int64(1), now.Version)
	now.Discovered = true
	require.NoError(t, s.SaveRoute(t.Context(), now))
	now.TargetCluster = "y"
	require.ErrorIs(t, s.SaveRoute(t.Context(), now), offsets.ErrConflict, "the version is stale")
}

// testFirstDiscovery stores more topics than fit into one record or znode.
func testFirstDiscovery(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	r := offsets.NoRoute()
	first := map[string]int32{"x": 2}
	for i := range 20_000 {
		first[fmt.Sprintf("%050d", i)] = 1
	}
	partitions := func(topic string) int32 {
		now, err := s.Route(t.Context())
		require.NoError(t, err)
		n, err := offsets.FirstPartitions(t.Context(), s, now, topic)
		require.NoError(t, err)
		return n
	}
	require.Greater(t, partitions("x"), int32(9), "not discovered yet")
	require.NoError(t, s.SaveRoute(t.Context(), offsets.Route{ProducerID: 5})) // r is now out of date
	require.NoError(t, offsets.SaveFirstDiscovery(t.Context(), s, r, first))
	require.NoError(t, offsets.AddFirstTopics(t.Context(), s, map[string]int32{"x": 7, "added": 3}))
	require.Equal(t, []int32{2, 3, 0}, []int32{partitions("x"), partitions("added"), partitions("later")})
}

func testEvents(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	require.Error(t, s.SaveEvent(t.Context(), []byte("{")))
	const more = 5
	for i := range offsets.MaxEvents + more {
		require.NoError(t, s.SaveEvent(t.Context(), fmt.Appendf(nil, `{"id":%d}`, i)))
	}
	events, err := s.Events(t.Context())
	require.NoError(t, err)
	require.Len(t, events, offsets.MaxEvents)
	for i, e := range events {
		require.JSONEq(t, fmt.Sprintf(`{"id":%d}`, i+more), string(e))
	}
}

func testContext(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := Checkpoint("a", 0, 10)
	require.ErrorIs(t, s.Begin(ctx, nil, c), context.Canceled)
	require.ErrorIs(t, s.SaveRoute(ctx, offsets.NoRoute()), context.Canceled)
	_, err := s.Load(ctx, []route.Partition{c.Partition})
	require.ErrorIs(t, err, context.Canceled)
	require.Nil(t, load(t, s, c.Partition))
}

func testConcurrentBegin(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	var won atomic.Int32
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			c := Checkpoint("a", 0, 10)
			c.Writer = strconv.Itoa(i)
			if s.Begin(t.Context(), nil, c) == nil {
				won.Add(1)
			}
		})
	}
	wg.Wait()
	require.Equal(t, int32(1), won.Load())
}

func testConcurrentSave(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	require.NoError(t, s.Begin(t.Context(), nil, Checkpoint("a", 0, 0)))
	const savers, saves = 4, 25
	var wg sync.WaitGroup
	for i := range savers {
		wg.Go(func() {
			for n := range saves {
				_ = s.Save(t.Context(), []offsets.Checkpoint{Checkpoint("a", 0, route.Offset(n*savers+i))})
			}
		})
	}
	wg.Wait()
	requireStored(t, s, Checkpoint("a", 0, savers*saves-1))
}

// testModel runs random sequences of writes on one partition and compares the store with a minimal reference model.
func testModel(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	var topics atomic.Int32
	rapid.Check(t, func(t *rapid.T) {
		topic := "t" + strconv.Itoa(int(topics.Add(1)))
		var model *offsets.Checkpoint
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			c := Checkpoint(topic, 0, route.Offset(rapid.IntRange(0, 5).Draw(t, "offset")))
			c.ProducerEpoch = int16(rapid.IntRange(0, 1).Draw(t, "epoch"))
			c.Opened = true
			if rapid.Bool().Draw(t, "begin") {
				old := model
				if rapid.Bool().Draw(t, "stale") {
					other := Checkpoint(topic, 0, 99)
					old = &other
				}
				err := s.Begin(t.Context(), old, c)
				if old == model || (model != nil && model.Equal(c)) {
					require.NoError(t, err)
					model = &c
				} else {
					require.ErrorIs(t, err, offsets.ErrConflict)
				}
				continue
			}
			err := s.Save(t.Context(), []offsets.Checkpoint{c})
			if model != nil && model.ProducerEpoch == c.ProducerEpoch && model.SourceOffset <= c.SourceOffset {
				require.NoError(t, err)
				model = &c
			} else {
				require.ErrorIs(t, err, offsets.ErrConflict)
			}
		}
		if model == nil {
			require.Nil(t, load(t, s, route.Partition{Topic: topic}))
			return
		}
		requireStored(t, s, *model)
	})
}

// testMaps saves more large maps than fit into one ZooKeeper request.
func testMaps(t *testing.T, open Open) {
	t.Helper()
	var b offsets.MapBuilder
	for i := int64(0); b.Size() < offsets.MaxMapBytes-8; i++ {
		source, target := b.End()
		b.Add(source+route.Offset(1+i%97), target, 1+i%13)
	}
	s := open()
	var firsts []offsets.BeginRequest
	var saved []offsets.Checkpoint
	for p := range int32(64) {
		c := Checkpoint("a", p, 0)
		firsts = append(firsts, offsets.BeginRequest{Next: c})
		c.SourceOffset, c.TargetOffset = b.End()
		saved = append(saved, c.WithMap(&b))
	}
	require.NoError(t, s.BeginAll(t.Context(), firsts))
	require.NoError(t, s.Save(t.Context(), saved))
	require.NoError(t, s.Close())

	s = opened(t, open)
	for _, c := range saved {
		require.NotZero(t, c.Map)
		requireStored(t, s, c)
	}
	withoutMap := saved[0]
	withoutMap.Map = offsets.Map{}
	require.ErrorIs(t, s.Begin(t.Context(), &withoutMap, withEpoch(withoutMap, 9)), offsets.ErrConflict, "Begin must compare the maps")
}

func testSeal(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	c := Checkpoint("a", 0, 10)
	sealed, unstarted := c.Seal(), offsets.NotStarted(route.Partition{Topic: "a", Partition: 1}).Seal()
	require.NoError(t, s.Begin(t.Context(), nil, c))
	require.NoError(t, s.BeginAll(t.Context(), []offsets.BeginRequest{{Old: &c, Next: sealed}, {Next: unstarted, ReplacesMissing: true}}))
	require.ErrorIs(t, s.Save(t.Context(), []offsets.Checkpoint{Checkpoint("a", 0, 11)}), offsets.ErrConflict)
	require.ErrorIs(t, s.Begin(t.Context(), &sealed, withEpoch(c, 4)), offsets.ErrConflict)
	require.ErrorIs(t, s.Begin(t.Context(), nil, Checkpoint("a", 1, 0)), offsets.ErrConflict)
	requireStored(t, s, sealed)
	requireStored(t, s, unstarted)
	require.Equal(t, c.Translate(10), load(t, s, c.Partition).Translate(10))

	c.Mode.Seed = true
	require.NoError(t, s.Begin(t.Context(), &sealed, c))
	requireStored(t, s, c)
}

// Two workers load a checkpoint without owners. If both started from it, each would take the producer epoch for its own.
func testOwnersOfACompactedCopy(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	c := Checkpoint("a", 0, 10)
	c.Continuity.CompactedMs = 1
	require.NoError(t, s.Begin(t.Context(), nil, c))
	start := func(at offsets.Checkpoint, run string) error {
		at.Run = run
		return s.Save(t.Context(), []offsets.Checkpoint{at})
	}
	require.NoError(t, start(c, "first"))
	require.ErrorIs(t, start(c, "second"), offsets.ErrConflict)
	require.NoError(t, start(*load(t, s, c.Partition), "second"))
	require.NoError(t, start(c, "first"), "a listed owner still commits")
}

func testOwners(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	c := Checkpoint("a", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, c))
	save := func(run string, stopped bool) (runs []string) {
		next := c
		next.Run, next.Stopped = run, stopped
		require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{next}))
		for _, owner := range load(t, s, c.Partition).Owners.List() {
			runs = append(runs, owner.Run)
		}
		return runs
	}
	save("frozen", false)
	require.Equal(t, []string{"frozen", "next"}, save("next", false))
	require.Equal(t, []string{"frozen"}, save("next", true), "a later run of the same worker confirms only its own stop")
	for i := range 20 {
		require.Less(t, len(save(strconv.Itoa(i), false)), 10)
	}
	for i := range 20 {
		require.NotEmpty(t, save(strconv.Itoa(i), true), "the limit must not hide the frozen owner")
	}

	old := load(t, s, c.Partition)
	c.ProducerEpoch = old.ProducerEpoch + 1
	c.Opened = false
	c.Owners = old.Owners
	require.NoError(t, s.Begin(t.Context(), old, c))
	require.Len(t, save("new", false), 2, "the target has not seen the new epoch")
	c.Opened = true
	require.Equal(t, []string{"new"}, save("new", false))
}
