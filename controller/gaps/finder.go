package gaps

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Finder reads the logs of one direction to find gaps. It is safe for concurrent use.
type Finder struct {
	Source, Target *boundary.Cluster
	Checkpoints    boundary.CheckpointStore
	Promotions     *topicstate.Store
	Table          *Table
	// MirroredBack reports whether the opposite direction is known to mirror a target topic.
	MirroredBack func(target string) bool
}

// Measure compares the logs of promoted topics, and stores their cutover offsets and the stranded records as known
// gaps.
func (f *Finder) Measure(ctx context.Context, observed *observe.Observation, why Purpose) (*Measurement, error) {
	measured := &Measurement{
		Observation: observed.Without(nil), // a copy, to which prepare adds partitions
		Promoted:    map[string]*topicstate.Promotion{},
		Failed:      map[route.Partition]error{},
	}
	var unproven []boundary.CutPartition
	for name := range observed.Topics {
		if record := observed.Promotions.Promoted[name]; record != nil && record.Recorded && !record.FailedBack() {
			measured.Promoted[name] = record.Clone()
			unproven = append(unproven, measured.prepare(name, why)...)
		}
	}
	slices.SortFunc(measured.Partitions, route.Partition.Compare)

	if len(unproven) > 0 {
		measured.Boundaries, measured.Failed = boundary.FindBoundaries(ctx, f.Source, f.Target, unproven)
	}
	tails := f.findTails(ctx, measured, why)
	skipStrandedTails(ctx, f.Source.Client, measured)
	skipMarkers(ctx, f.Source.Client, measured)
	if err := f.store(ctx, measured, tails, why); err != nil {
		return nil, err
	}
	measured.Gaps = f.Table.Known()
	return measured, ctx.Err()
}

func (f *Finder) store(ctx context.Context, measured *Measurement, tails map[string][]offsets.Gap, why Purpose) error {
	return f.Promotions.Update(ctx, func(state *topicstate.Table) (topicstate.Change, error) {
		changed := map[string]*topicstate.Promotion{}
		var current []string
		for name, record := range measured.Promoted {
			now := state.Promoted[name]
			// After a transition, the source's records are no longer stranded, so an older measurement is invalid.
			if now == nil || now.State != record.State {
				delete(tails, name)
				continue
			}
			current = append(current, name)
			superseded := why == ForGrowth && now != measured.Promotions.Promoted[name]
			if !superseded && !reflect.DeepEqual(now, record) {
				changed[name] = record
			}
		}
		// The gaps are stored first, so that a record never has an offset whose gap is missing.
		if err := f.Table.Add(ctx, tails); err != nil {
			return topicstate.Change{}, err
		}
		return topicstate.Change{Promoted: changed}, f.removeUnknownTails(ctx, measured, current)
	})
}

// removeUnknownTails removes the gaps without an end that a retirement has stored for partitions that are now measured.
// After a failback, such a gap would cover every later record of the source.
func (f *Finder) removeUnknownTails(ctx context.Context, measured *Measurement, topics []string) error {
	isMeasured := func(name string) func(offsets.Gap) bool {
		record := measured.Promoted[name]
		return func(g offsets.Gap) bool {
			unknownTail := g.To == route.NoOffset && !g.OnTarget && !g.TopicID.Differs(record.SourceID)
			return unknownTail && int(g.Partition) < len(record.Partitions) && record.Partitions[g.Partition].Measured
		}
	}
	known := f.Table.Known()
	topics = slices.DeleteFunc(topics, func(name string) bool { return !slices.ContainsFunc(known[name], isMeasured(name)) })
	if len(topics) == 0 {
		return nil
	}
	return f.Table.Change(ctx, topics, func(name string, known []offsets.Gap) []offsets.Gap {
		return slices.DeleteFunc(known, isMeasured(name))
	})
}

// findTails applies the boundaries to the promotions, and returns the stranded tails that are new or have grown.
func (f *Finder) findTails(ctx context.Context, measured *Measurement, why Purpose) map[string][]offsets.Gap {
	ranges := map[route.Partition]offsets.Gap{}
	for name, record := range measured.Promoted {
		for _, p := range measured.Source.Partitions(name) {
			if !measured.SourceRecreated(name) {
				ranges[p] = measured.applyBoundary(p, why)
				continue
			}
			// The target has records of the new topic only if one of the directions has mirrored that topic.
			id := measured.CheckpointOf(p).SourceTopicID
			followed := !id.IsZero() && id == measured.Source.Topics[name].ID
			log := measured.Source.Of(p)
			ranges[p] = offsets.Gap{From: log.Start, To: log.End, Inexact: followed || f.MirroredBack(record.Target)}
		}
	}
	maps.DeleteFunc(ranges, func(_ route.Partition, g offsets.Gap) bool { return g.From >= g.To })
	tails := map[string][]offsets.Gap{}
	if len(ranges) == 0 {
		return tails
	}

	parts := slices.Collect(maps.Keys(ranges))
	logs := logscan.OpenAll(ctx, f.Source.Client, parts)
	defer logs.Close()
	var mu sync.Mutex
	boundary.Concurrently(parts, func(p route.Partition) {
		tail := ranges[p]
		tail.Kind = offsets.GapStranded
		tail.TopicID = measured.Source.Topics[p.Topic].ID
		tail.Partition = p.Partition
		tail.NextLeaderEpoch = measured.Source.LeaderEpoch(p) + 1
		// After an error, the gap may include markers.
		if end, err := f.Source.EndOfRecords(ctx, logs, p, tail.From, tail.To); err == nil {
			tail.To = end
		}
		mu.Lock()
		defer mu.Unlock()
		tails[p.Topic] = append(tails[p.Topic], tail)
	})
	return tails
}

// FindForeign returns the records of applications in some target partitions, as gaps by source topic. parts maps source
// partitions to target partitions, and listed has their offsets. The errors of single partitions are by source
// partition.
func (f *Finder) FindForeign(
	ctx context.Context, target *boundary.Cluster, listed *logscan.Snapshot, parts map[route.Partition]route.Partition,
) (gaps map[string][]offsets.Gap, failed map[route.Partition]error, err error) {
	gaps = map[string][]offsets.Gap{}
	if len(parts) == 0 {
		return gaps, nil, nil
	}
	// The checkpoints are newer than the listed offsets, so they have the producer IDs of all copies before those offsets.
	stored, unreadable := boundary.LoadEach(ctx, f.Checkpoints, slices.Collect(maps.Keys(parts)))
	var cut []boundary.CutPartition
	for p, to := range parts {
		if err := unreadable[p]; err != nil && !errors.Is(err, offsets.ErrCorrupt) {
			return nil, nil, fmt.Errorf("read the checkpoint of %s: %w", p, err)
		}
		c, exists := stored[p]
		if !exists { // no record is then known to be a copy
			c = offsets.NotStarted(p)
		}
		cut = append(cut, boundary.CutPartition{Checkpoint: c, Target: to, Returned: f.Promotions.Table().Returned[p.Topic]})
	}

	endings, failed := boundary.FindEndings(ctx, target, cut)
	cut = slices.DeleteFunc(cut, func(part boundary.CutPartition) bool {
		return failed[part.Checkpoint.Partition] != nil || listed.Of(part.Target).Err != nil
	})
	logs := logscan.OpenAll(ctx, target.Client, slices.Collect(maps.Values(parts)))
	defer logs.Close()
	afterCopies, unread := boundary.EachPartition(cut, func(part *boundary.CutPartition) ([]offsets.Gap, error) {
		log := listed.Of(part.Target)
		part.Checkpoint.TargetTopicID = listed.Topics[part.Target.Topic].ID // the topic may have been recreated
		after := offsets.ForeignRange{From: max(log.Start, endings[part.Checkpoint.Partition].Next), To: log.End}
		if part.Checkpoint.SourceOffset < 0 {
			after.From = max(after.From, part.Returned.Start(part.Checkpoint.TargetTopicID, part.Target.Partition))
		}
		found, _, err := target.ForeignGaps(ctx, logs, part, []offsets.ForeignRange{after})
		return found, err
	})

	maps.Copy(failed, unread)
	for p, found := range afterCopies {
		for _, gap := range slices.Concat(endings[p].Gaps, found) {
			if gap.OnTarget && gap.Kind == offsets.GapForeign {
				gap.NextLeaderEpoch = listed.LeaderEpoch(parts[p]) + 1
			}
			gaps[p.Topic] = append(gaps[p.Topic], gap)
		}
	}
	return gaps, failed, nil
}

func (f *Finder) cluster(onTarget bool) *boundary.Cluster {
	if onTarget {
		return f.Target
	}
	return f.Source
}
