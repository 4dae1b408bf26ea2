package lineage

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

func TestWithdrawnTopicOfAnEarlierNameFormsNoLoop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := clusters{}
		earlier := w.mirror("A", "B", "t", "u")
		otherSource := w.mirror("C", "B", "t")
		require.Empty(t, earlier.start(t.Context()))
		require.Empty(t, otherSource.start(t.Context()))
		records := w["B"].records[Group(earlier.cfg.Route)]
		records["t"] = WithPromoted(records["t"], []Promotion{{Cluster: "A", Topic: "t", Plan: "1"}})
		time.Sleep(time.Second)

		back := w.mirror("B", "A", "t")
		for start, loops := range map[Start]int{Resumed: 1, Returned: 0} {
			seen, err := NewWatch(back.cfg, w["B"], w["A"], hclog.NewNullLogger(), nil).Preview(t.Context(), back.ends, back.topics, start)
			require.NoError(t, err)
			require.Len(t, seen, loops)
		}

		topics := map[string]string{"t": "t"}
		require.NoError(t, Withdraw(t.Context(), w["B"], earlier.cfg.Route, "A", topics))
		require.Len(t, records, 2, "the route's own records stay")
		require.NoError(t, Withdraw(t.Context(), w["B"], "renamed", "A", topics))
		require.Equal(t, []string{"u"}, slices.Collect(maps.Keys(records)))
		require.Contains(t, w["B"].records[Group(otherSource.cfg.Route)], "t")
		require.Empty(t, back.start(t.Context()))
	})
}
