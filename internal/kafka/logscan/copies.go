package logscan

import (
	"bytes"
	"context"
	"math"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// CopySearch finds out which records of one log are also in another log. It uses only the contents of the two logs, so
// the result does not depend on how the records got there, or on what has been removed from either log since.
//
// A copy has the same key, value, headers and timestamp. Each record of Other counts as the copy of at most one record.
//
// The search keeps a window of each log in memory, and relies on copies being in about the same order as their originals.
// It can therefore miss a copy, for example if both logs have more than a window of other records at the same place. It
// never reports a copy that does not exist, unless two 64-bit hashes collide.
type CopySearch struct {
	Log, Other Log
	// AddedHeaders are the headers that the mirror appends to its copies. They are ignored at the end of a record.
	AddedHeaders []batch.Header
	// ExpiredBefore is a timestamp in milliseconds. An older record has no copy, because Other is about to delete it.
	ExpiredBefore int64
	// Transform, if set, is what the mirror applies to a record of Other before it writes the record to Log.
	Transform func(*batch.Record) (batch.Verdict, error)
	// Dispensable, if set, selects the records of Log that need no copy. It may change the record.
	Dispensable func(*batch.Record) bool
	// Indispensable, if set, selects the batches of Log to which Dispensable does not apply.
	Indispensable func(batch.Batch) bool
	// AnyTimestamp limits the search to the dispensable records, and accepts copies with any timestamp.
	AnyTimestamp bool
	// OnAppendTime, if set, is called for each batch of Other that has the timestamp type LogAppendTime.
	OnAppendTime func()
	// Window is the number of records of each log that are kept in memory. Each takes about 100 bytes.
	Window int
	// Progress, if set, is called with the number of records of each batch that is read from either log.
	Progress func(records int64)
}

// NoCopyNeeded replaces route.NoOffset for a record that CopySearch.Dispensable has selected.
const NoCopyNeeded route.Offset = -2

// Run calls visit for each record of Log, in order, with the offset of its copy in Other, or with route.NoOffset or
// NoCopyNeeded. It usually reads both logs once.
func (s CopySearch) Run(ctx context.Context, visit func(offset, copyOffset route.Offset)) error {
	own := &window{search: &s, log: s.Log, next: s.Log.Start}
	other := &window{search: &s, isOther: true, log: s.Other, next: s.Other.Start}
	var behind *window // the window that must advance until the two overlap again; nil if that is not known

	for {
		if err := own.fill(ctx); err != nil {
			return err
		}
		if len(own.records) == 0 {
			return nil
		}
		if err := other.fill(ctx); err != nil {
			return err
		}
		if s.visitPaired(own, other, visit) {
			behind = nil
			continue
		}

		var err error
		if behind, err = findBehind(ctx, own, other, behind); err != nil {
			return err
		}
		if behind == other {
			other.take(len(other.records))
			continue
		}
		for _, r := range own.take(len(own.records)) {
			r.report(route.NoOffset, visit)
		}
	}
}

// visitPaired advances both windows to the last record that they have in common, and reports whether there is one. The
// later records stay, because their partners may not have been read yet.
func (s *CopySearch) visitPaired(own, other *window, visit func(offset, copyOffset route.Offset)) bool {
	copies, ownPaired, otherPaired := pair(own.records, other.records)
	for i, r := range own.take(ownPaired) {
		if s.expires(r) {
			visit(r.offset, route.NoOffset)
		} else {
			r.report(copies[i], visit)
		}
	}
	other.take(otherPaired)
	return ownPaired > 0
}

// findBehind returns which of two windows without a common record must advance. known is the previous result, or nil.
func findBehind(ctx context.Context, own, other, known *window) (*window, error) {
	switch {
	case other.atEnd():
		return own, nil
	case known != nil:
		return known, nil
	}
	found, err := own.overlapsLater(ctx, other)
	if found {
		return own, err
	}
	return other, err
}

// expires is false for a record without a timestamp, whose retention depends on the age of its segment file.
func (s *CopySearch) expires(r hashedRecord) bool {
	return r.content.timestamp >= 0 && r.content.timestamp < s.ExpiredBefore
}

// content identifies a record without its offset.
type content struct {
	digest    uint64
	timestamp int64
}

type hashedRecord struct {
	offset      route.Offset
	content     content
	dispensable bool
}

func (r hashedRecord) report(copyOffset route.Offset, visit func(offset, copyOffset route.Offset)) {
	if copyOffset == route.NoOffset && r.dispensable {
		copyOffset = NoCopyNeeded
	}
	visit(r.offset, copyOffset)
}

// pair returns the offset of a copy for as many records as possible, and route.NoOffset for the rest. It also returns the
// length of each list up to its last paired record.
func pair(records, others []hashedRecord) (copies []route.Offset, paired, othersPaired int) {
	unpaired := make(map[content][]int, len(others)) // indexes of others
	for i, r := range others {
		unpaired[r.content] = append(unpaired[r.content], i)
	}

	copies = slices.Repeat([]route.Offset{route.NoOffset}, len(records))
	for i, r := range records {
		candidates := unpaired[r.content]
		if len(candidates) == 0 {
			continue
		}
		unpaired[r.content] = candidates[1:]
		copies[i] = others[candidates[0]].offset
		paired = i + 1
		othersPaired = max(othersPaired, candidates[0]+1)
	}
	return copies, paired, othersPaired
}

// window holds consecutive records of a log.
type window struct {
	search  *CopySearch
	log     Log
	isOther bool
	records []hashedRecord
	next    route.Offset // the first offset that has not been read
}

func (w *window) atEnd() bool { return w.next >= w.log.End }

// take removes the first n records and returns them.
func (w *window) take(n int) []hashedRecord {
	taken := w.records[:n]
	w.records = w.records[n:]
	return taken
}

// fill reads whole batches until the window is full or the log has ended.
func (w *window) fill(ctx context.Context) error {
	from := w.next
	if len(w.records) >= w.search.Window {
		return nil
	}
	w.next = w.log.End
	return w.log.Each(ctx, from, w.log.End, func(b batch.Batch) (bool, error) {
		if len(w.records) >= w.search.Window {
			w.next = b.BaseOffset()
			return false, nil
		}
		if w.search.Progress != nil {
			w.search.Progress(int64(b.Records()))
		}
		if w.isOther && b.AppendTime() && w.search.OnAppendTime != nil {
			w.search.OnAppendTime()
		}
		indispensable := !w.isOther && w.search.Indispensable != nil && w.search.Indispensable(b)
		return true, batch.Each(b, func(r *batch.Record) error {
			// A batch can have records before the log start offset, and no consumer can read those.
			if r.Offset >= from && r.Offset < w.log.End {
				w.records = append(w.records, w.hash(b, r, indispensable))
			}
			return nil
		})
	})
}

// hash may change the record.
func (w *window) hash(b batch.Batch, r *batch.Record, indispensable bool) hashedRecord {
	search := w.search
	hashed := hashedRecord{offset: r.Offset, content: search.contentOf(b, *r)}
	switch {
	case !w.isOther:
		hashed.dispensable = !indispensable && search.Dispensable != nil && search.Dispensable(r)
	case search.Transform != nil:
		if verdict, err := search.Transform(r); err == nil && verdict == batch.Changed {
			hashed.content = search.contentOf(b, *r)
		}
	}
	if search.AnyTimestamp && (w.isOther || hashed.dispensable) {
		hashed.content.timestamp = math.MinInt64
	}
	return hashed
}

// overlapsLater reports whether a record after this window has a copy in the other window.
func (w *window) overlapsLater(ctx context.Context, other *window) (bool, error) {
	ahead := &window{search: w.search, log: w.log, next: w.next}
	for !ahead.atEnd() {
		if err := ahead.fill(ctx); err != nil {
			return false, err
		}
		_, paired, _ := pair(ahead.take(len(ahead.records)), other.records)
		if paired > 0 {
			return true, nil
		}
	}
	return false, nil
}

func (s *CopySearch) contentOf(b batch.Batch, r batch.Record) content {
	// A record gets the headers again each time that it is copied in full after a rebuild.
	for endsWith(r.Headers, s.AddedHeaders) {
		r.Headers = r.Headers[:len(r.Headers)-len(s.AddedHeaders)]
	}
	if b.AppendTime() {
		r.Timestamp = b.MaxTimestamp()
	}
	return content{r.Digest(), r.Timestamp}
}

// endsWith is false for an empty suffix.
func endsWith(headers, suffix []batch.Header) bool {
	if len(suffix) == 0 || len(headers) < len(suffix) {
		return false
	}
	return slices.EqualFunc(headers[len(headers)-len(suffix):], suffix, func(a, b batch.Header) bool {
		return a.Key == b.Key && bytes.Equal(a.Value, b.Value)
	})
}
