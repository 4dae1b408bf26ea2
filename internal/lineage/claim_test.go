package lineage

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

// hookedStore is one process's connection to a fake cluster, with hooks for reads and writes.
type hookedStore struct {
	*fakeCluster

	saving  func(group string, records map[string]string) error // called before each write; an error fails the write
	reading func(group string)
}

func (l *hookedStore) SaveGroupMetadata(ctx context.Context, group string, records map[string]string) error {
	if l.saving != nil {
		if err := l.saving(group, records); err != nil {
			return err
		}
	}
	return l.fakeCluster.SaveGroupMetadata(ctx, group, records)
}

func (l *hookedStore) GroupMetadata(ctx context.Context, group string) (map[string]string, error) {
	if l.reading != nil {
		l.reading(group)
	}
	return l.fakeCluster.GroupMetadata(ctx, group)
}

// worker starts one of several workers of the route from A to B, with `loops: drop`. The worker copies a topic to
// target topic t.
func (w clusters) worker(t *testing.T, topic string) (*mirror, *hookedStore) {
	t.Helper()
	m := w.dropper("A", "B", topic)
	m.topics[topic] = "t"
	target := &hookedStore{fakeCluster: w["B"]}
	m.Watch = NewWatch(m.cfg, w["A"], target, hclog.NewNullLogger(), m.events)
	require.Empty(t, m.start(t.Context()))
	return m, target
}

// reverse starts a new route that copies topic t from B to A, with `loops: drop`.
func (w clusters) reverse(t *testing.T) (*mirror, *hookedStore) {
	t.Helper()
	m := w.dropper("B", "A", "t")
	source := &hookedStore{fakeCluster: w["B"]}
	m.Watch = NewWatch(m.cfg, source, w["A"], hclog.NewNullLogger(), m.events)
	require.Empty(t, m.start(t.Context()))
	go m.RunLookups(t.Context()) // synctest waits for this goroutine
	return m, source
}

// No producer ID may be lost when two workers update a lineage record concurrently. The test pauses one worker between its
// read and its write, while the other worker stores a producer ID. Neither worker calls Review afterwards, because
// Review could repair the lineage record and hide a lost update.
func TestRacingWorkersLoseNoID(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, topic string // the topic of the paused worker
		id          int64
	}{
		{"same topic", "t", 2},
		{"two topics with the same target and ID", "u", 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := clusters{}
				quick, _ := w.worker(t, "t")
				paused, target := w.worker(t, tc.topic)
				target.saving = func(string, map[string]string) error {
					target.saving = nil
					return quick.Announce(t.Context(), "t", 1)
				}
				require.NoError(t, paused.Announce(t.Context(), tc.topic, tc.id))
				back, _ := w.reverse(t)
				require.True(t, back.isMirrored(t, "t", 1))
				require.True(t, back.isMirrored(t, "t", tc.id))
				require.False(t, back.isMirrored(t, "t", 3))
			})
		})
	}
}

// Delayed writes must not remove a stored producer ID. The test delivers all writes a second time, in reverse order.
// That can happen to requests that timed out and were retried.
func TestLateWritesLoseNoID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		m, target := w.worker(t, "t")
		var late []func() error
		target.saving = func(group string, records map[string]string) error {
			late = append([]func() error{func() error { return w["B"].SaveGroupMetadata(t.Context(), group, records) }}, late...)
			return nil
		}
		for id := range int64(3) {
			require.NoError(t, m.Announce(t.Context(), "t", id))
			m.review(t.Context())
		}
		for _, arrive := range late {
			require.NoError(t, arrive())
		}
		back, _ := w.reverse(t)
		for id := range int64(3) {
			require.True(t, back.isMirrored(t, "t", id), id)
		}
	})
}

func TestIDThatCannotBeClaimedIsAnError(t *testing.T) {
	t.Parallel()
	m, target := clusters{}.worker(t, "t")
	target.saving = func(group string, _ map[string]string) error {
		if group != Group("@A@B@1") {
			return fmt.Errorf("%s: %w", group, kerr.GroupAuthorizationFailed)
		}
		return nil
	}
	for range 2 { // in the second iteration, the producer ID is already in the lineage record
		require.ErrorIs(t, m.Announce(t.Context(), "t", 1), kerr.GroupAuthorizationFailed)
	}
}

// The producer IDs of a stopped worker must be renewed. Its batches stay in the log, but brokers expire committed
// offsets that are not rewritten.
func TestClaimsOfStoppedWorkerAreRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		gone, _ := w.worker(t, "t")
		require.NoError(t, gone.Announce(t.Context(), "t", 1))
		delete(w["B"].records, Group("@A@B@1"))
		m, target := w.worker(t, "t")
		var renewed []string
		target.saving = func(group string, records map[string]string) error {
			if group == "__causeway.@A@B@1@@1" {
				renewed = append(renewed, records["t"])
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

func TestClaimsAreReadOnDemandAndFormNoLoop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		m, _ := w.worker(t, "t")
		require.NoError(t, m.Announce(t.Context(), "t", 1, 2, 3))
		delete(w["B"].records, Group("@A@B@1")) // as an operator does for a removed route
		require.Empty(t, w.mirror("B", "A", "t").start(t.Context()))
		back, source := w.reverse(t)
		var read []string
		source.reading = func(group string) { read = append(read, group) }
		require.True(t, back.isMirrored(t, "t", 2))
		require.Equal(t, []string{"__causeway.@A@B@1@@2"}, read)
	})
}

func TestReverseRouteRecognizesReplayProducerID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		w.worker(t, "t")
		require.NoError(t, Claim(t.Context(), w["B"], "@A@B@1", "t", 1))
		require.ErrorIs(t, Claim(t.Context(), w["B"], "@A@B@1", "u", 2), ErrUnannounced)
		back, _ := w.reverse(t)
		require.True(t, back.isMirrored(t, "t", 1))
		require.False(t, back.isMirrored(t, "t", 2))
	})
}

// leaderless is a cluster on which some groups have no coordinator. Requests for those groups block.
type leaderless struct {
	*fakeCluster

	away   string // the name suffix of the groups that have no coordinator
	listed bool   // if set, the Groups method still lists the groups that have no coordinator
}

func (l *leaderless) Groups(ctx context.Context, prefix string) ([]string, error) {
	groups, err := l.fakeCluster.Groups(ctx, prefix)
	return slices.DeleteFunc(groups, func(g string) bool { return !l.listed && strings.HasSuffix(g, l.away) }), err
}

func (l *leaderless) GroupMetadata(ctx context.Context, group string) (map[string]string, error) {
	if strings.HasSuffix(group, l.away) {
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return l.fakeCluster.GroupMetadata(ctx, group)
}

// leaderless restarts a route on clusters that can lose group coordinators.
func (w clusters) leaderless(t *testing.T, m *mirror) (source, target *leaderless) {
	t.Helper()
	source, target = &leaderless{w[m.ends.Source], "none", true}, &leaderless{w[m.ends.Target], "none", true}
	m.Watch = NewWatch(m.cfg, source, target, hclog.NewNullLogger(), m.events)
	require.Empty(t, m.start(t.Context()))
	return source, target
}

func TestClaimWithoutCoordinatorDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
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
		require.Equal(t, 1, target.writes, "only the failed claim is retried")
	})
}

func TestSourceTimeoutIsNotReportedAsTargetError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		w.worker(t, "t")
		back := w.dropper("B", "A", "t")
		source, _ := w.leaderless(t, back)
		source.away = "@A@B@1"
		back.review(t.Context())
		require.Contains(t, back.failures, msgSourceRead)
		require.NotContains(t, back.failures, msgOwnRead)
	})
}

// Regression test: a lineage record must not count as deleted when ListGroups omits its consumer group. The bug made a
// route's producer ID look like an application's ID, so the route's records were copied back to their source.
func TestUnlistedRecordIsNotTreatedAsDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		w.worker(t, "t")
		back := w.dropper("B", "A", "t")
		source, _ := w.leaderless(t, back)
		source.away, source.listed = "@A@B@1", false
		back.Filter("t").Ask([]int64{1}, func() {})
		back.lookUp(t.Context())
		_, known := back.Filter("t").Copies(1)
		require.False(t, known)
	})
}
