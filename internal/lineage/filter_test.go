package lineage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
)

// dropper returns a route with `loops: drop` that copies topics without renaming them.
func (w clusters) dropper(from, to string, topics ...string) *mirror {
	m := w.mirror(from, to, topics...)
	m.cfg.Drop = true
	m.Watch = NewWatch(m.cfg, w[from], w[to], hclog.NewNullLogger(), m.events)
	return m
}

// isMirrored looks up a producer ID and reports whether it belongs to the reverse route.
func (m *mirror) isMirrored(t *testing.T, topic string, id int64) bool {
	t.Helper()
	s := m.Filter(topic)
	copies, known := s.Copies(id)
	if !known {
		done := make(chan struct{})
		s.Ask([]int64{id}, func() { close(done) })
		<-done
		copies, known = s.Copies(id)
	}
	require.True(t, known, id)
	return copies
}

// The filter must recognize a new producer ID of the reverse route at the first lookup. It must remember the ID after
// the lineage record expires.
func TestFilterRecognizesReverseRouteIDs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		forward, back := w.dropper("A", "B", "t"), w.dropper("B", "A", "t")
		for _, m := range []*mirror{forward, back} {
			require.Empty(t, m.start(t.Context()))
			go m.RunLookups(t.Context()) // synctest waits for this goroutine
			time.Sleep(time.Second)
		}
		require.NoError(t, forward.Announce(t.Context(), "t", 4711))
		require.True(t, back.isMirrored(t, "t", 4711))
		require.False(t, back.isMirrored(t, "t", 4712), "an application's producer ID")
		require.False(t, back.isMirrored(t, "t", -1), "a batch without a producer ID")
		require.NoError(t, forward.Announce(t.Context(), "t", 4713))
		require.True(t, back.isMirrored(t, "t", 4713))
		require.False(t, forward.isMirrored(t, "t", 4711), "the ID belongs to the other cluster")
		require.Empty(t, forward.review(t.Context()))
		require.Empty(t, back.review(t.Context()))

		m, err := Parse(w["B"].records[Group("@A@B@1")]["t"])
		require.NoError(t, err)
		require.Equal(t, []int64{forward.ends.Producer, 4711, 4713}, []int64{m.Hops[0].Producers[2], m.Hops[0].Producers[0], m.Hops[0].Producers[1]})

		w["B"].records[Group("@A@B@1")] = nil // the broker expires the offsets after a week
		back = w.dropper("B", "A", "t")
		require.Empty(t, back.start(t.Context()))
		go back.RunLookups(t.Context()) // synctest waits for this goroutine
		require.True(t, back.isMirrored(t, "t", 4711))
	})
}

func TestLookupWaitsUntilRecordsAreReadable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		forward, back := w.dropper("A", "B", "t"), w.dropper("B", "A", "t")
		require.Empty(t, forward.start(t.Context()))
		require.Empty(t, back.start(t.Context()))
		go back.RunLookups(t.Context()) // synctest waits for this goroutine
		w["B"].fail(kerr.CoordinatorNotAvailable)
		done := make(chan struct{})
		s := back.Filter("t")
		s.Ask([]int64{4711}, func() { close(done) })
		time.Sleep(time.Minute)
		synctest.Wait()
		_, known := s.Copies(4711)
		require.False(t, known)
		w["B"].fail(nil)
		require.NoError(t, forward.Announce(t.Context(), "t", 4711))
		<-done
		copies, known := s.Copies(4711)
		require.True(t, known && copies)
	})
}

// A route must not produce with a producer ID that is not stored in a lineage record.
func TestAnnounceFailsIfRecordCannotBeWritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		m := w.dropper("A", "B", "t")
		require.Empty(t, m.start(t.Context()))
		for _, side := range []string{"A", "B"} {
			w[side].fail(kerr.GroupAuthorizationFailed)
			m.review(t.Context())
			require.ErrorIs(t, m.Announce(t.Context(), "t", 1), kerr.GroupAuthorizationFailed, side)
			w[side].fail(nil)
			require.NoError(t, m.Announce(t.Context(), "t", 1))
		}
		w["B"].records[Group("@A@B@1")] = nil // the target topic was recreated
		require.NoError(t, m.Announce(t.Context(), "t", 1))
		require.Contains(t, w["B"].records[Group("@A@B@1")]["t"], `"producers":[1,`)
		require.ErrorIs(t, m.Announce(t.Context(), "u", 1), ErrUnannounced)
		many := make([]int64, 1000)
		for i := range many {
			many[i] = int64(1_000_000 + i)
		}
		require.ErrorIs(t, m.Announce(t.Context(), "t", many...), ErrUnannounced)
		m.review(t.Context())
		require.Contains(t, w["B"].records[Group("@A@B@1")]["t"], `"producers":[1,`, "the IDs in use must stay in the lineage record")
		require.NoError(t, m.Announce(t.Context(), "t", 2), "the IDs that did not fit must be discarded")
	})
}

// Two routes copy a topic in opposite directions. If one route turns off `loops: drop`, that route must reject the
// topic.
func TestRouteThatStopsDroppingIsRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		forward := w.dropper("A", "B", "t")
		require.Empty(t, forward.start(t.Context()))
		time.Sleep(time.Second)
		back := w.dropper("B", "A", "t")
		require.Empty(t, back.start(t.Context()))
		time.Sleep(time.Second)
		forward = w.mirror("A", "B", "t")
		rejected := forward.start(t.Context())
		require.Len(t, rejected, 1)
		require.ErrorContains(t, rejected["t"], "loops: drop")
		require.Empty(t, back.review(t.Context()))
	})
}
