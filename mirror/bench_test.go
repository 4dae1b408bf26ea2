package mirror

import (
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// BenchmarkSendAndAcknowledge measures the cost of taking one batch from a lane and acknowledging it. That path must
// not allocate.
func BenchmarkSendAndAcknowledge(b *testing.B) {
	r := newRig(b, firstAt(0), Plan{IDExpiration: 24 * time.Hour, RecheckAfter: time.Minute})
	r.confirmFirst()
	l, data := r.lane, batchSpec{numbers: []int{0}}.bytes()
	b.ReportAllocs()
	for next := route.Offset(2); b.Loop(); next++ {
		l.out.queue.push(entry{batch: data, first: next, next: next + 1, seq: int32(next), records: 1, sourceRecords: 1, fetched: r.clock})
		l.mem.held += int64(len(data))
		l.Next()
		l.Take()
		l.HandleResponse(next, nil)
	}
}
