package mirror

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A transform turns a few kilobytes of input into 40 MB of output. The lane must generate that output in small parts,
// and must still deliver each record once.
func TestRewrittenOutputStaysWithinTheBudget(t *testing.T) {
	t.Parallel()
	const batches, records = 4, 100
	noise := make([]byte, 100_000)
	r := newRig(t, firstAt(0), Plan{Records: func(rec *batch.Record) (batch.Verdict, error) {
		rec.Headers = append(rec.Headers, batch.Header{Key: "added", Value: noise})
		return batch.Changed, nil
	}})
	r.respond(fresh)
	var input []batchSpec
	var want, got []int
	for i := range batches * records {
		want = append(want, i)
	}
	for numbers := range slices.Chunk(want, records) {
		input = append(input, batchSpec{base: route.Offset(numbers[0]), numbers: numbers})
	}
	r.feed(batches*records, input...)
	for len(got) < len(want) {
		require.Less(t, r.pool.Budget().Used(), r.pool.Budget().Max()/2)
		require.Positive(t, r.lane.Next(), "the lane is stalled after %d records", len(got))
		b := r.lane.Take()
		require.EqualValues(t, len(got), b.BaseSequence())
		got = append(got, numbersOf(t, b)...)
		r.ok(route.Offset(b.BaseSequence()))
		require.EqualValues(t, len(got), r.commit().SourceOffset)
		r.lane.resumeRewrite()
		r.handle()
	}
	require.Equal(t, want, got)
}

func TestLanesWaitForOutputButNeverForInput(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	o := r.lane.stream.preparer.output
	full := 2 * o.buffers.Max()
	o.buffers.Force(full)
	require.Positive(t, o.allowance(0), "only a rewrite can free the input")
	o.buffers.Return(full)
	o.rewritten.Force(full)
	require.Zero(t, o.allowance(0), "the output of other lanes fills the budget")
	o.rewritten.Return(full)
}
