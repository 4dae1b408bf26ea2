package mirror

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The status reason must have everything that an operator needs: partitions, offset, size, limit and settings.
func TestOversizedBatchIsReportedWithItsSizeAndTheLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{MaxBatchBytes: 5000})
	r.confirmFirst()
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	size := len(r.take(2, 2))
	require.Less(t, size, 100)
	r.lane.HandleResponse(route.NoOffset, &route.PartitionError{Class: route.Rejected, Code: codeTooLarge, Err: errors.New("MESSAGE_TOO_LARGE: it is larger than it may be")}) //nolint:err113 // simulates the broker's error
	s := shown(r.lane)
	require.Equal(t, status.StateHalted, s.State)
	testkit.Golden(t, "testdata/too_large.txt", s.Reason+"\n")
}

func TestRejectedRecordIsReportedWithTheSettingToChange(t *testing.T) {
	t.Parallel()
	for code, wants := range map[string][]string{
		codeTooLarge:         {"max.message.bytes is 10;", "route.on.oversized"},
		codeBeyondSegment:    {"raise segment.bytes", "route.on.oversized"},
		codeInvalidTimestamp: {"1970-01-01T00:00:01Z", "message.timestamp.before.max.ms", "route.on.refused"},
		codeInvalidRecord:    {"cleanup.policy", "route.on.refused"},
	} {
		r := newRig(t, firstAt(5), Plan{MaxBatchBytes: 10})
		r.respond(fresh)
		r.feed(6, batchSpec{base: 5, numbers: []int{5}})
		r.take(0, 5)
		r.rejectRecord(code)
		r.requireHalted(status.CodeOfError(code, ""), code+": target partition u-0 rejected the record at offset 5 of source partition t-0")
		for _, want := range wants {
			r.requireHalted(status.CodeOfError(code, ""), want)
		}
	}
}
