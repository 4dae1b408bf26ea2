package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// With Config.StartGroup, a new partition starts where an earlier mirror has stopped. The group is read only for partitions
// without a checkpoint, so its offsets may expire or change afterwards.

// GroupReader reads a consumer group of the source. *groups.Client implements it.
type GroupReader interface {
	Position(ctx context.Context, group string) (groups.Position, error)
}

// groupValidity is how long the result of reading the group is reused. The response has the offsets of all topics, so
// the topics that start together share it.
const groupValidity = time.Second

// groupCache holds the latest result of reading Config.StartGroup.
type groupCache struct {
	mu       sync.Mutex
	position groups.Position
	err      error
	expires  time.Time
}

func (r *Resolver) readStartGroup(ctx context.Context) (groups.Position, error) {
	cache := &r.startGroup
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if !time.Now().Before(cache.expires) {
		cache.position, cache.err = r.deps.SourceGroups.Position(ctx, r.cfg.StartGroup)
		cache.expires = time.Now().Add(groupValidity)
	}
	return cache.position, wrap("source: route.start", cache.err)
}

// errGroupActive and errOpenTransaction are reasons why a partition does not yet continue the copy of another mirror.
var (
	errGroupActive     = errors.New("waiting until the previous mirror has stopped")
	errOpenTransaction = errors.New("waiting for an open transaction on the source to end")
)

// startAtGroup moves the start offsets of new partitions to the committed offsets of Config.StartGroup. It halts the
// partitions for which the group has no usable offset, unless they can be copied in full without a duplicate.
func (a *attempt) startAtGroup(ctx context.Context, parts []*newPartition) error {
	parts, initial, err := a.partitionsForGroup(ctx, parts)
	if err != nil || len(parts) == 0 {
		return err
	}
	group, err := a.readStartGroup(ctx)
	if err != nil {
		return err
	}
	if member, active := group.Reader(a.pair.Mapping.Source); active {
		return fmt.Errorf("%w: group %q of route.start still has a member on the source (client ID %q on host %s)",
			errGroupActive, a.cfg.StartGroup, member.ClientID, member.Host)
	}

	// The logs are listed after the group was read, so that a valid committed offset cannot exceed them.
	leaders := map[route.Partition]int32{}
	for _, p := range parts {
		if leaders[p.Source], err = topics.Leader(a.pair.Source, p.Source); err != nil {
			return fmt.Errorf("source: %w", err)
		}
	}
	logs := a.deps.Source.LogOffsets(ctx, leaders)

	var usable []*newPartition
	for _, p := range parts {
		// The offsets of a group expire after the migration, which must not halt a topic that is discovered later.
		if len(group.Offsets) == 0 && initial {
			a.haltAtGroup(p, "the group has no committed offsets on the source; check its name, and whether its offsets have expired")
		} else if a.useCommitted(p, group.Offsets, logs[p.Source]) {
			usable = append(usable, p)
		}
	}
	return a.compareWithEarlier(ctx, usable)
}

// partitionsForGroup returns the partitions whose start depends on the group. initial is true if route.start applies to
// the topic. A topic that is discovered later needs the group only if its target topic has earlier records, for example
// because topics move from the earlier mirror to this route one after the other.
func (a *attempt) partitionsForGroup(ctx context.Context, parts []*newPartition) (_ []*newPartition, initial bool, err error) {
	if parts, err = a.withoutAdded(ctx, parts); err != nil || len(parts) == 0 {
		return nil, false, err
	}
	r, err := a.deps.Store.Route(ctx)
	if err != nil {
		return nil, false, offsets.WrapError("load route", err)
	}
	count, err := offsets.FirstPartitions(ctx, a.deps.Store, r, a.pair.Mapping.Source)
	if err != nil {
		return nil, false, offsets.WrapError("load the result of the first topic discovery", err)
	}
	if count > 0 {
		return parts, true, nil
	}

	earlier, err := a.earlier()
	if err != nil || len(earlier.Ends) == 0 {
		return nil, false, err
	}
	return parts, false, nil
}

// useCommitted applies the committed offset of a partition, if it has one. It returns false if the partition cannot start.
//
// An offset below the log start offset is used as it is. The lane then gets OFFSET_OUT_OF_RANGE, and applies
// route.on.truncated to the records that neither mirror has copied.
func (a *attempt) useCommitted(p *newPartition, all groups.Offsets, log wire.LogOffsets) bool {
	committed, found := all[p.Source]
	switch {
	case log.Err != nil:
		a.exclude(p.Source, fmt.Errorf("source: list the offsets of %s: %w", p.Source, log.Err))
	case !found:
		return true
	case committed.Offset > log.End:
		a.haltAtGroup(p, fmt.Sprintf("the committed offset %d is beyond the log end offset %d; "+
			"the source has lost records, or the offset belongs to another cluster", committed.Offset, log.End))
	case committed.Offset > log.LastStable && a.cfg.ReadCommitted: // the earlier mirror has used read_uncommitted
		a.exclude(p.Source, fmt.Errorf("%w: it starts at offset %d, before the committed offset %d of group %q",
			errOpenTransaction, log.LastStable, committed.Offset, a.cfg.StartGroup))
	default:
		p.start = committed.Offset
		p.skips = committed.Offset > 0
		p.committed = true
		return true
	}
	return false
}

// compareWithEarlier searches the target topic for the records at which partitions would start. It returns errSearching
// until all searches have finished.
//
// A consumer commits only the partitions from which it has received records, so a missing offset is normal for a partition
// that was empty. But the offset may also have expired.
func (a *attempt) compareWithEarlier(ctx context.Context, parts []*newPartition) error {
	needed, err := a.needsEarlierSearch()
	if err != nil || !needed {
		return err
	}
	searches := make([]*search, len(parts))
	for i, p := range parts { // start all log searches first, so that they run concurrently
		searches[i] = a.startEarlierSearch(ctx, p)
	}

	var unfinished error
	for i, p := range parts {
		result, err := a.awaitSearch(ctx, searches[i])
		if denied(err) {
			result.evidence = "the records on the target cannot be compared: " + err.Error()
		} else if err != nil {
			unfinished = err
		}

		if p.committed {
			p.repeats = result.evidence
		} else if result.evidence != "" {
			a.haltAtGroup(p, "the group has no committed offset for the partition, and "+result.evidence)
		}
	}
	return unfinished
}

// haltAtGroup halts a partition until route.start or the group is corrected, or until a reset.
func (a *attempt) haltAtGroup(p *newPartition, reason string) {
	a.markMissing(p.Source, status.ConfigurationInvalid.Haltf(
		"%s cannot start at group %q of route.start: %s. Correct route.start, commit an offset to the group, or run %s",
		p.Source, a.cfg.StartGroup, reason, route.ResetCommand(a.cfg.Route, p.Source, "earliest|latest|OFFSET"),
	))
}

// reportGroupStart emits the events for the partitions that have got their first checkpoints.
func (a *attempt) reportGroupStart(started []*newPartition) {
	committed := slices.DeleteFunc(slices.Clone(started), func(p *newPartition) bool { return !p.committed })
	if len(committed) == 0 {
		return
	}
	a.deps.Events.Emit(events.Event{
		Type:     events.CheckpointOverridden,
		Severity: events.Info,
		Topic:    a.pair.Mapping.Source,
		Message:  "partitions are starting at the committed offsets of the group in route.start",
		Reason: fmt.Sprintf("group %q, %d partitions, such as %s at offset %d",
			a.cfg.StartGroup, len(committed), committed[0].Source, committed[0].start),
	})

	// A mirror that was killed has not committed its last records. It would copy them again after a restart too.
	for _, p := range committed {
		if p.repeats != "" {
			a.deps.Events.Emit(events.Of(p.Source, events.DuplicatesPossible, events.Warning,
				"the previous mirror may have copied records after its last commit, and they are copied again").
				Range(p.start, p.start).Because(p.repeats))
		}
	}
}
