package coordination

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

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
