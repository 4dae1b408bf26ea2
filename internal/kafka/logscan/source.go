package logscan

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Source reads the records of a source partition in the form in which they are mirrored.
type Source struct {
	Log

	// Records filters and transforms each record like the route's handler. If it is nil, all records are forwarded
	// unchanged.
	Records func(*batch.Record) (batch.Verdict, error)
}

// forwarded calls visit for each batch in the offset range, and passes the batch's number of mirrored records. It skips
// batches without mirrored records.
func (s *Source) forwarded(
	ctx context.Context, from, to route.Offset, visit func(b batch.Batch, n int64) (more bool, err error),
) error {
	return s.Each(ctx, from, to, func(b batch.Batch) (bool, error) {
		var n int64
		if s.Records == nil && b.Dense() {
			n = int64(min(to, b.NextOffset()) - max(from, b.BaseOffset()))
		} else if err := s.decode(b, func(r *batch.Record) {
			if r.Offset >= from && r.Offset < to {
				n++
			}
		}); err != nil {
			return false, err
		}
		if n <= 0 {
			return true, nil
		}
		return visit(b, n)
	})
}

// nth returns the offset and the digest of mirrored record number n in a batch. Records before the given offset are not
// counted, and the first counted record has number 0.
func (s *Source) nth(b batch.Batch, from route.Offset, n int64) (at route.Offset, digest uint64, err error) {
	err = s.decode(b, func(r *batch.Record) {
		if r.Offset < from {
			return
		}
		if n == 0 {
			at = r.Offset
			digest = r.Digest()
		}
		n--
	})
	return at, digest, err
}

// decode calls visit for each forwarded record of a batch, after applying s.Records.
func (s *Source) decode(b batch.Batch, visit func(*batch.Record)) error {
	return batch.Each(b, func(r *batch.Record) error {
		if s.Records != nil {
			at := r.Offset
			verdict, err := s.Records(r)
			if err != nil {
				return fmt.Errorf("handler failed on the record at offset %d: %w", at, err)
			}
			if verdict == batch.Drop {
				return nil
			}
		}
		visit(r)
		return nil
	})
}

// EachRecord calls visit for each mirrored record in the offset range [from, to), until visit returns false. A record has
// the timestamp that a consumer sees. whole is false if compaction or retention has removed records from the scanned
// range.
func (s *Source) EachRecord(
	ctx context.Context, from, to route.Offset, visit func(*batch.Record) (more bool),
) (whole bool, err error) {
	more := true
	return s.walk(ctx, from, to, func(b batch.Batch) (bool, error) {
		err := s.decode(b, func(r *batch.Record) {
			if b.AppendTime() {
				r.Timestamp = b.MaxTimestamp()
			}
			if more && r.Offset >= max(from, s.Start) && r.Offset < to {
				more = visit(r)
			}
		})
		return more, err
	})
}

// Count returns the number of records in the offset range [from, to) that are mirrored to the target.
func (s *Source) Count(ctx context.Context, from, to route.Offset) (n int64, err error) {
	err = s.forwarded(ctx, from, to, func(_ batch.Batch, some int64) (bool, error) {
		n += some
		return true, nil
	})
	return n, err
}

// First returns the offset and the digest of the first forwarded record in [from, to). The offset is NoOffset if there
// is none.
func (s *Source) First(ctx context.Context, from, to route.Offset) (at route.Offset, digest uint64, err error) {
	at = route.NoOffset
	err = s.forwarded(ctx, from, to, func(b batch.Batch, _ int64) (bool, error) {
		at, digest, err = s.nth(b, from, 0)
		return false, err
	})
	return at, digest, err
}

// Unique returns the offset of the only mirrored record with a digest in the wanted batches of a range. It returns
// NoOffset if there are none or several.
func (s *Source) Unique(ctx context.Context, in Range, digest uint64, wanted func(batch.Batch) bool) (route.Offset, error) {
	var matches []route.Offset
	err := s.Each(ctx, in.From, in.To, func(b batch.Batch) (bool, error) {
		if !wanted(b) {
			return true, nil
		}
		err := s.decode(b, func(r *batch.Record) {
			if r.Offset >= in.From && r.Offset < in.To && r.Digest() == digest {
				matches = append(matches, r.Offset)
			}
		})
		return len(matches) < 2, err
	})
	if err != nil || len(matches) != 1 {
		return route.NoOffset, err
	}
	return matches[0], nil
}

// Back is the result of [Source.Back].
type Back struct {
	First  route.Offset // offset of the first of the n records; equals the end argument if n is 0
	Before uint64       // digest of the forwarded record before First; 0 if there is none
}

// Back finds the last count mirrored records before the given end offset. It returns the offset of the first of these
// records, or the log start offset if the log has no other record before them.
func (s *Source) Back(ctx context.Context, end route.Offset, count int64) (Back, error) {
	if s.End < end {
		return Back{}, fmt.Errorf("%s ends at offset %d, before the expected offset %d", s.partition, s.End, end) //nolint:err113 // never matched
	}
	var have int64
	from := end
	for have <= count {
		if from <= s.Start {
			return Back{First: s.Start}, nil
		}
		to := from
		from = max(s.Start, end-max(route.Offset(count+1), 2*(end-to)))
		more, err := s.Count(ctx, from, to)
		if err != nil {
			return Back{}, err
		}
		have += more
	}

	back := Back{First: end}
	skip := have - count - 1
	err := s.forwarded(ctx, from, end, func(in batch.Batch, some int64) (more bool, err error) {
		if skip >= 0 && skip < some {
			if _, back.Before, err = s.nth(in, from, skip); err != nil {
				return false, err
			}
		}
		if skip+1 >= some {
			skip -= some
			return true, nil
		}
		back.First, _, err = s.nth(in, from, skip+1)
		return false, err
	})
	return back, err
}
