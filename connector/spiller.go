package connector

import (
	"context"
	"fmt"
	"maps"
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
	source          *wire.Client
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

// origin identifies a source log in the spill files.
func (s *spiller) origin(clusterID string, topic route.TopicID) string {
	origin := clusterID + "/" + topic.String()
	if !s.readCommitted {
		origin += "/uncommitted" // spill files do not record which transactions were aborted
	}
	return origin
}

// openQueue opens the spill queue of a partition. If a queue is already open for the same source log, it is reused.
func (s *spiller) openQueue(part *partition, origin string) error {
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

// deleteCopied deletes the spill files of partitions that another worker has copied. A worker that cannot reach the target
// spills, while the leader moves its partitions away. The files stay if the source has deleted one of their records,
// because the other worker may then have skipped that record.
func (s *spiller) deleteCopied(ctx context.Context) error {
	firsts, err := s.manager.Closed()
	s.table.mu.Lock()
	maps.DeleteFunc(firsts, func(p route.Partition, _ route.Offset) bool { return s.table.parts[p] != nil })
	s.table.mu.Unlock()
	if len(firsts) == 0 {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	parts := slices.Collect(maps.Keys(firsts))
	stored, err := s.store.Load(ctx, parts)
	if err != nil {
		return err
	}
	leaders, source, err := s.source.FindLeaders(ctx, parts)
	if err != nil {
		return err
	}
	starts, err := s.source.ListOffsets(ctx, leaders, wire.AtStart, false)
	if err != nil {
		return err
	}

	for p, start := range starts {
		at, found := stored[p]
		id := source.Topics[p.Topic].ID
		retained := start.Err == nil && start.Offset <= firsts[p]
		if !found || at.SourceTopicID != id || at.SourceOffset <= firsts[p] || !retained {
			continue
		}
		if err := s.manager.Trim(p, s.origin(source.ClusterID, id), at.SourceOffset); err != nil {
			return err
		}
	}
	return nil
}
