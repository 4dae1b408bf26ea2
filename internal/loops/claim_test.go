package loops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
)

// line is a process's way to a cluster, on which things can happen.
type line struct {
	*board

	saving  func(group string, notes map[string]string) error // before each write, which an error ends
	reading func(group string)
}

func (l *line) SaveGroupNotes(ctx context.Context, group string, notes map[string]string) error {
	if l.saving != nil {
		if err := l.saving(group, notes); err != nil {
			return err
		}
	}
	return l.board.SaveGroupNotes(ctx, group, notes)
}

func (l *line) GroupNotes(ctx context.Context, group string) (map[string]string, error) {
	if l.reading != nil {
		l.reading(group)
	}
	return l.board.GroupNotes(ctx, group)
}

// worker is one of several of the route from A to B, which drops. It has begun to copy a topic to t.
func (w world) worker(t *testing.T, topic string) (*mirror, *line) {
	t.Helper()
	m := w.dropper("A", "B", topic)
	m.cfg.Alone, m.topics[topic] = false, "t"
	target := &line{board: w["B"]}
	m.Watch = NewWatch(m.cfg, w["A"], target, hclog.NewNullLogger(), m.events)
	require.Empty(t, m.begin(t.Context()))
	return m, target
}

// back is the route that copies t from B to A, just begun: it remembers nothing.
func (w world) back(t *testing.T) (*mirror, *line) {
	t.Helper()
	m := w.dropper("B", "A", "t")
	source := &line{board: w["B"]}
	m.Watch = NewWatch(m.cfg, source, w["A"], hclog.NewNullLogger(), m.events)
	require.Empty(t, m.begin(t.Context()))
	go m.Sift(t.Context()) // owned by the bubble
	return m, source
}

// A worker is paused between reading and writing while another one announces an id. Neither lives to mend anything (#5).
func TestRacingWorkersLoseNoID(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, topic string // of the paused one
		id          int64
	}{
		{"of one topic", "t", 2},
		{"of two topics with one target and one id", "u", 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := world{}
				quick, _ := w.worker(t, "t")
				paused, target := w.worker(t, tc.topic)
				target.saving = func(string, map[string]string) error {
					target.saving = nil
					return quick.Announce(t.Context(), "t", 1)
				}
				require.NoError(t, paused.Announce(t.Context(), tc.topic, tc.id))
				back, _ := w.back(t)
				require.True(t, back.verdict(t, "t", 1))
				require.True(t, back.verdict(t, "t", tc.id))
				require.False(t, back.verdict(t, "t", 3))
			})
		})
	}
}

// Whatever was written arrives once more, the oldest last, as requests do that were given up and repeated (#5).
func TestLateWritesLoseNoID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{}
		m, target := w.worker(t, "t")
		var late []func() error
		target.saving = func(group string, notes map[string]string) error {
			late = append([]func() error{func() error { return w["B"].SaveGroupNotes(t.Context(), group, notes) }}, late...)
			return nil
		}
		for id := range int64(3) {
			require.NoError(t, m.Announce(t.Context(), "t", id))
			m.review(t.Context())
		}
		for _, arrive := range late {
			require.NoError(t, arrive())
		}
		back, _ := w.back(t)
		for id := range int64(3) {
			require.True(t, back.verdict(t, "t", id), id)
		}
	})
}

func TestIDThatCannotBeClaimedIsAnError(t *testing.T) {
	t.Parallel()
	m, target := world{}.worker(t, "t")
	target.saving = func(group string, _ map[string]string) error {
		if group != Group("@A@B@1") {
			return fmt.Errorf("%s: %w", group, kerr.GroupAuthorizationFailed)
		}
		return nil
	}
	for range 2 { // the second time the marker has it already
		require.ErrorIs(t, m.Announce(t.Context(), "t", 1), kerr.GroupAuthorizationFailed)
	}
}

// Brokers forget what is not written again, and batches outlast the worker that sent them.
func TestClaimsOfAWorkerThatIsGoneAreRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{}
		gone, _ := w.worker(t, "t")
		require.NoError(t, gone.Announce(t.Context(), "t", 1))
		delete(w["B"].notes, Group("@A@B@1"))
		m, target := w.worker(t, "t")
		var renewed []string
		target.saving = func(group string, notes map[string]string) error {
			if group == "__causeway.@A@B@1@@1" {
				renewed = append(renewed, notes["t"])
			}
			return nil
		}
		for range 24 {
			m.review(t.Context())
			time.Sleep(time.Hour)
		}
		const claim = `{"v":1,"hops":[{"route":"@A@B@1","cluster":"A","topic":"t","since":0,"producers":[1],"drop":true}]}`
		require.Equal(t, []string{claim, claim}, renewed)
	})
}

func TestClaimsCostNoReadingAndCloseNoRing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{}
		m, _ := w.worker(t, "t")
		require.NoError(t, m.Announce(t.Context(), "t", 1, 2, 3))
		delete(w["B"].notes, Group("@A@B@1")) // as operators do with a route that is gone
		require.Empty(t, w.mirror("B", "A", "t").begin(t.Context()))
		back, source := w.back(t)
		var read []string
		source.reading = func(group string) { read = append(read, group) }
		require.True(t, back.verdict(t, "t", 2))
		require.Equal(t, []string{"__causeway.@A@B@1@@2"}, read)
	})
}

func TestIDOfDeadLettersIsKnownToTheRouteBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{}
		w.worker(t, "t")
		require.NoError(t, Claim(t.Context(), w["B"], "@A@B@1", "t", 1))
		require.ErrorIs(t, Claim(t.Context(), w["B"], "@A@B@1", "u", 2), ErrUnannounced)
		back, _ := w.back(t)
		require.True(t, back.verdict(t, "t", 1))
		require.False(t, back.verdict(t, "t", 2))
	})
}

// leaderless is a cluster on which some groups have no coordinator: who asks for them waits.
type leaderless struct {
	*board

	away   string // the end of their names
	listed bool   // they are listed all the same
}

func (l *leaderless) Groups(ctx context.Context, prefix string) ([]string, error) {
	groups, err := l.board.Groups(ctx, prefix)
	return slices.DeleteFunc(groups, func(g string) bool { return !l.listed && strings.HasSuffix(g, l.away) }), err
}

func (l *leaderless) GroupNotes(ctx context.Context, group string) (map[string]string, error) {
	if strings.HasSuffix(group, l.away) {
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return l.board.GroupNotes(ctx, group)
}

// leaderless begins a mirror anew on clusters that may lose coordinators.
func (w world) leaderless(t *testing.T, m *mirror) (source, target *leaderless) {
	t.Helper()
	source, target = &leaderless{w[m.ends.Source], "none", true}, &leaderless{w[m.ends.Target], "none", true}
	m.Watch = NewWatch(m.cfg, source, target, hclog.NewNullLogger(), m.events)
	require.Empty(t, m.begin(t.Context()))
	return source, target
}

func TestClaimWithoutCoordinatorHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{}
		m, _ := w.worker(t, "t")
		_, target := w.leaderless(t, m)
		require.NoError(t, m.Announce(t.Context(), "t", 1, 2, 3))
		target.away = "@@2"
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		m.review(ctx)
		require.NoError(t, ctx.Err())
		target.away, target.writes = "none", 0
		m.review(ctx)
		require.Equal(t, 1, target.writes, "the others were renewed before")
	})
}

func TestSilentSourceIsNotBlamedOnTheTarget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{}
		w.worker(t, "t")
		back := w.dropper("B", "A", "t")
		source, _ := w.leaderless(t, back)
		source.away = "@A@B@1"
		back.review(t.Context())
		require.Contains(t, back.sides, unread)
		require.NotContains(t, back.sides, ownUnread)
	})
}

// A mirror's new id was taken for an application's, and its records were copied back.
func TestMarkerThatNoBrokerListsIsNotTakenForGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{}
		w.worker(t, "t")
		back := w.dropper("B", "A", "t")
		source, _ := w.leaderless(t, back)
		source.away, source.listed = "@A@B@1", false
		back.Sieve("t").Ask([]int64{1}, func() {})
		back.lookUp(t.Context())
		_, known := back.Sieve("t").Copies(1)
		require.False(t, known)
	})
}
