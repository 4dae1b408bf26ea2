package mirror

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// Returned records are counted once, although their batch is scanned and then rewritten. The records that a filter drops are
// not counted. Neither kind has a sequence number or counts as lag.
func TestReturnedRecordsAreCounted(t *testing.T) {
	t.Parallel()
	returned := func(r *batch.Record) bool { return r.Offset == 0 || r.Offset >= 4 }
	records := func(r *batch.Record) (batch.Verdict, error) {
		if returned(r) || r.Offset == 1 {
			return batch.Drop, nil
		}
		return batch.Keep, nil
	}
	r := newRig(t, firstAt(0), Plan{Records: records, Returned: returned})
	r.respond(fresh)
	r.feed(6, batchSpec{base: 0, numbers: []int{0, 1, 2, 3}}, batchSpec{base: 4, numbers: []int{4, 5}})
	r.take(0, 2, 3)
	r.ok(0)

	at := r.commit()
	require.EqualValues(t, 6, at.SourceOffset)
	require.EqualValues(t, 2, at.Sequence)
	require.Zero(t, r.lane.Status().LagRecords)
	require.NoError(t, testutil.GatherAndCompare(r.reg, strings.NewReader(`
# HELP causeway_returned_records_total Records that loops: drop has not copied, because they came from the target. Absent until the first one.
# TYPE causeway_returned_records_total counter
causeway_returned_records_total{route="@a@b@1",topic="t"} 3
`), "causeway_returned_records_total"))
}
