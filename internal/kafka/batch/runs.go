package batch

import "github.com/causeway-mirror/causeway/internal/route"

// Run is a range of records that have consecutive source offsets.
type Run struct {
	First   route.Offset
	Records int64
}

// runBytes is the size of a Run in memory.
const runBytes = 16

// Next returns the offset after the last record.
func (r Run) Next() route.Offset { return r.First + route.Offset(r.Records) }

// runsOf returns the source offsets of the records, or nil if they are consecutive.
func runsOf(marks []mark) []Run {
	if marks[len(marks)-1].offset-marks[0].offset == route.Offset(len(marks)-1) {
		return nil
	}
	count := 1
	for i := 1; i < len(marks); i++ {
		if marks[i].offset != marks[i-1].offset+1 {
			count++
		}
	}
	runs := append(make([]Run, 0, count), Run{First: marks[0].offset})
	for _, m := range marks {
		if m.offset != runs[len(runs)-1].Next() {
			runs = append(runs, Run{First: m.offset})
		}
		runs[len(runs)-1].Records++
	}
	return runs
}

// Last returns the source offset of the last record.
func (p Piece) Last() route.Offset {
	if n := len(p.Runs); n > 0 {
		return p.Runs[n-1].Next() - 1
	}
	return p.First + route.Offset(p.Batch.Records()) - 1
}
