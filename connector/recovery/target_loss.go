package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

var (
	// ErrTargetLost means that the target appears to have lost records. The cause can also be a broker with stale
	// metadata.
	ErrTargetLost = errors.New("the target no longer has all records that it acknowledged")
	// ErrTargetRecreated means that the target topic has a new topic ID. It wraps ErrTargetLost.
	ErrTargetRecreated = fmt.Errorf("was recreated: %w", ErrTargetLost)
	// ErrTargetEmptied means that the target's log starts after the last acknowledged record, and that retention does not
	// explain it. The end of the log is intact, so the partition can continue.
	ErrTargetEmptied = errors.New("has deleted all copied records")
)

// AckedPosition holds the acknowledged source and target offsets of one partition.
type AckedPosition struct {
	Source, Target       route.Partition
	TargetID             route.TopicID
	SourceEnd, TargetEnd route.Offset // the offsets after the last acknowledged record
	SourceStart          route.Offset // the last known log start offset, or -1
	Copied               bool         // the current lane has copied records
	// Expired is true if retention is known to have deleted all records before TargetEnd. Compare sets it. A caller that
	// passes it back saves the requests that would prove it again.
	Expired bool
}

// LossChecker checks that the target still has the records that it acknowledged. An idle partition sends no request that
// could show a deleted, recreated or truncated target topic. A LossChecker keeps no state.
type LossChecker struct {
	Route          string // the name of the route, for the commands that errors suggest
	Source, Target *wire.Client
	Store          offsets.Store
	Handler        *handler.Handler
	Topics         *topics.Manager
	// Replaced reports whether a topic ID belongs to a topic that has since been recreated.
	Replaced      func(route.TopicID) bool
	ReadCommitted bool
	DropLoops     bool // the route skips source batches that another route has copied there
}

// Compare checks that the target still has the acknowledged records of each position, and yields each position once. If
// records are missing, the error wraps ErrTargetLost or ErrTargetEmptied. Any other error means that the position could
// not be checked. Problems that are visible in the metadata are yielded first, before Compare waits for the partition
// leaders.
//
// The positions must be read before the call, so that a batch that is acknowledged in the meantime is not reported as
// lost.
func (c LossChecker) Compare(
	ctx context.Context, target *wire.Metadata, positions []AckedPosition,
) iter.Seq2[AckedPosition, error] {
	return func(yield func(AckedPosition, error) bool) {
		leaders := map[route.Partition]int32{}
		var listed []AckedPosition
		for _, p := range positions {
			if broker, err := c.leader(target.Topics[p.Target.Topic], p); err == nil {
				leaders[p.Target] = broker
				listed = append(listed, p)
			} else if !yield(p, err) {
				return
			}
		}
		ends, _ := c.Target.ListOffsets(ctx, leaders, wire.AtEnd, false) // each partition has its own error
		var intact []AckedPosition
		for _, p := range listed {
			var err error
			switch end := ends[p.Target]; {
			case end.Err != nil:
				err = fmt.Errorf("target: list the log end offset of %s: %w", p.Target, end.Err)
			case end.Offset < p.TargetEnd:
				err = fmt.Errorf("target partition %s ends at offset %d instead of %d: %w",
					p.Target, end.Offset, p.TargetEnd, ErrTargetLost)
			case p.shouldHaveRecords() && !c.DropLoops: // with DropLoops, a record on the source may never have been copied
				intact = append(intact, p)
				continue
			}
			if !yield(p, err) {
				return
			}
		}
		c.compareStarts(ctx, intact, leaders, yield)
	}
}

// shouldHaveRecords reports whether the source may still have a record that was copied. It is false for the usual idle
// partition, which is empty on both clusters.
func (p AckedPosition) shouldHaveRecords() bool {
	return p.TargetEnd > 0 && p.SourceStart < p.SourceEnd && !p.Expired
}

// leader returns the leader of a position's target partition, if the partition still exists in the same topic.
func (c LossChecker) leader(topic wire.TopicMetadata, p AckedPosition) (int32, error) {
	if p.TargetID.Differs(topic.ID) && !c.Replaced(topic.ID) {
		return 0, fmt.Errorf("target topic %s %w", p.Target.Topic, ErrTargetRecreated)
	}
	broker, err := topics.Leader(topic, p.Target)
	missing := status.IsHalt(err) && (topic.Err == nil || errclass.Of(topic.Err) == errclass.NotFound)
	if topic.Err != nil { // the topic's error explains why the partition has no leader
		err = topic.Err
	}
	if missing {
		return 0, fmt.Errorf("target topic %s: %w: %w", p.Target.Topic, err, ErrTargetLost)
	}
	if err != nil {
		return 0, fmt.Errorf("target topic %s: %w", p.Target.Topic, err)
	}
	return broker, nil
}

// compareStarts is the part of Compare that finds the target partitions without any acknowledged record. A partition
// that has lost only some records is not reported, because the two clusters never delete their segments at the same time.
func (c LossChecker) compareStarts(
	ctx context.Context, positions []AckedPosition, all map[route.Partition]int32, yield func(AckedPosition, error) bool,
) {
	leaders := map[route.Partition]int32{}
	emptied := map[string][]AckedPosition{}
	for _, p := range positions {
		leaders[p.Target] = all[p.Target]
	}

	starts, _ := c.Target.ListOffsets(ctx, leaders, wire.AtStart, false) // each partition has its own error
	for _, p := range positions {
		var err error
		if start := starts[p.Target]; start.Err != nil {
			err = fmt.Errorf("target: list the log start offset of %s: %w", p.Target, start.Err)
		} else if start.Offset >= p.TargetEnd {
			emptied[p.Source.Topic] = append(emptied[p.Source.Topic], p)
			continue
		}
		if !yield(p, err) {
			return
		}
	}

	for topic, parts := range emptied {
		firsts, failure := c.firstUnexpired(ctx, topic)
		for _, p := range parts {
			first, listed := firsts[p.Source]
			err := cmp.Or(failure, first.Err)
			if err != nil {
				err = fmt.Errorf("source: find the oldest retained record of %s: %w", p.Source, err)
			} else if listed && first.Offset >= 0 && first.Offset < p.SourceEnd {
				err = c.confirmNotCopied(ctx, p, first.Offset)
			}
			p.Expired = err == nil
			if !yield(p, err) {
				return
			}
		}
	}
}

// retentionClockSkew is how far the clock of a target broker may be ahead of the worker's clock.
const retentionClockSkew = time.Minute

// firstUnexpired returns the first offset of each source partition that the target's retention must keep. The result is
// empty if the target may delete all records.
//
// Retention and DeleteRecords both advance the log start offset, so the target's offsets do not show which of the two has
// happened. The source does: if it still has a copied record that is younger than the retention time, the target should
// have that record too. An older record does not count, because the target may delete it before the source does.
func (c LossChecker) firstUnexpired(ctx context.Context, topic string) (map[route.Partition]wire.ListedOffset, error) {
	since, known, err := c.Topics.RetainedSince(ctx, topic, time.Now().Add(retentionClockSkew))
	if !known {
		return nil, err
	}
	source, err := c.Source.Metadata(ctx, topic)
	if err != nil {
		return nil, err
	}
	err = source.Topics[topic].Err
	if err != nil {
		return nil, err
	}
	return c.Source.ListOffsets(ctx, source.Leaders([]string{topic}), cmp.Or(since, wire.AtStart), false)
}

// confirmNotCopied reads the source log, starting at the given offset. It returns an error if it finds a record that
// was copied to the target. Transaction markers, aborted records and filtered records are not copied. After a first
// start or a reset, no record counts as copied until the target has acknowledged a batch.
func (c LossChecker) confirmNotCopied(ctx context.Context, position AckedPosition, from route.Offset) error {
	if !position.Copied {
		stored, err := c.Store.Load(ctx, []route.Partition{position.Source})
		if err != nil {
			return fmt.Errorf("load the checkpoint of %s: %w", position.Source, err)
		}
		if !stored[position.Source].Opened {
			return nil
		}
	}
	topic, err := c.Handler.Topic(position.Source.Topic)
	if err != nil {
		return err
	}

	log, err := logscan.Open(ctx, c.Source, position.Source, c.ReadCommitted)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	source := logscan.Source{Log: log, Records: topic.Records}
	first, _, err := source.First(ctx, from, position.SourceEnd)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if first < 0 {
		return nil
	}
	return fmt.Errorf("target partition %s %w, but the source retains %s from offset %d (check the target's retention, then run %s)",
		position.Target, ErrTargetEmptied, position.Source, first, route.ResetCommand(c.Route, position.Source, "earliest"))
}
