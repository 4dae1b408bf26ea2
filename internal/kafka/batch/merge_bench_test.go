package batch

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// BenchmarkMerge merges batches of one record: two at a time as at a steady rate, and many as in a backlog.
func BenchmarkMerge(b *testing.B) {
	for _, codec := range codecs() {
		for _, n := range []int{2, 1000} {
			b.Run(fmt.Sprintf("%s/%d", codec, n), func(b *testing.B) {
				in := make([]Batch, n)
				for i := range in {
					in[i] = dense(route.Offset(i), codec, 1, 300).encode(b)
				}
				var w Rewriter
				for b.Loop() {
					_, err := w.Rewrite(in, Options{MaxBytes: 1 << 20})
					require.NoError(b, err)
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/batch")
			})
		}
	}
}
