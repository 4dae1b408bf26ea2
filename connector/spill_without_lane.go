package connector

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file spills partitions that cannot start, because the target or the state is unavailable. The source could
// otherwise delete their records before the outage ends.

// SpillWithoutState spills the partitions that this worker had before its restart, until ctx ends. Call it before Run,
// while the process waits for the state. It opens the spill directory only if that wait is long.
//
// It reads only the source and the spill directory. The partitions are in the table, so that the status shows them.
func (c *Connector) SpillWithoutState(ctx context.Context) {
	if !c.cfg.spills() || !backoff.Sleep(ctx, c.cfg.Timers.FailingAfter) {
		return
	}
	if err := c.OpenSpill(); err != nil {
		c.deps.Log.Error("cannot spill while the state is unavailable", "error", err)
		return
	}

	early := *c.spiller
	early.fetchers = c.newFetchers(nil) // those of the Connector can run only once
	var running sync.WaitGroup
	running.Go(func() { _ = early.fetchers.Run(ctx) }) // neither Run can fail
	running.Go(func() { _ = early.manager.Run(ctx) })

	positions := early.manager.Positions()
	sources := slices.Collect(maps.Keys(positions))
	c.Assignment.Add(sources...)
	parts := c.table.sorted()
	backoff.Every(ctx, c.cfg.Timers.SpillRetryInterval, func() {
		due := early.due(parts)
		if len(due) == 0 {
			return
		}
		// The status reports an unreachable source.
		source, err := early.source.Metadata(ctx, topicsOf(slices.Values(sourcesOf(due)))...)
		if err == nil {
			early.spillFrom(positions, due, source)
		}
	})

	running.Wait()
	for _, p := range parts {
		early.closeQueue(p)
		c.table.mu.Lock()
		c.drainer.deleteLocked(p)
		c.table.mu.Unlock()
	}
}

// savePositions saves the committed positions in the spill directory. A partition without a lane keeps its saved position.
func (s *spiller) savePositions() error {
	saved := s.manager.Positions()
	var positions []spill.Position
	s.table.mu.Lock()
	for _, p := range s.table.parts {
		position, found := saved[p.source]
		switch {
		case s.table.spillHeldLocked(p):
		case p.lane != nil && p.spill != nil:
			positions = append(positions, spillPositionLocked(p))
		case found:
			positions = append(positions, position)
		}
	}
	s.table.mu.Unlock()
	return s.manager.SavePositions(positions)
}

func spillPositionLocked(p *partition) spill.Position {
	flow := p.lane.Flow()
	position := spill.Position{
		Topic:       p.source.Topic,
		Partition:   p.source.Partition,
		Origin:      p.spill.Origin(),
		Offset:      flow.Stored,
		LeaderEpoch: flow.StoredEpoch,
	}
	if p.identity != nil {
		position.SourceMarks = p.identity.Marks()
	}
	return position
}

// spillWithoutLanes starts spilling for the partitions of a failed start attempt. A partition without a checkpoint has no
// offset to fetch from, and is not spilled.
func (s *spiller) spillWithoutLanes(ctx context.Context, parts []*partition, source *wire.Metadata) {
	if s.manager == nil {
		return
	}
	due := s.due(parts)
	if len(due) == 0 {
		return
	}
	positions, err := s.storedPositions(ctx, sourcesOf(due))
	if err != nil { // the error is reported when the partitions start
		positions = s.manager.Positions()
	}
	s.spillFrom(positions, due, source)
}

// due returns the partitions that have waited long enough for their start, and are not spilling yet.
func (s *spiller) due(parts []*partition) []*partition {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(parts), func(p *partition) bool {
		return p.spill != nil || time.Since(p.since) < s.overflowTimeout || s.table.spillHeldLocked(p)
	})
}

// storedPositions reads the positions of partitions from the checkpoint store.
func (s *spiller) storedPositions(ctx context.Context, parts []route.Partition) (map[route.Partition]spill.Position, error) {
	stored, err := s.store.Load(ctx, parts)
	if err != nil {
		return nil, err
	}
	r, err := s.store.Route(ctx)
	if err != nil {
		return nil, err
	}

	positions := map[route.Partition]spill.Position{}
	for p, at := range stored {
		if at.Foreign || at.Padding.Active() {
			continue
		}
		positions[p] = spill.Position{
			Topic:       p.Topic,
			Partition:   p.Partition,
			Origin:      s.origin(r.SourceCluster, at.SourceTopicID),
			Offset:      at.SourceOffset,
			LeaderEpoch: at.LeaderEpoch,
			SourceMarks: at.SourceMarks,
		}
	}
	return positions, nil
}

// spillFrom starts spilling for each partition that has a position in the present source log.
func (s *spiller) spillFrom(positions map[route.Partition]spill.Position, parts []*partition, source *wire.Metadata) {
	for _, p := range parts {
		topic, exists := source.Topics[p.source.Topic]
		from := positions[p.source]
		if !exists || topic.Err != nil || from.Origin != s.origin(source.ClusterID, topic.ID) {
			continue
		}
		if err := s.spillWithoutLane(p, from, topic.ID); err != nil {
			s.log.Error("failed to spill the partition to disk",
				"topic", p.source.Topic, "partition", p.source.Partition, "error", err)
		}
	}
}

func (s *spiller) spillWithoutLane(part *partition, from spill.Position, topic route.TopicID) error {
	if err := s.openQueue(part, from.Origin); err != nil {
		return err
	}
	partSpill := s.table.spillOf(part)
	if partSpill == nil {
		return nil // Offline has removed the partition in the meantime
	}
	if err := partSpill.StartSpilling(route.Position{Offset: from.Offset, LeaderEpoch: from.LeaderEpoch}); err != nil {
		s.closeQueue(part)
		return fmt.Errorf("start spilling at offset %d: %w", from.Offset, err)
	}

	at := offsets.Checkpoint{Partition: part.source, SourceTopicID: topic, SourceMarks: from.SourceMarks}
	identity := s.table.logIdentity(part, at)
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	if s.table.parts[part.source] == part {
		s.table.updateSpillHoldLocked(part)
		startFetching(s.fetchers, at, identity, partSpill)
	}
	return nil
}
