package lineage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// full returns a lineage record entry with most fields set.
func full(before ...Hop) Hop {
	return Hop{
		Route: "@sjc1@dca1@1", Cluster: "MkU3OEVBNTcwNTJENDM2Qk", Topic: "orders", Since: 1764525600000, Renewed: 1764525700000, Producers: []int64{4711},
		Selection: &Selection{Include: []string{"orders", `pay\..*`}, Exclude: []string{"x"}, Rename: "{topic}"}, Upstream: before,
	}
}

// chain returns n nested lineage record entries of different routes, with topic names of the maximum length.
func chain(n int) []Hop {
	if n == 0 {
		return nil
	}
	h := full(chain(n - 1)...)
	h.Route, h.Topic = fmt.Sprintf("@c%d@c%d@1", n, n+1), strings.Repeat("t", 249)
	return []Hop{h}
}

func TestRecordRoundTrip(t *testing.T) {
	t.Parallel()
	hops := []Hop{full(full2()), full2()}
	text, truncated := Format(hops, MaxBytes)
	require.False(t, truncated)
	got, err := Parse(text)
	require.NoError(t, err)
	require.Equal(t, Record{Version: 1, Hops: hops}, got)
	least := formatOf(t, Hop{Route: "@a@b@1", Cluster: "A", Topic: "t", Since: 5})
	require.JSONEq(t, `{"v":1,"hops":[{"route":"@a@b@1","cluster":"A","topic":"t","since":5}]}`, least)
}

func full2() Hop {
	h := full()
	h.Route, h.CannotReadSource = "@x@sjc1@1", true
	return h
}

func formatOf(t *testing.T, hops ...Hop) string {
	t.Helper()
	text, truncated := Format(hops, MaxBytes)
	require.False(t, truncated)
	return text
}

// By default, a broker rejects offset metadata of more than 4096 bytes. Format first removes the fields that can be
// omitted without missing a loop.
func TestRecordFitsInOffsetMetadata(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 5, 8, 12, maxDepth, 100} {
		text, _ := Format(chain(n), MaxBytes)
		require.LessOrEqual(t, len(text), MaxBytes, n)
		m, err := Parse(text)
		require.NoError(t, err)
		require.NotEmpty(t, m.Hops)
	}
	eight := chain(8)
	eight[0].Selection.Include = []string{strings.Repeat("long", 1000)}
	text, truncated := Format(eight, MaxBytes)
	require.False(t, truncated, "eight hops with the longest names fit")
	m, err := Parse(text)
	require.NoError(t, err)
	require.Nil(t, m.Hops[0].Selection)
	require.True(t, m.Hops[0].Selection.Matches("anything"))

	many := make([]Hop, 100) // 100 topics merged into one target topic: their names alone exceed the size limit
	for i := range many {
		many[i] = chain(1)[0]
		many[i].Cluster = fmt.Sprint("c", i)
	}
	text, truncated = Format(many, MaxBytes)
	require.True(t, truncated)
	require.Empty(t, text)
	text, truncated = Format(nil, MaxBytes)
	require.False(t, truncated)
	require.Empty(t, text)
}

func TestCyclicHopsAreRecordedOnce(t *testing.T) {
	t.Parallel()
	a, b := Hop{Route: "@b@a@1", Cluster: "B", Topic: "t"}, Hop{Route: "@a@b@1", Cluster: "A", Topic: "t"}
	inner := a
	for range 10 {
		b.Upstream = []Hop{inner}
		inner = a
		inner.Upstream = []Hop{b}
	}
	got := withoutCycles([]Hop{inner}, nil, 0)
	require.Len(t, got[0].Upstream, 1)
	require.Empty(t, got[0].Upstream[0].Upstream)
}

func TestParseRejectsInvalidRecords(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "{", "null", "[]", `{"v":2,"hops":[]}`, `{"hops":[]}`, `{"v":"1"}`, `{"v":1,"hops":[{"route":"r","cluster":"","topic":"t"}]}`,
	} {
		_, err := Parse(text)
		require.ErrorIs(t, err, ErrInvalidRecord, text)
	}
	m, err := Parse(`{"v":1,"hops":[{"route":"r","cluster":"c","topic":"t","later":true}],"more":1}`)
	require.NoError(t, err, "unknown fields are ignored")
	require.Equal(t, ClusterTopic{"c", "t"}, m.Hops[0].From())
}

func TestSelectionMatchesWholeNames(t *testing.T) {
	t.Parallel()
	s := &Selection{Include: []string{"orders", `pay\..*`}, Exclude: []string{`.*\.tmp`}}
	for topic, want := range map[string]bool{"orders": true, "orders2": false, "pay.x": true, "pay.x.tmp": false, "__consumer_offsets": false} {
		require.Equal(t, want, s.Matches(topic), topic)
	}
	require.False(t, (&Selection{}).Matches("t"), "an empty selection matches no topic")
	require.True(t, (&Selection{Include: []string{"("}}).Matches("t"), "an invalid include pattern matches every topic")
	require.True(t, (&Selection{Include: []string{".*"}, Exclude: []string{"("}}).Matches("t"))
}

// FuzzParse checks that Parse and Detect terminate for any text, and that the re-encoded lineage record fits and can be parsed.
func FuzzParse(f *testing.F) {
	for _, n := range []int{0, 1, 3} {
		text, _ := Format(chain(n), MaxBytes)
		f.Add(text)
	}
	f.Add(`{"v":1,"hops":[{"route":"r","cluster":"c","topic":"t","before":[{}]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		m, err := Parse(text)
		if err != nil {
			return
		}
		Detect(candidate(Hop{Route: "r", Cluster: "s", Topic: "t", Upstream: m.Hops}, ClusterTopic{"c", "t"}))
		again, truncated := Format(m.Hops, MaxBytes)
		if len(again) > MaxBytes {
			t.Fatalf("%d bytes", len(again))
		}
		if truncated || again == "" {
			return
		}
		if _, err := Parse(again); err != nil {
			t.Fatalf("%q is written as %q: %v", text, again, err)
		}
	})
}

func TestTargetTopicIsACopyUntilAllItsSourceTopicsArePromoted(t *testing.T) {
	t.Parallel()
	m := Record{Hops: []Hop{{Cluster: "a", Topic: "x"}, {Cluster: "a", Topic: "y"}}, Promoted: []Promotion{{Cluster: "a", Topic: "x"}}}
	require.True(t, m.CopiesFrom(&route.ClusterIdentity{ID: "a"}))
	require.False(t, m.CopiesFrom(&route.ClusterIdentity{ID: "b"}))
	m.Promoted = append(m.Promoted, Promotion{Cluster: "a", Topic: "y"})
	require.False(t, m.CopiesFrom(&route.ClusterIdentity{ID: "a"}))
	m.Promoted[0].Ended = true
	require.True(t, m.CopiesFrom(&route.ClusterIdentity{ID: "a"}))
}
