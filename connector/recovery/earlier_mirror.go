package recovery

import (
	"context"
	"fmt"
	"maps"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// An earlier mirror need not have kept the partitions. MirrorMaker 1 writes records without keys to any partition, and
// hashes the keys again. An empty target partition therefore does not prove that its source partition was never copied.
// Nor does the last record of a target partition prove that the next source record was not copied. This file searches
// the whole target topic for such copies.

// loadEarlierRecords finds where the target partitions ended before this route wrote to them. Other partitions of the
// topic may be running already, also on other workers.
func (a *attempt) loadEarlierRecords(ctx context.Context) (logscan.EarlierRecords, error) {
	earlier := logscan.EarlierRecords{
		Client:  a.deps.Target,
		Leaders: map[route.Partition]int32{},
		Ends:    map[route.Partition]route.Offset{},
	}
	for _, p := range a.pair.Target.Partitions {
		earlier.Leaders[route.Partition{Topic: a.pair.Mapping.Target, Partition: p.Partition}] = p.Leader
	}

	// The offsets are listed first, because a worker stores a checkpoint before it writes a record.
	ends, err := a.deps.Target.ListOffsets(ctx, earlier.Leaders, wire.AtEnd, false)
	if err != nil {
		return earlier, fmt.Errorf("target: %w", err)
	}
	for p, end := range ends {
		if end.Err != nil {
			return earlier, fmt.Errorf("target: list the log end offset of %s: %w", p, end.Err)
		}
		earlier.Ends[p] = end.Offset
	}
	stored, _, err := a.loadReadable(ctx, a.allSourcePartitions()) // an unreadable checkpoint halts only its own partition
	if err != nil {
		return earlier, err
	}

	for source, c := range stored {
		if c.Foreign || c.TargetTopicID.Differs(a.pair.Target.ID) {
			continue
		}
		ownFrom := max(c.ProducerStart.Offset, c.StartPosition().Target)
		if c.Continuity.Equal { // this offset also precedes a padding
			ownFrom = c.Continuity.From.Target
		}
		target := a.pair.TargetOf(source)
		earlier.Ends[target] = min(earlier.Ends[target], ownFrom)
	}
	maps.DeleteFunc(earlier.Ends, func(_ route.Partition, end route.Offset) bool { return end <= 0 })
	return earlier, nil
}

// earlierRecords returns the records of the target topic that this route has not written.
func (s *targetSearcher) earlierRecords() (logscan.EarlierRecords, error) {
	earlier, err := s.earlier()
	earlier.Ignored = map[int64]bool{}
	maps.Copy(earlier.Ignored, s.ours)
	maps.Copy(earlier.Ignored, s.others)
	return earlier, err
}

// needsEarlierSearch reports whether the target topic has earlier records. A search must ignore this route's producers, so
// it returns errLineageUnread until they are known.
func (a *attempt) needsEarlierSearch() (bool, error) {
	earlier, err := a.earlier()
	if err != nil || len(earlier.Ends) == 0 {
		return false, err
	}
	if _, known := a.deps.LineageProducers(a.pair.Mapping.Source); !known {
		return false, errLineageUnread
	}
	return true, nil
}

// startEarlierSearch starts the search for an earlier mirror's copies of the records at which a new partition would start.
func (a *attempt) startEarlierSearch(ctx context.Context, p *newPartition) *search {
	if p.committed {
		a.startSearch(ctx, p.Partition, searchCommitted, func(ctx context.Context, s *targetSearcher) (searchResult, error) {
			return s.copyOfNext(ctx, p.start)
		})
		return p.searches[searchCommitted]
	}
	a.startSearch(ctx, p.Partition, searchEarlier, func(ctx context.Context, s *targetSearcher) (searchResult, error) {
		return s.possibleCopy(ctx)
	})
	return p.searches[searchEarlier]
}

// possibleCopy searches for a sign that an earlier mirror has copied records of a partition whose position is unknown.
func (s *targetSearcher) possibleCopy(ctx context.Context) (result searchResult, err error) {
	earlier, err := s.earlierRecords()
	if err != nil {
		return result, err
	}
	record, err := earlier.FindNotOlder(ctx, s.source, s.source.Start)
	if record.Found {
		result.evidence = fmt.Sprintf("another mirror may have copied its records, because the record at offset %d of "+
			"target partition %s is not older than its first record", record.Offset, record.Partition)
	}
	return result, err
}

// copyOfNext searches for a copy that an earlier mirror has made of the first source record from an offset on.
func (s *targetSearcher) copyOfNext(ctx context.Context, from route.Offset) (result searchResult, err error) {
	earlier, err := s.earlierRecords()
	if err != nil {
		return result, err
	}
	record, err := earlier.FindCopy(ctx, s.source, from)
	if record.Found {
		result.evidence = fmt.Sprintf("the next record, at source offset %d, is already at offset %d of target partition %s",
			record.SourceOffset, record.Offset, record.Partition)
	}
	return result, err
}

// checkOtherPartitions returns a *NoMatchError if resuming at the result of resumePosition may copy records again that an
// earlier mirror has written to other partitions.
func (s *targetSearcher) checkOtherPartitions(ctx context.Context, position searchResult) (err error) {
	var found searchResult
	switch {
	case position.ours: // this route has kept the partitions
	case position.matched:
		found, err = s.copyOfNext(ctx, position.resume)
	case position.targetEnd == 0:
		found, err = s.possibleCopy(ctx)
	}
	if err != nil || found.evidence == "" {
		return err
	}
	return &NoMatchError{Route: s.route, Source: s.from, Target: s.to, Reason: found.evidence}
}

// withoutAdded removes the partitions that were added to the source topic after this route had begun to copy it. No
// earlier mirror has copied them.
func (a *attempt) withoutAdded(ctx context.Context, parts []*newPartition) ([]*newPartition, error) {
	count, err := a.originalPartitionCount(ctx)
	var original []*newPartition
	for _, p := range parts {
		if p.Source.Partition < count {
			original = append(original, p)
		}
	}
	return original, err
}

// findRepartitioned marks the partitions that `start: target` must not treat as new although their target partitions are
// empty. It returns errSearching until all searches have finished.
func (a *attempt) findRepartitioned(ctx context.Context, parts []*newPartition) error {
	needed, err := a.needsEarlierSearch()
	if err != nil || !needed {
		return err
	}
	if parts, err = a.withoutAdded(ctx, parts); err != nil {
		return err
	}

	var searched []*newPartition
	for _, p := range parts { // start all log searches first, so that they run concurrently
		if p.targetEnd == 0 {
			searched = append(searched, p)
			a.startEarlierSearch(ctx, p)
		}
	}

	var unfinished error
	for _, p := range searched {
		result, err := a.awaitSearch(ctx, p.searches[searchEarlier])
		if err != nil {
			unfinished = err
		} else if result.evidence != "" {
			a.markNotNew(p.Source, "its target topic is not empty")
		}
	}
	return unfinished
}
