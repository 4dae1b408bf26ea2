package lineage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// hop returns a lineage record entry for route @from@to@1. since is the time at which the route started.
func hop(from, to, topic string, since int64, before ...Hop) Hop {
	currentSelection := &Selection{Include: []string{topic}, Rename: "{topic}"}
	return Hop{Route: "@" + from + "@" + to + "@1", Cluster: from, Topic: topic, Since: since, Selection: currentSelection, Upstream: before}
}

// withSelection sets the include pattern and the rename pattern of a lineage record entry.
func withSelection(h Hop, pattern, rename string) Hop {
	h.Selection = &Selection{Include: []string{pattern}, Rename: rename}
	return h
}

func cannotReadSource(h Hop) Hop {
	h.CannotReadSource = true
	return h
}

func dropping(h Hop) Hop {
	h.Drop = true
	return h
}

func candidate(h Hop, target ClusterTopic) Candidate {
	return Candidate{Hop: h, Target: route.ClusterIdentity{ID: target.Cluster}, TargetTopic: target.Topic}
}

func TestDetect(t *testing.T) {
	t.Parallel()
	unknown := func(h Hop) Hop { h.Selection = nil; return h }
	for name, tc := range map[string]struct {
		hop    Hop
		target ClusterTopic
		loop   []string // the routes that the error names, nearest first; nil if there is no loop
	}{
		"no upstream hops":                              {hop("A", "B", "t", 5), ClusterTopic{"B", "t"}, nil},
		"chain of two routes":                           {hop("B", "C", "t", 9, hop("A", "B", "t", 1)), ClusterTopic{"C", "t"}, nil},
		"opposite routes, the newer is rejected":        {hop("B", "A", "t", 9, hop("A", "B", "t", 1)), ClusterTopic{"A", "t"}, []string{"@A@B@1"}},
		"opposite routes, the older continues":          {hop("A", "B", "t", 1, hop("B", "A", "t", 9)), ClusterTopic{"B", "t"}, nil},
		"same start time, the greater name is rejected": {hop("B", "A", "t", 5, hop("A", "B", "t", 5)), ClusterTopic{"A", "t"}, []string{"@A@B@1"}},
		"same start time, the smaller name continues":   {hop("A", "B", "t", 5, hop("B", "A", "t", 5)), ClusterTopic{"B", "t"}, nil},
		"the newer route cannot read its source": {
			hop("A", "B", "t", 1, cannotReadSource(hop("B", "A", "t", 9))), ClusterTopic{"B", "t"}, []string{"@B@A@1"},
		},
		"three clusters": {
			hop("C", "A", "t", 9, hop("B", "C", "t", 5, hop("A", "B", "t", 1))), ClusterTopic{"A", "t"}, []string{"@B@C@1", "@A@B@1"},
		},
		"three clusters, the middle route is the newest": {
			hop("C", "A", "t", 5, hop("B", "C", "t", 9, hop("A", "B", "t", 1))), ClusterTopic{"A", "t"}, nil,
		},
		"three clusters with renaming": {
			hop("C", "A", "t2", 9, hop("B", "C", "t1", 5, hop("A", "B", "t", 1))), ClusterTopic{"A", "t"}, []string{"@B@C@1", "@A@B@1"},
		},
		"one of two paths to the source": {
			hop("B", "A", "t", 9, hop("X", "B", "t", 1), hop("A", "B", "t", 2)), ClusterTopic{"A", "t"}, []string{"@A@B@1"},
		},
		"returns under a name that no route selects": {hop("B", "A", "A.t", 9, hop("A", "B", "t", 1)), ClusterTopic{"A", "B.A.t"}, nil},
		"returns under a name that is selected again": {
			withSelection(hop("B", "A", "A.t", 9, withSelection(hop("A", "B", "t", 1), ".*", "A.{topic}")), ".*", "B.{topic}"), ClusterTopic{"A", "B.A.t"}, []string{"@A@B@1"},
		},
		"returns under a name that only the first route selects": {
			withSelection(hop("B", "A", "A.t", 9, withSelection(hop("A", "B", "t", 1), ".*", "A.{topic}")), `A\.t`, "B.{topic}"), ClusterTopic{"A", "B.A.t"}, nil,
		},
		"returns, and the selection is unknown": {hop("B", "A", "A.t", 9, unknown(hop("A", "B", "t", 1))), ClusterTopic{"A", "B.A.t"}, []string{"@A@B@1"}},
		"opposite routes, both drop":            {dropping(hop("B", "A", "t", 9, dropping(hop("A", "B", "t", 1)))), ClusterTopic{"A", "t"}, nil},
		"opposite routes, the older does not drop": {
			dropping(hop("B", "A", "t", 9, hop("A", "B", "t", 1))), ClusterTopic{"A", "t"}, []string{"@A@B@1"},
		},
		"opposite routes, the newer does not drop": {hop("B", "A", "t", 9, dropping(hop("A", "B", "t", 1))), ClusterTopic{"A", "t"}, []string{"@A@B@1"}},
		"three clusters, and all drop": {
			dropping(hop("C", "A", "t", 9, dropping(hop("B", "C", "t", 5, dropping(hop("A", "B", "t", 1)))))), ClusterTopic{"A", "t"}, []string{"@B@C@1", "@A@B@1"},
		},
		"two pairs that drop and share cluster B": {
			dropping(hop("B", "A", "t", 9, dropping(hop("A", "B", "t", 1)), dropping(hop("C", "B", "t", 2, dropping(hop("B", "C", "t", 3)))))), ClusterTopic{"A", "t"}, nil,
		},
		"a pair that drops, in a loop of three": {
			dropping(hop("A", "B", "t", 9, dropping(hop("B", "A", "t", 1)), hop("C", "A", "t", 2, hop("B", "C", "t", 3)))), ClusterTopic{"B", "t"}, []string{"@C@A@1", "@B@C@1"},
		},
		"both drop, but the topic returns under a name that is selected again": {
			dropping(withSelection(hop("B", "A", "A.t", 9, dropping(withSelection(hop("A", "B", "t", 1), ".*", "A.{topic}"))), ".*", "B.{topic}")),
			ClusterTopic{"A", "B.A.t"},
			[]string{"@A@B@1"},
		},
		"within one cluster":         {hop("A", "A", "b", 9, hop("A", "A", "a", 1)), ClusterTopic{"A", "a"}, []string{"@A@A@1"}},
		"a chain within one cluster": {hop("A", "A", "b", 9, hop("A", "A", "a", 1)), ClusterTopic{"A", "c"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rejected := Detect(candidate(tc.hop, tc.target))
			if tc.loop == nil {
				require.Nil(t, rejected)
				return
			}
			require.NotNil(t, rejected)
			var routes []string
			for _, h := range rejected.Loop {
				routes = append(routes, h.Route)
				require.ErrorContains(t, rejected, h.Route)
			}
			require.Equal(t, tc.loop, routes)
			require.ErrorContains(t, rejected, tc.hop.Route)
		})
	}
}

// Exactly one route of a loop must be rejected. This must hold for any number of clusters, whichever route starts
// first.
func TestOneRouteOfEachLoopIsRejected(t *testing.T) {
	t.Parallel()
	for n := 2; n <= 6; n++ {
		for first := range n { // first is the index of the route that starts first; the other routes follow in order
			name := func(i int) string { return string(rune('A' + (i+n)%n)) }
			since := func(i int) int64 { return int64((i + 2*n - first) % n) }
			rejected := 0
			for i := range n { // route i goes from cluster i to the next
				var before []Hop
				for j := i - n + 1; j < i; j++ {
					before = []Hop{hop(name(j), name(j+1), "t", since(j), before...)}
				}
				own := hop(name(i), name(i+1), "t", since(i), before...)
				if Detect(candidate(own, ClusterTopic{name(i + 1), "t"})) != nil {
					rejected++
					require.EqualValues(t, n-1, since(i), "the newest route is rejected")
				}
			}
			require.Equal(t, 1, rejected, "%d clusters, route %d starts first", n, first)
		}
	}
}
