package lineage

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// fakeCluster is an in-memory Store.
type fakeCluster struct {
	mu      sync.Mutex
	records map[string]map[string]string // by group, by topic
	fails   error                        // returned by all reads and writes
	writes  int

	identity route.ClusterIdentity
}

func (b *fakeCluster) Identify(context.Context, []string) (route.ClusterIdentity, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.identity, b.fails
}

func (b *fakeCluster) Groups(_ context.Context, prefix string) ([]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []string
	for g := range b.records {
		if strings.HasPrefix(g, prefix) {
			out = append(out, g)
		}
	}
	slices.Sort(out)
	return out, b.fails
}

func (b *fakeCluster) GroupMetadata(_ context.Context, group string) (map[string]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.records[group]), b.fails
}

func (b *fakeCluster) SaveGroupMetadata(_ context.Context, group string, records map[string]string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.fails != nil {
		return b.fails
	}
	b.writes++
	if b.records == nil {
		b.records = map[string]map[string]string{}
	}
	if b.records[group] == nil {
		b.records[group] = map[string]string{}
	}
	for topic, text := range records {
		b.records[group][topic] = text
		if text == "" {
			delete(b.records[group], topic)
		}
	}
	return nil
}

func (b *fakeCluster) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fails = err
}

// mirror is a route that copies topics without renaming them.
type mirror struct {
	*Watch

	ends   Identity
	topics map[string]string
	events *events.Log
}

// clusters holds fake clusters by ID.
type clusters map[string]*fakeCluster

func (w clusters) mirror(from, to string, topics ...string) *mirror {
	for _, id := range []string{from, to} {
		if w[id] == nil {
			w[id] = &fakeCluster{}
		}
	}
	r := route.Route{Source: from, Target: to, Instance: "1"}
	m := &mirror{ends: Identity{Source: from, Target: to, Producer: int64(from[0])*100 + int64(to[0])}, topics: map[string]string{}}
	for _, topic := range topics {
		m.topics[topic] = topic
	}
	m.events = events.NewLog(r, "w", 100, hclog.NewNullLogger(), prometheus.NewRegistry())
	cfg := Config{Route: r.String(), Selection: &Selection{Include: topics, Rename: "{topic}"}}
	m.Watch = NewWatch(cfg, w[from], w[to], hclog.NewNullLogger(), m.events)
	return m
}

// start calls Admit and Declare as the connector does, and returns the rejected topics.
func (m *mirror) start(ctx context.Context) map[string]*LoopError {
	admitted := maps.Clone(m.topics)
	rejected := m.Admit(ctx, m.ends, admitted)
	maps.DeleteFunc(admitted, func(topic, _ string) bool { return rejected[topic] != nil })
	maps.Copy(rejected, m.Declare(ctx, admitted))
	return rejected
}

func (m *mirror) review(ctx context.Context) []string {
	return m.Review(ctx, m.ends.Producer, func() map[string]bool {
		here := map[string]bool{}
		for topic := range m.topics {
			here[topic] = true
		}
		return here
	})
}

func (m *mirror) eventTypes() (kinds []events.Type) {
	for _, e := range m.events.Since(0) {
		kinds = append(kinds, e.Type)
	}
	return kinds
}

func TestOnlyTheLoopingTopicIsRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		forward := w.mirror("A", "B", "t", "u")
		require.Empty(t, forward.start(t.Context()))
		require.Empty(t, w["A"].records, "nothing is written to the source")
		time.Sleep(time.Second)
		back := w.mirror("B", "A", "t", "own")
		seen, err := NewWatch(back.cfg, w["B"], w["A"], hclog.NewNullLogger(), nil).Preview(t.Context(), back.ends, back.topics, Discovered)
		require.NoError(t, err)
		require.Empty(t, w["A"].records, "Preview writes nothing")
		rejected := back.start(t.Context())
		require.Equal(t, rejected, seen)
		require.Len(t, rejected, 1)
		require.ErrorContains(t, rejected["t"], "@A@B@1")
		require.ErrorContains(t, rejected["t"], "@B@A@1")
		require.Contains(t, w["A"].records[Group("@B@A@1")], "own")
		require.NotContains(t, w["A"].records[Group("@B@A@1")], "t")
		require.Empty(t, forward.review(t.Context()), "the older route continues")
		seen, err = NewWatch(forward.cfg, w["A"], w["B"], hclog.NewNullLogger(), nil).Preview(t.Context(), forward.ends, forward.topics, Discovered)
		require.NoError(t, err)
		require.Empty(t, seen)
		require.Equal(t, []string{"t"}, back.review(t.Context()))

		// A topic that would form a loop stays rejected after a restart. Mirroring starts once the other route no
		// longer copies the topic, and its lineage record has expired.
		back = w.mirror("B", "A", "t", "own")
		require.Len(t, back.start(t.Context()), 1)
		forward = w.mirror("A", "B", "u")
		require.Empty(t, forward.start(t.Context()))
		require.Empty(t, forward.review(t.Context()))
		require.Equal(t, []string{"t"}, back.review(t.Context()), "another worker may have taken the topic over")
		time.Sleep(staleAfter + time.Hour)
		require.Empty(t, back.review(t.Context()))
		require.NotContains(t, w["A"].records[Group("@B@A@1")], "t", "no lineage record is written before the target topic exists")
		require.Empty(t, back.start(t.Context()))
		require.Contains(t, w["A"].records[Group("@B@A@1")], "t")
		require.Empty(t, back.eventTypes())
	})
}

func TestOlderRouteKeepsPriorityAfterRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		require.Empty(t, w.mirror("A", "B", "t").start(t.Context()))
		time.Sleep(time.Hour)
		back := w.mirror("B", "A", "t")
		require.Len(t, back.start(t.Context()), 1)
		forward := w.mirror("A", "B", "t")
		require.Empty(t, forward.start(t.Context()))
		require.Empty(t, forward.review(t.Context()))
		require.Len(t, back.review(t.Context()), 1)
	})
}

// Two routes that start at the same time cannot see each other until they have written their lineage records.
func TestRoutesStartingAtTheSameTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		one, other := w.mirror("A", "B", "t"), w.mirror("B", "A", "t")
		require.Empty(t, one.Admit(t.Context(), one.ends, one.topics))
		require.Empty(t, other.Admit(t.Context(), other.ends, other.topics))
		first, second := one.Declare(t.Context(), one.topics), other.Declare(t.Context(), other.topics)
		require.Empty(t, first)
		require.Len(t, second, 1, "the route that reads last sees the other")
		require.Empty(t, one.review(t.Context()))
	})
}

// Three routes form a loop, but no route can detect it at startup. Each call of Review adds the known upstream routes
// to the route's own lineage record. Eventually one route detects the loop.
func TestLoopAmongRunningRoutesIsDetected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		all := []*mirror{w.mirror("A", "B", "t"), w.mirror("C", "A", "t"), w.mirror("B", "C", "t")}
		for _, m := range all { // the lineage record on cluster B does not mention the route from C to A yet
			require.Empty(t, m.start(t.Context()))
			time.Sleep(time.Second)
		}
		var rejected []int
		for range 4 {
			rejected = nil
			for i, m := range all {
				if len(m.review(t.Context())) > 0 {
					rejected = append(rejected, i)
				}
			}
		}
		require.Equal(t, []int{2}, rejected, "only the newest route is rejected")
		require.ErrorContains(t, all[2].Rejected()["t"], "@A@B@1")
		require.ErrorContains(t, all[2].Rejected()["t"], "@C@A@1")
		require.Empty(t, w["C"].records[Group("@B@C@1")])
	})
}

func TestRecordsAreRenewedAndExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		forward := w.mirror("A", "B", "t")
		require.Empty(t, forward.start(t.Context()))
		written := w["B"].writes
		for range 10 {
			time.Sleep(30 * time.Second)
			require.Empty(t, forward.review(t.Context()))
		}
		require.Equal(t, written, w["B"].writes, "an unchanged lineage record is not rewritten")
		time.Sleep(24 * time.Hour)
		require.Empty(t, forward.review(t.Context()))
		require.Greater(t, w["B"].writes, written, "the lineage record is renewed within a day")
		back := w.mirror("B", "A", "t")
		require.Len(t, back.start(t.Context()), 1)
		time.Sleep(staleAfter + time.Hour) // the lineage record is not renewed
		require.Empty(t, back.review(t.Context()))
	})
}

// Source topics that are merged into one target topic share one lineage record. Each process preserves the entry that the
// other process has written.
func TestMergedTopicsShareOneRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		one, other := w.mirror("A", "B", "a"), w.mirror("A", "B", "b")
		one.topics, other.topics, other.ends.Producer = map[string]string{"a": "all"}, map[string]string{"b": "all"}, 99
		for range 2 {
			require.Empty(t, one.start(t.Context()))
			require.Empty(t, other.start(t.Context()))
			require.Empty(t, one.review(t.Context()))
			require.Empty(t, other.review(t.Context()))
		}
		m, err := Parse(w["B"].records[Group("@A@B@1")]["all"])
		require.NoError(t, err)
		require.Len(t, m.Hops, 2)
		require.Equal(t, []int64{99}, m.Hops[1].Producers)
	})
}

// Topics keep being mirrored if a missing ACL or an unreachable cluster prevents access to the lineage records. Each
// failing operation is reported once.
func TestMirroringContinuesWithoutRecordAccess(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{"missing ACL": kerr.GroupAuthorizationFailed, "unreachable": context.DeadlineExceeded} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := clusters{}
				m := w.mirror("A", "B", "t")
				w["A"].fail(err)
				w["B"].fail(err)
				began := time.Now()
				require.Empty(t, m.start(t.Context()))
				require.LessOrEqual(t, time.Since(began), requestTimeout+2*minWait)
				for range 3 {
					time.Sleep(reportAfter)
					require.Empty(t, m.review(t.Context()))
				}
				want := []events.Type{events.LoopsUnseen, events.LoopsUnseen} // one for each read
				if name == "missing ACL" {
					want = append(want, events.LoopsUnseen) // for the write
				}
				require.Equal(t, want, m.eventTypes())
				_, known := m.Producers("t")
				require.Equal(t, name == "missing ACL", known)
				w["A"].fail(nil)
				w["B"].fail(nil)
				require.Empty(t, m.review(t.Context()))
				m2, parseErr := Parse(w["B"].records[Group("@A@B@1")]["t"])
				require.NoError(t, parseErr)
				require.False(t, m2.Hops[0].CannotReadSource)
			})
		})
	}
}

func TestPreviewFindsNoLoopForATopicThatWasFailedBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		require.Empty(t, w.mirror("B", "A", "t").start(t.Context()))
		time.Sleep(time.Second)
		forward := w.mirror("A", "B", "t")
		for _, ended := range []bool{false, true} {
			record := WithPromoted("", []Promotion{{Cluster: "A", Topic: "t", Ended: ended}})
			require.NoError(t, w["B"].SaveGroupMetadata(t.Context(), Group(forward.cfg.Route), map[string]string{"t": record}))
			seen, err := NewWatch(forward.cfg, w["A"], w["B"], hclog.NewNullLogger(), nil).Preview(t.Context(), forward.ends, forward.topics, Discovered)
			require.NoError(t, err)
			require.Equal(t, ended, seen["t"] != nil)
		}
	})
}

func TestFailedReadDoesNotEraseTheProducerIDsOfLostCheckpoints(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		lost := w.mirror("A", "B", "t")
		require.Empty(t, lost.start(t.Context()))

		m := w.mirror("A", "B", "t")
		m.ends.Producer++
		w["B"].fail(kerr.CoordinatorNotAvailable)
		require.Empty(t, m.Admit(t.Context(), m.ends, m.topics))
		w["B"].fail(nil)
		require.Empty(t, m.Declare(t.Context(), m.topics))

		producers, known := m.Producers("t")
		require.True(t, known)
		require.Contains(t, producers, lost.ends.Producer)
	})
}

// dropper returns a route with `loops: drop` that copies topics without renaming them.
func (w clusters) dropper(from, to string, topics ...string) *mirror {
	m := w.mirror(from, to, topics...)
	m.cfg.Drop = true
	m.Watch = NewWatch(m.cfg, w[from], w[to], hclog.NewNullLogger(), m.events)
	return m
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

// leaderless restarts a route on a source that can lose group coordinators.
func (w clusters) leaderless(t *testing.T, m *mirror) *leaderless {
	t.Helper()
	source := &leaderless{w[m.ends.Source], "none", true}
	m.Watch = NewWatch(m.cfg, source, w[m.ends.Target], hclog.NewNullLogger(), m.events)
	m.start(t.Context())
	return source
}

func TestSourceTimeoutIsNotReportedAsTargetError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		require.Empty(t, w.dropper("A", "B", "t").start(t.Context()))
		back := w.dropper("B", "A", "t")
		source := w.leaderless(t, back)
		source.away = "@A@B@1"
		back.review(t.Context())
		require.Contains(t, back.failures, msgSourceRead)
		require.NotContains(t, back.failures, msgOwnRead)
	})
}

// A lineage record must not count as deleted when ListGroups omits its consumer group. The rejected route would start.
func TestUnlistedRecordIsNotTreatedAsDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		require.Empty(t, w.mirror("A", "B", "t").start(t.Context()))
		time.Sleep(time.Second)
		back := w.mirror("B", "A", "t")
		source := w.leaderless(t, back)
		source.away = "@A@B@1"
		source.listed = false
		require.Equal(t, []string{"t"}, back.review(t.Context()))
	})
}

// The producer IDs show that a checkpoint was lost, so a later process must find them.
func TestAddedProducerIDsOutlastTheProcess(t *testing.T) {
	t.Parallel()
	w := clusters{}
	first := w.mirror("A", "B", "t")
	require.Empty(t, first.start(t.Context()))
	first.AddProducers("t", 7, 5)
	require.Empty(t, first.review(t.Context()))

	second := w.mirror("A", "B", "t")
	require.Empty(t, second.start(t.Context()))
	producers, known := second.Producers("t")
	require.True(t, known)
	require.Equal(t, []int64{5, 7, first.ends.Producer}, producers)
}
