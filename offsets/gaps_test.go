package offsets

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// The model knows each offset that was added, and whether it was covered when the operator last accepted its gap.
func TestWithGapsAgreesWithAModel(t *testing.T) {
	t.Parallel()
	type place struct {
		onTarget  bool
		partition int32
		offset    route.Offset
	}
	each := func(g Gap, visit func(place)) {
		for at := g.From; at < g.To; at++ {
			visit(place{g.OnTarget, g.Partition, at})
		}
	}
	open := Gap{Kind: GapStranded, From: 50, To: route.NoOffset}
	limit := maxGaps + 2*gapsPerPartition
	limited := false
	for seed := range uint64(4) {
		r, span := rand.New(rand.NewPCG(seed, 0)), []int64{100, 2000}[seed%2]
		all := []Gap{open}
		missing := map[place]bool{}
		unaccepted := map[place]bool{}
		covered := map[place]Gap{}
		for step := range 350 {
			from := route.Offset(r.Int64N(span))
			g := Gap{
				Kind: []GapKind{GapSkipped, GapTruncated}[r.IntN(2)], OnTarget: r.IntN(2) == 0, Partition: r.Int32N(2),
				From: from, To: from + route.Offset(r.IntN(5)), At: time.Unix(int64(step), 0),
			}
			each(g, func(p place) {
				if _, known := covered[p]; !known {
					unaccepted[p] = true
				}
				missing[p] = true
			})
			before := slices.Clone(all)
			next := WithGaps(all, g)
			require.True(t, slices.Equal(before, all), "seed %d: the argument was changed", seed)
			all = next
			require.True(t, slices.Equal(all, WithGaps(all, g, open)), "seed %d: not idempotent", seed)
			require.True(t, slices.Contains(all, open), "seed %d", seed)
			require.LessOrEqual(t, len(all)-1, limit, "seed %d", seed)
			limited = limited || len(all)-1 == limit
			if step%10 == 0 {
				i := r.IntN(len(all))
				if all[i] != open {
					all[i].Accepted = time.Unix(1, 0)
					each(all[i], func(p place) { delete(unaccepted, p) })
				}
			}
			clear(covered)
			for _, k := range all {
				each(k, func(p place) {
					if _, twice := covered[p]; twice || !missing[p] && (!k.Inexact || span == 100) || unaccepted[p] && !k.Accepted.IsZero() {
						t.Fatalf("seed %d, step %d: %+v must not cover %+v", seed, step, k, p)
					}
					covered[p] = k
				})
			}
			for p := range missing {
				k, known := covered[p]
				if following, ok := covered[place{p.onTarget, p.partition, k.To}]; !known ||
					ok && span == 100 && k.Kind == following.Kind && k.Accepted.IsZero() && following.Accepted.IsZero() {
					t.Fatalf("seed %d, step %d: %+v is not covered, or its gap %+v is not joined with the next", seed, step, p, k)
				}
			}
		}
	}
	require.True(t, limited, "no seed has reached the limit")
}

func TestManySkippedRecordsKeepTheOtherGapsExact(t *testing.T) {
	t.Parallel()
	tails := []Gap{{Kind: GapStranded, To: 5, Accepted: time.Unix(1, 0)}, {Kind: GapStranded, From: 1e6, To: 1e6 + 5, Accepted: time.Unix(1, 0)}}
	all := tails
	for at := route.Offset(2e6); at < 2e6+1500; at += 3 {
		all = WithGaps(all, Gap{Kind: GapSkipped, From: at, To: at + 1})
	}
	require.Len(t, all, maxGaps+gapsPerPartition)
	require.Equal(t, tails, all[:2])
}

func TestGapsOfARecreatedTopicAreSeparate(t *testing.T) {
	t.Parallel()
	old, recreated := Gap{TopicID: route.TopicID{1}, To: 9}, Gap{TopicID: route.TopicID{2}, From: 3, To: 12}
	require.Equal(t, []Gap{old, recreated}, WithGaps([]Gap{old}, recreated))
}
