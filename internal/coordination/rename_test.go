package coordination

import (
	"maps"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestNewRouteContinuesAFormerOneOnlyAsAWhole(t *testing.T) {
	t.Parallel()
	record := Route{SourceID: "a", TargetID: "b", SourceBootstrap: "a:1,a:2", TargetBootstrap: "b:1", Rename: "{topic}"}
	former := formerRoute{
		record:  record,
		include: "digest",
		topics:  map[string]Topic{"found": {Origin: OriginDiscovered}, "added": {Origin: OriginManual}},
		owned:   map[string]ownership.Owned{"found": {Target: "found"}, "moved": {Target: "moved", Promoted: true}},
	}
	all := []string{"found", "moved"}

	for name, row := range map[string]struct {
		include, prefix string
		selected        []string
		change          func(own *Route)
		want            bool
	}{
		"other patterns for the same topics": {selected: all, want: true},
		"the same patterns, one exclusion":   {include: "digest", selected: []string{"found"}, want: true},
		"without the promoted topic":         {selected: []string{"found"}},
		"without the mirrored topic":         {selected: []string{"moved"}},
		"other target topics":                {include: "digest", selected: all, prefix: "x."},
		"another rename pattern":             {selected: all, change: func(own *Route) { own.Rename = "x.{topic}" }},
		"another source at the address":      {selected: all, change: func(own *Route) { own.SourceID = "c" }},
		"another address of the source":      {selected: all, change: func(own *Route) { own.SourceBootstrap = "x:1" }, want: true},
		"the source is down":                 {selected: all, change: func(own *Route) { own.SourceID = "" }, want: true},
		"an unknown source is down": {selected: all, change: func(own *Route) {
			own.SourceID = ""
			own.SourceBootstrap = "x:1"
		}},
	} {
		own := record
		if row.change != nil {
			row.change(&own)
		}
		successor := Successor{
			Include:    row.include,
			Selects:    func(topic string) bool { return slices.Contains(row.selected, topic) },
			TargetName: func(topic string) string { return row.prefix + topic },
		}
		require.Equal(t, row.want, former.continuedBy(successor, own), name)
	}
}

func TestCatalogRefersToARenamedRouteByItsLatestName(t *testing.T) {
	t.Parallel()
	stored := StoredRoutes{
		Routes:       []route.Spec{{Name: "first", Direction: route.Reverse}, {Name: "wave", Like: "first"}},
		Uses:         map[string]route.Use{"first.reverse": route.Unlisted},
		OtherTargets: map[string][]string{"a": {"first.reverse", "wave.reverse"}},
	}
	stored.rename("first", "second")
	stored.rename("second", "third")
	require.Equal(t, StoredRoutes{
		Routes:       []route.Spec{{Name: "third", Direction: route.Reverse}, {Name: "wave", Like: "third"}},
		Uses:         map[string]route.Use{"third.reverse": route.Unlisted},
		OtherTargets: map[string][]string{"a": {"third.reverse", "wave.reverse"}},
		Renamed:      map[string]string{"first": "third", "second": "third"},
	}, stored)
}

// namedLeader writes the state of a route like the leader of a process whose file has only that route.
type namedLeader struct {
	t      *testing.T
	client *RouteClient
}

// leadAs begins a term of a route that selects the given topics. Earlier leaders can still write.
func leadAs(t *testing.T, store kv.Store, name string, selected ...string) namedLeader {
	t.Helper()
	node := NewNode(t.Context(), DefaultNodeConfig(), store, &LocalGroup{}, hclog.NewNullLogger())
	t.Cleanup(node.Close)
	client := node.Route(name)
	t.Cleanup(client.Close)
	require.NoError(t, client.UpdateRoute(t.Context(), func(record *Route) error {
		*record = Route{SourceID: "a", TargetID: "b"}
		return nil
	}))

	_, err := client.FollowRename(t.Context(), Successor{
		InFile:     func(other string) bool { return other == name },
		Selects:    func(topic string) bool { return slices.Contains(selected, topic) },
		TargetName: func(topic string) string { return topic },
	})
	require.NoError(t, err)
	return namedLeader{t: t, client: client}
}

func (l namedLeader) set(key string, value []byte) {
	l.t.Helper()
	replace := func(string, []byte) ([]byte, error) { return value, nil }
	require.NoError(l.t, l.client.node.state.Update(l.t.Context(), []string{l.client.prefix + key}, replace))
}

func (l namedLeader) add(topics ...string) {
	l.t.Helper()
	for _, topic := range topics {
		l.set(keyExcluded+topic, nil)
		l.set(keyTopic+topic, encode(storedTopic{Origin: OriginDiscovered}))
	}
}

func (l namedLeader) remove(topic string) {
	l.t.Helper()
	l.set(keyExcluded+topic, encode(true))
	l.set(keyTopic+topic, nil)
}

func (l namedLeader) requireTopics(assigned, excluded []string) {
	l.t.Helper()
	state := l.client.refresh()
	require.ElementsMatch(l.t, assigned, state.TopicNames(), "assigned")
	require.ElementsMatch(l.t, excluded, slices.Collect(maps.Keys(state.Excluded)), "excluded")
}

func TestRenameDoesNotBringBackRemovedTopics(t *testing.T) {
	t.Parallel()
	all := []string{"orders", "audit", "logs"}
	for name, test := range map[string]func(t *testing.T, store kv.Store, former, current namedLeader){
		"the former leader has not stopped yet": func(_ *testing.T, _ kv.Store, former, _ namedLeader) {
			former.requireTopics(nil, []string{"logs"})
		},
		"the next election copies nothing": func(t *testing.T, store kv.Store, former, current namedLeader) {
			t.Helper()
			former.add("orders", "audit")
			current.remove("audit")
			leadAs(t, store, "new", all...).requireTopics([]string{"orders"}, []string{"audit", "logs"})
		},
		"the former name leads again with fewer topics": func(t *testing.T, store kv.Store, _, current namedLeader) {
			t.Helper()
			current.add("clicks")
			again := leadAs(t, store, "old", all...)
			again.requireTopics(nil, []string{"logs"})
			again.add("orders", "audit")
			current.remove("audit")
			leadAs(t, store, "new", all...).requireTopics([]string{"orders", "clicks"}, []string{"audit", "logs"})
		},
		"the route is renamed back and forth": func(t *testing.T, store kv.Store, former, current namedLeader) {
			t.Helper()
			former.add("audit")
			current.remove("audit")
			current.add("logs")
			back := leadAs(t, store, "old", all...)
			back.requireTopics([]string{"orders", "logs"}, []string{"audit"})
			back.remove("orders")
			back.add("audit")
			leadAs(t, store, "new", all...).requireTopics([]string{"audit", "logs"}, []string{"orders"})
		},
		"a move is interrupted before its last step": func(t *testing.T, store kv.Store, former, _ namedLeader) {
			t.Helper()
			former.add("orders", "audit")
			leadAs(t, store, "new", all...).requireTopics([]string{"orders", "audit"}, []string{"logs"})
			former.requireTopics(nil, []string{"logs"})
		},
		"the route gets a third name": func(t *testing.T, store kv.Store, _, current namedLeader) {
			t.Helper()
			current.add("logs")
			leadAs(t, store, "latest", all...).requireTopics(all, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, err := bolt.Open(t.TempDir())
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, store.Close()) })

			former := leadAs(t, store, "old", all...)
			former.add(all...)
			former.remove("logs")
			current := leadAs(t, store, "new", all...)
			current.requireTopics([]string{"orders", "audit"}, []string{"logs"})
			test(t, store, former, current)
		})
	}
}
