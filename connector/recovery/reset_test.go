package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A reset to the target's last record must not resume after records that were written after a loss. It must still resume
// after the records that follow an outdated checkpoint.
func TestStrayRecordsDifferFromAnOutdatedCheckpoint(t *testing.T) {
	t.Parallel()
	const id = 7
	last := func(id int64, epoch int16, sequence int32, offset route.Offset) logscan.Tail {
		return logscan.Tail{Found: true, ProducerID: id, ProducerEpoch: epoch, Sequence: sequence, Offset: offset}
	}
	for name, row := range map[string]struct {
		id        int64
		tail      logscan.Tail
		resume    route.Offset
		recreated bool
		want      int64
	}{
		"nothing is lost":                  {id: id, tail: last(id, 2, 49, 99), resume: 200},
		"the end of the log is lost":       {id: id, tail: last(id, 2, 39, 89), resume: 190},
		"the checkpoint is outdated":       {id: id, tail: last(id, 2, 59, 109), resume: 210},
		"a later epoch has copied it anew": {id: id, tail: last(id, 3, 59, 59), resume: 60, recreated: true},
		"another producer":                 {id: id, tail: last(8, 2, 59, 9), resume: 210, recreated: true},
		"a batch in a recreated topic":     {id: id, tail: last(id, 2, 59, 9), resume: 210, want: 10},
		"a batch after a sequence jump":    {id: id, tail: last(id, 2, 59, 104), resume: 210, want: 10},
		"at least once, outdated":          {id: -1, tail: last(-1, -1, -1, 109), resume: 210},
		"at least once, end is lost":       {id: -1, tail: last(-1, -1, -1, 89), resume: 190},
		"at least once, recreated":         {id: -1, tail: last(-1, -1, -1, 9), resume: 210, want: 10},
		"at least once, many batches":      {id: -1, tail: last(-1, -1, -1, 149), resume: 350, recreated: true, want: 150},
	} {
		d := decision{at: offsets.Checkpoint{SourceOffset: 200, TargetOffset: 100, Sequence: 50, ProducerID: row.id, ProducerEpoch: 2}}
		require.Equal(t, row.want, d.strayRecords(searchResult{tail: row.tail, resume: row.resume}, row.recreated), name)
	}
}
