package peers_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// tally counts the differences between the actual and expected records.
type tally struct {
	Loss     int64 // records that are missing
	Dup      int64 // duplicates of expected records
	Strange  int64 // unexpected records, such as those of aborted transactions
	Disorder int64 // out-of-order records, not counting duplicates
}

func (c tally) plus(o tally) tally {
	return tally{c.Loss + o.Loss, c.Dup + o.Dup, c.Strange + o.Strange, c.Disorder + o.Disorder}
}

// count compares one partition with its expected records, in order. Each expected record must have a unique text.
func count(want, got []string) (c tally) {
	place, seen := make(map[string]int, len(want)), make(map[string]bool, len(want))
	for i, w := range want {
		place[w] = i
	}
	last := -1
	for _, g := range got {
		at, belongs := place[g]
		switch {
		case !belongs:
			c.Strange++
		case seen[g]:
			c.Dup++
		case at < last:
			c.Disorder++
		}
		if belongs {
			seen[g] = true
			last = max(last, at)
		}
	}
	c.Loss = int64(len(place) - len(seen))
	return c
}

// countAll applies count to all partitions. Extra partitions in got are expected to be empty.
func countAll(want, got [][]string) (c tally) {
	for p := range max(len(want), len(got)) {
		var w, g []string
		if p < len(want) {
			w = want[p]
		}
		if p < len(got) {
			g = got[p]
		}
		c = c.plus(count(w, g))
	}
	return c
}

// texts formats the record fields that a mirror must preserve. Timestamps are optional.
func texts(records [][]*kgo.Record, timestamps bool) [][]string {
	out := make([][]string, len(records))
	for p, list := range records {
		for _, r := range list {
			text := fmt.Sprintf("%t %q %t %q %q", r.Key == nil, r.Key, r.Value == nil, r.Value, r.Headers)
			if timestamps {
				text += fmt.Sprint(" ", r.Timestamp.UnixMilli())
			}
			out[p] = append(out[p], text)
		}
	}
	return out
}

func TestCount(t *testing.T) {
	t.Parallel()
	want := []string{"a", "b", "c"}
	for name, tc := range map[string]struct {
		got  []string
		want tally
	}{
		"equal":              {[]string{"a", "b", "c"}, tally{}},
		"nothing":            {nil, tally{Loss: 3}},
		"a lost record":      {[]string{"a", "c"}, tally{Loss: 1}},
		"copied again":       {[]string{"a", "b", "b", "c"}, tally{Dup: 1}},
		"all again":          {[]string{"a", "b", "a", "b", "c"}, tally{Dup: 2}},
		"aborted records":    {[]string{"a", "x", "b", "c", "x"}, tally{Strange: 2}},
		"one too late":       {[]string{"b", "a", "c"}, tally{Disorder: 1}},
		"everything at once": {[]string{"c", "x", "a", "c"}, tally{Loss: 1, Dup: 1, Strange: 1, Disorder: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, tc.want, count(want, tc.got))
		})
	}
	require.Equal(t, tally{Loss: 1, Strange: 1}, countAll([][]string{{"a"}}, [][]string{nil, {"a"}}), "a record in the wrong partition counts as both lost and unexpected")
}

func TestTextsDistinguishNullFromEmpty(t *testing.T) {
	t.Parallel()
	of := func(r kgo.Record, timestamps bool) string { return texts([][]*kgo.Record{{&r}}, timestamps)[0][0] }
	require.NotEqual(t, of(kgo.Record{}, true), of(kgo.Record{Value: []byte{}}, true))
	require.NotEqual(t, of(kgo.Record{}, true), of(kgo.Record{Headers: []kgo.RecordHeader{{Key: "h"}}}, true))
}
