package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Searching a log can take minutes. Searches therefore run in the background, where they do not delay the start of other
// partitions, and call Deps.Wake when they finish.

const (
	// concurrentSearches limits the concurrent log searches of one worker. Each search uses a connection and the memory
	// for one fetch response.
	concurrentSearches = 4
	// searchWait is how long a starting topic waits for its log searches. Most searches finish sooner, so the topic
	// starts without a retry.
	searchWait = time.Second
	// searchBackoff limits the cost of repeated log searches. A result is reused for searchBackoff times the duration
	// of the search.
	searchBackoff = 10
)

// errSearching is the reason why a partition has not started while its source and target logs are being searched.
var errSearching = errors.New("comparing the target partition with the source to find where to start")

// searchKind is the purpose of a log search. A partition keeps its latest search of each kind, because a reset with
// `--to target` needs both kinds. Every start attempt first searches for previously copied records. That search must
// not replace a running search for the resume offset.
type searchKind int8

const (
	searchEvidence  searchKind = iota // does the target already have a copy of the partition?
	searchResume                      // which source offset follows the target's last record?
	searchEarlier                     // may an earlier mirror have copied the partition to any target partition?
	searchCommitted                   // has an earlier mirror copied the record at its committed offset?
	searchKinds
)

// search is a running or finished log search for one partition. Only the goroutine that starts the partition's topic
// uses it.
type search struct {
	waited bool          // Resolve waits only once for each search
	done   chan struct{} // closed when the fields below are set

	result  searchResult
	err     error
	expires time.Time

	previous *search // the expired search, whose result is used until this search finishes
}

func (s *search) finished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

type searchFunc func(context.Context, *targetSearcher) (searchResult, error)

// startSearch starts a log search for a partition. It does nothing if a search of the same kind is running, or has
// finished with a result that is still valid.
func (a *attempt) startSearch(ctx context.Context, part *Partition, kind searchKind, run searchFunc) {
	old := part.searches[kind]
	if old != nil && (!old.finished() || time.Now().Before(old.expires)) {
		return
	}
	pending := &search{done: make(chan struct{})}
	if old != nil && old.halts() {
		pending.previous = old
		old.previous = nil
	}
	part.searches[kind] = pending
	ctx, cancel := context.WithCancel(ctx)
	a.searching.Go(func() {
		defer cancel()
		select {
		case <-part.Removed:
		case <-pending.done:
		}
	})
	a.searching.Go(func() {
		defer a.deps.Wake()
		defer close(pending.done)
		select {
		case a.searchSlots <- struct{}{}:
			defer func() { <-a.searchSlots }()
		case <-ctx.Done():
			pending.err = ctx.Err()
			return
		}
		started := time.Now()
		searcher, err := a.newSearcher(ctx, part.Source)
		if err != nil {
			pending.err = err
		} else {
			pending.result, pending.err = run(ctx, searcher)
		}
		validFor := a.cfg.SearchRetry // after an error that a retry may fix
		if pending.err == nil || pending.halts() {
			validFor = max(a.cfg.SearchValidity, searchBackoff*time.Since(started))
		}
		pending.expires = time.Now().Add(validFor)
	})
}

// halts reports whether the result of a finished log search requires the partition to stay halted.
func (s *search) halts() bool {
	_, unmatched := errors.AsType[*NoMatchError](s.err)
	return unmatched || s.result.evidence != "" || s.result.followedBy != ""
}

// awaitSearch returns the result of a search, or errSearching if there is none yet.
func (a *attempt) awaitSearch(ctx context.Context, pending *search) (searchResult, error) {
	if !pending.finished() && pending.previous != nil {
		return pending.previous.result, pending.previous.err
	}
	if a.searchDeadline.IsZero() {
		a.searchDeadline = time.Now().Add(searchWait)
	}
	if !pending.finished() && !pending.waited {
		pending.waited = true
		select {
		case <-pending.done:
		case <-time.After(time.Until(a.searchDeadline)):
		case <-ctx.Done():
		}
	}
	if !pending.finished() {
		return searchResult{}, errSearching
	}
	if pending.err != nil && !pending.halts() {
		return searchResult{}, fmt.Errorf("compare the target partition with the source: %w", pending.err)
	}
	return pending.result, pending.err
}

// These constants limit how many bytes a log search reads. A search for previously copied records runs whenever a new
// partition has a target that is not empty.
const (
	producerSearchBytes  = 64 << 20
	timestampSearchBytes = 4 << 20 // the search starts at the record's timestamp
	contentSearchBytes   = 64 << 20
)

// targetSearcher compares the end of one target partition with its source partition.
type targetSearcher struct {
	route    string // the name of the route, for error messages
	from, to route.Partition
	// source has the route's isolation level. uncommitted also has the records of aborted and open transactions.
	source, uncommitted *logscan.Source
	// target and committed are two views of the target log. target includes the records after an open transaction.
	// committed ends at the last stable offset and omits aborted records; it is searched for the records of another
	// mirroring tool, which may have used transactions.
	target, committed logscan.Log
	// ours holds the producer IDs that this route may have used for this source partition. others holds the producer
	// IDs of the other source partitions that share this target partition.
	ours, others map[int64]bool
	// producerLimit is how many bytes of the target log are searched for batches with this route's producer IDs.
	producerLimit int64
	// twoWay is set if another route copies the target's records to the source (loops: drop). A record that is on both
	// clusters then does not prove that this route copied it.
	twoWay bool
	// earlier lists the records that the target topic had before this route wrote to it.
	earlier func() (logscan.EarlierRecords, error)
}

// searchResult is what a targetSearcher has found.
type searchResult struct {
	tail      logscan.Tail
	ours      bool   // the record that was found has a producer ID of this route
	evidence  string // the evidence that the source partition was copied before; empty if there is none
	resume    route.Offset
	targetEnd route.Offset
	// matched is set if the source record before resume is the original of the tail.
	matched bool
	// dense is set if the sequence number of the tail shows that every earlier offset of the target holds a copied record.
	dense bool
	// unconfirmed is set if resume is the only offset of an empty source log, so that no record could be compared.
	unconfirmed bool
	// followedBy describes what else was written after the tail, unless the route is two-way. It is empty if nothing was.
	followedBy string
}

// newSearcher opens both logs and collects the route's producer IDs. It runs concurrently with Resolve, so it uses only
// the fields of the attempt that do not change.
func (a *attempt) newSearcher(ctx context.Context, source route.Partition) (*targetSearcher, error) {
	producers, err := a.producers()
	if err != nil {
		return nil, err
	}
	searcher := &targetSearcher{
		route:         a.cfg.Route,
		from:          source,
		to:            a.pair.TargetOf(source),
		ours:          map[int64]bool{},
		producerLimit: producerSearchBytes,
		twoWay:        a.cfg.DropLoops,
		earlier:       a.earlier,
	}
	if a.pair.MergesTarget(source) {
		searcher.others = producers.stored
	} else {
		maps.Copy(searcher.ours, producers.stored)
	}
	for _, id := range producers.lost { // checkpoints were certainly lost, so search the whole target log
		searcher.ours[id] = true
		searcher.producerLimit = logscan.Unlimited
	}

	if searcher.source, err = a.openSource(ctx, source); err != nil {
		return nil, err
	}
	searcher.uncommitted = searcher.source
	if a.cfg.ReadCommitted {
		searcher.uncommitted = &logscan.Source{Records: searcher.source.Records}
		if searcher.uncommitted.Log, err = logscan.Open(ctx, a.deps.Source, source, false); err != nil {
			return nil, wrap("source", err)
		}
	}
	searcher.committed, err = logscan.Open(ctx, a.deps.Target, searcher.to, true)
	if err != nil {
		return searcher, wrap("target", err)
	}
	searcher.target, err = logscan.Open(ctx, a.deps.Target, searcher.to, false)
	return searcher, wrap("target", err)
}

// knownProducers are the producer IDs with which a route writes one topic.
type knownProducers struct {
	lost   []int64        // IDs that are in the route's lineage record on the target, but not in the store
	stored map[int64]bool // IDs in the store: the route's own ID and the IDs in the topic's checkpoints
	// predatesStore is set if the lineage record has a producer ID that is older than the current checkpoints. This shows
	// that earlier checkpoints were lost. Recovering another partition's checkpoint can remove the ID from the field
	// lost, but predatesStore stays set. A recovered checkpoint reuses the old producer ID, and is recognized by its
	// producer epoch, which is never 0.
	predatesStore bool
}

func (a *attempt) loadProducers(ctx context.Context) (knownProducers, error) {
	// Read the lineage record before the checkpoints, because workers write a producer ID to a checkpoint first and to the
	// lineage record afterwards. The lineage record may not exist. findLostCheckpoints waits until it has been read.
	inLineage, _ := a.deps.LineageProducers(a.pair.Mapping.Source)
	r, err := a.deps.Store.Route(ctx)
	if err != nil {
		return knownProducers{}, fmt.Errorf("load route: %w", err)
	}
	checkpoints, err := a.deps.Store.Load(ctx, a.allSourcePartitions())
	if err != nil && !errors.Is(err, offsets.ErrCorrupt) { // a corrupt or missing checkpoint is reported by its own partition
		return knownProducers{}, fmt.Errorf("load checkpoints: %w", err)
	}
	stored := map[int64]bool{r.ProducerID: true}
	allocated := map[int64]bool{r.ProducerID: true}
	for _, at := range checkpoints {
		stored[at.ProducerID] = true
		allocated[at.ProducerID] = allocated[at.ProducerID] || at.ProducerEpoch == 0
	}
	delete(stored, -1)
	predatesStore := slices.ContainsFunc(inLineage, func(id int64) bool { return !allocated[id] })
	lost := slices.DeleteFunc(slices.Clone(inLineage), func(id int64) bool { return stored[id] })
	return knownProducers{lost: lost, stored: stored, predatesStore: predatesStore}, nil
}

// last finds the last record that this route wrote to the target partition. If there is none, it finds the last record
// from any other producer, unless the topic is mirrored in both directions.
func (s *targetSearcher) last(ctx context.Context) (result searchResult, err error) {
	result.targetEnd = s.target.End
	if len(s.ours) > 0 {
		result.tail, err = s.target.Tail(ctx, func(id int64) bool { return s.ours[id] }, s.producerLimit)
		result.ours = result.tail.Found
		if err != nil {
			return result, wrap("target", err)
		}
	}
	if !result.ours && !s.twoWay {
		result.tail, err = s.committed.Tail(ctx, func(id int64) bool { return !s.others[id] }, producerSearchBytes)
	}
	return result, wrap("target", err)
}

// originalsOf returns the source records among which the original of the target's last record may be.
//
// MirrorMaker and uReplicator copy aborted records by default. Among the committed records, such a copy has no original. Worse,
// it can equal a record of the transaction's retry, and resuming there would skip the records between the two.
func (s *targetSearcher) originalsOf(last searchResult) *logscan.Source {
	if last.ours {
		return s.source
	}
	return s.uncommitted
}

// evidence searches the target for records that this route wrote. The lineage record that lists the route's producer IDs
// can expire or be unreadable, and the route may have been renamed. If byContent is true, the function therefore also
// searches the source for the target's last record. A match counts as evidence of an earlier copy.
func (s *targetSearcher) evidence(ctx context.Context, byContent bool) (searchResult, error) {
	result, err := s.last(ctx)
	if err != nil || !result.tail.Found {
		return result, err
	}
	if result.ours {
		result.evidence = fmt.Sprintf(
			"target partition %s has records that this or another deployment has copied, up to offset %d (producer ID %d)",
			s.to, result.tail.Offset, result.tail.ProducerID,
		)
		return result, nil
	}

	err = s.target.Each(ctx, result.tail.Offset, result.tail.Offset+1, func(b batch.Batch) (bool, error) {
		if logscan.HasFillerKey(b) {
			result.evidence = fmt.Sprintf(
				"target partition %s has filler records from an unfinished padding; delete the target topic", s.to,
			)
		}
		return false, nil
	})
	if err != nil || result.evidence != "" {
		return result, wrap("target", err)
	}
	if !byContent {
		return result, nil
	}

	limit := int64(timestampSearchBytes)
	if !result.tail.IdentifiedByTimestamp() {
		limit = contentSearchBytes
	}
	match, err := s.originalsOf(result).Locate(ctx, result.tail, limit)
	if err != nil {
		return result, fmt.Errorf("source: %w", err)
	}
	if match.Confirmed {
		result.evidence = fmt.Sprintf(
			"target partition %s already has copied records: the record at target offset %d equals the record at source offset %d",
			s.to, result.tail.Offset, match.After-1,
		)
	}
	return result, nil
}

// resumePosition finds the source record that matches the target's last record, and returns the following source
// offset.
//
// The records are compared by content, because nothing else relates them. The target broker assigns its own offsets, and
// a sequence number has no meaning without the checkpoint at which its epoch started. Equal records can occur more than
// once in a log. Choosing a match that is too late would skip records, and one that is too early would duplicate them, so
// anything but a single confirmed match is left to an operator.
func (s *targetSearcher) resumePosition(ctx context.Context) (searchResult, error) {
	result, err := s.last(ctx)
	if err != nil {
		return result, err
	}
	noMatch := func(format string, args ...any) error {
		return &NoMatchError{Route: s.route, Source: s.from, Target: s.to, Reason: fmt.Sprintf(format, args...)}
	}

	// If retention has emptied both logs of an idle partition, there is nothing to match and only one place to resume.
	emptySource := s.source.Start == s.uncommitted.End
	if s.target.End == 0 || s.target.Start == s.target.End && emptySource {
		result.resume = s.source.Start
		return result, nil
	}
	// The same is true if only the source has deleted all of its records. A source that never had a record is not the
	// original of the target's records.
	result.unconfirmed = emptySource && s.source.End > 0
	if result.unconfirmed {
		result.resume = s.source.End
		if result.tail.Found {
			result.followedBy, err = s.followers(ctx, result.tail.Offset+1)
		}
		return result, wrap("target", err)
	}
	if !result.tail.Found {
		return result, noMatch("the target partition (log end offset %d) has no record that could be a copy of a source record",
			s.target.End)
	}

	match, err := s.originalsOf(result).Locate(ctx, result.tail, logscan.Unlimited)
	switch {
	case err != nil:
		return result, fmt.Errorf("source: %w", err)
	case match.Count == 0:
		return result, noMatch("no source record equals the record at target offset %d; "+
			"either another producer wrote the target record, "+
			"or the source has deleted the original and copying must resume at its log start offset %d",
			result.tail.Offset, s.source.Start)
	case match.Count > 1:
		return result, noMatch("the match is ambiguous, because several source records equal the record at target offset %d; "+
			"the first is at source offset %d",
			result.tail.Offset, match.After-1)
	case !match.Confirmed:
		return result, noMatch("the match is ambiguous: the records at source offset %d and target offset %d are equal, "+
			"but the records before them differ",
			match.After-1, result.tail.Offset)
	case match.After > s.source.End:
		return result, fmt.Errorf("%w: it starts at offset %d, before the end of the copy at offset %d",
			errOpenTransaction, s.source.End, match.After)
	}

	result.resume = match.After
	result.matched = true
	result.dense = result.ours && result.tail.Offset-s.target.Start == route.Offset(result.tail.Sequence)
	result.followedBy, err = s.followers(ctx, result.tail.Offset+1)
	return result, wrap("target", err)
}

// followers describes the first sign of a promotion from a target offset on: a fence marker, or another producer's record.
func (s *targetSearcher) followers(ctx context.Context, from route.Offset) (found string, err error) {
	log := s.committed
	log.Skipped = func(b batch.Batch) {
		if logscan.IsFence(b) && found == "" {
			found = fmt.Sprintf("the abort marker of a cutover at offset %d", b.BaseOffset())
		}
	}
	err = log.Each(ctx, from, log.End, func(b batch.Batch) (bool, error) {
		if found == "" && !s.twoWay && !s.others[b.ProducerID()] {
			found = fmt.Sprintf("a record of another producer at offset %d", b.BaseOffset())
		}
		return found == "", nil
	})
	return found, err
}
