// Package translate finds the target offset that corresponds to a source offset.
//
// The result comes from the offset map in the stored checkpoint, after the checkpoint has been compared with the target
// log. The source is not needed. If the source is reachable, the checkpoint is also compared with the source log, and a
// result that is not exact is refined by reading both logs.
//
// The refinement finds a source record on the target by its sequence number. The checkpoint has a known sequence
// number, so it needs only the number of records between the source record and the checkpoint. That number is first
// estimated as the difference of the two source offsets, which is exact for a log without gaps. If the estimate is
// wrong, the source log is read and its records are counted. The result is verified by comparing the two records.
package translate

import (
	"context"
	"errors"
	"fmt"
	"time"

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
	Reason string // why TargetOffset is unknown or not exact
}

// Translator translates the offsets of one route. It keeps no state.
type Translator struct {
	Handler        *handler.Handler
	Source, Target *wire.Client
	ReadCommitted  bool
	DropLoops      bool // the route skips source batches that another route has copied there
	// SourceTimeout is how long to wait for the source's metadata and log offsets before translating without the source.
	SourceTimeout time.Duration
}

// Translate translates an offset of the checkpoint's source partition to an offset of its target partition. If the
// offset cannot be translated, the result includes the reason. Errors come from the brokers.
func (t Translator) Translate(ctx context.Context, from offsets.Checkpoint, at route.Offset) (Translation, error) {
	target := route.Partition{Topic: t.Handler.TargetName(from.Partition.Topic), Partition: from.TargetPartition()}
	out := Translation{Source: from.Partition, Offset: at, Target: target, TargetOffset: route.NoOffset}
	err := t.fill(ctx, from, &out)
	if rejected, ok := errors.AsType[*untranslatableError](err); ok {
		out.Reason, err = rejected.why, nil
	}
	return out, err
}

// fill fills in the target offset, after it has checked that the checkpoint still describes the logs.
func (t Translator) fill(ctx context.Context, from offsets.Checkpoint, out *Translation) (err error) {
	if from.Foreign || from.SourceOffset < 0 {
		return untranslatable("no records of the partition have been copied yet")
	}
	l := lookup{from: from, dropsLoops: t.DropLoops}
	if l.source, err = t.openSource(ctx, from); err != nil {
		return err
	}
	l.target, err = logscan.Open(ctx, t.Target, out.Target, false)
	if err = checkOpened("target", out.Target, from.TargetTopicID, l.target, err); err != nil {
		return err
	}
	if l.confirmed, err = l.check(ctx); err != nil {
		return err
	}
	return l.find(ctx, out)
}

// openSource opens the source log. It returns nil if the source is unavailable.
func (t Translator) openSource(ctx context.Context, from offsets.Checkpoint) (*logscan.Source, error) {
	p := from.Partition
	topic, err := t.Handler.Topic(p.Topic)
	if err != nil {
		return nil, fmt.Errorf("translate an offset of %s: %w", p, err)
	}
	ctx, cancel := context.WithTimeout(ctx, t.SourceTimeout)
	defer cancel()
	log, err := logscan.Open(ctx, t.Source, p, t.ReadCommitted)
	if err != nil && !logscan.IsMissing(err) {
		return nil, nil //nolint:nilnil // the offset map does not need the source
	}
	return &logscan.Source{Log: log, Records: topic.Records}, checkOpened("source", p, from.SourceTopicID, log, err)
}

// lookup holds the state of one offset translation.
type lookup struct {
	from       offsets.Checkpoint
	source     *logscan.Source // nil if the source is unavailable
	target     logscan.Log
	dropsLoops bool
	confirmed  bool // the checkpoint is proven to belong to the current target log
}

// find sets the target offset.
func (l *lookup) find(ctx context.Context, out *Translation) error {
	mapped := l.from.Translate(out.Offset)
	if mapped.Precision == offsets.Unknown {
		return untranslatable("%s", mapped.Reason)
	}
	refinable := mapped.Reason == offsets.ReasonApproximate
	if mapped.Precision == offsets.Exact && !l.confirmed {
		refinable, mapped.Reason = true, "the target topic has no topic ID, and no mirrored record was found that proves that it was not recreated"
	}
	if refinable && l.source != nil && out.Offset >= l.source.Start {
		switch at, err := l.refine(ctx, out.Offset); {
		case err != nil:
			return err
		case at >= 0:
			mapped = offsets.Translation{Offset: at}
		}
	}
	if mapped.Offset < l.target.Start && mapped.Reason == "" {
		mapped.Reason = fmt.Sprintf("the target has deleted the record at offset %d; the result is its log start offset", mapped.Offset)
	}
	out.TargetOffset, out.Exact, out.Reason = max(mapped.Offset, l.target.Start), mapped.Reason == "", mapped.Reason
	return nil
}

// refine finds the exact target offset by reading both logs. It returns NoOffset if the record is not found, for
// example because it was copied in an earlier producer epoch.
func (l *lookup) refine(ctx context.Context, at route.Offset) (route.Offset, error) {
	if at >= l.from.SourceOffset || !l.from.Idempotent() {
		return route.NoOffset, nil
	}
	first, digest, err := l.source.First(ctx, at, l.from.SourceOffset)
	switch {
	case err != nil:
		return route.NoOffset, fmt.Errorf("source: %w", err)
	case first >= 0:
		return l.findBySequence(ctx, first, digest)
	case l.confirmed: // the source has no record between the offset and the checkpoint
		return l.from.TargetOffset, nil
	}
	return route.NoOffset, nil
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
