package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

func (a *attempt) isNew(p *Partition) bool {
	_, stored := a.stored[p.Source]
	return !stored
}

func (a *attempt) newPartitions() []*Partition {
	return slices.DeleteFunc(slices.Clone(a.parts), func(p *Partition) bool { return !a.isNew(p) })
}

// newPartition is a partition without a checkpoint.
type newPartition struct {
	*Partition

	start, targetEnd route.Offset
	skips            bool   // route.start would skip records of the source partition
	committed        bool   // start is the committed offset of Config.StartGroup
	repeats          string // why the record at that committed offset may be on the target already, or ""
}

// storeFirstCheckpoints stores checkpoints for the partitions that have none, before any of their records is fetched.
// The start offset, the producer ID and the target's log end offset are thus decided only once.
//
// Otherwise a crash before the first commit would repeat the decision. With `start: latest`, the next owner would start at
// a later offset and skip the records in between. With another producer ID, it would store the first batches twice.
func (a *attempt) storeFirstCheckpoints(ctx context.Context) error {
	parts, err := a.locateNewPartitions(ctx)
	if err != nil || len(parts) == 0 {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(parts), func(p *newPartition) bool { return a.fullCopies[p.Source] != nil })
	if err := a.applyEarlierCopies(ctx, others); err != nil {
		return err
	}
	parts = a.stillNew(parts)

	var firsts []offsets.BeginRequest
	var written []route.Partition // the partitions whose target already has records
	for _, part := range parts {
		first := offsets.Checkpoint{
			Partition:     part.Source,
			SourceOffset:  part.start,
			TargetOffset:  part.targetEnd,
			ProducerStart: offsets.NewProducerStart(part.targetEnd),
			LeaderEpoch:   -1,
			SourceTopicID: a.pair.Source.ID,
			TargetTopicID: a.pair.Target.ID,
			Continuity:    a.firstContinuity(part),
			Writer:        a.cfg.Worker, Clean: true, // nothing has been sent yet
		}
		a.setMode(&first)
		if err = a.setFirstProducer(ctx, &first); err != nil {
			return err
		}
		if first, err = a.withPadding(ctx, first); err != nil {
			return err
		}
		firsts = append(firsts, offsets.BeginRequest{Old: a.fullCopies[part.Source], Next: first})
		othersExpected := a.pair.Mapping.Shared || a.cfg.DropLoops || a.pair.MergesTarget(part.Source)
		if part.targetEnd > 0 && !part.committed && !othersExpected {
			written = append(written, part.Source)
		}
	}

	if err := a.deps.Store.BeginAll(ctx, firsts); err != nil {
		return fmt.Errorf("store the initial checkpoints of topic %s: %w", a.pair.Mapping.Source, err)
	}
	for _, b := range firsts {
		a.stored[b.Next.Partition] = b.Next
	}
	a.reportGroupStart(parts)

	// Warn about possible duplicates. This route may have copied records earlier that the search did not find, for
	// example because retention has deleted them.
	if len(written) > 0 {
		a.deps.Events.Emit(events.Event{
			Type:     events.DuplicatesPossible,
			Severity: events.Warning,
			Topic:    a.pair.Mapping.Source,
			Message: "partitions are starting without a checkpoint on a non-empty target; " +
				"none of the target's records was found to come from this route",
			Reason: fmt.Sprintf("%d partitions, such as %s", len(written), written[0]),
		})
	}
	return nil
}

// applyEarlierCopies finds out what this route or an earlier mirror has copied of the partitions without a checkpoint. It
// moves their start offsets, or marks them as missing.
func (a *attempt) applyEarlierCopies(ctx context.Context, parts []*newPartition) error {
	var err error
	switch {
	case len(parts) == 0:
	case a.cfg.StartGroup != "":
		err = a.startAtGroup(ctx, parts)
	case a.cfg.StartAtTarget:
		err = a.findRepartitioned(ctx, parts)
	}
	if err != nil {
		return err
	}
	return a.findLostCheckpoints(ctx, a.stillNew(parts))
}

// stillNew returns the partitions that have neither failed nor been marked as missing.
func (a *attempt) stillNew(parts []*newPartition) []*newPartition {
	remaining := map[*Partition]bool{}
	for _, p := range a.newPartitions() {
		remaining[p] = true
	}
	return slices.DeleteFunc(slices.Clone(parts), func(p *newPartition) bool { return !remaining[p.Partition] })
}

// locateNewPartitions finds the start offsets of the new partitions and the log end offsets of their target partitions.
// It succeeds for all partitions or for none. A partial result would be harmful: once one partition has a checkpoint,
// the others look like partitions that were added later (see startOffsets). They would then start at a different
// position.
func (a *attempt) locateNewPartitions(ctx context.Context) (located []*newPartition, err error) {
	parts := a.newPartitions()
	if len(parts) == 0 {
		return nil, nil
	}
	sources := map[route.Partition]int32{}
	targets := map[route.Partition]int32{}
	for _, p := range parts {
		to := a.pair.TargetOf(p.Source)
		if sources[p.Source], err = topics.Leader(a.pair.Source, p.Source); err != nil {
			return nil, fmt.Errorf("source: %w", err)
		}
		if targets[to], err = topics.Leader(a.pair.Target, to); err != nil {
			return nil, fmt.Errorf("target: %w", err)
		}
	}

	r, err := a.deps.Store.Route(ctx)
	if err != nil {
		return nil, offsets.WrapError("load route", err)
	}
	var initial int32 // the number of partitions to which Config.StartAt applies
	if a.cfg.StartAt != wire.AtStart && len(a.fullCopies) == 0 {
		if initial, err = offsets.FirstPartitions(ctx, a.deps.Store, r, a.pair.Mapping.Source); err != nil {
			return nil, offsets.WrapError("load the result of the first topic discovery", err)
		}
	}
	starts, err := a.startOffsets(ctx, r, initial, sources)
	if err != nil {
		return nil, err
	}

	ends, err := a.deps.Target.ListOffsets(ctx, targets, wire.AtEnd, false)
	if err != nil {
		return nil, fmt.Errorf("target: %w", err)
	}
	for _, p := range parts {
		start := starts[p.Source]
		end := ends[a.pair.TargetOf(p.Source)]
		if err := errors.Join(start.Err, end.Err); err != nil {
			return nil, fmt.Errorf("find the start offset of %s (the new partitions of a topic start together): %w",
				p.Source, err)
		}
		skips := p.Source.Partition < initial && start.Offset > 0
		located = append(located, &newPartition{Partition: p, start: start.Offset, targetEnd: end.Offset, skips: skips})
	}
	return located, nil
}

// startOffsets lists the start offsets of new partitions. Config.StartAt applies only to the partitions that exist when
// the route first runs. A partition that appears later starts at its first record, or that record would be lost.
func (a *attempt) startOffsets(
	ctx context.Context, r offsets.Route, initial int32, leaders map[route.Partition]int32,
) (listed, error) {
	if !r.Discovered { // the initial topic list is not stored, so look for a checkpoint of this topic instead
		stored, err := a.deps.Store.Load(ctx, a.allSourcePartitions())
		if err != nil && !errors.Is(err, offsets.ErrMissing) {
			return nil, offsets.WrapError("load checkpoints", err)
		}
		if err != nil || len(stored) > 0 { // the topic has grown
			initial = 0
		}
	}
	first := maps.Clone(leaders)
	later := maps.Clone(leaders)
	maps.DeleteFunc(first, func(p route.Partition, _ int32) bool { return p.Partition >= initial })
	maps.DeleteFunc(later, func(p route.Partition, _ int32) bool { return p.Partition < initial })
	found, err := offsetsAt(ctx, a.deps.Source.ListOffsets, first, a.cfg.StartAt, a.cfg.ReadCommitted)
	if err != nil {
		return nil, err
	}
	rest, err := a.earliestOffsets(ctx, later)
	maps.Copy(found, rest)
	return found, err
}

// earliestOffsets lists the start offsets of new partitions that are copied in full.
//
// A partition that existed when the copy of its topic began starts at its log start offset, because earlier deletions are
// no loss. A partition that was added since then starts at offset 0. If the source has already deleted records, the lane
// gets OFFSET_OUT_OF_RANGE and applies route.on.truncated, as it does for the other partitions of the topic.
func (a *attempt) earliestOffsets(ctx context.Context, leaders map[route.Partition]int32) (listed, error) {
	starts, err := offsetsAt(ctx, a.deps.Source.ListOffsets, leaders, wire.AtStart, a.cfg.ReadCommitted)
	if err != nil {
		return nil, err
	}

	originalCount := sync.OnceValues(func() (int32, error) { return a.originalPartitionCount(ctx) })
	for p, start := range starts {
		if start.Offset <= 0 {
			continue
		}
		count, err := originalCount()
		if err != nil {
			return nil, err
		}
		if p.Partition >= count {
			start.Offset = 0
			starts[p] = start
		}
	}
	return starts, nil
}

// originalPartitionCount returns how many partitions the source topic had when its copy began. A checkpoint alone does not
// show that the topic has grown, because the partitions of a first start can start at different times on different workers.
func (a *attempt) originalPartitionCount(ctx context.Context) (int32, error) {
	all := a.allSourcePartitions()
	stored, _, err := a.loadReadable(ctx, all) // an unreadable checkpoint halts only its own partition
	count := int32(len(all))
	for _, checkpoint := range stored {
		if earlier := checkpoint.Continuity.Partitions; earlier > 0 {
			count = min(count, earlier)
		}
	}
	return count, err
}

// allSourcePartitions lists all partitions of the source topic, including those of other workers.
func (a *attempt) allSourcePartitions() []route.Partition {
	all := make([]route.Partition, len(a.pair.Source.Partitions))
	for i := range all {
		all[i] = route.Partition{Topic: a.pair.Mapping.Source, Partition: a.pair.Source.Partitions[i].Partition}
	}
	return all
}

// setFirstProducer chooses the producer ID and epoch of a first checkpoint. The seed of a rebuild has an epoch that fences
// the workers of the deleted target topic. A partition that is not empty may have a fence marker for that producer ID.
func (a *attempt) setFirstProducer(ctx context.Context, first *offsets.Checkpoint) (err error) {
	seed := a.fullCopies[first.Partition]
	if seed != nil {
		first.Owners = seed.Owners
	}

	rebuilt := seed != nil && seed.ProducerEpoch > 0 && !a.cfg.AtLeastOnce
	if rebuilt {
		// The rebuild left the partition empty, so it has no copies of an earlier mirror. The leader must search all of it.
		first.ProducerStart = offsets.ProducerStart{}
	}
	if rebuilt && first.TargetOffset == 0 && !a.pair.MergesTarget(first.Partition) {
		first.ProducerEpoch = seed.ProducerEpoch
		first.ProducerStart.ProducerEpoch = seed.ProducerEpoch
		if seed.HasProducerID() {
			first.ProducerID = seed.ProducerID
			return nil
		}
	}
	first.ProducerID, err = a.firstProducerID(ctx, first.Partition, first.TargetOffset)
	return err
}

// firstProducerID returns the producer ID for a new partition. targetEnd is the log end offset of the target partition.
//
// The route's shared producer ID is used only for a target partition that was never written to. Any other partition may
// still have producer state for that ID, from before a checkpoint was deleted. The broker would then reject sequence 0
// forever, or drop a new batch as a duplicate.
func (a *attempt) firstProducerID(ctx context.Context, p route.Partition, targetEnd route.Offset) (int64, error) {
	switch {
	case a.cfg.AtLeastOnce:
		return noProducerID, nil
	case a.pair.MergesTarget(p): // a target partition tracks only one sequence for each producer ID
		return a.allocateProducerID(ctx)
	case targetEnd == 0: // the broker tracks each partition's sequence separately, so partitions can share one ID
		r, err := a.ProducerID(ctx)
		return r.ProducerID, err
	case a.topicProducerID == nil: // all partitions of this topic that start together share one new producer ID
		id, err := a.allocateProducerID(ctx)
		if err != nil {
			return id, err
		}
		a.topicProducerID = &id
	}
	return *a.topicProducerID, nil
}

// allocateProducerID returns an unused producer ID.
func (a *attempt) allocateProducerID(ctx context.Context) (int64, error) {
	a.result.NewProducerID = true
	return a.initProducerID(ctx)
}

// initProducerID requests a producer ID. It returns a *status.HaltError if the target does not allow idempotent producers.
func (r *Resolver) initProducerID(ctx context.Context) (int64, error) {
	id, _, err := r.deps.Target.InitProducerID(ctx)
	if errors.Is(err, wire.ErrUnsupported) || denied(err) || errclass.Of(err) == errclass.Invalid {
		return id, status.ConfigurationInvalid.Haltf("target: exactly-once delivery needs an idempotent producer: %w; %s",
			err, route.AtLeastOnceHint)
	}
	return id, wrap("target: allocate a producer ID", err)
}

// ProducerID returns the stored route with its producer ID. The first worker that needs the ID allocates it, and all
// workers share it. With at-least-once delivery, no ID is allocated.
func (r *Resolver) ProducerID(ctx context.Context) (offsets.Route, error) {
	for {
		stored, err := r.deps.Store.Route(ctx)
		if err != nil {
			return stored, offsets.WrapError("load route", err)
		}
		if stored.ProducerID >= 0 || r.cfg.AtLeastOnce {
			return stored, nil
		}
		if stored.ProducerID, err = r.initProducerID(ctx); err != nil {
			return stored, err
		}
		if err := r.deps.Store.SaveRoute(ctx, stored); err != nil && !errors.Is(err, offsets.ErrConflict) {
			return stored, fmt.Errorf("store producer ID: %w", err)
		}
	}
}
