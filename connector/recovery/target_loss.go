package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

var (
	// ErrTargetLost means that the target appears to have lost records. The cause can also be a broker with stale metadata.
	ErrTargetLost = errors.New("the target no longer has all records that it acknowledged")
	// ErrTargetRecreated means that the target topic has a new topic ID. It wraps ErrTargetLost.
	ErrTargetRecreated = fmt.Errorf("was recreated: %w", ErrTargetLost)
)

// AckedPosition holds the acknowledged source and target offsets of one partition.
type AckedPosition struct {
	Source, Target       route.Partition
	TargetID             route.TopicID
	SourceEnd, TargetEnd route.Offset // the offsets after the last acknowledged record
	Copied               bool         // the current lane has copied records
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

// Compare checks that the target still has the acknowledged records of each position. If records are missing, it yields
// the position with an error that wraps ErrTargetLost. If a position cannot be checked, it yields the position with a
// different error. Problems that are visible in the metadata are yielded first, before Compare waits for the partition
// leaders.
//
// The positions must be read before the call, so that a batch that is acknowledged in the meantime is not reported as
// lost.
func (c LossChecker) Compare(ctx context.Context, target *wire.Metadata, positions []AckedPosition) iter.Seq2[AckedPosition, error] {
	return func(yield func(AckedPosition, error) bool) {
		leaders := map[route.Partition]int32{}
		var listed []AckedPosition
		for _, p := range positions {
			if broker, err := c.leader(target.Topics[p.Target.Topic], p); err == nil {
				leaders[p.Target], listed = broker, append(listed, p)
			} else if !yield(p, err) {
				return
			}
		}
		ends, _ := c.Target.ListOffsets(ctx, leaders, wire.AtEnd, false) // each partition has its own error
		for _, p := range listed {
			var err error
			if end := ends[p.Target]; end.Err != nil {
				err = fmt.Errorf("target: list the log end offset of %s: %w", p.Target, end.Err)
			} else if end.Offset < p.TargetEnd {
				err = fmt.Errorf("target partition %s ends at offset %d instead of %d: %w", p.Target, end.Offset, p.TargetEnd, ErrTargetLost)
			}
			if err != nil && !yield(p, err) {
				return
			}
		}
	}
}

// leader returns the leader of a position's target partition, if the partition still exists in the same topic.
func (c LossChecker) leader(topic wire.TopicMetadata, p AckedPosition) (int32, error) {
	if p.TargetID.Differs(topic.ID) && !c.Replaced(topic.ID) {
		return 0, fmt.Errorf("target topic %s %w", p.Target.Topic, ErrTargetRecreated)
	}
	broker, err := topics.Leader(topic, p.Target)
	if status.IsHalt(err) && (topic.Err == nil || cluster.Classify(topic.Err) == cluster.NotFound) {
		return 0, fmt.Errorf("target topic %s: %w: %w", p.Target.Topic, cmp.Or(topic.Err, err), ErrTargetLost)
	}
	if err = cmp.Or(topic.Err, err); err != nil {
		return 0, fmt.Errorf("target topic %s: %w", p.Target.Topic, err)
	}
	return broker, nil
}

// Confirm verifies that the target still has all acknowledged records of the given partitions. Records that retention
// has deleted do not count as lost. Confirm returns nil only if the verification succeeds. All positions must belong to
// one source topic, and the caller passes the leaders of that topic's partitions.
func (c LossChecker) Confirm(ctx context.Context, positions []AckedPosition, sourceLeaders map[route.Partition]int32) error {
	if len(positions) == 0 {
		return nil
	}
	target, err := c.Target.Metadata(ctx, positions[0].Target.Topic)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	for _, err := range c.Compare(ctx, target, positions) {
		return err
	}
	leaders := map[route.Partition]int32{}
	for _, p := range positions {
		leaders[p.Target], _ = topics.Leader(target.Topics[p.Target.Topic], p.Target) // Compare has already checked that the leader exists
	}
	starts, _ := c.Target.ListOffsets(ctx, leaders, wire.AtStart, false) // each partition has its own error
	var emptied []AckedPosition
	for _, p := range positions {
		switch start := starts[p.Target]; {
		case start.Err != nil:
			return fmt.Errorf("target: list the log start offset of %s: %w", p.Target, start.Err)
		case start.Offset >= p.TargetEnd:
			emptied = append(emptied, p)
		}
	}
	return c.confirmExpired(ctx, emptied, sourceLeaders)
}

// retentionClockSkew is how far the clock of a target broker may be ahead of the worker's clock.
const retentionClockSkew = time.Minute

// confirmExpired handles target partitions that no longer have any acknowledged record. It verifies that retention has
// deleted the records.
//
// Retention and DeleteRecords both advance the log start offset and leave the log end offset unchanged, so Compare sees
// neither. The target's offsets do not show which of the two has happened. The source does: if it still has a copied
// record that is younger than the retention time, the target should have that record too.
func (c LossChecker) confirmExpired(ctx context.Context, emptied []AckedPosition, sourceLeaders map[route.Partition]int32) error {
	if len(emptied) == 0 || c.DropLoops { // with DropLoops, a record on the source may never have been copied
		return nil
	}
	// The usual case is an idle topic that is empty on both clusters. The retention configs are not needed for that
	// case.
	emptied, _, err := c.withRecordsSince(ctx, emptied, sourceLeaders, wire.AtStart)
	if err != nil || len(emptied) == 0 {
		return err
	}
	since, known, err := c.Topics.RetainedSince(ctx, emptied[0].Source.Topic, time.Now().Add(retentionClockSkew))
	if !known {
		return err
	}
	emptied, firsts, err := c.withRecordsSince(ctx, emptied, sourceLeaders, cmp.Or(since, wire.AtStart))
	if err != nil {
		return err
	}
	for _, p := range emptied {
		if err := c.confirmNotCopied(ctx, p, firsts[p.Source].Offset); err != nil {
			return err
		}
	}
	return nil
}

// withRecordsSince searches the already copied part of each source partition for a record at or after the given
// timestamp. It returns the partitions that have such a record, and the offset of the first such record in each
// partition.
func (c LossChecker) withRecordsSince(ctx context.Context, parts []AckedPosition, leaders map[route.Partition]int32, at int64) (
	[]AckedPosition, map[route.Partition]wire.ListedOffset, error,
) {
	firsts, err := c.Source.ListOffsets(ctx, leaders, at, false)
	for _, p := range parts {
		err = cmp.Or(err, firsts[p.Source].Err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("source: list offsets: %w", err)
	}
	return slices.DeleteFunc(parts, func(p AckedPosition) bool {
		first := firsts[p.Source].Offset
		return first < 0 || first >= p.SourceEnd
	}), firsts, nil
}

// confirmNotCopied reads the source log, starting at the given offset. It returns an error if it finds a record that
// was copied to the target. Transaction markers, aborted records and filtered records are not copied. After a first
// start or a reset, no record counts as copied until the target has acknowledged a batch.
func (c LossChecker) confirmNotCopied(ctx context.Context, p AckedPosition, from route.Offset) error {
	if !p.Copied {
		stored, err := c.Store.Load(ctx, []route.Partition{p.Source})
		if err != nil {
			return fmt.Errorf("load the checkpoint of %s: %w", p.Source, err)
		}
		if !stored[p.Source].Opened {
			return nil
		}
	}
	topic, err := c.Handler.Topic(p.Source.Topic)
	if err != nil {
		return err
	}
	log, err := logscan.Open(ctx, c.Source, p.Source, c.ReadCommitted)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	source := logscan.Source{Log: log, Records: topic.Records}
	first, _, err := source.First(ctx, from, p.SourceEnd)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if first < 0 {
		return nil
	}
	return fmt.Errorf("target partition %s has deleted all copied records, but the source retains %s from offset %d "+
		"(check the target's retention, then run %s): %w", p.Target, p.Source, first, route.ResetCommand(c.Route, p.Source, "earliest"), ErrTargetLost)
}
