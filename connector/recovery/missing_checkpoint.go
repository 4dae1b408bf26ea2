package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// A partition without a checkpoint is either new, or its checkpoint was lost. Treating a lost checkpoint as a new
// partition would copy the whole partition again, or skip records with `start: latest`, so the partition halts instead.
// The target is checked for previously copied records at every start, so a restart does not end that halt
// (docs/adr/019).

// markMissing records that a partition's checkpoint was lost, and the evidence for that. The partition gets a
// placeholder checkpoint, which is never stored. The placeholder has no producer ID, so a reset uses either the ID of the
// route's last batch on the target or a new ID. It never guesses a sequence number for an ID that the broker may remember.
func (a *attempt) markMissing(p route.Partition, evidence error) {
	a.missing[p] = evidence
	a.stored[p] = offsets.NotStarted(p)
}

// markNotNew is markMissing for a partition whose records may be on the target already.
func (a *attempt) markNotNew(p route.Partition, evidence string) {
	a.markMissing(p, &targetHasCopyError{fmt.Sprintf("%s has no checkpoint, but %s", p, evidence)})
}

// targetHasCopyError is the reason why a partition without a checkpoint is not new. It matches offsets.ErrMissing.
type targetHasCopyError struct{ text string }

func (e *targetHasCopyError) Error() string { return e.text }

// Is makes errors.Is(err, offsets.ErrMissing) true.
func (*targetHasCopyError) Is(target error) bool { return target == offsets.ErrMissing }

// errLineageUnread is the reason why a partition without a checkpoint has not started while it may not be new.
var errLineageUnread = errors.New("the route's offset metadata (group __causeway.*), " +
	"which shows whether a checkpoint was lost, has not been read yet; check the group coordinators of the target")

// findLostCheckpoints marks the partitions that have no checkpoint but were mirrored before. It returns errSearching
// until all searches of the target logs have finished.
func (a *attempt) findLostCheckpoints(ctx context.Context, parts []*newPartition) error {
	// A complete copy to an empty target is correct even if a checkpoint was lost, so it does not wait.
	needsLineage := slices.ContainsFunc(parts, func(p *newPartition) bool { return p.skips || p.targetEnd > 0 })
	if _, known := a.deps.LineageProducers(a.pair.Mapping.Source); needsLineage && !known {
		return errLineageUnread
	}

	var searched []*newPartition
	for _, p := range parts {
		switch {
		case p.targetEnd > 0 && a.cfg.StartAtTarget:
			a.markNotNew(p.Source, "its target partition is not empty")
		case p.targetEnd > 0: // start all log searches first, so that they run concurrently
			searched = append(searched, p)
			a.startSearch(ctx, p.Partition, searchEvidence, func(ctx context.Context, s *targetSearcher) (searchResult, error) {
				// If route.start skips records, do not compare record contents: equal records may come from a previous
				// mirroring tool.
				return s.evidence(ctx, !p.skips)
			})
		}
	}

	var unfinished error
	for _, p := range searched {
		result, err := a.awaitSearch(ctx, p.searches[searchEvidence])
		switch {
		case denied(err) && a.cfg.AtLeastOnce: // storeFirstCheckpoints warns that the target is not empty
		case denied(err):
			unfinished = fmt.Errorf("%w; %s", err, route.AtLeastOnceHint)
		case err != nil:
			unfinished = err
		case result.evidence != "":
			a.markNotNew(p.Source, result.evidence)
		}
	}

	// A partition may lose its checkpoint before any record was copied. The target partition then has no evidence of
	// the loss. Treating the partition as new could still skip the source records that arrived after the loss.
	for _, p := range parts {
		if !p.skips || a.missing[p.Source] != nil {
			continue
		}
		producers, err := a.producers()
		if err != nil {
			return err
		}
		mirroredBefore := producers.predatesStore
		if p.committed { // predatesStore is also set after a reset of another partition, which the group may need
			mirroredBefore = len(producers.lost) > 0
		}
		if mirroredBefore {
			a.markNotNew(p.Source, "the route's offset metadata (group __causeway.*) on the target shows that "+
				"the topic was mirrored before, and starting at route.start would skip records")
		}
	}
	return unfinished
}

// resumeMissing halts a partition whose checkpoint is lost, unless the route may resume after the target's last record.
func (d *decision) resumeMissing(ctx context.Context, evidence error) error {
	if status.IsHalt(evidence) {
		return evidence
	}
	if !d.cfg.StartAtTarget {
		return status.CheckpointMissing.Haltf(
			"%w. If a deployment with another name or state still copies the topic, stop this one or exclude the topic. "+
				"Otherwise restore the state, or copy that of another backend with `causeway state migrate`, or run %s",
			evidence, route.ResetCommand(d.cfg.Route, d.source, "target|earliest|latest|OFFSET"),
		)
	}
	found, err := d.seekAfterTarget(ctx)
	if unmatched, ok := errors.AsType[*NoMatchError](err); ok {
		return status.CheckpointMissing.Haltf("%w, and `--start target` failed: %w", evidence, unmatched)
	}
	if err != nil {
		return err
	}

	// The seal of a promoted topic is lost with its checkpoint. Resuming would append the stranded tail after newer
	// records.
	if found.followedBy != "" {
		return status.CheckpointMissing.Haltf(
			"%w, and `--start target` does not resume it, because target partition %s has %s after the "+
				"last mirrored record. If the topic was promoted, restore the state, or add the topic to route.topics.exclude. "+
				"To append the source's records anyway, run %s",
			evidence, d.target, found.followedBy, route.ResetCommand(d.cfg.Route, d.source, "target"),
		)
	}
	severity := events.Info
	reason := "the partition had no checkpoint and route.start is target"
	if found.unconfirmed {
		severity = events.Warning
		reason += "; the source has deleted all of its records, so it is unknown whether all of them were copied"
	}
	d.emitWhenStored(d.event(events.CheckpointOverridden, severity, "resumed after the last record of the target partition",
		reason).Range(d.next.SourceOffset, d.next.SourceOffset))
	return d.overrideEpoch(ctx)
}

// seekAfterTarget finds the source record that matches the last record of the target partition, and moves d.next to the
// following source offset. It returns errSearching while the logs are being read. It returns a *NoMatchError unless
// exactly one source position matches.
func (d *decision) seekAfterTarget(ctx context.Context) (searchResult, error) {
	d.startResumeSearch(ctx, d.part, d.at.ProducerID)
	result, err := d.awaitSearch(ctx, d.part.searches[searchResume])
	if err != nil {
		return result, err
	}

	// The target may change, so a search result is used only once. A result that halts the partition is kept, because each
	// finished search causes another attempt.
	if result.followedBy == "" || d.part.Reset.Load() != nil {
		d.part.searches[searchResume] = nil
	}
	d.reposition(result.resume)
	d.next.TargetOffset = result.targetEnd
	d.hasHoles = result.tail.Found && !result.dense
	if d.at.ProducerID >= 0 || !result.ours || d.pair.MergesTarget(d.source) {
		return result, nil
	}

	// Reuse the producer ID of the lost checkpoint with a newer epoch. This fences any worker that still uses the lost
	// checkpoint, including a checkpoint restored from a backup.
	d.next.ProducerID = result.tail.ProducerID
	seen, _, err := d.newestEpoch(ctx, d.next)
	d.next.ProducerEpoch = max(result.tail.ProducerEpoch, seen)
	d.next.Owners = d.next.Owners.With(offsets.Owner{
		Worker:        "the owner of a lost checkpoint",
		ProducerID:    d.next.ProducerID,
		ProducerEpoch: d.next.ProducerEpoch,
		Partition:     d.target.Partition,
	})
	return result, err
}

// startResumeSearch starts a background search of the source log for the last record of the target partition. Copying
// resumes after that record. producerID is the producer ID of the stored checkpoint, or -1.
func (a *attempt) startResumeSearch(ctx context.Context, p *Partition, producerID int64) {
	lost := a.missing[p.Source] != nil // otherwise this route has written the partition
	a.startSearch(ctx, p, searchResume, func(ctx context.Context, s *targetSearcher) (searchResult, error) {
		if producerID >= 0 {
			// After a round trip, the records that follow those of an earlier producer ID are on the source too.
			if !s.twoWay {
				clear(s.ours)
			}
			s.ours[producerID] = true
		}
		position, err := s.resumePosition(ctx)
		if err == nil && lost {
			err = s.checkOtherPartitions(ctx, position)
		}
		return position, err
	})
}

// NoMatchError reports that the last record of a target partition cannot be matched to exactly one position in the
// source partition, or that an earlier mirror may have copied the records after that position to other partitions.
type NoMatchError struct {
	Route          string
	Source, Target route.Partition
	Reason         string
}

// Error names both partitions, the reason and what to do.
func (e *NoMatchError) Error() string {
	return fmt.Sprintf("cannot find where target partition %s ends in source partition %s: %s. To replace a mirror that commits "+
		"to a group, such as MirrorMaker 1, use `--start group:NAME`. Otherwise restore the state, or choose an offset with %s",
		e.Target, e.Source, e.Reason, route.ResetCommand(e.Route, e.Source, "OFFSET"))
}
