package connector

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// spiller opens and closes the spill queues of partitions. It exists even if spill is off.
type spiller struct {
	overflowTimeout time.Duration // how long a partition waits for its start before it is fetched to disk
	readCommitted   bool
	table           *partitionTable
	fetchers        *fetcher.Fetchers
	mirror          *mirror.Mirror
	store           offsets.Store
	log             hclog.Logger

	manager *spill.Manager // nil if spill is off; open sets it with the table's lock held
}

// open opens and locks the spill directory, unless it is already open.
func (s *spiller) open(cfg spill.Config, deps spill.Deps) error {
	if s.manager != nil {
		return nil
	}
	opened, err := spill.Open(cfg, deps)

	s.table.mu.Lock() // the status may be read before Run
	defer s.table.mu.Unlock()
	s.manager = opened
	return err
}

// openQueue opens the spill queue of a partition that starts at a checkpoint. If a queue is already open for
// the same source log, it is reused.
func (s *spiller) openQueue(part *partition, clusterID string, at offsets.Checkpoint) error {
	origin := clusterID + "/" + at.SourceTopicID.String()
	if !s.readCommitted {
		origin += "/uncommitted" // spill files do not record which transactions were aborted
	}
	if partSpill := s.table.spillOf(part); partSpill != nil && partSpill.Origin() == origin {
		return nil
	}

	s.closeQueue(part)
	wake := func() { s.fetchers.Wake(part.source) }
	partSpill, err := s.manager.NewPartition(part.source, origin, s.mirror.RateLimiter(part.source), wake)
	if err != nil {
		return fmt.Errorf("spill: %w", err)
	}

	s.table.mu.Lock()
	assigned := s.table.parts[part.source] == part
	if assigned {
		part.spill = partSpill
	}
	s.table.mu.Unlock()

	if !assigned { // Offline has removed the partition in the meantime
		return partSpill.Close()
	}
	return nil
}

// closeQueue closes a partition's spill queue. It also clears the data that detects a recreated source topic. The spill
// files stay on disk.
func (s *spiller) closeQueue(p *partition) {
	s.table.mu.Lock()
	partSpill := p.spill
	p.spill = nil
	p.identity = nil
	s.table.mu.Unlock()
	if partSpill == nil {
		return
	}
	s.fetchers.Remove(p.source)
	if err := partSpill.Close(); err != nil {
		s.log.Error("failed to close the spill queue on disk",
			"topic", p.source.Topic, "partition", p.source.Partition, "error", err)
	}
}

// discardSource discards the local source data of a partition that is not running. It moves the spill files to the
// set-aside directory, and clears the state that is used to detect a recreated source topic.
func (s *spiller) discardSource(source route.Partition, reason string) error {
	s.table.mu.Lock()
	p := s.table.parts[source]
	s.table.mu.Unlock()
	if p != nil {
		s.closeQueue(p)
	}
	if s.manager == nil {
		return nil
	}
	if err := s.manager.SetAside(source, reason); err != nil {
		return fmt.Errorf("set aside the spilled batches of %s: %w", source, err)
	}
	return nil
}

// spillWithoutLanes starts spilling to disk for partitions that cannot start because the target is unreachable. The
// source could otherwise delete their records before the target is back. A partition without a checkpoint has no offset
// to fetch from, and is not spilled.
func (s *spiller) spillWithoutLanes(ctx context.Context, parts []*partition, source *wire.Metadata) {
	if s.manager == nil {
		return
	}
	s.table.mu.Lock()
	due := slices.DeleteFunc(slices.Clone(parts), func(p *partition) bool {
		return p.spill != nil || time.Since(p.since) < s.overflowTimeout || s.table.spillHeldLocked(p)
	})
	s.table.mu.Unlock()

	if len(due) == 0 {
		return
	}
	stored, err := s.store.Load(ctx, sourcesOf(due))
	r, routeErr := s.store.Route(ctx)
	if err != nil || routeErr != nil || source.ClusterID != r.SourceCluster {
		return // these errors are reported when the partitions start
	}

	for _, p := range due {
		at, ok := stored[p.source]
		topic, exists := source.Topics[p.source.Topic]
		if !ok || !exists || at.Foreign || at.Padding.Active() || topic.Err != nil || at.SourceTopicID != topic.ID {
			continue
		}
		if err := s.spillWithoutLane(p, r.SourceCluster, at); err != nil {
			s.log.Error("failed to spill the partition to disk",
				"topic", p.source.Topic, "partition", p.source.Partition, "error", err)
		}
	}
}

func (s *spiller) spillWithoutLane(part *partition, clusterID string, at offsets.Checkpoint) error {
	if err := s.openQueue(part, clusterID, at); err != nil {
		return err
	}
	partSpill := s.table.spillOf(part)
	if partSpill == nil {
		return nil // Offline has removed the partition in the meantime
	}
	if err := partSpill.StartSpilling(route.Position{Offset: at.SourceOffset, LeaderEpoch: at.LeaderEpoch}); err != nil {
		s.closeQueue(part)
		return fmt.Errorf("start spilling at offset %d: %w", at.SourceOffset, err)
	}
	identity := s.table.logIdentity(part, at)
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	if s.table.parts[part.source] == part {
		s.table.updateSpillHoldLocked(part)
		startFetching(s.fetchers, at, identity, partSpill)
	}
	return nil
}
