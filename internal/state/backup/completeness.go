package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file decides whether the state of a route is complete enough for a backup. A lost state looks like that of a new
// route, so the evidence comes from the target: its lineage records and its records outlast the state.

// ErrIncomplete means that the state of a route lacks something that the route has, or that this cannot be checked.
var ErrIncomplete = errors.New("the state of the route is incomplete")

// evidenceTimeout limits the read of the lineage records, so that a backup has time left for the other evidence.
const evidenceTimeout = 5 * time.Second

const lostStateRemedy = "if the state was lost, run `causeway restore FILE` (docs/guides/operations.md#restore-a-backup)"

// candidate is a backup that may be incomplete.
type candidate struct {
	deps     *Deps
	snapshot *state.Snapshot
	current  *coordination.State // the state from which the snapshot was made
}

// checkComplete returns an error that wraps ErrIncomplete if a backup lacks a part of the route.
func (c *candidate) checkComplete(ctx context.Context) error {
	if err := c.findMissingState(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return nil
}

func (c *candidate) findMissingState(ctx context.Context) error {
	if !c.current.Settings[restoreKey].IsZero() {
		return errors.New("a restore is running or was interrupted; wait for it, or repeat `causeway restore FILE`")
	}
	if len(c.current.Unreadable) > 0 {
		return fmt.Errorf("cannot read the ideal state of topic %s",
			slices.Min(slices.Collect(maps.Keys(c.current.Unreadable))))
	}

	empty := len(c.current.Topics) == 0 && len(checkpointsOf(c.snapshot.Store)) == 0
	if empty && !c.deps.Leader.Discovered() {
		return errors.New("the route has not finished its first topic discovery; `causeway status` shows why")
	}

	copied, err := c.copiedTopics(ctx)
	if empty && err != nil {
		return fmt.Errorf("the route has no topics, and its group __causeway.* on the target cannot be read: %w", err)
	}
	if copied == nil { // without lineage records, any topic of the route may have been copied before
		copied = map[string]bool{}
		for name := range c.current.Topics {
			copied[name] = false
		}
	}

	// An exclusion in the configuration is how an operator gives up the state of a topic.
	maps.DeleteFunc(copied, func(name string, _ bool) bool { return c.deps.Leader.ExcludedByConfig(name) })

	if err := c.findLostPromotion(ctx, copied); err != nil {
		return err
	}
	return c.findLostCheckpoint(ctx, slices.Sorted(maps.Keys(copied)))
}

// copiedTopics returns the result of Features.CopiedTopics, or nil if there is none.
func (c *candidate) copiedTopics(ctx context.Context) (map[string]bool, error) {
	if c.deps.CopiedTopics == nil {
		return nil, nil //nolint:nilnil // the route has no lineage records
	}
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	return c.deps.CopiedTopics(ctx)
}

// findLostPromotion returns an error for a topic that is promoted according to its lineage record, but not in the store.
func (c *candidate) findLostPromotion(ctx context.Context, copied map[string]bool) error {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(copied)), func(name string) bool { return !copied[name] })
	recorded, err := c.deps.Leader.Promoted(ctx, names)
	if err != nil {
		return fmt.Errorf("read the promotions: %w", err)
	}
	for _, name := range names {
		if !recorded[name] {
			return fmt.Errorf("topic %s: %s", name, c.deps.LostPromotionReason)
		}
	}
	return nil
}

// findLostCheckpoint returns an error if one of the topics that the route has copied lacks a checkpoint. A topic keeps
// its checkpoints after it is removed, deselected or promoted.
func (c *candidate) findLostCheckpoint(ctx context.Context, copied []string) error {
	if c.deps.Checkpoints == nil {
		return nil
	}
	var parts []route.Partition
	for _, name := range copied {
		for n := range max(1, c.current.Topics[name].Partitions) {
			parts = append(parts, route.Partition{Topic: name, Partition: n})
		}
	}
	parts, err := c.withoutCheckpoint(ctx, parts)
	if err != nil {
		return fmt.Errorf("read the checkpoints: %w", err)
	}

	var assigned []route.Partition
	for _, p := range parts {
		if _, mirrored := c.current.Topics[p.Topic]; mirrored {
			assigned = append(assigned, p)
		} else if !c.current.Excluded[p.Topic] {
			return fmt.Errorf("the route's group __causeway.* on the target lists topic %s, but the state does not; %s; "+
				"otherwise run %s, or add the topic to route.topics.exclude",
				p.Topic, lostStateRemedy, route.CommandLine(c.deps.Route.ID().Name, "topics add "+p.Topic))
		}
	}

	// A partition that has not started yet has no checkpoint either, but its target partition is normally empty.
	lost, err := c.withRecordsOnTarget(ctx, assigned)
	if err != nil {
		return fmt.Errorf("%s has no checkpoint, and the target cannot show whether it is new: %w", assigned[0], err)
	}
	if len(lost) > 0 {
		return fmt.Errorf("the target has records of %s without a checkpoint, such as %s; %s; otherwise `causeway status` "+
			"shows why they have not started", human.Plural(len(lost), "partition"), lost[0], lostStateRemedy)
	}
	return nil
}

// withoutCheckpoint removes the partitions that have a checkpoint in a backup, or in the store if the backup has none.
func (c *candidate) withoutCheckpoint(ctx context.Context, parts []route.Partition) ([]route.Partition, error) {
	found := checkpointsOf(c.snapshot.Store)
	if c.snapshot.Store == nil && len(parts) > 0 {
		stored, err := c.deps.Checkpoints.Load(ctx, parts)
		if err != nil {
			return nil, err
		}
		for p := range stored {
			found[p] = true
		}
	}
	return slices.DeleteFunc(parts, func(p route.Partition) bool { return found[p] }), nil
}

// checkpointsOf returns the partitions that have a checkpoint. store may be nil.
func checkpointsOf(store *offsets.Contents) map[route.Partition]bool {
	found := map[route.Partition]bool{}
	if store != nil {
		for i := range store.Checkpoints {
			found[store.Checkpoints[i].Partition] = true
		}
	}
	return found
}

// withRecordsOnTarget returns the source partitions whose target partition has been written to.
func (c *candidate) withRecordsOnTarget(ctx context.Context, parts []route.Partition) ([]route.Partition, error) {
	hasTargetName := func(p route.Partition) bool { return c.deps.Leader.TargetName(p.Topic) != "" }
	if c.deps.Target == nil || !slices.ContainsFunc(parts, hasTargetName) {
		return nil, nil
	}
	counts, err := c.deps.Target.Counts(ctx)
	if err != nil {
		return nil, err
	}

	targets := map[route.Partition]route.Partition{}
	for _, p := range parts {
		// A new source partition can lack its target partition. With modulo, the other partitions show a lost state.
		if name := c.deps.Leader.TargetName(p.Topic); p.Partition < counts[name] {
			targets[p] = route.Partition{Topic: name, Partition: p.Partition}
		}
	}
	if len(targets) == 0 {
		return nil, nil
	}
	distinct := slices.Compact(slices.SortedFunc(maps.Values(targets), route.Partition.Compare))
	ends, err := c.deps.Target.LogEnds(ctx, distinct)
	if err != nil {
		return nil, err
	}

	var written []route.Partition
	for _, p := range parts {
		target, exists := targets[p]
		end, listed := ends[target]
		if exists && !listed {
			return nil, fmt.Errorf("cannot list the offsets of target partition %s", target)
		}
		if end > 0 {
			written = append(written, p)
		}
	}
	return written, nil
}
