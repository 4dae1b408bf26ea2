package controller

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
	"github.com/causeway-mirror/causeway/offsets"
)

// This file decides whether the state of a route is complete enough for a backup. A lost state looks like that of a new
// route, so the evidence comes from the target: its lineage records and its records outlast the state.

// ErrIncomplete means that the state of a route lacks something that the route has, or that this cannot be checked.
var ErrIncomplete = errors.New("the state of the route is incomplete")

// restoreKey is the key of the settings that is stored while a restore has begun and has not finished. It is not a valid
// topic name. Every backend has settings, and they outlast the leader.
const restoreKey = "restore:" + route.AllTopics

// evidenceTimeout limits the read of the lineage records, so that a backup has time left for the other evidence.
const evidenceTimeout = 5 * time.Second

const lostStateRemedy = "if the state was lost, run `causeway restore FILE` (docs/guides/backup.md)"

// setRestoring stores or deletes the entry of restoreKey.
func (t *Term) setRestoring(ctx context.Context, restoring bool) error {
	var entry route.TopicSettings
	if restoring {
		entry.Digests = route.Digests{"began": time.Now().UTC().Format(time.RFC3339)}
	}
	if err := t.cluster.Configure(ctx, restoreKey, func(stored *route.TopicSettings) { *stored = entry }); err != nil {
		return fmt.Errorf("store the progress of the restore: %w", err)
	}
	return nil
}

// checkComplete returns an error that wraps ErrIncomplete if a backup lacks a part of the route. The backup must have
// been made from s. store is nil if it does not include the checkpoints.
func (t *Term) checkComplete(ctx context.Context, s *coordination.State, store *offsets.Contents) error {
	if err := t.findMissingState(ctx, s, store); err != nil {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return nil
}

func (t *Term) findMissingState(ctx context.Context, s *coordination.State, store *offsets.Contents) error {
	if !s.Settings[restoreKey].IsZero() {
		return errors.New("a restore is running or was interrupted; wait for it, or repeat `causeway restore FILE`")
	}
	if len(s.Unreadable) > 0 {
		return fmt.Errorf("cannot read the ideal state of topic %s", slices.Min(slices.Collect(maps.Keys(s.Unreadable))))
	}

	empty := len(s.Topics) == 0 && (store == nil || len(store.Checkpoints) == 0)
	if empty && !t.Discovered() {
		return errors.New("the route has not finished its first topic discovery; `causeway status` shows why")
	}

	inLineage, err := t.lineageTopics(ctx)
	if empty && err != nil {
		return fmt.Errorf("the route has no topics, and its lineage records on the target cannot be read: %w", err)
	}
	if inLineage == nil { // without lineage records, any topic of the route may have been copied before
		inLineage = map[string]bool{}
		for name := range s.Topics {
			inLineage[name] = false
		}
	}

	// An exclusion in the configuration is how an operator gives up the state of a topic.
	if exclusion := t.discovery.config.Load().Exclusion; exclusion != nil {
		maps.DeleteFunc(inLineage, func(name string, _ bool) bool { return exclusion(name) != "" })
	}
	if err := t.findLostPromotion(ctx, inLineage); err != nil {
		return err
	}
	return t.findLostCheckpoint(ctx, s, store, slices.Sorted(maps.Keys(inLineage)))
}

// lineageTopics returns the result of Deps.LineageTopics, or nil if there is none.
func (t *Term) lineageTopics(ctx context.Context) (map[string]bool, error) {
	if t.deps.LineageTopics == nil {
		return nil, nil //nolint:nilnil // the route has no lineage records
	}
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	return t.deps.LineageTopics(ctx)
}

// findLostPromotion returns an error for a topic that is promoted according to its lineage record, but not in the store.
func (t *Term) findLostPromotion(ctx context.Context, inLineage map[string]bool) error {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(inLineage)), func(name string) bool { return !inLineage[name] })
	recorded, err := t.promoted(ctx, names)
	if err != nil {
		return fmt.Errorf("read the promotions: %w", err)
	}
	for _, name := range names {
		if !recorded[name] {
			return fmt.Errorf("topic %s: %s", name, reasonOnlyInLineage)
		}
	}
	return nil
}

// findLostCheckpoint returns an error if one of the topics that the route has copied lacks a checkpoint. A topic keeps its
// checkpoints after it is removed, deselected or promoted.
func (t *Term) findLostCheckpoint(
	ctx context.Context, s *coordination.State, store *offsets.Contents, copied []string,
) error {
	if t.deps.Checkpoints == nil {
		return nil
	}
	var parts []route.Partition
	for _, name := range copied {
		for n := range max(1, s.Topics[name].Partitions) {
			parts = append(parts, route.Partition{Topic: name, Partition: n})
		}
	}
	parts, err := t.withoutCheckpoint(ctx, store, parts)
	if err != nil {
		return fmt.Errorf("read the checkpoints: %w", err)
	}

	var assigned []route.Partition
	for _, p := range parts {
		if _, mirrored := s.Topics[p.Topic]; mirrored {
			assigned = append(assigned, p)
		} else if !s.Excluded[p.Topic] {
			return fmt.Errorf("the route's lineage record on the target lists topic %s, but the state does not; %s; "+
				"otherwise run `causeway topics add %[1]s`, or add the topic to route.topics.exclude", p.Topic, lostStateRemedy)
		}
	}

	// A partition that has not started yet has no checkpoint either, but its target partition is normally empty.
	lost, err := t.withRecordsOnTarget(ctx, assigned)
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
func (t *Term) withoutCheckpoint(
	ctx context.Context, store *offsets.Contents, parts []route.Partition,
) ([]route.Partition, error) {
	found := checkpointsOf(store)
	if store == nil && len(parts) > 0 {
		stored, err := t.deps.Checkpoints.Load(ctx, parts)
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
func (t *Term) withRecordsOnTarget(ctx context.Context, parts []route.Partition) ([]route.Partition, error) {
	targetName := t.discovery.config.Load().TargetName
	if len(parts) == 0 || t.deps.Target == nil || targetName == nil {
		return nil, nil
	}
	counts, err := t.deps.Target.Counts(ctx)
	if err != nil {
		return nil, err
	}

	targets := map[route.Partition]route.Partition{}
	for _, p := range parts {
		// A new source partition can lack its target partition. With modulo, the other partitions show a lost state.
		if name := targetName(p.Topic); p.Partition < counts[name] {
			targets[p] = route.Partition{Topic: name, Partition: p.Partition}
		}
	}
	if len(targets) == 0 {
		return nil, nil
	}
	ends, err := t.deps.Target.LogEnds(ctx, slices.Compact(slices.SortedFunc(maps.Values(targets), route.Partition.Compare)))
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
