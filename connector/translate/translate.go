// Package translate finds the target offset that corresponds to a source offset.
//
// A source record is found on the target by its sequence number. The checkpoint has a known sequence number, so the
// translation needs only the number of records between the source record and the checkpoint. That number is first
// estimated as the difference of the two source offsets, which is exact for a log without gaps. If the estimate is
// wrong, the source log is read and its records are counted. Each result is verified by comparing the source record
// with the target record. If both methods fail, for example for a record of an earlier producer epoch, the first equal
// record on the target is used.
package translate

import (
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Translation is the result of translating a consumer's source offset (Offset). It gives the target offset at which
// that consumer can resume.
type Translation struct {
	Source route.Partition
	Offset route.Offset // on the source
	Target route.Partition
	// TargetOffset is the offset at which the consumer resumes on the target. The consumer then misses no copied record
	// that it had not yet read on the source. TargetOffset is route.NoOffset if it is unknown.
	TargetOffset route.Offset
	// Exact is set if TargetOffset points exactly to the consumer's next record, which may not have been copied yet.
	// Otherwise TargetOffset may be too low, and the consumer may read some records again.
	Exact  bool
	Reason string // why TargetOffset is unknown
}

// Translator translates the offsets of one route. It keeps no state.
type Translator struct {
	Store          offsets.Store
	Handler        *handler.Handler
	Source, Target *wire.Client
	ReadCommitted  bool
	DropLoops      bool // the route skips source batches that another route has copied there
}

// Translate translates an offset of the source partition to an offset of the target partition. If the offset cannot be
// translated, the result includes the reason. Errors come from the brokers or the store.
func (t Translator) Translate(ctx context.Context, source, target route.Partition, at route.Offset) (Translation, error) {
	out := Translation{Source: source, Offset: at, Target: target, TargetOffset: route.NoOffset}
	err := t.fill(ctx, &out)
	if rejected, ok := errors.AsType[*untranslatableError](err); ok {
		out.Reason, err = rejected.why, nil
	}
	return out, err
}

// fill fills in the target offset, after it has checked that the checkpoint still describes both logs.
func (t Translator) fill(ctx context.Context, out *Translation) error {
	p := out.Source
	known, err := t.Store.Load(ctx, []route.Partition{p})
	if err != nil {
		return fmt.Errorf("load checkpoint: %w", err)
	}
	from, stored := known[p]
	if !stored || from.Foreign {
		return untranslatable("no records of the partition have been copied yet")
	}
	topic, err := t.Handler.Topic(p.Topic)
	if err != nil {
		return fmt.Errorf("translate an offset of %s: %w", p, err)
	}
	source, err := logscan.Open(ctx, t.Source, p, t.ReadCommitted)
	if err = checkOpened("source", p, from.SourceTopicID, source, err); err != nil {
		return err
	}
	target, err := logscan.Open(ctx, t.Target, out.Target, false)
	if err = checkOpened("target", out.Target, from.TargetTopicID, target, err); err != nil {
		return err
	}
	l := lookup{from: from, source: logscan.Source{Log: source, Records: topic.Records}, target: target, dropsLoops: t.DropLoops}
	if l.confirmed, err = l.check(ctx); err != nil {
		return err
	}
	return l.find(ctx, out)
}

// lookup holds the state of one offset translation.
type lookup struct {
	from       offsets.Checkpoint
	source     logscan.Source
	target     logscan.Log
	dropsLoops bool
	confirmed  bool // the checkpoint is proven to belong to the current target log
}

// find sets the target offset.
func (l *lookup) find(ctx context.Context, out *Translation) error {
	end := l.from.TargetOffset
	switch at := out.Offset; {
	case at >= l.from.SourceOffset:
		out.TargetOffset, out.Exact = end, l.confirmed && at == l.from.SourceOffset
		return nil
	case at < l.source.Start:
		return untranslatable("the source has deleted the record at the requested offset: its log start offset is %d", l.source.Start)
	}
	first, digest, err := l.source.First(ctx, out.Offset, l.from.SourceOffset)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if first < 0 { // the source has no record between the offset and the checkpoint
		out.TargetOffset, out.Exact = end, l.confirmed
		return nil
	}
	if out.TargetOffset, err = l.findBySequence(ctx, first, digest); err != nil || out.TargetOffset >= 0 {
		out.Exact = err == nil
		return err
	}
	if out.TargetOffset, err = l.target.FirstLike(ctx, l.from.ProducerID, digest); err != nil {
		return fmt.Errorf("target: %w", err)
	}
	if out.TargetOffset < 0 {
		return untranslatable("the target does not have the record at %d: it was skipped, copied with an earlier "+
			"producer ID, or deleted from the target", first)
	}
	return nil
}

// findBySequence finds a source record on the target by its sequence number. It returns NoOffset if the target has a
// different record at that sequence number.
func (l *lookup) findBySequence(ctx context.Context, first route.Offset, digest uint64) (route.Offset, error) {
	to, err := l.sentBefore(ctx, int64(l.from.SourceOffset-first), digest)
	if err != nil || to >= 0 {
		return to, err
	}
	n, err := l.source.Count(ctx, first, l.from.SourceOffset)
	if err != nil {
		return route.NoOffset, fmt.Errorf("source: %w", err)
	}
	return l.sentBefore(ctx, n, digest)
}

// maxDistance is the largest distance, in records, that sequence numbers can express, because they wrap around.
const maxDistance = 1 << 30

// sentBefore counts back n records from the checkpoint in the target log, and returns the offset of that record. It
// returns NoOffset if the record's hash differs from digest.
func (l *lookup) sentBefore(ctx context.Context, n int64, digest uint64) (route.Offset, error) {
	latest := l.from.TargetOffset - route.Offset(n)
	if n >= maxDistance || latest < l.target.Start {
		return route.NoOffset, nil
	}
	sent := logscan.Sent{ID: l.from.ProducerID, Epoch: l.from.ProducerEpoch, Sequence: offsets.Plus(l.from.Sequence, int32(-n))}
	at, found, err := l.target.Find(ctx, sent, latest)
	if err != nil {
		return route.NoOffset, fmt.Errorf("target: %w", err)
	}
	if found != digest {
		return route.NoOffset, nil
	}
	return at, nil
}
