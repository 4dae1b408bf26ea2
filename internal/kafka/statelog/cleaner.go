package statelog

import (
	"context"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// cleanerChecks is the number of consecutive checks that must find an overdue record. The log cleaner sleeps for
	// 15 s when it is idle, and may be busy with another topic.
	cleanerChecks  = 3
	recordOverhead = 128 // an upper bound for the slot, the header and the batch header of a record, in bytes
)

// cleanerCheck finds out whether the log cleaner works. It follows one record that a later record has replaced. The
// record is overdue when so many bytes have been appended since then that the log cleaner must have run. Unlike the size
// of the log (DescribeLogDirs), this needs no ACL on the cluster.
type cleanerCheck struct {
	replaced int64 // the offset of that record, or 0 if there is none; the record at offset 0 is never replaced
	appended int64 // the bytes that were appended since
	overdue  int   // how many checks have found the record although it was overdue
	checked  time.Time
	// live is an upper bound for the compacted part of the topic, in bytes. It never decreases, because deleted keys
	// stay in that part until the next compaction.
	live int64
}

func (c *cleanerCheck) noteReplaced(offset int64) {
	if c.replaced == 0 {
		c.replaced = offset
		c.appended = 0
	}
}

// checkCleaner fetches the replaced record if it is overdue, at most once in each Config.CleanerInterval.
func (r *reader) checkCleaner(ctx context.Context, conn *wire.Conn, fetch wire.SingleFetch) error {
	check := &r.cleaner
	if check.replaced == 0 || time.Since(check.checked) < r.cfg.CleanerInterval {
		return nil
	}
	var live int64
	r.mu.Lock()
	for key, one := range r.table.current {
		live += int64(len(key) + len(one.value) + recordOverhead)
	}
	settings := r.settings
	r.mu.Unlock()
	check.checked = time.Now()
	check.live = max(check.live, live)
	// The cleaner ignores the active segment, and waits until the other new segments reach min.cleanable.dirty.ratio. The
	// second segment is a margin for tombstones.
	if settings.segmentBytes == 0 || float64(check.appended) <= 2*settings.segmentBytes+float64(check.live)/(1-settings.dirtyRatio) {
		return nil
	}
	fetch.At = route.Offset(check.replaced)
	fetch.Bytes = 1
	p, buffer, err := conn.FetchOne(ctx, fetch)
	if err != nil {
		return unlessThrottled(err)
	}
	defer buffer.Release()
	found := false
	b, _, err := batch.Next(p.RecordBatches)
	if err != nil || eachRecord(&batch.Reader{}, b, func(k *batch.Record) { found = found || k.Offset == fetch.At }) != nil {
		return nil // the response is no evidence
	}
	var behind error
	check.overdue++
	if !found {
		check.replaced = 0
		check.overdue = 0
	} else if check.overdue >= cleanerChecks {
		behind = fmt.Errorf("%s: the record at offset %d was replaced, but is still there after %s bytes of later records",
			r, check.replaced, human.Count(check.appended))
	}
	r.update(func() { r.uncompacted = behind })
	return nil
}
