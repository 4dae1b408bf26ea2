package gaps

// This file searches the target partitions that several source partitions of the route share, through fan-in or `modulo`.
// Those source partitions are siblings. The holes in one offset map are mostly the copies of the siblings, and a thinned map
// has no exact positions. The search therefore adds up the record counts of the maps, and reads the log only if the number
// of remaining offsets has changed. The producer IDs then show which batches are foreign.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

var errSearchIncomplete = errors.New("the search for records of other producers is incomplete")

// sharedProgress is the progress of the search of a shared target partition. Each sibling stores it, because any sibling
// can be removed.
type sharedProgress struct {
	Searched boundary.Searched `json:"searched"`
	// Uncounted is a lower bound for the searched offsets that no offset map counts, or -1 during a search.
	Uncounted int64 `json:"uncounted"`
}

// sharedSearch describes the next step of the search of a shared target partition.
type sharedSearch struct {
	siblings []boundary.CutPartition
	from, to sharedProgress
	exact    bool         // to.Uncounted is not only a lower bound
	start    route.Offset // earlier records can be copies with unknown producer IDs
}

// suspect reports whether the log must be read.
func (s *sharedSearch) suspect() bool {
	return s.to.Uncounted > s.from.Uncounted || s.exact && s.to.Uncounted != s.from.Uncounted
}

// searchShared stores the gaps of the shared target partitions, and returns the errors by source partition.
func (w *ForeignWatcher) searchShared(
	ctx context.Context, observed *observe.Observation, omitted func(route.Partition) bool,
) map[route.Partition]error {
	byTarget := map[string][]route.Partition{}
	for _, p := range observed.Partitions {
		if part := observed.Cut(p); part.Shared && !part.Checkpoint.TwoWay() && !omitted(p) {
			byTarget[part.Target.Topic] = append(byTarget[part.Target.Topic], p)
		}
	}

	failed := map[route.Partition]error{}
	for target, partitions := range byTarget {
		if err := w.searchSharedTopic(ctx, observed, target); err != nil {
			for _, p := range partitions {
				failed[p] = err
			}
		}
	}
	return failed
}

// sharedSearchNeedsCommit reports whether a sibling has copies that its stored checkpoint does not count. The search ends
// before those copies, so a later foreign record would otherwise stay unknown for a whole worker.commit_interval.
func (w *ForeignWatcher) sharedSearchNeedsCommit(observed *observe.Observation) bool {
	observed = w.deps.Observer.WithLastStatus(observed)
	targets := map[string]bool{}
	for _, p := range observed.Partitions {
		part := observed.Cut(p)
		uncounted := observed.Reported(p).TargetEnd > part.Checkpoint.TargetOffset
		if part.Shared && !part.Checkpoint.TwoWay() && uncounted {
			targets[part.Target.Topic] = true
		}
	}

	for target := range targets {
		if !w.expectsOthers(target, w.sourcesOf(target)) {
			return true
		}
	}
	return false
}

// sourcesOf returns the topics that the route is copying to a target topic.
func (w *ForeignWatcher) sourcesOf(target string) map[string]observe.Topic {
	mirrored, _ := w.deps.Observer.LastTopics()
	promoted := w.deps.Finder.Promotions.State().Promoted
	sources := map[string]observe.Topic{}
	for name, topic := range mirrored {
		if topic.Target == target && promoted[name] == nil {
			sources[name] = topic
		}
	}
	return sources
}

// expectsOthers reports whether a target topic has legitimate writers besides the sources: another route or deployment, a
// topic that was removed recently, or the applications of a promoted topic. It does no I/O.
func (w *ForeignWatcher) expectsOthers(target string, sources map[string]observe.Topic) bool {
	for _, record := range w.deps.Finder.Promotions.State().Promoted {
		if record.Target == target {
			return true
		}
	}
	writers := w.writersOf(target)
	otherSource := slices.ContainsFunc(writers.Sources, func(from lineage.Hop) bool {
		_, own := sources[from.Topic]
		return !own || from.Cluster != writers.Sources[0].Cluster
	})
	sameNameElsewhere := len(writers.Sources) > len(sources) // clusters can share their ID
	return otherSource || sameNameElsewhere || w.deps.OtherWriters()[target].Name != ""
}

func (w *ForeignWatcher) writersOf(target string) lineage.Writers {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.writers[target]
}

func (w *ForeignWatcher) searchSharedTopic(ctx context.Context, observed *observe.Observation, target string) error {
	sources := w.sourcesOf(target)
	if slices.ContainsFunc(slices.Collect(maps.Keys(sources)), func(name string) bool { return !observed.Selects(name) }) {
		complete, err := w.deps.Observer.Logs(ctx, sources, observe.TargetOnly)
		if err != nil {
			return err
		}
		observed = complete.WithStatus(observed.Status, time.Now())
	}

	var suspects []*sharedSearch
	for _, siblings := range siblingsOf(observed, sources) {
		switch search := w.planShared(observed, siblings); {
		case search == nil:
		case search.suspect():
			suspects = append(suspects, search)
		case search.exact:
			w.advanceShared(search, search.to)
		}
	}
	if len(suspects) == 0 {
		return nil
	}

	if !w.expectsOthers(target, sources) {
		if err := w.ReadLineage(ctx); err != nil {
			return err
		}
	}
	if !w.expectsOthers(target, sources) {
		return w.readShared(ctx, observed, target, suspects)
	}
	for _, search := range suspects {
		// These records must not become foreign when the lineage record of their writer expires. A single source partition
		// then has an exclusive target, whose search does not use this progress.
		if len(search.siblings) > 1 {
			w.advanceShared(search, search.to)
		}
	}
	return nil
}

// siblingsOf groups the partitions of some topics by their shared target partition.
func siblingsOf(observed *observe.Observation, sources map[string]observe.Topic) map[route.Partition][]boundary.CutPartition {
	siblings := map[route.Partition][]boundary.CutPartition{}
	for name := range sources {
		for n := range observed.Topics[name].Partitions {
			if part := observed.Cut(route.Partition{Topic: name, Partition: n}); part.Shared {
				siblings[part.Target] = append(siblings[part.Target], part)
			}
		}
	}
	return siblings
}

// planShared counts the copies of the siblings. It returns nil if their checkpoints do not describe the target now.
func (w *ForeignWatcher) planShared(observed *observe.Observation, siblings []boundary.CutPartition) *sharedSearch {
	target := siblings[0].Target
	log := observed.Target.Of(target)
	search := &sharedSearch{siblings: siblings, exact: true, start: log.Start}
	end := log.LastStable
	for i := range siblings {
		part := &siblings[i]
		checkpoint := &part.Checkpoint
		acknowledged, searchable := endOfCopies(observed, part)
		if !searchable || checkpoint.Foreign || !describesTarget(observed, checkpoint.Partition) {
			return nil
		}
		if acknowledged > checkpoint.TargetOffset || acknowledged < 0 { // only the next checkpoint counts the later copies
			end = min(end, max(0, checkpoint.TargetOffset))
		}
		if stored := w.progress.of(checkpoint).Shared; stored.Searched.To > search.from.Searched.To {
			search.from = stored
		}
		search.start = max(search.start, part.IdentifiedFrom())
	}
	if end < min(search.from.Searched.To, log.LastStable) && search.from.Uncounted >= 0 {
		return nil
	}

	uncounted := int64(end)
	for i := range siblings {
		count, exact := siblings[i].Checkpoint.CountBefore(end)
		uncounted -= count
		search.exact = search.exact && exact
	}
	search.to = sharedProgress{
		Searched:  boundary.Searched{To: end},
		Uncounted: max(0, uncounted),
	}
	return search
}

func (w *ForeignWatcher) advanceShared(search *sharedSearch, to sharedProgress) {
	for i := range search.siblings {
		w.progress.change(&search.siblings[i].Checkpoint, func(row *progress) { row.Shared = to })
	}
}

// readShared reads a limited part of the suspect partitions of a target topic. Each source topic gets the gaps, because
// its consumers would read those records.
func (w *ForeignWatcher) readShared(
	ctx context.Context, observed *observe.Observation, target string, suspects []*sharedSearch,
) error {
	// These checkpoints are newer than the listed offsets, so they have the producer IDs that the siblings have just got.
	latest, err := w.deps.Observer.All(ctx, w.sourcesOf(target), observe.TargetOnly)
	if err != nil {
		return err
	}
	producers := slices.Clone(w.writersOf(target).Producers)
	for _, p := range latest.Partitions {
		for _, source := range []*observe.Observation{observed, latest} {
			if checkpoint, started := source.Started(p); started {
				producers = append(producers, checkpoint.ProducerID)
			}
		}
	}

	var parts []boundary.CutPartition
	from := map[route.Partition]boundary.Searched{}
	scope := boundary.SharedScope{Within: map[route.Partition]route.Range{}, Producers: producers}
	for _, search := range suspects {
		p := search.siblings[0].Checkpoint.Partition
		parts = append(parts, search.siblings[0])
		from[p] = search.from.Searched
		scope.Within[p] = route.Range{From: search.start, To: search.to.Searched.To}
	}
	steps, failed := w.deps.Finder.Target.SearchShared(ctx, parts, observed.Target, from, scope)
	for _, search := range suspects {
		p := search.siblings[0].Checkpoint.Partition
		if failed[p] == nil {
			failed[p] = w.storeShared(ctx, observed, search, steps[p])
		}
		if err == nil {
			err = failed[p]
		}
	}
	return err
}

// storeShared stores the gaps of a step, and then advances the progress.
func (w *ForeignWatcher) storeShared(
	ctx context.Context, observed *observe.Observation, search *sharedSearch, step boundary.SearchStep,
) error {
	stored, err := w.storeStep(ctx, observed, step, search.siblings...)
	if err != nil {
		return err
	}
	if !stored {
		return errSearchIncomplete
	}
	if step.Searched.To < search.to.Searched.To {
		w.advanceShared(search, sharedProgress{Searched: step.Searched, Uncounted: -1})
		return errSearchIncomplete
	}
	w.advanceShared(search, search.to)
	return nil
}
