package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Open opens a store, always at the same location. The store is empty on the first call, and later calls see the data
// of earlier ones. The suite closes the store.
type Open func() offsets.Store

// Run runs the conformance tests. Each call of fresh must return a function that opens a store at a new, empty
// location.
func Run(t *testing.T, fresh func(t *testing.T) Open) {
	t.Helper()
	tests := map[string]func(*testing.T, Open){
		"empty store":                                     testAbsent,
		"Begin is a compare-and-set operation":            testBegin,
		"only a seed replaces a sealed checkpoint":        testSeal,
		"a new owner of a compacted copy sees the others": testOwnersOfACompactedCopy,
		"an owner is listed until it confirms its stop":   testOwners,
		"begin all":                           testBeginAll,
		"Save never lowers the stored offset": testSave,
		"only the last writer can mark a checkpoint as clean":       testClean,
		"Save stores the other checkpoints when one is rejected":    testSaveSome,
		"save rejects invalid checkpoints":                          testInvalid,
		"all checkpoint fields are kept when the store is reopened": testDurable,
		"writing the route record is a compare-and-set operation":   testRoute,
		"the first discovery may have any number of topics":         testFirstDiscovery,
		"events are kept in order and their number is limited":      testEvents,
		"a canceled context writes nothing":                         testContext,
		"offset maps of the maximum size are stored":                testMaps,
		"concurrent updates of a table are all kept":                testTableUpdates,
		"a full or unreadable table is an error":                    testTableLimits,
		"concurrent begin":                                          testConcurrentBegin,
		"concurrent save":                                           testConcurrentSave,
		"random writes give the same results as a reference model":  testModel,
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, fresh(t))
		})
	}
}

// Checkpoint returns a valid example checkpoint.
func Checkpoint(topic string, partition int32, offset route.Offset) offsets.Checkpoint {
	return offsets.Checkpoint{
		Partition:    route.Partition{Topic: topic, Partition: partition},
		SourceOffset: offset, TargetOffset: offset + 7, Sequence: int32(offset) & 0x7fffffff, ProducerID: 4001, ProducerEpoch: 3,
		SourceTopicID: route.TopicID{1, 2, 3}, TargetTopicID: route.TopicID{9, 8, 7}, LeaderEpoch: 5, Fingerprint: "f", Writer: "w1",
		Opened: true, AckedAt: time.Date(2026, 5, 4, 3, 2, 1, 123456789, time.UTC),
	}
}

func withEpoch(c offsets.Checkpoint, epoch int16) offsets.Checkpoint {
	c.ProducerEpoch = epoch
	return c
}

// contextual is the common subset of *testing.T and *rapid.T that the helpers need.
type contextual interface {
	require.TestingT
	Context() context.Context
}

// load reads one checkpoint. It returns nil if there is none.
func load(t contextual, s offsets.Store, p route.Partition) *offsets.Checkpoint {
	found, err := s.Load(t.Context(), []route.Partition{p})
	require.NoError(t, err)
	c, ok := found[p]
	if !ok {
		require.Empty(t, found)
		return nil
	}
	return &c
}

func requireStored(t contextual, s offsets.Store, want offsets.Checkpoint) {
	got := load(t, s, want.Partition)
	require.NotNil(t, got, "no checkpoint is stored for %s", want.Partition)
	require.True(t, got.Equal(want), "got %+v\nwant %+v", *got, want)
}

func opened(t *testing.T, open Open) offsets.Store {
	t.Helper()
	s := open()
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func testAbsent(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	found, err := s.Load(t.Context(), []route.Partition{{Topic: "a"}, {Topic: "b", Partition: 3}})
	require.NoError(t, err)
	require.Empty(t, found)
	r, err := s.Route(t.Context())
	require.NoError(t, err)
	require.Equal(t, offsets.NoRoute(), r)
	require.NoError(t, s.Save(t.Context(), nil))

	c := Checkpoint("a", 0, 10)
	err = s.Save(t.Context(), []offsets.Checkpoint{c})
	require.ErrorIs(t, err, offsets.ErrConflict, "Save requires a checkpoint that was stored by Begin")
	require.Nil(t, load(t, s, c.Partition))
}

func testBegin(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	first := Checkpoint("a", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, first))
	requireStored(t, s, first)

	conflicting := first
	conflicting.Writer = "w2"
	require.ErrorIs(t, s.Begin(t.Context(), nil, conflicting), offsets.ErrConflict)
	require.NoError(t, s.Begin(t.Context(), nil, first), "a retry after a lost response succeeds")
	requireStored(t, s, first)

	reset := first
	reset.ProducerEpoch = 4
	reset.SourceOffset = 2
	reset.Sequence = 0
	reset.Opened = false
	require.ErrorIs(t, s.Begin(t.Context(), &conflicting, reset), offsets.ErrConflict)
	require.NoError(t, s.Begin(t.Context(), load(t, s, first.Partition), reset), "a new epoch may have a lower offset")
	requireStored(t, s, reset)

	other := Checkpoint("a", 1, 5)
	require.ErrorIs(t, s.Begin(t.Context(), &other, withEpoch(other, 9)), offsets.ErrConflict, "Begin must fail if the expected previous checkpoint is not stored")
}

func testSave(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	c := Checkpoint("a", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, c))

	forward := c
	forward.SourceOffset = 20
	forward.Sequence = 20
	forward.Writer = "w2"
	forward.AckedAt = c.AckedAt.Add(time.Second)
	require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{forward}))
	requireStored(t, s, forward)

	late := c
	late.SourceOffset = 19
	var conflict *offsets.ConflictError
	require.ErrorAs(t, s.Save(t.Context(), []offsets.Checkpoint{late}), &conflict)
	require.Len(t, conflict.Rejected, 1)
	require.Equal(t, late.Partition, conflict.Rejected[0].Checkpoint.Partition)
	requireStored(t, s, forward)

	stale := forward
	stale.Opened = false
	stale.AckedAt = c.AckedAt
	stale.Clean = true
	require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{stale}), "saving the same offset is allowed")
	stale.Opened, stale.AckedAt = true, forward.AckedAt
	requireStored(t, s, stale)

	for _, other := range []offsets.Checkpoint{withEpoch(forward, 2), withEpoch(forward, 4)} {
		other.SourceOffset = 1000
		require.ErrorIs(t, s.Save(t.Context(), []offsets.Checkpoint{other}), offsets.ErrConflict, "changing the epoch requires Begin")
	}
	requireStored(t, s, stale)
}

// testClean checks that only the worker that wrote the previous checkpoint can mark the checkpoint as a clean shutdown.
// Other workers cannot know whether that worker has records in flight.
func testClean(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	used := Checkpoint("a", 0, 10)
	require.NoError(t, s.Begin(t.Context(), nil, used))
	saved := func(writer string, clean bool) *offsets.Checkpoint {
		c := used
		c.Writer, c.Clean = writer, clean
		require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{c}))
		return load(t, s, c.Partition)
	}
	c := saved("w2", true)
	require.False(t, c.Clean, "the checkpoint must not be clean, because worker w1 may have records in flight")
	require.Equal(t, "w2", c.Writer)
	require.True(t, saved("w2", true).Clean)
	require.True(t, saved("w3", true).Clean, "the checkpoint is already clean")
	require.False(t, saved("w4", false).Clean)
	require.False(t, saved("w3", true).Clean, "the checkpoint must not be clean, because worker w4 may have records in flight")
}
